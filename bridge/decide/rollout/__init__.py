"""Decides which services are updated in this cycle. ``step.py`` runs these steps in order.

Say that Vault has a new password, `db_v2`, and that `api` runs on `db_v1`.

1. ``binding`` finds that `api` has `db_v1` and should have `db_v2`.
2. ``assessing`` reads from the spec, the tasks and the labels how the last update of `api` went.
3. ``judging`` runs if that update has failed. It blames a version, or the service itself, and
   records this in a label. If it blames `db_v2`, the next cycle binds `api` to `db_v1` again: a
   rollback is a change like any other.
4. ``admitting`` holds the change if it must wait, as during a pause or until an earlier wave is
   done. ``exemptions.py`` lists the changes that need not wait, such as rollbacks.
   ``units.py`` keeps the changes together that may work only together.
5. ``scheduler.py`` orders the admitted updates, and sends as many as `max_in_flight` allows.

The first three give the service's ``Assessment``, a frozen record of facts. The rules of admission
return holds, and the result is its ``ServiceRollout``; both are in ``service.py``. ``situations``
has the facts that several steps need, and ``outlook.py`` says whether to wait for a service.

Afterwards ``upkeep.py`` marks `db_v2` as good once all its services have proved it, and prunes the
versions that nothing needs. If the tasks of `api` only exit with 0, ``confirmation.py`` may keep
that success from being reported. Last of all, ``reporting`` words the findings for the status.
"""
