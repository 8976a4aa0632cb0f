"""Many faults together, on real servers: ``make chaos SEED=2 DURATION=900``, as root on Linux.

``python -m tests.chaos --seed 2 --dry-run`` only prints the schedule, and ``--guard`` puts a guard
before each bridge's engine. A seed fixes the schedule, but not the servers' timing. Several seeds
can run at once.

The scene has three managers, Vault, PostgreSQL and two bridges, with the policy that ``policy``
prints. Two stacks share ten secrets, two of them through an alias; see ``layout``. Each task logs
in twice a second, and some exit when a login is refused. Leases last 60 s, ``rollout.timeout`` is
30 s and ``poll.interval`` 3 s. ``faults`` describes each fault, and ``schedule`` leaves out what no
bridge can survive.

``judge`` defines the violations. They rest on the clients' logins, PostgreSQL's roles, Vault's
revocation times, and the engine's specs and tasks. A violation makes the exit code 1, and
``build/chaos/`` keeps each run's history, logs and tasks. An overloaded machine can fail the run:
with slow cycles, ``Synced`` may outlast a revocation by more than the judge allows.
"""
