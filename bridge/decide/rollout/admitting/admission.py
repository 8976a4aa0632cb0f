"""Admission: which changes a service may get with its next update.

Each change passes the ``GATES`` by itself, and the first hold is reported. The ``RULES`` then
choose among the changes that passed, because one update carries them all. Which changes a
gate or rule lets through all the same is in ``exemptions.EXCEPTIONS``.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from math import inf

from bridge.decide.context import STATE_IS_LOST, Context
from bridge.decide.rollout.binding.bindings import Binding
from bridge.decide.rollout.binding.damage import Damage, is_crashing
from bridge.decide.rollout.binding.put_back import put_back_steps
from bridge.decide.rollout.binding.rollback import ids_of
from bridge.decide.rollout.exemptions import Gate, passes
from bridge.decide.rollout.judging import recovery
from bridge.decide.rollout.judging.records import is_retry_of_block, latest_block, surroundings
from bridge.decide.rollout.service import ServiceRollout
from bridge.decide.rollout.situations.failed_release import failed_release_hold, failed_release_of
from bridge.decide.rollout.situations.jobs import job_hold
from bridge.decide.rollout.situations.own_outage import was_up_at
from bridge.decide.rollout.situations.placement import no_node_hold, runs_on_current
from bridge.decide.rollout.situations.together import held_for_partners, with_partners
from bridge.decide.services.retired import is_rolled_back_by_swarm
from bridge.decide.services.trials import starts_in_vain
from bridge.decide.versions.approvals import passes_windows
from bridge.model.advice.table import STOP_DEPLOYS
from bridge.model.backoff import backoff_delay
from bridge.model.configuration.window import opening_of
from bridge.model.cycle.conditions import Hold
from bridge.model.cycle.rollout import ROLLED_BACK, Phase
from bridge.model.reasons import VAULT_AWAY, Reason
from bridge.model.stored.marks import FAILURES, Blocked, By
from bridge.model.stored.requests import Pause, pause_of
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import MOVING, UpdateState
from bridge.model.swarm.task_history import RECOVERED
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import moment, timestamp

# All in seconds; pairs are the first and the longest delay of a backoff.
PAUSE = (30.0, 600.0)  # before a blocked rollout is retried
AFTER_CHANGE = (5.0, 60.0)  # before that retry, if the nodes, the service or its mappings changed
FIRST_DAMPING, LONGEST_DAMPING = 10.0, 600.0  # before the third and later updates to one version
DAMPING_IN_LOCKOUT = 60.0  # the longest of those delays while the service's credential is dead
FORGOTTEN_AFTER = 3600.0  # how long an update counts towards damping
UNSEEN = 1.0  # how long a read may still show a service as it was before an update
NEARLY = 60.0  # how long an update waits for a new credential that could share it
FOR_ONE_NEIGHBOUR = 1800.0  # how long one service that is down holds a version that has baked

_COMMAND_FIRST = "an operator's command is carried out first"
_OTHER_FIRST = "waits until the service has tried another secret's version"


@dataclass(frozen=True, kw_only=True, slots=True)
class _Case:
    """One service, with this cycle's findings about the others.

    Attributes:
        block: The service's latest block, with the version that has it.
        others: All services, by id.
        requested: Names of the secrets for which this cycle carries out an operator's request.
        failing: For each version that was just found to fail, by id, the name of that service.
        unapproved: How many services wait for rollouts that count towards ``max_services``.
    """

    rollout: ServiceRollout
    context: Context
    block: tuple[SecretVersion, Blocked] | None
    others: Mapping[str, ServiceRollout]
    requested: frozenset[str]
    failing: Mapping[str, str]
    unapproved: int


def _impossible(_: _Case, binding: Binding) -> Hold | None:
    """Hold a change whose references cannot move, as for a taken target or a withheld version."""
    return binding.hold


def _state_lost(case: _Case, binding: Binding) -> Hold | None:
    """Hold while the state config is missing, because it may have held a pause."""
    if not case.context.has_lost_state or _overrides_pause(binding, None):
        return None
    return binding.held(Reason.STATE_LOST, STATE_IS_LOST)


def _version_unreadable(_: _Case, binding: Binding) -> Hold | None:
    """Hold while a Docker secret is not understood: it may be the newest version."""
    target = binding.target
    if target.hold and target.unread:
        return replace(target.hold, service=binding.service.name)
    return None


def _paused(case: _Case, binding: Binding) -> Hold | None:
    """Hold during a pause, and while an operator's request is being carried out."""
    if binding.name in case.requested:
        return binding.held(Reason.WISHED, _COMMAND_FIRST, waits=True)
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


