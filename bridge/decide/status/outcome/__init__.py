"""Gives each version of a secret one outcome, which every output words.

Say that version 2 of a path replaces a password. Its outcome is "rolling" until all tasks have it,
"retiring" while anything still needs the password of version 1, and then "done". If version 3 only
patches another field, its outcome is "unchanged", and version 2 stays "done".

People revoke credentials on these answers, so any doubt means no.

- ``delivery.py`` is the step of a cycle. It stores its result in the secret's condition.
- ``complete.py`` finds the version that all services have, and what each shows about it.
- ``former.py`` finds the values which that version has freed.
- ``writes.py`` makes an outcome of these for each write to Vault.
- ``obstacles.py`` says what an unfinished rotation waits for.
- ``tested.py`` says which values count as tested.
- ``values.py`` lists the former values, each with one answer: keep, test first, or revoke.

``../answer.py`` has the functions that outputs call.
"""
