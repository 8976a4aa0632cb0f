"""Lets a rollout finish although deploys keep sending its services back to the alias.

Say that `api` has proved `db_v2`, and a stack deploy then gives it the alias `db` again, which
still holds `db_v1`. The bridge leaves `api` there while the other services prove `db_v2`. Once
`db_v2` is good, all services leave the alias in one cycle, so that the alias can be switched before
the next deploy.

A cluster's members leave it in turn. A deploy that interrupts this restarts all that have left at
once, so they then wait until the deploys stop.
"""

from collections.abc import Sequence
from dataclasses import replace

from bridge.decide.rollout.exemptions import Gate, is_exempt_from
from bridge.decide.rollout.judging.records import (
    record_that_deploys_replace_starting_tasks,
    was_move_to_good_version_undone,
    was_rollout_of_wanted_version_undone,
)
from bridge.decide.rollout.outlook import is_advancing, obstacle_of
from bridge.decide.rollout.service import (
    ServiceRollout,
)
from bridge.decide.rollout.situations.harmful_restart import is_restart_held
from bridge.decide.rollout.units import without_turns_within_units
from bridge.decide.services.clusters import siblings_of
from bridge.decide.services.trials import (
    can_be_proved_only_via_alias,
    do_deploys_keep_tasks_from_starting,
)
from bridge.decide.versions.aliases import AliasState, services_using_aliases
from bridge.decide.versions.use import services_with_untried_files
from bridge.model.advice.table import STOP_DEPLOYS
from bridge.model.reasons import Reason, ReasonFamily
from bridge.model.stored.marks import QuarantineCause


def coordinate_alias_switch(
    name: str, aliases: AliasState, users: Sequence[ServiceRollout]
) -> list[ServiceRollout]:
    """Move all services off a secret's alias in one cycle, so that the alias can be switched.

    An alias cannot be switched while a service's spec names it. This function acts only once a
    deploy has undone a rollout, by putting some service back on the alias. Until all services are
    ready to leave the alias together, that service may stay on it.

    Args:
        name: The secret's name.
        users: The services that use the secret.

    Returns:
        The services whose next update this changes.
    """
    on_alias = [rollout for rollout in users if rollout.bindings[name].on_alias]
    back_on_alias = [
        rollout
        for rollout in on_alias
        if was_rollout_of_wanted_version_undone(rollout.bindings[name])
    ]
    if not back_on_alias:
        return []
    # A skipped service may name only an alias whose bytes stay the same, and can keep that one.
    ids = {s.id for s in services_using_aliases(aliases.outdated, on_alias[0].context.swarm)}
    on_outdated_alias = [rollout for rollout in on_alias if rollout.service.id in ids]
    if _can_switch_alias(name, aliases, on_outdated_alias):
        return _leave_alias(name, aliases, on_outdated_alias)
    waiting = _services_awaiting_alias_switch(name, aliases, back_on_alias, users)
    others = [rollout for rollout in users if rollout not in waiting]
    return [_keep_service_on_alias(rollout, name, others) for rollout in waiting]


def _leave_alias(
    name: str, aliases: AliasState, on_alias: Sequence[ServiceRollout]
) -> list[ServiceRollout]:
    context = on_alias[0].context
    interrupted = (
        rollout
        for rollout in on_alias
        if was_move_to_good_version_undone(rollout.bindings[name])
        and siblings_of(rollout.service, context.desired, context.swarm)
    )
    until = max(map(_time_when_no_more_deploys_are_expected, interrupted), default=0.0)
    if context.now < until:
        message = "a deploy came before the services with one image had left the alias in turn"
        staying = (rollout for rollout in on_alias if _may_stay_on_alias(rollout, name, aliases))
        return [_hold_until_deploys_stop(rollout, name, message, until) for rollout in staying]
    return [_prioritise_leaving_alias(rollout, name) for rollout in on_alias]


def _hold_until_deploys_stop(
    rollout: ServiceRollout, name: str, message: str, until: float
) -> ServiceRollout:
    binding = rollout.bindings[name]
    return rollout.holding(
        [binding.make_hold(Reason.ALIAS_OUTDATED, message, until=until, steps=STOP_DEPLOYS)]
    )


def _services_awaiting_alias_switch(
    name: str,
    aliases: AliasState,
    back_on_alias: Sequence[ServiceRollout],
    users: Sequence[ServiceRollout],
) -> list[ServiceRollout]:
    """Return the services that a deploy sent back to the alias, and that stay there for now."""
    waiting = [rollout for rollout in back_on_alias if _may_stay_on_alias(rollout, name, aliases)]
    if any(_does_service_delay_alias_switch(rollout, name, aliases) for rollout in users):
        # The switch may never come, so no service waits for it on the former value (I8). The
        # exception is a service whose new tasks deploys replace before they are up.
        waiting = [
            rollout for rollout in waiting if _do_deploys_keep_tasks_from_starting(rollout, name)
        ]
    return waiting