def _would_rerun(case: _Case, binding: Binding) -> Hold | None:
    """Hold a job, unless it has finished and may be scaled to 0."""
    return job_hold(case.rollout, binding) if case.rollout.reruns else None


def _lease_unconfirmed(_: _Case, binding: Binding) -> Hold | None:
    """Hold until the wanted credential is known to be valid."""
    hold = binding.target.unproven.get(binding.wanted.id) if binding.wanted else None
    if hold is None or binding.is_rollback:
        return None  # ``_rollback_lease_in_doubt`` checks a rollback, which may restore several
    if hold.reason in VAULT_AWAY and passes(Gate.VAULT_DOWN, binding):
        return None
    return replace(hold, service=binding.service.name)


def _no_node(case: _Case, binding: Binding) -> Hold | None:
    return no_node_hold(case.rollout, binding)


def _busy(case: _Case, binding: Binding) -> Hold | None:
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

    activity = "being updated by somebody else"
    if by_swarm:
        activity = "being rolled back by Swarm"
    message = (
        f"waits while {service.name} is {activity} ({service.update}: {service.update_message})"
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


def _release_failed(case: _Case, binding: Binding) -> Hold | None:
    return failed_release_hold(case.rollout, binding)


def _failed_elsewhere(case: _Case, binding: Binding) -> Hold | None:
    """Hold a candidate that has failed on another service."""
    version = binding.candidate
    if version is None:
        return None
    failure = _recorded_failure(version, binding.service.id, case.context.swarm)
    if failure is None:
        failure = case.failing.get(version.id)  # found in this cycle, and not yet written
    if failure is None:
        return None
    return binding.held(Reason.FAILED_ELSEWHERE, f"{version.docker_name} failed for {failure}")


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
        return f"{name} ({why})" if why else name
    return None


def _suspected_elsewhere(case: _Case, binding: Binding) -> Hold | None:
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


def _down_elsewhere(case: _Case, binding: Binding) -> Hold | None:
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


def _neighbours_to_heed(case: _Case, version: SecretVersion) -> list[ServiceRollout]:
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
        until = moment(was_up_at(version, down[0].service.id) or "") + FOR_ONE_NEIGHBOUR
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


def _can_try(case: _Case, rollout: ServiceRollout, suspect: SecretVersion) -> bool:
    """Return whether a service can be expected to try a suspect alone."""
    binding = rollout.bindings.get(suspect.secret)
    if binding is None or binding.hold or rollout.reruns or failed_release_of(rollout):
        return False  # it will get no update for this secret
    if binding.target.suspect_for(rollout.service.id) != suspect:
        return False  # it has had its try, or the suspect is superseded
    if _is_above_limit(case, binding) and not passes(Gate.APPROVAL, binding):
        return False  # the other services wait for the same approval, and should say so
    stopped = rollout.status.phase in (Phase.FAILED, Phase.BLOCKED, Phase.ROLLING_BACK)
    if not (rollout.unhealthy or stopped):
        return True
    # The try needs a healthy service, so something must be under way that may restore this one.
    return rollout.moving or rollout.verdict_pending or _can_roll_back(case, rollout)


def _can_roll_back(case: _Case, rollout: ServiceRollout) -> bool:
    """Return whether a rollback is due that is neither paused nor damped."""
    for binding in rollout.bindings.values():
        is_due = binding.is_rollback and binding.swap
        if is_due and not (_paused(case, binding) or _damped(case, binding)):
            return True
    return False


def _window_closed(case: _Case, binding: Binding) -> Hold | None:
    """Hold outside ``rollout.windows``, unless the service would fail without the change."""
    opening = opening_of(case.context.rollout.windows, case.context.now)
    if opening is None or passes(Gate.WINDOW, binding):
        return None
    if passes_windows(binding.wanted, case.context.swarm):
        return None
    message = f"waits for the next window, at {timestamp(opening)} (rollout.windows)"
    return binding.held(Reason.WINDOW_CLOSED, message, until=opening)


def _blocked(case: _Case, binding: Binding) -> Hold | None:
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


def _retry_at(case: _Case, binding: Binding, version: SecretVersion, block: Blocked) -> float:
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


def _drift_held(case: _Case, binding: Binding) -> Hold | None:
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


def _damped(case: _Case, binding: Binding) -> Hold | None:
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


def _fails_on_both(case: _Case, binding: Binding) -> Hold | None:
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
)


