"""The gates: each looks at one change by itself, and returns its hold or None."""

from __future__ import annotations

from dataclasses import replace
from math import inf

from bridge.decide.context import STATE_IS_LOST, Context
from bridge.decide.rollout.admitting.case import COMMAND_FIRST, Case, is_above_limit
from bridge.decide.rollout.binding.bindings import Binding
from bridge.decide.rollout.binding.damage import Damage, is_crashing
from bridge.decide.rollout.binding.put_back import put_back_steps
from bridge.decide.rollout.binding.rollback import may_be_broken
from bridge.decide.rollout.exemptions import Gate, passes
from bridge.decide.rollout.judging import recovery
from bridge.decide.rollout.judging.records import is_retry_of_block, surroundings
from bridge.decide.rollout.service import ServiceRollout
from bridge.decide.rollout.situations.failed_release import failed_release_hold, failed_release_of
from bridge.decide.rollout.situations.jobs import job_hold
from bridge.decide.rollout.situations.own_outage import was_up_at
from bridge.decide.rollout.situations.placement import no_node_hold, runs_on_current
from bridge.decide.services.retired import is_rolled_back_by_swarm
from bridge.decide.services.trials import starts_in_vain
from bridge.decide.versions.approvals import passes_windows
from bridge.model.advice.step import Steps
from bridge.model.advice.table import STOP_DEPLOYS, service_first
from bridge.model.backoff import backoff_delay
from bridge.model.configuration.window import opening_of
from bridge.model.cycle.conditions import Hold
from bridge.model.cycle.rollout import ROLLED_BACK, Phase
from bridge.model.reasons import VAULT_AWAY, Reason
from bridge.model.stored.marks import FAILURES, Blocked, By
from bridge.model.stored.requests import Pause, pause_of
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import MOVING, UpdateState
from bridge.model.swarm.view import SwarmView
from bridge.model.text.engine_phrases import cause_of_failure
from bridge.model.text.times import moment, timestamp

# All in seconds; pairs are the first and the longest delay of a backoff.
PAUSE = (30.0, 600.0)  # before a blocked rollout is retried
AFTER_CHANGE = (5.0, 60.0)  # before that retry, if the nodes, the service or its mappings changed
FIRST_DAMPING, LONGEST_DAMPING = 10.0, 600.0  # before the third and later updates to one version
DAMPING_IN_LOCKOUT = 60.0  # the longest of those delays while the service's credential is dead
FORGOTTEN_AFTER = 3600.0  # how long an update counts towards damping
UNSEEN = 1.0  # how long a read may still show a service as it was before an update
FOR_ONE_NEIGHBOUR = 1800.0  # how long one service that is down holds a version that has baked


def _impossible(_: Case, binding: Binding) -> Hold | None:
    """Hold a change whose references cannot move, as for a taken target or a withheld version."""
    return binding.hold


def _state_lost(case: Case, binding: Binding) -> Hold | None:
    """Hold while the state config is missing, because it may have held a pause."""
    if not case.context.has_lost_state or _overrides_pause(binding, None):
        return None
    return binding.held(Reason.STATE_LOST, STATE_IS_LOST)


def _version_unreadable(_: Case, binding: Binding) -> Hold | None:
    """Hold while a Docker secret is not understood: it may be the newest version."""
    target = binding.target
    if target.hold and target.unread:
        return replace(target.hold, service=binding.service.name)
    return None


def _paused(case: Case, binding: Binding) -> Hold | None:
    """Hold during a pause, and while an operator's request is being carried out."""
    if binding.name in case.requested:
        return binding.held(Reason.WISHED, COMMAND_FIRST, waits=True)
    pause = pause_of(case.context.swarm.pauses, binding.name)
    if pause is None or _overrides_pause(binding, pause):
        return None
    return binding.held(Reason.PAUSED, pause.text)


