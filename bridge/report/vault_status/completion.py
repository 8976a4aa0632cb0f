"""Which version do all tasks have, and may the value before it be revoked?

People revoke credentials on these answers, so any doubt means no.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from bridge.decide.versions.marks import failed_lately
from bridge.model.cycle.conditions import Condition, ServiceCondition
from bridge.model.cycle.rollout import Phase, RolloutStatus
from bridge.model.reasons import Reason, State
from bridge.model.stored.requests import Do
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import Service
from bridge.model.swarm.view import SwarmView
from bridge.report.vault_status.documents import Former

_MAY_BE_INVALID = (Reason.LEASE_VANISHED, Reason.LEASE_UNSTABLE, Reason.CREDENTIAL_ENDED)


def complete_version(
    condition: Condition,
    mirrors: Sequence[SecretVersion],
    swarm: SwarmView,
    rollouts: Mapping[str, RolloutStatus],
) -> SecretVersion | None:
    """Return the version that every service of a secret has baked on and is healthy on.

    Args:
        mirrors: The secret's versions, newest first.
    """
    used = [m for m in mirrors if m.id in swarm.services_by_secret or m.id in swarm.live_ids]
    used = used or [mirror for mirror in mirrors if not mirror.outlived][:1]
    if len(used) != 1 or _is_in_doubt(condition, used[0], swarm):
        return None
    well = (_is_well(s, rollouts) and _runs(s, used[0], swarm) for s in condition.services)
    return used[0] if all(well) else None


def _is_well(condition: ServiceCondition, rollouts: Mapping[str, RolloutStatus]) -> bool:
    rollout = rollouts.get(condition.name)
    if rollout and (rollout.unhealthy or rollout.phase == Phase.UNKNOWN):
        return False
    return condition.state != State.ROLLING and condition.reason != Reason.SERVICE_UNHEALTHY


def _is_in_doubt(condition: Condition, mirror: SecretVersion, swarm: SwarmView) -> bool:
    request = swarm.wishes.get(condition.name)
    rollback = request is not None and request.do == Do.ROLLBACK and not request.refused
    return rollback or swarm.blind or mirror.quarantined or condition.reason in _MAY_BE_INVALID


def _runs(condition: ServiceCondition, mirror: SecretVersion, swarm: SwarmView) -> bool:
    service = swarm.service_by_name.get(condition.name)
    if service is None or mirror.id not in service.secret_ids or mirror.is_rolling_to(service.id):
        return False
    return _tasks_have(service, mirror, swarm)


def _tasks_have(service: Service, mirror: SecretVersion, swarm: SwarmView) -> bool:
    tasks = [t for t in swarm.tasks_by_service.get(service.id, ()) if t.live and not t.ghost]
    if any(mirror.id not in task.secret_ids for task in tasks):
        return False  # such as a task with the hand-made secret from before the bridge
    needed = 0 if service.reruns else service.desired_tasks
    return not needed or (bool(mirror.good) and sum(task.running for task in tasks) >= needed)


def former_value(
    complete: SecretVersion | None, mirrors: Sequence[SecretVersion], swarm: SwarmView
) -> Former:
    """Return what became of the value that services had before the complete version."""
    if complete is None:
        return "in use"
    if not complete.leased and swarm.used_ids.isdisjoint(mirror.id for mirror in mirrors):
        return "none"  # without a service no version becomes good, and none is marked as unused
    others = [mirror for mirror in mirrors if mirror.identity != complete.identity]
    same = _same_bytes(complete, mirrors)
    # After `vault kv rollback` the preceding version is the bad one, which was never good.
    replaced = next((mirror for mirror in others if mirror.good), None)
    if replaced.id in same if replaced else complete.same:
        return "unchanged"
    if not all(_is_retired(m, complete, swarm) for m in others if m.id not in same):
        return "in use"
    return "unused" if others else "none"


def _same_bytes(complete: SecretVersion, mirrors: Sequence[SecretVersion]) -> set[str]:
    """Return the ids of the Docker secrets with the same content; each names an earlier one."""
    kept = (m for m in mirrors if all(f.id in complete.unchanged for f in m.files.values()))
    same = {complete.id, *(m.id for m in kept)}
    for mirror in mirrors:
        if mirror.identity == complete.identity or {mirror.id, mirror.same} & same:
            same |= {mirror.id, mirror.same} - {""}
    return same


def _is_retired(mirror: SecretVersion, complete: SecretVersion, swarm: SwarmView) -> bool:
    if mirror.leased:
        kept_valid = mirror.leased.retiring and not complete.identity.source.revokes
        return bool(mirror.leased.ended or kept_valid)
    if mirror.id in swarm.used_ids or mirror.id in swarm.back_ids:
        return False
    if mirror.id in swarm.standing_in:  # only its unchanged files are in use
        elsewhere = mirror.identity in swarm.identities_in_use
        return not (elsewhere or failed_lately(complete, swarm, swarm.as_of))
    never_marked = mirror.outlived or mirror.identity.source != complete.identity.source
    return bool(mirror.unused) or never_marked