def _next_try(case: _Case) -> Iterator[Hold]:
    return recovery.hold_tries(case.rollout)


def _one_candidate_at_a_time(case: _Case) -> Iterator[Hold]:
    """Send no update on top of an unproven one, because Swarm rolls back to the previous spec."""
    rollout = case.rollout
    rollbacks = {binding.name for binding in rollout.ready if binding.is_rollback}
    cures = {binding.name for binding in rollout.ready if _may_cure(rollout, binding)}
    cures = with_partners(cures, rollout)
    if _repeats_failed_rollback(rollout):
        return  # alone it would fail again, and any waiting version may be the cure
    if rollbacks:
        message = f"waits until {rollout.service.name} is rolled back"
        yield from _hold_all_but(rollbacks, rollout, message)
    elif cures and not _fails_anyway(rollout):
        message = f"waits until {_docker_names(rollout, cures)} is replaced"
        yield from _hold_all_but(cures, rollout, message)
    elif not cures and _has_unproven_update(rollout):
        yield from _await_open_rollout(rollout)


def _repeats_failed_rollback(rollout: ServiceRollout) -> bool:
    """Return whether a service that is down returns to a version on which it has failed too."""
    targets = (b.wanted for b in rollout.ready if b.is_rollback and b.wanted)
    has_failed = any(v.is_quarantined_for(rollout.service.id, By.SERVICE) for v in targets)
    return has_failed and rollout.history.is_down()


def _hold_all_but(first: set[str], rollout: ServiceRollout, message: str) -> Iterator[Hold]:
    for binding in rollout.ready:
        if binding.name in first:
            continue
        # A suspect shares the update only if the engine would refuse that without it.
        gate = Gate.SOLO_UPDATE if binding.alone else Gate.TURN
        if passes(gate, binding):
            continue
        yield binding.held(Reason.WAITING_FOR_TURN, message, waits=True)


def _fails_anyway(rollout: ServiceRollout) -> bool:
    """Return whether the service lacks tasks for another cause than its open rollout.

    Any of its secrets may then be the cause, or several, so all changes share the next update.
    """
    status = rollout.status
    if failed_release_of(rollout):
        return True  # `retry` lets only one update pass that gate
    return status.lacks_tasks and any(change.record.unhealthy for change in status.changes)


def _may_cure(rollout: ServiceRollout, binding: Binding) -> bool:
    """Return whether a change replaces a version that may be keeping the service down."""
    if binding.current is None:
        return False
    record = binding.current.open_record(binding.service.id)
    if record is None:
        return False
    if rollout.moving:
        return record.back  # it replaces the target of a running rollback
    return not binding.alone  # the open rollout has stopped; a suspect still waits for its turn


def _has_unproven_update(rollout: ServiceRollout) -> bool:
    """Return whether an open rollout is still in flight, baking, or waiting for its verdict."""
    status = rollout.status
    if not status.changes:
        return False
    # A suspect has one try, and would get the blame for a version that joined it before its proof.
    marks = (change.version.asides.get(rollout.service.id) for change in status.changes)
    is_try = any(mark and mark.tried for mark in marks)
    # An alias is switched early to spare a proof further restarts, of which a change brings two.
    is_on_alias = any(rollout.bindings[change.secret].on_alias for change in status.changes)
    needs_proof = is_try or is_on_alias
    has_baked = rollout.baked or (rollout.observed.lacks_only_proof and not needs_proof)
    baking = status.baked_at is not None and not has_baked
    return status.in_flight or baking or rollout.verdict_pending


