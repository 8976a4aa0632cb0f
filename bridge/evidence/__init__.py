"""Evidence: a record of each act, in a chain that shows if one was changed or is missing.

Nothing here decides. ``records`` and ``drift`` describe what was done, ``chain`` links and verifies
that, and ``auditor`` writes it between the cycle's actions. ``reader``, ``histories``, ``overlap``
and ``report`` serve ``vault-bridge evidence``.
"""