def _does_service_delay_alias_switch(
    rollout: ServiceRollout, name: str, aliases: AliasState
) -> bool:
    """Return whether the service delays the alias switch because it is held, or cannot run."""
    binding = rollout.bindings[name]
    if any(
        v.is_quarantined_for(rollout.service.id, QuarantineCause.SERVICE)
        for v in binding.target.versions[:1]
    ):
        return True
    if (
        any(change.was_unhealthy for change in rollout.status.changes)
        and rollout.status.lacks_tasks
    ):
        return True
    if name in rollout.ready_names:
        return False
    if binding.wanted == aliases.due and not binding.on_alias:
        return False  # the switch needs neither its proof nor its update
    reasons = [hold.reason for hold in rollout.change_holds_by_secret.get(name, ())]
    reasons += (obstacle.reason for obstacle in rollout.obstacles_to(name))
    cannot_start = any(reason.family == ReasonFamily.BLOCKED for reason in reasons)
    if cannot_start or is_restart_held(rollout, binding):
        return True
    return rollout.context.swarm.why_unschedulable(rollout.service) is not None


def _do_deploys_keep_tasks_from_starting(rollout: ServiceRollout, name: str) -> bool:
    wanted = rollout.bindings[name].wanted
    return wanted is not None and do_deploys_keep_tasks_from_starting(
        rollout.service, wanted, rollout.context
    )


def _can_switch_alias(name: str, aliases: AliasState, on_alias: Sequence[ServiceRollout]) -> bool:
    if aliases.due is None or aliases.lacking or not on_alias:
        return False
    return all(name in r.ready_names and r.bindings[name].wanted == aliases.due for r in on_alias)


def _prioritise_leaving_alias(rollout: ServiceRollout, name: str) -> ServiceRollout:
    """Exempt the update that takes a service off the alias from ``max_in_flight``.

    Also hold the service's changes to other secrets, so that they do not join that update. A change
    may still join if it leaves its own alias for a good version, or mends a broken spec.
    """
    message = f"waits until the alias of {name} is switched"
    # Another secret may join if it also leaves its alias, for a good version. That saves a restart,
    # and a wait for this update's bake.
    others = (b for b in rollout.ready if b.name != name and (b.candidate or not b.on_alias))
    held = (other for other in others if not is_exempt_from(Gate.SOLO_UPDATE, other))
    holds = (other.make_hold(Reason.WAITING_FOR_TURN, message, waits=True) for other in held)
    return replace(rollout.holding(without_turns_within_units(rollout, holds)), frees_alias=True)


def _may_stay_on_alias(rollout: ServiceRollout, name: str, aliases: AliasState) -> bool:
    """Return whether a service that a deploy put back on the alias can stay until the switch."""
    binding = rollout.bindings[name]
    wanted = binding.wanted
    if wanted is None or _must_leave_alias(rollout, name) or name not in rollout.ready_names:
        return False
    if binding.alone:
        return False  # all others wait for this try, and the switch waits for them
    if rollout.health.has_failing_slot:
        return False  # the former value may be revoked
    if wanted == aliases.due:
        return not aliases.lacking
    if can_be_proved_only_via_alias(rollout.service, wanted, rollout.context):
        return rollout.context.now < _time_when_no_more_deploys_are_expected(rollout)
    # Without a finished rollout, it must prove the version first.
    return not wanted.is_rollout_complete and wanted.finished_rollout_to(rollout.service.id)


def _must_leave_alias(rollout: ServiceRollout, name: str) -> bool:
    binding = rollout.bindings[name]
    still_works = not (binding.is_expiring or binding.damage)
    is_cut = binding.wanted and can_be_proved_only_via_alias(
        rollout.service, binding.wanted, rollout.context
    )
    if binding.has_leaked_credential and still_works and is_cut:
        return False  # only the switch ends that leak, and the other services need their turn first
    return is_exempt_from(Gate.ALIAS_SWITCH, binding)


def _time_when_no_more_deploys_are_expected(rollout: ServiceRollout) -> float:
    """Return the time at which the bridge stops expecting another deploy of the service.

    That is ``rollout.timeout`` after the service's spec was last written.
    """
    return rollout.service.written + rollout.context.rollout.timeout


def _keep_service_on_alias(
    rollout: ServiceRollout, name: str, others: Sequence[ServiceRollout]
) -> ServiceRollout:
    binding = rollout.bindings[name]
    if binding.wanted and _do_deploys_keep_tasks_from_starting(rollout, name):
        rollout = rollout.concluding(
            record_that_deploys_replace_starting_tasks(rollout, binding.wanted)
        )
        holds = (hold for other in others for hold in other.holds if hold.secret == name)
        if any(hold.reason == Reason.WAITING_FOR_WAVE for hold in holds):
            until = _time_when_no_more_deploys_are_expected(rollout)
            message = "deploys replace its new tasks before they are up, so it stays on the alias"
            return _hold_until_deploys_stop(rollout, name, message, until)
    stuck = _services_blocking_alias_switch(rollout, name, others)
    message = "a deploy sent it back to the alias; it leaves that together with all others"
    if stuck:
        message += f", which waits for {', '.join(stuck)}"
    reason = Reason.ALIAS_OUTDATED if stuck else Reason.ALIAS_SWITCHING
    return rollout.holding([binding.make_hold(reason, message, waits=not stuck)])


def _services_blocking_alias_switch(
    rollout: ServiceRollout, name: str, others: Sequence[ServiceRollout]
) -> list[str]:
    """Return the names of the services that block the alias switch until an operator acts."""
    if stuck := [other.service.name for other in others if obstacle_of(other, name)]:
        return sorted(stuck)
    if any(is_advancing(other, name) for other in others):
        return []
    binding = rollout.bindings[name]
    if binding.wanted is None or binding.wanted.is_rollout_complete:
        return []
    return services_with_untried_files(binding.wanted, binding.target.secret, rollout.context.swarm)
