"""Lets a rollout finish although deploys keep sending its services back to the alias.

A service that has proved the new version stays where the deploy put it. Once the version is good,
all services leave the alias in one cycle, so that it can be switched before the next deploy.
"""

from __future__ import annotations

from collections.abc import Sequence

from bridge.decide.rollout.exemptions import Gate, passes
from bridge.decide.rollout.judging.records import note_vain_starts, was_sent_back
from bridge.decide.rollout.service import ServiceRollout
from bridge.decide.rollout.situations.outlook import Outlook, is_blocked, outlook_of
from bridge.decide.services.trials import needs_the_alias, starts_in_vain
from bridge.decide.versions.aliases import Aliases, services_naming
from bridge.decide.versions.use import untried_by
from bridge.model.advice.table import STOP_DEPLOYS
from bridge.model.reasons import Reason
from bridge.model.stored.marks import By


def gather_for_switch(name: str, aliases: Aliases, users: Sequence[ServiceRollout]) -> None:
    """Hold the services that deploys have sent back, or let all leave the alias at once."""
    on_alias = [rollout for rollout in users if rollout.bindings[name].on_alias]
    sent_back = [rollout for rollout in on_alias if was_sent_back(rollout.bindings[name])]
    if not sent_back:
        return
    # A skipped service may name only an alias whose bytes stay the same, and can keep that one.
    in_the_way = _naming_outdated(on_alias, aliases)
    if _can_switch(name, aliases, in_the_way):
        for rollout in in_the_way:
            _send_alone(rollout, name)
        return
    waiting = _awaiting_switch(name, aliases, sent_back, users)
    others = [rollout for rollout in users if rollout not in waiting]
    for rollout in waiting:
        _hold_on_alias(rollout, name, others)


def _awaiting_switch(
    name: str,
    aliases: Aliases,
    sent_back: Sequence[ServiceRollout],
    users: Sequence[ServiceRollout],
) -> list[ServiceRollout]:
    """Return the services that stay on the alias for now."""
    waiting = [rollout for rollout in sent_back if _may_stay(rollout, name, aliases)]
    if any(_blocks_switch(rollout, name, aliases) for rollout in users):
        # That may last for ever, and nobody waits for it on the former value (I8). But a service
        # that never gets to start on the new one is better off where it is.
        waiting = [rollout for rollout in waiting if _starts_in_vain(rollout, name)]
    return waiting


def _blocks_switch(rollout: ServiceRollout, name: str, aliases: Aliases) -> bool:
    """Return whether the switch waits for a service whose new tasks fail, or cannot start."""
    binding = rollout.bindings[name]
    if any(
        v.is_quarantined_for(rollout.service.id, By.SERVICE) for v in binding.target.mirrors[:1]
    ):
        return True
    if (
        any(change.was_unhealthy for change in rollout.status.changes)
        and rollout.status.lacks_tasks
    ):
        return True
    if _is_ready(rollout, name):
        return False
    if binding.wanted == aliases.due and not binding.on_alias:
        return False  # the switch needs neither its proof nor its update
    if is_blocked(rollout, name):
        return True
    return rollout.context.swarm.no_node_for(rollout.service) is not None


def _starts_in_vain(rollout: ServiceRollout, name: str) -> bool:
    wanted = rollout.bindings[name].wanted
    return wanted is not None and starts_in_vain(rollout.service, wanted, rollout.context)


def _naming_outdated(rollouts: Sequence[ServiceRollout], aliases: Aliases) -> list[ServiceRollout]:
    naming = services_naming(aliases.outdated, rollouts[0].context.swarm)
    ids = {service.id for service in naming}
    return [rollout for rollout in rollouts if rollout.service.id in ids]


def _is_ready(rollout: ServiceRollout, name: str) -> bool:
    return any(binding.name == name for binding in rollout.ready)


def _can_switch(name: str, aliases: Aliases, on_alias: Sequence[ServiceRollout]) -> bool:
    if aliases.due is None or aliases.lacking or not on_alias:
        return False
    return all(_is_ready(r, name) and r.bindings[name].wanted == aliases.due for r in on_alias)


