"""What did a service have before a roll, and may it have that again?"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from bridge.decide.versions.target import Target
from bridge.model.stored.marks import By
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import Service
from bridge.model.swarm.view import SwarmView


def before_blocked_roll(
    service: Service, target: Target, held: SecretVersion, swarm: SwarmView
) -> SecretVersion | None:
    """Return the version that a blocked roll goes back to; None for what its record names.

    The engine keeps tasks only on their own Spec. Any other version needs new ones, which do not
    start either, and two that wait in one slot may cost the one that runs there.

    1. An older version that its tasks run on, or else that the record names.
    2. It had none of them: a hand-made secret, or never a file.
    3. The roll is a way back itself, whose record names nothing: the service stays.
    4. What it had may not be used any more, or it has lost its file: the newest older version.
    """
    usable = _usable_below(held, service, target)
    before = restored(service, target, None, held)
    for had in (_running_on(service, swarm), ids_of(before or ())):  # 1
        if found := next((mirror for mirror in usable if mirror.id in had), None):
            return found
    had_file = any(m.rolled(service.id) or m.has_baked(service.id) for m in target.own)
    is_first = before == () and not had_file
    if before or is_first or held.records[service.id].back:  # 2, 3
        return None
    return next(iter(usable), None)  # 4


def _usable_below(held: SecretVersion, service: Service, target: Target) -> list[SecretVersion]:
    """Return the older versions that a service may have: newest first, what has failed last."""
    older = (m for m in target.mirrors if m.order < held.order)
    usable = (m for m in older if m.id not in target.ended and not m.aside_for(service.id))
    return sorted(usable, key=lambda mirror: not mirror.is_sound_for(service.id))


def _running_on(service: Service, swarm: SwarmView) -> set[str]:
    tasks = swarm.tasks_by_service.get(service.id, ())
    return {secret_id for task in tasks if task.running for secret_id in task.secret_ids}


def restored(
    service: Service, target: Target, mirror: SecretVersion | None, held: SecretVersion
) -> tuple[Mapping[str, Any], ...] | None:
    """Return the references that are put back as the record has them; None where none are.

    1. There is no record of a roll that moved forward. That of a roll back tells of no reference.
    2. There is a version that may be used, and it goes before what the service had.
    3. What it had is set aside for it, or by an operator: it would fail there too.
    4. The credential that it had is over: new tasks could not log in with it.

    Args:
        mirror: The newest version that may be used.
    """
    record = held.open_record(service.id)
    if record is None or record.back:  # 1
        return None
    before = record.before
    if mirror and not _may_go_before(before, mirror, target):  # 2
        return None
    if _was_refused(before, service, target):  # 3
        return None
    if ids_of(before) & target.ended:  # 4
        return None
    return before


def ids_of(references: tuple[Mapping[str, Any], ...]) -> set[str]:
    """Return the ids of the Docker secrets that references name."""
    return {ref["SecretID"] for ref in references}


def _may_go_before(
    before: tuple[Mapping[str, Any], ...], mirror: SecretVersion, target: Target
) -> bool:
    """Return whether a service goes to what it had, rather than to the newest that may be used.

    So it is where both are one, and where it had a version that Vault was restored to before: on
    that it was well, and what is older in Vault may be long revoked.
    """
    ids = ids_of(before)
    had_one = bool(ids)  # else its reference was added, and is not taken away while one is usable
    return ids == {mirror.id} or (had_one and ids <= {other.id for other in target.others})


def _was_refused(before: tuple[Mapping[str, Any], ...], service: Service, target: Target) -> bool:
    """Return whether what a service had before is set aside for it, or by an operator.

    What failed elsewhere only (``on_failure: all``) it had, and may have again.
    """
    ids = ids_of(before)
    for mirror in target.mirrors:
        own, everywhere = mirror.asides.get(service.id), mirror.asides.get("")
        operators = everywhere is not None and everywhere.by == By.OPERATOR
        if mirror.id in ids and ((own and own.by != By.SERVICE) or operators):
            return True
    return False
