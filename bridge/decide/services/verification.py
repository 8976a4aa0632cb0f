"""Is a service to be verified, and what came of that?

What a service does with a version is verified once its tasks have baked. It runs beside the cycle,
and its result is one more thing that is seen: a bridge that starts again verifies once more.

1. Only a version that has yet to prove itself there is verified.
2. A service without any task has nothing to show.
3. Other tasks are another subject: what was found out of the former ones counts no more.
4. A service that had to leave a credential which ends does not go back for it: tasks that stay up
   are better than tasks that are locked out, and it may be the probe that is broken.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable

from bridge.decide.context import Context
from bridge.decide.services.bindings import Binding
from bridge.model.configuration.probe import OPEN, Verification, Verified, probe_for
from bridge.model.swarm.service import Service


def verification_of(
    service: Service, on_trial: Collection[str], tasks: Collection[str], known: Context
) -> Verification | None:
    """Return what is to be verified of a service that has baked; None where nothing is.

    Args:
        on_trial: Ids of the versions in its Spec that have yet to prove themselves.
        tasks: Ids of the tasks that run with them.
    """
    probe = probe_for(service.name, known.desired.verify)
    if probe is None or not tasks:  # 2
        return None
    mirrors = known.swarm.mirror_by_id
    subject = frozenset(m for m in on_trial if not mirrors[m].rolled(service.id))  # 1
    return Verification(service.name, subject | frozenset(tasks), probe) if subject else None  # 3


def result_of(verification: Verification, known: Context) -> Verified:
    """Return what is known of a verification."""
    return known.world.verified.get(verification, OPEN)


def had_to_leave(service: Service, wants: Iterable[Binding]) -> bool:
    """Return whether what a service would go back to ends, or has ended (case 4)."""
    rolled = ((want, want.held.open_record(service.id)) for want in wants if want.held)
    return any(record and record.before_ids & want.target.urgent.keys() for want, record in rolled)
