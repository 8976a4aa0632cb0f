"""Limits a fresh plan to the changes in a plan file that somebody has reviewed.

Say that the file creates `db_v2` and updates `api`, and that somebody writes version 3 during the
rollout. The bridge finishes the rollout of `db_v2`, and holds version 3.

These actions are allowed:

1. The reviewed ones: a Docker secret from the same version, or the same change of secrets on a
   service whose ``Version.Index`` is unchanged.
2. The rollback of a reviewed rollout that fails, or a member's return to the alias after one.
3. Those that no service sees: label writes and renewals. The bridge cannot work without them.

Any other change is held (`NotInPlan`), and the rest of the plan goes on (I8). A version written
since the review is hidden, so that no service waits for it.
"""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace

from bridge.decide.context import Context
from bridge.decide.cycle import decide
from bridge.decide.decision import actions_in, service_updates_in
from bridge.decide.preview.forecast import is_shown_as_change
from bridge.model.cycle.actions import (
    Action,
    Chain,
    CreateSecret,
    MintGeneration,
    RemoveSecret,
    RollService,
    SwitchAlias,
    TendGeneration,
    WakeUpdater,
    affected_names,
)
from bridge.model.cycle.changes import ChangeKind
from bridge.model.cycle.conditions import Condition, Hold
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.plan_file import PlanFile
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason, State
from bridge.model.swarm.view import SwarmView
from bridge.model.vault.view import Unusable
from bridge.model.versions.documents import Document, Unreadable
from bridge.model.versions.source import Source

_NOT_IN_PLAN_MESSAGE = "it is not part of the plan that is carried out"


def without_unreviewed_versions(world: World, plan: Plan, reviewed: PlanFile) -> World:
    """Return the world with each new Vault version hidden that the reviewed plan file lacks.

    The new versions are those that ``plan`` would create. To hide one, Vault's answer for its path
    or role is replaced by the error ``NotInPlan``.
    """
    hidden: dict[Source, Document | Unreadable] = {}
    for action in actions_in(plan.chains):
        if isinstance(action, CreateSecret | MintGeneration):
            created = action if isinstance(action, MintGeneration) else action.identity
            if not _is_allowed_by_reviewed_plan(action, world.swarm, reviewed, ()):
                unusable = Unusable(
                    Reason.NOT_IN_PLAN, _NOT_IN_PLAN_MESSAGE, version=created.version
                )
                hidden[created.source] = unusable
    if not hidden:
        return world
    return replace(world, vault=replace(world.vault, paths={**world.vault.paths, **hidden}))


def reviewed_plan(plan: Plan, context: Context, reviewed: PlanFile, begun: Collection[str]) -> Plan:
    """Return the allowed changes of a plan, in which no service waits for an update that is held.

    Say that a deploy changes `api` after the review, so its update is held. If that was the first
    update, or had the last place, the plan is decided again, and another service goes instead.
    """
    desired = context.desired
    while True:
        held = {
            roll.service_id
            for roll in service_updates_in(plan.chains)
            if not _may_update_service(roll, context.swarm, reviewed, begun)
        }
        if held <= desired.unreviewed:
            return only_reviewed_changes(plan, context.swarm, reviewed, begun)
        desired = replace(desired, unreviewed=desired.unreviewed | held)
        plan = decide(desired, context.world, context.memory, context.now)


def only_reviewed_changes(
    plan: Plan, swarm: SwarmView, reviewed: PlanFile, begun: Collection[str]
) -> Plan:
    """Return the plan with only the changes that the reviewed plan file allows; the rest is held.

    Args:
        begun: Ids of the services whose reviewed rollout has begun. That update has changed their
            ``Version.Index``, so it is no longer compared with the index in the file.
    """
    kept: list[Chain] = []
    dropped: list[Chain] = []
    for chain in plan.chains:
        if all(_is_allowed_by_reviewed_plan(action, swarm, reviewed, begun) for action in chain):
            kept.append(chain)
        else:
            dropped.append(chain)
    if not dropped:
        return plan
    holds = tuple(_holds_for_unreviewed_actions(actions_in(dropped)))
    held = {(hold.secret, hold.service) for hold in holds}
    conditions = tuple(
        _with_unreviewed_changes_held(condition, held) for condition in plan.conditions
    )
    # The hold of a dropped switch would claim that the switch comes by itself.
    others = (
        h
        for h in plan.holds
        if h.reason != Reason.ALIAS_SWITCHING or (h.secret, h.service) not in held
    )
    return replace(
        plan,
        chains=tuple(kept),
        holds=(*others, *holds),
        conditions=conditions,
        rolling=any(s.state == State.ROLLING for c in conditions for s in c.services),
    )