def _overrides_pause(binding: Binding, pause: Pause | None) -> bool:
    """Return whether a change goes ahead during a pause; ``pause`` is None if it is unknown."""
    if not passes(Gate.PAUSE, binding):
        return False
    if binding.dangling or binding.current is None:
        return True  # whoever wanted the change, no task starts without it
    quarantine = binding.current.aside_for(binding.service.id)
    if quarantine is None:
        return True  # the rollout is blocked: its tasks cannot start
    if quarantine.by in FAILURES:
        return True  # no service stays on a version that fails
    if pause is None or quarantine.by != By.OPERATOR:
        return False
    # Of a pause and an operator's rollback, the later one wins. A pause with a damaged date wins.
    request = binding.current.asked or quarantine
    return moment(request.at) >= moment(pause.at, inf)


def _would_rerun(case: Case, binding: Binding) -> Hold | None:
    """Hold a job, unless it has finished and may be scaled to 0."""
    return job_hold(case.rollout, binding) if case.rollout.reruns else None


def _lease_unconfirmed(_: Case, binding: Binding) -> Hold | None:
    """Hold until the wanted credential is known to be valid."""
    hold = binding.target.unproven.get(binding.wanted.id) if binding.wanted else None
    if hold is None or binding.is_rollback:
        return None  # ``rules.py`` checks a rollback, which may restore several
    if hold.reason in VAULT_AWAY and passes(Gate.VAULT_DOWN, binding):
        return None
    return replace(hold, service=binding.service.name)


def _no_node(case: Case, binding: Binding) -> Hold | None:
    return no_node_hold(case.rollout, binding)


def _busy(case: Case, binding: Binding) -> Hold | None:
    """Let somebody else's update, or Swarm's rollback, finish first.

    Otherwise its result could not be distinguished from that of the bridge's update.
    """
    service, rollout = binding.service, case.rollout
    if service.update not in MOVING:
        return None  # a paused update is left to ``_release_failed``
    if case.context.swarm.is_unplaced(service):
        return None  # that update waits for a node, and may never finish
    if rollout.cut_short and binding.on_alias:
        return None  # the deploy's update only undoes the bridge's
    overdue = case.context.now >= rollout.overdue_at
    by_swarm = is_rolled_back_by_swarm(service)
    if by_swarm and overdue:
        return None  # Swarm's rollback has outlasted rollout.timeout
    if not by_swarm and _has_own_update(rollout):
        return None  # the running update is the bridge's own
    if overdue and passes(Gate.STUCK_UPDATE, binding):
        rollout.add_forced_notice(binding, "somebody else's update of it has not finished")
        return None

    activity = "somebody else's update"
    if by_swarm:
        activity = "Swarm's rollback"
    message = (
        f"waiting for {activity} of {service.name} ({service.update}: {service.update_message})"
    )
    if overdue:
        return binding.held(Reason.SERVICE_BUSY, message)  # an operator has to act
    return binding.held(Reason.SERVICE_BUSY, message, waits=True, until=rollout.overdue_at)


def _has_own_update(rollout: ServiceRollout) -> bool:
    """Return whether a rollout is open, and nobody has changed the task template since."""
    service = rollout.service
    return any(
        change.version.is_rolling_to(service.id) and change.is_intact(service)
        for change in rollout.status.changes
    )


def _release_failed(case: Case, binding: Binding) -> Hold | None:
    return failed_release_hold(case.rollout, binding)


def _failed_elsewhere(case: Case, binding: Binding) -> Hold | None:
    """Hold a candidate that has failed on another service."""
    version = binding.candidate
    if version is None:
        return None
    failure = _recorded_failure(version, binding.service.id, case.context.swarm)
    if failure is None:
        failure = case.failing.get(version.id)  # found in this cycle, and not yet written
    if failure is None:
        return None
    message = f"{version.docker_name} is held back, since it failed on {failure}"
    steps: Steps = ()
    for service_id in version.failed_services:
        failed = case.context.swarm.service_by_id.get(service_id)
        if failed and may_be_broken(service_id, binding.target, version):
            steps = service_first(failed.name)
    return binding.held(Reason.FAILED_ELSEWHERE, message, steps=steps)


