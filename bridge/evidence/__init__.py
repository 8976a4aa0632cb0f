"""Evidence: a record of each action, in a hash chain that reveals changed or missing records.

Nothing here decides. ``records`` and ``drift`` build the records, ``chain`` links and verifies
them, ``forks`` explains repeated numbers, and ``auditor`` writes them between the cycle's actions.
``reader``, ``histories``, ``overlap`` and ``report`` serve ``vault-bridge evidence``.

Renewals are too frequent to record.
"""