def _is_allowed_by_reviewed_plan(
    action: Action, swarm: SwarmView, reviewed: PlanFile, begun: Collection[str]
) -> bool:
    match action:
        case CreateSecret():
            planned = reviewed.by_name.get((ChangeKind.CREATE, action.docker_name))
            identity = action.identity
            return planned is not None and (planned.version, planned.created) == (
                identity.version,
                identity.created,
            )
        case MintGeneration():
            return (ChangeKind.CREATE, action.docker_name) in reviewed.by_name
        case RollService():
            return _may_update_service(action, swarm, reviewed, begun)
        case WakeUpdater():
            return action.service_id in reviewed.rolls
        case SwitchAlias():
            # The file lists the switch itself, or the creation or a rollout of its version.
            name = action.version.docker_name
            creations = {(ChangeKind.CREATE, action.docker_name), (ChangeKind.CREATE, name)}
            moved_to = (to for roll in reviewed.rolls.values() for *_, to in roll.moves)
            return bool(reviewed.by_name.keys() & creations) or name in moved_to
        case RemoveSecret():
            planned = reviewed.by_name.get((ChangeKind.REMOVE, action.docker_name))
            return planned is not None and planned.id == action.secret_id
        case TendGeneration() if is_shown_as_change(action):
            return (ChangeKind.END, action.docker_name) in reviewed.by_name
        case _:
            return True


def _may_update_service(
    action: RollService, swarm: SwarmView, reviewed: PlanFile, begun: Collection[str]
) -> bool:
    planned = reviewed.rolls.get(action.service_id)
    if planned is None:
        return False
    if action.service_id in begun and action.reason == Reason.GOING_BACK:
        return True
    keeps_versions = all(swap.to_id in swap.replaces for swap in action.swaps)
    if action.service_id in begun and action.reason == Reason.ALIAS_SWITCHING and keeps_versions:
        return True
    service = swarm.service_by_id.get(action.service_id)
    index = service.index if service else 0
    moves = {(swap.secret, swap.from_name, swap.to_name) for swap in action.swaps}
    return moves <= set(planned.moves) and (action.service_id in begun or index == planned.index)


def _holds_for_unreviewed_actions(actions: Iterable[Action]) -> Iterator[Hold]:
    """Yield the holds that report actions which were dropped because nobody has reviewed them.

    Dropped removals and revocations get no hold.
    """
    for action in actions:
        if isinstance(action, CreateSecret | MintGeneration | RollService | SwitchAlias):
            names, service = affected_names(action)
            for name in names:
                yield Hold(
                    secret=name,
                    service=service,
                    reason=Reason.NOT_IN_PLAN,
                    message=_NOT_IN_PLAN_MESSAGE,
                )


def _with_unreviewed_changes_held(
    condition: Condition, held: Collection[tuple[str, str]]
) -> Condition:
    services = tuple(
        replace(service, state=State.HELD, reason=Reason.NOT_IN_PLAN, message=_NOT_IN_PLAN_MESSAGE)
        if (condition.name, service.name) in held
        else service
        for service in condition.services
    )
    rolling = any(service.state == State.ROLLING for service in services)
    if services == condition.services and (condition.name, "") not in held:
        return condition
    if rolling or condition.state != State.ROLLING:
        return replace(condition, services=services)
    return replace(
        condition,
        services=services,
        state=State.HELD,
        reason=Reason.NOT_IN_PLAN,
        message=_NOT_IN_PLAN_MESSAGE,
    )