def _recorded_failure(version: SecretVersion, own_id: str, swarm: SwarmView) -> str | None:
    """Name the first other service that a version is marked as failed on, with the cause."""
    for service_id, why in version.quarantines(By.FAILURE).items():
        if service_id in ("", own_id):
            continue  # the empty id stands for all services
        if other := swarm.service_by_id.get(service_id):
            name = other.name
        elif service_id in swarm.gone_services(version):
            name = "a service that was removed"
        else:
            name = "another service"
        return f"{name}: {cause_of_failure(why)}" if why else name
    return None


def _verdict_due_elsewhere(case: Case, binding: Binding) -> Hold | None:
    version = binding.candidate
    if version is None or version.id not in case.unjudged:
        return None
    other = case.unjudged[version.id]
    message = f"waits while the bridge checks whether {version.docker_name} has failed on {other}"
    return binding.held(Reason.LOOKING_AGAIN, message, waits=True)


def _suspected_elsewhere(case: Case, binding: Binding) -> Hold | None:
    """Hold a suspect until the service that failed on it has tried it alone."""
    version = binding.candidate
    if version is None or binding.alone or passes(Gate.SUSPECT_ELSEWHERE, binding):
        return None
    for service_id in version.quarantines(By.SUSPECT):
        other = case.others.get(service_id)
        if other is None or other is case.rollout:
            continue
        if _can_try(case, other, version):  # one that cannot must not hold up the rest (I8)
            message = f"{version.docker_name} is first tried alone on {other.service.name}"
            return binding.held(Reason.TRIED_ALONE, f"{message}, which failed on it", waits=True)
    return None


def _down_elsewhere(case: Case, binding: Binding) -> Hold | None:
    """Stop no healthy task for a version on which another service has not come up."""
    version, history = binding.candidate, case.rollout.history
    if version is None or passes(Gate.DOWN_ELSEWHERE, binding):
        return None
    is_failing = history.is_down() or (case.rollout.unhealthy and any(history.failing_slots()))
    if binding.alone or is_failing or not binding.service.desired_tasks:
        return None
    for other in _neighbours_to_heed(case, version):
        if hold := _hold_for_neighbour(binding, version, other):
            return hold
    return None


def _neighbours_to_heed(case: Case, version: SecretVersion) -> list[ServiceRollout]:
    """Return the services whose trouble may hold a version.

    After a bake, one service that is down may have trouble of its own, so it only delays the rest.
    """
    if version.baked_anywhere and not version.quarantined:
        return []  # a healthy rollout need not look at each pair of its services
    others = list(filter(None, map(case.others.get, sorted(version.about))))
    if not version.baked_anywhere:
        return others
    down = [other for other in others if recovery.is_down_on_both(version, other)]
    if len(down) == 1:
        until = (was_up_at(version, down[0].service.id) or 0.0) + FOR_ONE_NEIGHBOUR
        if case.context.now >= until:
            return []
        case.rollout.wake.append(until)
    return down


def _hold_for_neighbour(
    binding: Binding, version: SecretVersion, other: ServiceRollout
) -> Hold | None:
    name = other.service.name
    if recovery.is_down_on_both(version, other):
        message = (
            f"waits until {name} is up again: it fails with and without {version.docker_name}, so"
            " new tasks may not start here either"
        )
        return binding.held(Reason.TRIED_ALONE, message)
    # A task that never becomes healthy looks like a slow starter, until it has had its time.
    is_canary = starts_in_vain(other.service, version, other.context)
    has_begun = (
        version.is_rolling_to(binding.service.id)
        or (binding.service.id, version.id) in other.context.memory.trials
    )
    if is_canary and not has_begun:
        message = f"{version.docker_name} must first work on {name}, whose tasks deploys replace"
        return binding.held(Reason.WAITING_FOR_WAVE, message, steps=STOP_DEPLOYS)
    return None


