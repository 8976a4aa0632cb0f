"""Tracks rollouts from cycle to cycle: which services are being rolled, and how far they are.

Everything is read from the swarm, so the work of another leading bridge is shown in the same way.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field, replace

from bridge.decide.services.progress import progress_of
from bridge.model.cycle.conditions import Condition, ServiceCondition
from bridge.model.cycle.plan import CycleReport
from bridge.model.cycle.rollout import Phase
from bridge.model.reasons import Reason, State
from bridge.model.stored.history import describe_move
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import Service
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import parse_seconds


@dataclass(frozen=True, kw_only=True, slots=True)
class RollProgress:
    """The progress of one service's rollout, as the live display shows it.

    Attributes:
        move: The old and the new Docker secrets, as in ``db_v1 -> v2``.
        began: When it began, seconds since the epoch.
        new: Tasks that run with the new secrets.
        old: Tasks that have yet to be replaced.
        stopping: Tasks that are being shut down.
        failed: Tasks that had the new secrets and failed.
        desired: Tasks that the service should have.
        targets: Ids of the new Docker secrets.
        is_rollback: Whether the service is being rolled back after a failure.
        bakes: Whether all tasks have the new secrets, and must now stay up for the bake.
        note: A short remark; may be empty.
        finished_at: When it was observed to have finished, seconds since the epoch; None until
            then.
        succeeded: Whether it succeeded; meaningful once it has finished.
    """

    service: str
    move: str
    began: float
    new: int
    old: int
    stopping: int
    failed: int
    desired: int
    targets: frozenset[str]
    is_rollback: bool = False
    bakes: bool = False
    note: str = ""
    finished_at: float | None = None
    succeeded: bool = False


@dataclass(frozen=True, kw_only=True, slots=True)
class LiveProgress:
    """The rollouts and other work that a waiting command shows on the terminal after a cycle.

    Attributes:
        rolls: Services that are being rolled, by name.
        turns: Names of the services that wait for their turn.
        waits: A sentence for each other thing that the command waits for.
        finished: Rolls that have finished since the previous cycle.
        created: Names of new Docker secrets that no service gets.
        leader: Host of the leader, if that is another bridge.
        error: Error message of a failed cycle; otherwise empty.
        widest: Length of the longest service name.
        mirrored: Ids of the versions in the swarm; None before the first read.
    """

    rolls: Mapping[str, RollProgress] = field(default_factory=dict)
    turns: tuple[str, ...] = ()
    waits: tuple[str, ...] = ()
    finished: tuple[RollProgress, ...] = ()
    created: tuple[str, ...] = ()
    leader: str = ""
    error: str = ""
    widest: int = 0
    mirrored: frozenset[str] | None = None


def updated_progress(
    before: LiveProgress, report: CycleReport, instance: str, only: str = ""
) -> LiveProgress:
    """Return the rollouts and waits to show on the terminal, updated from a cycle's report.

    Args:
        before: The result for the previous cycle.
        instance: Name of the bridge's instance.
        only: Name of the one secret that is watched; empty for all.
    """
    if report.world is None or report.plan is None:
        leader, error = report.leader, report.error
        return replace(before, finished=(), created=(), leader=leader, error=error)
    plan, swarm = report.plan, report.world.swarm
    conditions = [c for c in plan.conditions if only in ("", c.name)]
    services: dict[str, dict[str, ServiceCondition]] = {}
    for condition in conditions:
        for service in condition.services:
            services.setdefault(service.name, {})[condition.name] = service
    rolls = (
        {}
        if plan.finished
        else _rollout_progress_by_service(services, swarm, instance, before.rolls)
    )
    turns, waits = (
        _services_waiting_for_their_turn(services, rolls),
        _waiting_lines_besides_rollouts(conditions, rolls),
    )
    if not (rolls or turns or waits) and plan.rolling:
        waits = tuple(_replaced_credential_lines(conditions))
    mirrored = {m.id: m for c in conditions for m in swarm.versions_of(instance, c.name)}
    return LiveProgress(
        rolls=rolls,
        turns=turns,
        waits=waits,
        finished=tuple(_finished_rolls(before.rolls, rolls, services, swarm, report.at)),
        created=tuple(_new_secrets_without_service(before.mirrored, mirrored, conditions)),
        leader=report.leader,
        widest=max(map(len, services), default=0),
        mirrored=frozenset(mirrored),
    )


def _new_secrets_without_service(
    before: frozenset[str] | None,
    now: Mapping[str, SecretVersion],
    conditions: Collection[Condition],
) -> Iterator[str]:
    """Yield the names of new Docker secrets that no service gets.

    No rollout would show these secrets, so they need a line of their own.
    """
    if before is None:
        return
    unused = {condition.name for condition in conditions if not condition.services}
    for version_id, version in now.items():
        if version_id not in before and version.secret in unused:
            yield version.docker_name


_ServiceConditions = Mapping[str, ServiceCondition]
"""The conditions of one service, by the name of the secret."""

_Conditions = Mapping[str, _ServiceConditions]


def _rollout_progress_by_service(
    services: _Conditions, swarm: SwarmView, instance: str, before: Mapping[str, RollProgress]
) -> dict[str, RollProgress]:
    """Return the progress of each running rollout, by the name of the service.

    A failed rollout counts as running until its service is rolled back. The rollout and its
    rollback therefore share one line, whose time counts from the start of the failed rollout.
    """
    rolls: dict[str, RollProgress] = {}
    for name, conditions in services.items():
        service, condition = swarm.service_by_name.get(name), _most_relevant_condition(conditions)
        if service is None or condition is None:
            continue
        # A secret that has left the configuration may still have an open rollout record.
        begun = [
            v for v in swarm.versions_rolling_to(instance, service.id) if v.secret in conditions
        ]
        begun = [version for version in begun if version.id in service.secret_ids] or begun
        if begun:
            roll, former = _rollout_progress(service, condition, begun, swarm), before.get(name)
            if roll.is_rollback and former:
                roll = replace(roll, move=former.move, began=former.began)
            rolls[name] = roll
    return rolls


def _rollout_progress(
    service: Service, condition: ServiceCondition, begun: list[SecretVersion], swarm: SwarmView
) -> RollProgress:
    targets = frozenset(version.id for version in begun)
    service_tasks = swarm.tasks_by_service.get(service.id, ())
    tasks = progress_of(service, service_tasks, targets)
    records = [version.records[service.id] for version in begun]
    # Tasks that failed before the previous update belong to an earlier roll.
    since = max(record.started for record in records)
    failed = [task for task in service_tasks if task.id in tasks.failed and task.state_at >= since]
    moves = [describe_move(v, service.id, swarm.versions_of(v.instance, v.secret)) for v in begun]
    is_rollback = any(follows_failure for _, follows_failure in moves)
    return RollProgress(
        service=service.name,
        move=", ".join(text for text, _ in moves),
        began=max(parse_seconds(record.at) for record in records),
        new=len(tasks.good),
        old=tasks.stale,
        stopping=tasks.others - tasks.stale,
        failed=len(failed),
        desired=tasks.desired,
        targets=targets,
        is_rollback=is_rollback,
        bakes=condition.phase == Phase.BAKING,
        note="failed, is rolled back" if is_rollback else _progress_note(condition),
    )


def _progress_note(condition: ServiceCondition) -> str:
    if condition.state == State.DEGRADED:
        return "failed"
    ordinary = (Reason.ROLLING, Reason.NEW_VERSION, Reason.BAKING, Reason.CONVERGED)
    is_notable = condition.state == State.ROLLING and condition.reason not in ordinary
    return condition.message if is_notable else ""


def _most_relevant_condition(
    conditions: _ServiceConditions, preferred: State = State.ROLLING
) -> ServiceCondition | None:
    """Pick the condition that best describes a service, which has one for each of its secrets.

    That is the first in the ``preferred`` state, or else the first that is ``Rolling``, or else the
    first that is not ``Synced``. The result is None if all are ``Synced``.
    """
    unsynced = (c for c in conditions.values() if c.state != State.SYNCED)
    return max(
        unsynced, key=lambda c: (c.state == preferred, c.state == State.ROLLING), default=None
    )


def _finished_rolls(
    before: Mapping[str, RollProgress],
    rolls: Mapping[str, RollProgress],
    services: _Conditions,
    swarm: SwarmView,
    now: float,
) -> Iterator[RollProgress]:
    """Yield the rolls that have finished since the previous cycle."""
    for name, roll in before.items():
        service, current = swarm.service_by_name.get(name), rolls.get(name)
        done = service is not None and all(
            (version := swarm.version_by_id.get(target)) and version.finished_rollout_to(service.id)
            for target in roll.targets
        )
        if current and (current.targets == roll.targets or not done):
            # Still rolling. A rollback or a newer version continues an unfinished roll as one.
            continue
        worst = _most_relevant_condition(services.get(name, {}), State.DEGRADED)
        succeeded = done and not roll.is_rollback
        new = roll.desired if succeeded else roll.new
        note = "" if succeeded else "rolled back" if done else worst.reason if worst else "given up"
        yield replace(
            roll,
            new=new,
            old=0,
            stopping=0,
            bakes=False,
            note=note,
            finished_at=now,
            succeeded=succeeded,
        )


def _services_waiting_for_their_turn(
    services: _Conditions, rolls: Collection[str]
) -> tuple[str, ...]:
    return tuple(
        name
        for name, conditions in services.items()
        if name not in rolls and any(map(_waits_for_its_turn, conditions.values()))
    )


def _waits_for_its_turn(condition: ServiceCondition) -> bool:
    return condition.state == State.ROLLING and condition.reason in _QUEUED


_QUEUED = (Reason.WAITING_FOR_TURN, Reason.NEW_VERSION)
"""Reasons for which a service is rolled later, and not now."""


def _waiting_lines_besides_rollouts(
    conditions: Collection[Condition], rolls: Collection[str]
) -> tuple[str, ...]:
    """Return a line for each ``Rolling`` secret or service that the display does not yet show.

    Running rollouts, and services that wait for their turn, have their own lines and are left out.
    """
    lines: dict[str, None] = {}
    for condition in conditions:
        rolling = [service for service in condition.services if service.state == State.ROLLING]
        for service in rolling:
            if service.name not in rolls and not _waits_for_its_turn(service):
                lines[service.message_with_name or f"{service.name}: {service.reason}"] = None
        if condition.state == State.ROLLING and not rolling:
            lines[f"{condition.name}: {condition.message or condition.reason}"] = None
    return tuple(lines)


def _replaced_credential_lines(conditions: Collection[Condition]) -> Iterator[str]:
    """Yield a line for each replaced credential, with the bridge's next action, such as revoking.

    The live display shows these lines only if the command waits for nothing else.
    """
    for condition in conditions:
        newest = max((lease.version for lease in condition.leases), default=0)
        for lease in condition.leases:
            if lease.version != newest:
                yield f"{condition.name}: former credential v{lease.version}: {lease.next}"