def _await_open_rollout(rollout: ServiceRollout) -> Iterator[Hold]:
    """Hold all changes until the open rollout has proved itself, unless one interrupts it.

    Nothing is known about an interrupted update, so all other changes then come along.
    """
    open_secrets = {change.secret for change in rollout.status.changes}
    if any(binding.name in open_secrets for binding in rollout.ready):
        return  # a newer version replaces the candidate

    candidates = _docker_names(rollout, open_secrets)
    message = f"{candidates} has yet to show that {rollout.service.name} works on it"
    interrupting = [binding for binding in rollout.ready if passes(Gate.BAKE, binding)]
    if interrupting:
        for binding in interrupting:
            rollout.add_forced_notice(binding, message)
        return
    for binding in rollout.ready:
        yield binding.held(Reason.WAITING_FOR_TURN, message, waits=True)


def _docker_names(rollout: ServiceRollout, secrets: set[str]) -> str:
    names = [version.docker_name for version in rollout.versions if version.secret in secrets]
    return ", ".join(names)


def _urgent_suspects_first(case: _Case) -> Iterator[Hold]:
    """Try a suspect at once if the service may never recover without it."""
    ready = case.rollout.ready
    if not any(binding.alone and passes(Gate.HEALTH, binding) for binding in ready):
        return
    for binding in ready:
        if not (passes(Gate.HEALTH, binding) or passes(Gate.SOLO_UPDATE, binding)):
            yield binding.held(Reason.TRIED_ALONE, _OTHER_FIRST, waits=True)


def _has_recovered(rollout: ServiceRollout) -> bool:
    """Return whether a service stays up after its rollback, although Swarm has paused that."""
    if rollout.service.update_started > rollout.context.now - RECOVERED:
        return False  # Swarm may have forgotten the crash for which it has just paused
    return rollout.status.only_rolls_back and rollout.has_stayed_up


def _is_unchanged_value(binding: Binding) -> bool:
    return binding.wanted is not None and bool(binding.wanted.same)


def _suspects_alone(case: _Case) -> Iterator[Hold]:
    """Try other suspects last, one by one, and on a healthy service: else a try proves nothing."""
    rollout = case.rollout
    suspects = [b for b in rollout.ready if b.alone and not passes(Gate.HEALTH, b)]
    # A changed value is the likely cause, so its verdict must not queue behind unchanged fields.
    suspects.sort(key=_is_unchanged_value)
    moving = rollout.moving or rollout.service.update in MOVING
    stopped = bool(rollout.status.changes) and not moving
    if (rollout.unhealthy or stopped) and not _has_recovered(rollout):
        if not moving and _cure_only_together(rollout, suspects):
            return
        message = "waits until the service has its full number of tasks"
        for binding in suspects:
            # Without a running update, nothing will restore the service by itself.
            yield binding.held(Reason.TRIED_ALONE, message, waits=moving)
        return

    only_suspects = len(suspects) == len(rollout.ready)
    if only_suspects and not moving:
        suspects = suspects[1:]  # the first one has its try now
    for binding in suspects:
        yield binding.held(Reason.TRIED_ALONE, _OTHER_FIRST, waits=True)


def _cure_only_together(rollout: ServiceRollout, suspects: Sequence[Binding]) -> bool:
    """Return whether several suspects each replace a version that may be bad too.

    Each may have failed only because of the other's bad predecessor, so no try alone can succeed.
    A suspect that the service could not leave, for want of a rollback target, is one of them.
    """
    kept = [
        binding
        for binding in rollout.bindings.values()
        if binding.is_rollback and not binding.swap and binding.current
        if binding.current.is_quarantined_for(binding.service.id, By.SUSPECT)
    ]
    return len(suspects) + len(kept) > 1 and all(map(_has_doubtful_version, suspects))