def _can_try(case: Case, rollout: ServiceRollout, suspect: SecretVersion) -> bool:
    """Return whether a service can be expected to try a suspect alone."""
    binding = rollout.bindings.get(suspect.secret)
    if binding is None or binding.hold or rollout.reruns or failed_release_of(rollout):
        return False  # it will get no update for this secret
    if binding.target.suspect_for(rollout.service.id) != suspect:
        return False  # it has had its try, or the suspect is superseded
    if is_above_limit(case, binding) and not passes(Gate.APPROVAL, binding):
        return False  # the other services wait for the same approval, and should say so
    stopped = rollout.status.phase in (Phase.FAILED, Phase.BLOCKED, Phase.ROLLING_BACK)
    if not (rollout.unhealthy or stopped):
        return True
    # The try needs a healthy service, so something must be under way that may restore this one.
    return rollout.moving or rollout.verdict_pending or _can_roll_back(case, rollout)


def _can_roll_back(case: Case, rollout: ServiceRollout) -> bool:
    """Return whether a rollback is due that is neither paused nor damped."""
    for binding in rollout.bindings.values():
        is_due = binding.is_rollback and binding.swap
        if is_due and not (_paused(case, binding) or _damped(case, binding)):
            return True
    return False


def _window_closed(case: Case, binding: Binding) -> Hold | None:
    """Hold outside ``rollout.windows``, unless the service would fail without the change."""
    opening = opening_of(case.context.rollout.windows, case.context.now)
    if opening is None or passes(Gate.WINDOW, binding):
        return None
    if passes_windows(binding.wanted, case.context.swarm):
        return None
    message = f"waits for the next window, at {timestamp(opening)} (rollout.windows)"
    return binding.held(Reason.WINDOW_CLOSED, message, until=opening)


def _blocked(case: Case, binding: Binding) -> Hold | None:
    """Retry a blocked rollout with backoff: no event announces that a registry is back."""
    if case.block is None or not is_retry_of_block(binding):
        return None
    version, block = case.block
    service = binding.service
    if block.again:
        return None  # the retry has begun
    if case.context.swarm.is_unplaced(service):
        return None  # ``_no_node`` has let it pass: it starts no task, and so is no retry
    if version.id in service.secret_ids and not _would_queue(case.rollout, binding, block):
        return None  # the service is still on the blocked version, so this change is no retry
    message = f"{block.why}; it is tried again"
    if case.rollout.observed.not_starting:
        # Even its present tasks do not start, and with stop-first each retry would stop one more.
        return binding.held(block.reason, f"{message} once {service.name} has its tasks")
    retry_at = _retry_at(case, binding, version, block)
    if case.context.now >= retry_at:
        return None
    return binding.held(block.reason, f"{message} at {timestamp(retry_at)}", until=retry_at)


def _retry_at(case: Case, binding: Binding, version: SecretVersion, block: Blocked) -> float:
    context = case.context
    changed = block.seen != surroundings(case.rollout)
    first, longest = AFTER_CHANGE if changed or binding.is_expiring else PAUSE
    if not changed:
        first += context.rollout.bake  # the rollback bakes first
    blocked_at = context.memory.since(version.id, moment(block.at), context.now)
    return blocked_at + backoff_delay(block.tries, first, longest)


def _would_queue(rollout: ServiceRollout, binding: Binding, block: Blocked) -> bool:
    """Return whether a second task would queue in a slot, which may cost the running one."""
    waits_for_node = rollout.observed.not_starting and block.reason == Reason.CANNOT_BE_SCHEDULED
    if not (block.back and waits_for_node):
        return False
    running = [task for task in rollout.observed.tasks if task.running]
    if binding.is_expiring and runs_on_current(rollout, binding):
        return False  # the tasks that did find a node would be locked out
    if binding.wanted is None or not running:
        return True
    # The engine keeps the running tasks if they all have the wanted version already.
    return not all(binding.wanted.id in task.secret_ids for task in running)