def _send_alone(rollout: ServiceRollout, name: str) -> None:
    """Exempt an update from ``max_in_flight``, and keep other secrets' candidates out of it."""
    rollout.frees_alias = True
    message = f"waits until the alias of {name} is switched"
    # A good version that leaves its alias too saves a restart, and a wait for this update's bake.
    others = (b for b in rollout.ready if b.name != name and (b.candidate or not b.on_alias))
    held = (other for other in others if not passes(Gate.SOLO_UPDATE, other))
    rollout.defer([other.held(Reason.WAITING_FOR_TURN, message, waits=True) for other in held])


def _may_stay(rollout: ServiceRollout, name: str, aliases: Aliases) -> bool:
    """Return whether a service can stay on the alias until the switch."""
    binding = rollout.bindings[name]
    wanted = binding.wanted
    if wanted is None or _must_leave(rollout, name) or not _is_ready(rollout, name):
        return False
    if binding.alone:
        return False  # all others wait for this try, and the switch waits for them
    if any(rollout.history.failing_slots()):
        return False  # the former value may be revoked
    if wanted == aliases.due:
        return not aliases.lacking
    if needs_the_alias(rollout.service, wanted, rollout.context):
        return rollout.context.now < _deploys_are_over_at(rollout)
    # Without a finished rollout, it must prove the version first.
    return not wanted.may_be_followed and wanted.rolled(rollout.service.id)


def _must_leave(rollout: ServiceRollout, name: str) -> bool:
    binding = rollout.bindings[name]
    still_works = not (binding.is_expiring or binding.damage)
    is_cut = binding.wanted and needs_the_alias(rollout.service, binding.wanted, rollout.context)
    if binding.leaked and still_works and is_cut:
        return False  # only the switch ends that leak, and the other services need their turn first
    return passes(Gate.ALIAS_SWITCH, binding)


def _deploys_are_over_at(rollout: ServiceRollout) -> float:
    """Return when no deploy is expected any more that would cut another life short."""
    return rollout.service.written + rollout.context.rollout.timeout


def _hold_on_alias(rollout: ServiceRollout, name: str, others: Sequence[ServiceRollout]) -> None:
    binding = rollout.bindings[name]
    if binding.wanted and _starts_in_vain(rollout, name):
        note_vain_starts(rollout, binding.wanted)
        holds = (hold for other in others for hold in other.holds if hold.secret == name)
        if any(hold.reason == Reason.WAITING_FOR_WAVE for hold in holds):
            until = _deploys_are_over_at(rollout)
            message = "deploys replace its new tasks before they are up, so it stays on the alias"
            rollout.defer(
                [binding.held(Reason.ALIAS_OUTDATED, message, until=until, steps=STOP_DEPLOYS)]
            )
            return
    stuck = _blocking_services(rollout, name, others)
    message = "a deploy sent it back to the alias; it leaves that together with all others"
    if stuck:
        message += f", which waits for {', '.join(stuck)}"
    reason = Reason.ALIAS_OUTDATED if stuck else Reason.ALIAS_SWITCHING
    rollout.defer([binding.held(reason, message, waits=not stuck)])


def _blocking_services(
    rollout: ServiceRollout, name: str, others: Sequence[ServiceRollout]
) -> list[str]:
    """Return the names of the services that keep the switch from happening by itself."""
    outlooks = {other.service.name: outlook_of(other, name) for other in others}
    stuck = [service for service, outlook in outlooks.items() if outlook == Outlook.STUCK]
    if stuck:
        return sorted(stuck)
    if Outlook.ADVANCING in outlooks.values() or any(_is_ready(other, name) for other in others):
        return []
    binding = rollout.bindings[name]
    if binding.wanted is None or binding.wanted.may_be_followed:
        return []
    return untried_by(binding.wanted, binding.target.secret, rollout.context.swarm)