def _has_doubtful_version(binding: Binding) -> bool:
    """Return whether the service has failed on its version, or no service has baked on that."""
    version = binding.current
    if version is None:
        return False
    is_unproven = not (version.good or version.baked_anywhere)
    return is_unproven or version.is_quarantined_for(binding.service.id, *FAILURES)


def _rollback_lease_in_doubt(case: _Case) -> Iterator[Hold]:
    """Hold the update until the next lookup if the lease of a rollback target was just missing."""
    ready = case.rollout.ready
    for doubt in _lease_doubts(ready):
        for binding in ready:
            yield binding.held(doubt.reason, doubt.message, waits=True)


def _lease_doubts(ready: Sequence[Binding]) -> Iterator[Hold]:
    """Yield the hold of each rollback target whose missing lease awaits confirmation."""
    for binding in ready:
        if not (binding.is_rollback and binding.swap):
            continue
        for version_id in (binding.swap.to_id, *ids_of(binding.swap.restore)):
            hold = binding.target.unproven.get(version_id)
            if hold and hold.reason == Reason.LOOKING_AGAIN:
                yield hold


def _more_is_coming(case: _Case) -> Iterator[Hold]:
    """Wait for a version or an operator's request that can share the update."""
    rollout = case.rollout
    if rollout.rolls_back:
        # A rollback waits only for a new version of its own secret, which may make it needless.
        awaited = rollout.ready
        has_request = False
    else:
        awaited = list(rollout.bindings.values())
        has_request = not case.requested.isdisjoint(rollout.bindings)

    if any(_is_being_created(binding, case.context) for binding in awaited):
        message = "waits for the newest version to be mirrored"
    elif any(binding.may_be_lost for binding in awaited):
        message = "waits for Vault to confirm whether another of its credentials is lost"
    elif has_request:
        message = _COMMAND_FIRST
    else:
        return
    for binding in rollout.ready:
        yield binding.held(Reason.LOOKING_AGAIN, message, waits=True)


def _is_being_created(binding: Binding, context: Context) -> bool:
    """Return whether a new version is created in this cycle, or is about to be confirmed."""
    version, target = binding.wanted, binding.target
    if target.create is not None:
        return True
    if version is None:
        return False
    hold = target.unproven.get(version.id)
    if hold is None or not hold.waits:
        return False
    created_at = context.memory.since(version.id, version.created, context.now)
    return context.now < created_at + NEARLY


def _settling(case: _Case) -> Iterator[Hold]:
    """Wait ``settle`` after the last change, but at most ``settle_max`` after the first."""
    settings = case.context.rollout
    if not settings.settle:
        return
    if any(passes(Gate.SETTLE, b) and not b.is_repair for b in case.rollout.ready):
        return  # the others share that restart; only a repair brings nothing new along
    ready = [binding for binding in case.rollout.ready if not passes(Gate.SETTLE, binding)]
    if not ready:
        return
    seen_times = [_first_seen(binding, case.context) for binding in ready]
    until = min(max(seen_times) + settings.settle, min(seen_times) + settings.settle_max)
    if case.context.now >= until:
        return
    message = "waits for further changes, to roll them out together (rollout.settle)"
    for binding in ready:
        yield binding.held(Reason.SETTLING, message, waits=True, until=until)


def _first_seen(binding: Binding, context: Context) -> float:
    """Return when this process first saw the wanted version in Vault."""
    version = binding.wanted
    if binding.name not in context.memory.seen:
        # A process that has just started goes by the age of the Docker secret.
        return min(context.now, version.created) if version else context.now
    identity, seen_at = context.memory.seen[binding.name]
    if version and identity == version.identity:
        return seen_at
    return 0.0  # not Vault's current version, as in a rollback: there is nothing to wait for