def _drift_held(case: Case, binding: Binding) -> Hold | None:
    """With ``on_drift: hold``, leave a service on the version that somebody moved it to."""
    service, wanted = binding.service, binding.wanted
    if not case.context.rollout.holds_drift or passes(Gate.DRIFT, binding):
        return None
    if binding.on_alias:
        return None  # deploys are expected to name the alias
    if wanted is None or wanted == binding.current or not wanted.rolled(service.id):
        return None  # it has not left a version that it was rolled to
    message = f"somebody moved {service.name} away from {wanted.docker_name} (rollout.on_drift)"
    return binding.held(Reason.DRIFTED, message)


def _damped(case: Case, binding: Binding) -> Hold | None:
    """Back off from an update that another tool, or Swarm, reverts again and again."""
    service, swap = binding.service, binding.swap
    context, now = case.context, case.context.now
    until = _damped_until(binding, context)
    if swap is None or until is None:
        return None
    last_sent = context.memory.rolls[service.id, swap.to_id][-1]
    by_swarm = service.update == UpdateState.ROLLBACK_COMPLETED and service.previous is None
    if binding.on_alias and not by_swarm and now >= last_sent + UNSEEN:
        return None  # deploys are expected to name the alias, and each try counts towards the bake

    if binding.has_ended:
        # Replacements that took turns would each fail for the other dead credential (I17).
        until = max(until, _last_damping_in_lockout(case.rollout))
    if now >= until:
        return None
    visible_at = context.rolled_at[service.id] + UNSEEN
    if now < visible_at:
        # This read may predate the latest update, so it does not show that anybody reverted it.
        message = f"waits until Swarm shows the latest update of {service.name}"
        return binding.held(Reason.LOOKING_AGAIN, message, waits=True, until=visible_at)
    if service.update in ROLLED_BACK and service.previous is None:  # even if that rollback failed
        message = f"it fails on {swap.to_name}: Swarm rolls that back each time"
        return binding.held(Reason.SERVICE_UNHEALTHY, message, until=until)
    message = f"somebody moves {service.name} away from {swap.to_name} again and again"
    steps = put_back_steps(binding) if swap.adds else ()
    return binding.held(Reason.DRIFTED, message, until=until, steps=steps)


def _last_damping_in_lockout(rollout: ServiceRollout) -> float:
    """Return when the replacements of all of a service's dead credentials may be sent."""
    dead = (binding for binding in rollout.bindings.values() if binding.has_ended)
    return max((_damped_until(binding, rollout.context) or 0.0 for binding in dead), default=0.0)


def _damped_until(binding: Binding, context: Context) -> float | None:
    """Return when a change may be sent once more; None if it is not damped."""
    if binding.swap is None:
        return None
    sent_times = context.memory.rolls.get((binding.service.id, binding.swap.to_id), ())
    since = context.now - FORGOTTEN_AFTER
    for version in filter(None, (binding.current, binding.wanted)):
        tries = version.tries_on(binding.service.id)
        if tries and tries.count:
            since = max(since, moment(tries.at))  # the bridge's own tries have their own pauses
    repeats = sum(sent_at > since for sent_at in sent_times) - 1
    if repeats < 1:
        return None  # the first repair is sent at once
    longest = LONGEST_DAMPING
    if binding.damage in (Damage.MISSING_FILE, Damage.REMOVED_SECRET):
        longest = FIRST_DAMPING  # tasks fail without the file
    elif binding.has_ended or (binding.damage and is_crashing(binding.service, context)):
        longest = min(DAMPING_IN_LOCKOUT, context.rollout.timeout)  # as for a new generation
    return sent_times[-1] + backoff_delay(repeats, FIRST_DAMPING, longest)


def _fails_on_both(case: Case, binding: Binding) -> Hold | None:
    return recovery.hold_rollback(case.rollout, binding)


GATES = (
    _impossible,
    _state_lost,
    _version_unreadable,
    _paused,
    _would_rerun,
    _lease_unconfirmed,
    _no_node,
    _busy,
    _failed_elsewhere,
    _release_failed,
    _suspected_elsewhere,
    _down_elsewhere,
    _window_closed,
    _blocked,
    _drift_held,
    _damped,
    _fails_on_both,
    _verdict_due_elsewhere,  # last, so that it hides no hold that lasts
)