def _needs_approval(case: _Case) -> Iterator[Hold]:
    """Hold above ``max_services``: rewriting everything in Vault must not restart everything."""
    setting = f"limits.max_services is {case.context.desired.max_services}"
    for binding in case.rollout.ready:
        if not _is_above_limit(case, binding):
            continue
        if passes(Gate.APPROVAL, binding):
            case.rollout.add_forced_notice(binding, setting)
        else:
            message = f"{case.unapproved} services would be rolled, and {setting}"
            yield binding.held(Reason.NEEDS_APPROVAL, message)


def _is_above_limit(case: _Case, binding: Binding) -> bool:
    """Return whether a change is one of more unapproved ones than ``max_services`` allows."""
    limit = case.context.desired.max_services
    return limit is not None and case.unapproved > limit and _is_unapproved(binding, case.context)


def _is_unapproved(binding: Binding, context: Context) -> bool:
    """Return whether a change counts towards ``max_services``."""
    version = binding.candidate
    if version is None:
        return False
    if version.begun or version.blocked:
        return False  # no rollout is stopped half-way
    approval = context.swarm.approvals.get(binding.name)
    return approval is None or not approval.covers(version.identity)


RULES = (
    _needs_approval,  # first, or others would wait for the turn of a change that it then holds
    _next_try,
    _one_candidate_at_a_time,
    _urgent_suspects_first,
    _suspects_alone,
    _rollback_lease_in_doubt,
    _more_is_coming,
    _settling,
)


def admit(rollouts: Sequence[ServiceRollout], requested: frozenset[str], context: Context) -> None:
    """Put the changes that each service may get now into its ``ready``, and hold all others."""
    others = {rollout.service.id: rollout for rollout in rollouts}
    failing = _new_failures(rollouts)
    unapproved = _count_unapproved(rollouts, context)
    for rollout in rollouts:
        if rollout.status.phase == Phase.UNKNOWN:
            continue  # after an inconsistent read, ``assess`` has held everything
        due = _due_changes(rollout)
        if not due:
            continue
        rollout.ready = due
        case = _Case(
            rollout=rollout,
            context=context,
            block=latest_block(rollout),
            others=others,
            requested=requested,
            failing=failing,
            unapproved=unapproved,
        )
        _apply_rules(case)


def _new_failures(rollouts: Sequence[ServiceRollout]) -> dict[str, str]:
    """Return the service on which each version was just found to fail, by the version's id."""
    failing = {}
    for rollout in rollouts:
        for note in rollout.notes:
            if note.reason == Reason.ROLL_FAILED:
                failing[note.secret_id] = rollout.service.name
    return failing


def _due_changes(rollout: ServiceRollout) -> list[Binding]:
    """Return the bindings that should move, including those that cannot: a gate reports them."""
    due = []
    for name, binding in rollout.bindings.items():
        # The binding of a secret that was just reverted predates the verdict on it.
        can_move = binding.swap and name not in rollout.reverted
        if can_move or binding.hold:
            due.append(binding)
    return due


def _count_unapproved(rollouts: Sequence[ServiceRollout], context: Context) -> int:
    """Count and mark the services that ``max_services`` applies to."""
    if context.desired.max_services is None:
        return 0
    count = 0
    for rollout in rollouts:
        if rollout.service.reruns:
            continue  # no task of a job is restarted
        # A rollback or repair in between must not bring the count below the limit.
        changes = (binding.postponed or binding for binding in rollout.bindings.values())
        if any(_is_unapproved(binding, context) for binding in changes):
            rollout.is_counted = True
            count += 1
    return count


def _apply_rules(case: _Case) -> None:
    rollout, context = case.rollout, case.context
    rollout.defer(_gate_holds(case))
    for rule in RULES:
        if rollout.ready:
            rollout.defer(rule(case))
    rollout.defer(held_for_partners(rollout))

    # Announce a rollout outside the windows only now, when no admission rule can still hold it.
    if opening_of(context.rollout.windows, context.now) is not None:
        for binding in rollout.ready:
            rollout.add_forced_notice(binding, "rollout.windows is closed")


def _gate_holds(case: _Case) -> Iterator[Hold]:
    """Yield the hold of the first gate that stops each change."""
    for binding in case.rollout.ready:
        for gate in GATES:
            if hold := gate(case, binding):
                yield hold
                break
