"""The admission gates: each checks one change by itself, and returns a hold or None."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from math import inf

from bridge.decide.context import STATE_LOST_MESSAGE, Context
from bridge.decide.rollout.binding.bindings import Binding
from bridge.decide.rollout.binding.damage import SpecDamage
from bridge.decide.rollout.binding.restored_files import steps_when_deploys_remove_secret
from bridge.decide.rollout.binding.rollback import may_service_itself_be_at_fault
from bridge.decide.rollout.exemptions import Gate, is_exempt_from
from bridge.decide.rollout.judging import recovery
from bridge.decide.rollout.judging.records import (
    hash_of_task_start_conditions,
    is_retry_after_failed_task_start,
)
from bridge.decide.rollout.service import (
    Assessment,
    expiry_notice,
)
from bridge.decide.rollout.situations.availability import time_last_up_before_update
from bridge.decide.rollout.situations.failed_release import (
    failed_release_of,
    hold_during_failed_release,
)
from bridge.decide.rollout.situations.failed_value import hold_if_contained_value_failed
from bridge.decide.rollout.situations.harmful_restart import (
    hold_if_restart_may_harm,
    is_restart_held,
)
from bridge.decide.rollout.situations.jobs import hold_to_avoid_rerunning_job
from bridge.decide.rollout.situations.missing_member import hold_while_member_is_missing
from bridge.decide.rollout.situations.placement import (
    hold_if_no_node_takes_task,
)
from bridge.decide.rollout.situations.undone import is_cut_short_by_deploy
from bridge.decide.services.retired import is_rolled_back_by_swarm
from bridge.decide.services.trials import do_deploys_keep_tasks_from_starting
from bridge.decide.versions.approvals import has_passed_limits, is_approved_outside_windows
from bridge.model.advice.step import Steps
from bridge.model.advice.table import STOP_DEPLOYS, steps_to_fix_service_first
from bridge.model.backoff import backoff_delay
from bridge.model.configuration.window import next_window_opening
from bridge.model.cycle.conditions import Hold
from bridge.model.cycle.rollout import ROLLED_BACK, Phase
from bridge.model.reasons import VAULT_UNAVAILABLE, Reason
from bridge.model.stored.marks import FAILURE_CAUSES, BlockedRollout, QuarantineCause
from bridge.model.stored.requests import Pause
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import UPDATE_IN_PROGRESS, UpdateState
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import parse_seconds, timestamp

# All in seconds; pairs are the first and the longest delay of a backoff.
BLOCKED_RETRY_DELAYS = (30.0, 600.0)  # before a blocked rollout is retried
# before that retry, if the nodes, the service or its mappings changed
RETRY_DELAYS_AFTER_CHANGE = (5.0, 60.0)
# before the third and later updates to one version
FIRST_RESEND_DELAY, MAX_RESEND_DELAY = 10.0, 600.0
# the longest of those delays while the service's credential is dead
MAX_RESEND_DELAY_WHILE_FAILING = 60.0
RESEND_COUNT_WINDOW = 3600.0  # how long a sent update counts towards that backoff
UPDATE_VISIBLE_AFTER = 1.0  # how long a read may still show a service as it was before an update
# how long one service that is down holds a version that has baked
MAX_WAIT_FOR_ONE_DOWN_SERVICE = 1800.0


COMMAND_FIRST_MESSAGE = "an operator's command is carried out first"


@dataclass(frozen=True, kw_only=True, slots=True)
class Peers:
    """What this cycle has found out about all services, for the admission of each.

    Attributes:
        rollouts_by_id: All services, by id.
        secrets_with_request: Names of the secrets for which this cycle carries out an operator's
            request.
        newly_failed_on: Maps the id of each version that failed in this cycle to the name of the
            service on which it failed.
        awaiting_verdict_on: Maps a version's id to the name of a service whose update to it Swarm
            has paused or rolled back. That service changed while the bridge was reading it, so the
            verdict comes in the next cycle.
        unapproved_count: How many services wait for rollouts that count towards ``max_services``.
    """

    rollouts_by_id: Mapping[str, Assessment]
    secrets_with_request: frozenset[str]
    newly_failed_on: Mapping[str, str]
    awaiting_verdict_on: Mapping[str, str]
    unapproved_count: int


def exceeds_max_services(peers: Peers, binding: Binding, context: Context) -> bool:
    """Return whether a change needs approval, since more than ``max_services`` would be rolled."""
    limit = context.desired.max_services
    return (
        limit is not None
        and peers.unapproved_count > limit
        and counts_towards_max_services(binding, context)
    )


def counts_towards_max_services(binding: Binding, context: Context) -> bool:
    """Return whether a change counts towards ``max_services``, the limit for unapproved rollouts.

    It counts if it brings a candidate that no operator has approved. Once that version's rollout
    has begun on any service, it no longer counts, so that no rollout is stopped half-way.
    """
    version = binding.candidate
    return version is not None and not has_passed_limits(version, context.swarm)


def _hold_if_change_is_impossible(_: Assessment, binding: Binding) -> Hold | None:
    """Hold a change that cannot be made, for example because its version is withheld."""
    return binding.hold


def _hold_if_state_config_is_missing(rollout: Assessment, binding: Binding) -> Hold | None:
    """Hold a change while the state config is missing, since a pause may have been lost with it."""
    if not rollout.context.is_state_config_lost or _overrides_pause(binding, None):
        return None
    return binding.make_hold(Reason.STATE_LOST, STATE_LOST_MESSAGE)


def _hold_if_version_unreadable(_: Assessment, binding: Binding) -> Hold | None:
    """Hold a change while the bridge cannot parse one of the secret's Docker secrets.

    That Docker secret may be the newest version.
    """
    target = binding.target
    if target.hold and target.unread:
        return replace(target.hold, service=binding.service.name)
    return None


def _hold_if_paused(peers: Peers, rollout: Assessment, binding: Binding) -> Hold | None:
    """Hold a change while its secret is paused, or an operator's request for it is carried out."""
    if binding.name in peers.secrets_with_request:
        return binding.make_hold(Reason.WISHED, COMMAND_FIRST_MESSAGE, waits=True)
    pause = rollout.context.swarm.pause_of(binding.name)
    if pause is None or _overrides_pause(binding, pause):
        return None
    return binding.make_hold(Reason.PAUSED, pause.text)


def _overrides_pause(binding: Binding, pause: Pause | None) -> bool:
    """Return whether a change goes ahead although an operator has paused its secret.

    ``pause`` is None if the state config is missing, so that the bridge has to assume a pause.
    """
    if not is_exempt_from(Gate.PAUSE, binding):
        return False
    if binding.names_removed_secret or binding.current is None:
        return True  # whoever wanted the change, no task starts without it
    quarantine = binding.current.quarantine_for(binding.service.id)
    if quarantine is None:
        return True  # the rollout is blocked: its tasks cannot start
    if quarantine.by in FAILURE_CAUSES:
        return True  # no service stays on a version that fails
    if pause is None or quarantine.by != QuarantineCause.OPERATOR:
        return False
    # Of a pause and an operator's rollback, the later one wins. A pause with a damaged date wins.
    request = binding.current.operator_request or quarantine
    return parse_seconds(request.at) >= parse_seconds(pause.at, inf)


def _hold_if_lease_unconfirmed(_: Assessment, binding: Binding) -> Hold | None:
    """Hold the change to a new credential until that credential is known to be valid."""
    hold = binding.target.unproven.get(binding.wanted.id) if binding.wanted else None
    if hold is None or binding.is_rollback:
        return None  # ``admission.py`` checks a rollback, which may restore several credentials
    if hold.reason in VAULT_UNAVAILABLE and is_exempt_from(Gate.VAULT_DOWN, binding):
        return None
    return replace(hold, service=binding.service.name)


def _hold_if_other_update_runs(rollout: Assessment, binding: Binding) -> Hold | None:
    """Hold a change until somebody else's update, or Swarm's rollback, has finished.

    If two updates overlapped, the bridge could not tell which of them had caused a failure.
    """
    service = binding.service
    if service.update not in UPDATE_IN_PROGRESS:
        return None  # a paused update is left to ``hold_during_failed_release``
    if rollout.context.swarm.has_no_node_for(service):
        return None  # that update waits for a node, and may never finish
    if binding.on_alias and is_cut_short_by_deploy(rollout):
        return None  # the deploy's update only undoes the bridge's
    overdue = rollout.context.now >= rollout.update_overdue_at
    by_swarm = is_rolled_back_by_swarm(service)
    if by_swarm and overdue:
        return None  # Swarm's rollback has outlasted rollout.timeout
    if not by_swarm and rollout.is_latest_update_by_bridge:
        return None
    if overdue and is_exempt_from(Gate.STUCK_UPDATE, binding):
        despite = "somebody else's update of it has not finished"
        return expiry_notice(binding, despite) if binding.is_expiring else None

    activity = "Swarm's rollback" if by_swarm else "somebody else's update"
    message = f"waiting for {activity} of {service.name}"
    if overdue:
        return binding.make_hold(Reason.SERVICE_BUSY, message)  # an operator has to act
    return binding.make_hold(
        Reason.SERVICE_BUSY, message, waits=True, until=rollout.update_overdue_at
    )


def _hold_if_version_failed_on_other_service(
    peers: Peers, rollout: Assessment, binding: Binding
) -> Hold | None:
    """Hold a candidate that has failed on another service."""
    version = binding.candidate
    if version is None:
        return None
    if binding.may_end_outage and version.awaits_retry_for_verdict(binding.service.id):
        return None  # it has had the version, and is down without it
    stored = _describe_failure_on_other_service(version, binding.service.id, rollout.context.swarm)
    failure = stored or peers.newly_failed_on.get(version.id)  # that one is not yet written
    if failure is None:
        return None
    message = f"{version.docker_name} is held back, since it failed on {failure}"
    steps: Steps = ()
    for service_id in version.failed_service_ids:
        failed = rollout.context.swarm.service_by_id.get(service_id)
        if failed and may_service_itself_be_at_fault(service_id, binding.target, version):
            steps = steps_to_fix_service_first(failed.name)
    return binding.make_hold(Reason.FAILED_ELSEWHERE, message, steps=steps)


def _describe_failure_on_other_service(
    version: SecretVersion, own_id: str, swarm: SwarmView
) -> str | None:
    """Return "<service>: <cause>" if the version has failed on another service; otherwise None.

    ``own_id`` is the id of the service whose own failure is ignored.
    """
    for service_id, why in version.quarantine_messages(QuarantineCause.FAILURE).items():
        if service_id in ("", own_id):
            continue  # the empty id stands for all services
        if other := swarm.service_by_id.get(service_id):
            name = other.name
        elif service_id in swarm.removed_service_ids(version):
            name = "a service that was removed"
        else:
            name = "another service"
        return f"{name}: {why}" if why else name
    return None


def _hold_until_verdict_on_other_service(
    peers: Peers, _: Assessment, binding: Binding
) -> Hold | None:
    version = binding.candidate
    if version is None or version.id not in peers.awaiting_verdict_on:
        return None
    other = peers.awaiting_verdict_on[version.id]
    message = f"waits while the bridge checks whether {version.docker_name} has failed on {other}"
    return binding.make_hold(Reason.LOOKING_AGAIN, message, waits=True)


def _hold_if_version_is_suspect_on_other_service(
    peers: Peers, rollout: Assessment, binding: Binding
) -> Hold | None:
    """Hold the change to a version that is a suspect in another service's failure.

    The hold lasts until that other service has tried the version alone. There is no hold if that
    service cannot make the try, or if the change is urgent.
    """
    version = binding.candidate
    if version is None or binding.alone or is_exempt_from(Gate.SUSPECT_ELSEWHERE, binding):
        return None
    for service_id in version.quarantine_messages(QuarantineCause.SUSPECT):
        other = peers.rollouts_by_id.get(service_id)
        if other is None or other is rollout:
            continue
        # A service that cannot try the suspect must not hold up the others (I8).
        if _can_try_suspect_alone(peers, other, version):
            message = f"{version.docker_name} is first tried alone on {other.service.name}"
            return binding.make_hold(
                Reason.TRIED_ALONE, f"{message}, which failed on it", waits=True
            )
    return None


def _hold_if_other_service_down(peers: Peers, rollout: Assessment, binding: Binding) -> Hold | None:
    """Hold a healthy service's change to a candidate while another service cannot come up on it."""
    version, health = binding.candidate, rollout.health
    if version is None or is_exempt_from(Gate.DOWN_ELSEWHERE, binding):
        return None
    is_failing = health.is_down or (
        rollout.lacks_tasks_while_not_updating and health.has_failing_slot
    )
    if binding.alone or is_failing or not binding.service.desired_tasks:
        return None
    has_begun = (
        version.is_rolling_to(binding.service.id)
        or (binding.service.id, version.id) in rollout.context.memory.trials
    )
    others, until = _services_that_may_delay_version(peers, version)
    if until is not None and rollout.context.now >= until:
        return None
    for other in others:
        name = other.service.name
        if recovery.fails_on_new_and_previous_version(version, other):
            message = (
                f"waits until {name} is up again: it fails with and without {version.docker_name},"
                " so new tasks may not start here either"
            )
            return binding.make_hold(Reason.TRIED_ALONE, message, until=until)
        # A task that never becomes healthy looks like a slow starter, until it has had its time.
        is_canary = do_deploys_keep_tasks_from_starting(other.service, version, other.context)
        if is_canary and not has_begun:
            message = (
                f"{version.docker_name} must first work on {name}, whose tasks deploys replace"
            )
            return binding.make_hold(Reason.WAITING_FOR_WAVE, message, steps=STOP_DEPLOYS)
    return None


def _services_that_may_delay_version(
    peers: Peers, version: SecretVersion
) -> tuple[list[Assessment], float | None]:
    """Return the services that may keep this version from healthy ones, and until when.

    While the version has baked nowhere, return every service that its labels mention. The caller
    checks which of them cannot come up on it.

    Once it has baked somewhere, return only the services that fail on both this version and their
    former one. A single such service may be broken for a reason of its own, so it counts for at
    most ``MAX_WAIT_FOR_ONE_DOWN_SERVICE`` seconds after its update.
    """
    if version.baked_anywhere and not version.quarantined:
        return [], None  # a healthy rollout need not look at each pair of its services
    others = list(filter(None, map(peers.rollouts_by_id.get, sorted(version.about))))
    if not version.baked_anywhere:
        return others, None
    down = [other for other in others if recovery.fails_on_new_and_previous_version(version, other)]
    if len(down) != 1:
        return down, None
    up_at = time_last_up_before_update(version, down[0].service.id) or 0.0
    return down, up_at + MAX_WAIT_FOR_ONE_DOWN_SERVICE


def _can_try_suspect_alone(peers: Peers, rollout: Assessment, suspect: SecretVersion) -> bool:
    """Return whether the service is likely to get an update that changes only ``suspect``.

    It is not if the service is held, has already had that try, or is unhealthy with nothing under
    way that could restore it.
    """
    binding = rollout.bindings.get(suspect.secret)
    if binding is None or binding.hold or rollout.is_treated_as_job or failed_release_of(rollout):
        return False  # it will get no update for this secret
    if binding.target.suspect_version_to_try(rollout.service.id) != suspect:
        return False  # it has had its try, or the suspect is superseded
    if is_restart_held(rollout, binding):
        return False
    if exceeds_max_services(peers, binding, rollout.context) and not is_exempt_from(
        Gate.APPROVAL, binding
    ):
        return False  # the other services wait for the same approval, and should say so
    stopped = rollout.status.phase in (Phase.FAILED, Phase.BLOCKED, Phase.ROLLING_BACK)
    if not (rollout.lacks_tasks_while_not_updating or stopped):
        return True
    # The try needs a healthy service, so something must be under way that may restore this one.
    return (
        rollout.is_in_progress or rollout.verdict_pending or _can_send_rollback_now(peers, rollout)
    )


def _can_send_rollback_now(peers: Peers, rollout: Assessment) -> bool:
    """Return whether the service is due for a rollback that can be sent now.

    A pause may hold the rollback. So may the backoff for an update that keeps being reverted.
    """
    due = (binding for binding in rollout.bindings.values() if binding.is_rollback and binding.swap)
    return not all(
        _hold_if_paused(peers, rollout, b) or _hold_if_repeatedly_reverted(rollout, b) for b in due
    )


def _hold_if_window_closed(rollout: Assessment, binding: Binding) -> Hold | None:
    """Hold a change outside ``rollout.windows``, unless it is urgent or approved for any time.

    A change is urgent if the service would fail without it, as with a rollback.
    """
    opening = next_window_opening(rollout.context.rollout.windows, rollout.context.now)
    if opening is None or is_exempt_from(Gate.WINDOW, binding):
        return None
    if binding.returns_to_alias:
        return None  # it ends a rotation; until then, a deploy restarts all members at once
    if is_approved_outside_windows(binding.wanted, rollout.context.swarm):
        return None
    message = f"waits for the next window, at {timestamp(opening)} (rollout.windows)"
    return binding.make_hold(Reason.WINDOW_CLOSED, message, until=opening)


def _hold_retry_after_failed_start(rollout: Assessment, binding: Binding) -> Hold | None:
    """Hold the retry of a rollout whose tasks could not start, until its backoff has passed.

    The retry needs a timer, because Swarm sends no event when the cause is gone, for example when
    an image registry is reachable again.
    """
    if rollout.latest_block is None or not is_retry_after_failed_task_start(binding):
        return None
    version, block = rollout.latest_block
    service = binding.service
    if block.again:
        return None  # the retry has begun
    if rollout.context.swarm.has_no_node_for(service):
        # ``hold_if_no_node_takes_task`` has let it pass: it starts no task, and so is no retry
        return None
    if version.id in service.secret_ids and not _would_add_second_pending_task_to_slot(
        rollout, binding, block
    ):
        return None  # the service is still on the blocked version, so this change is no retry
    message = f"{block.why}; it is tried again"
    if rollout.observed.has_tasks_that_cannot_start:
        # Even its present tasks do not start, and with stop-first each retry would stop one more.
        return binding.make_hold(block.reason, f"{message} once {service.name} has its tasks")

    context = rollout.context
    changed = block.fingerprint != hash_of_task_start_conditions(rollout)
    first, longest = (
        RETRY_DELAYS_AFTER_CHANGE if changed or binding.is_expiring else BLOCKED_RETRY_DELAYS
    )
    if not changed:
        first += context.rollout.bake  # the rollback bakes first
    blocked_at = context.memory.event_time(version.id, parse_seconds(block.at), context.now)
    retry_at = blocked_at + backoff_delay(block.tries, first, longest)
    if rollout.context.now >= retry_at:
        return None
    return binding.make_hold(block.reason, f"{message} at {timestamp(retry_at)}", until=retry_at)


def _would_add_second_pending_task_to_slot(
    rollout: Assessment, binding: Binding, block: BlockedRollout
) -> bool:
    """Return whether the update would add a task to a slot where one already waits for a node.

    A second waiting task may make Swarm stop the slot's running task.
    """
    waits_for_node = (
        rollout.observed.has_tasks_that_cannot_start and block.reason == Reason.CANNOT_BE_SCHEDULED
    )
    if not (block.is_rollback and waits_for_node):
        return False
    running = [task for task in rollout.observed.tasks if task.running]
    if binding.is_expiring and rollout.runs_on(binding.current):
        return False  # the tasks that did find a node would be locked out
    if binding.wanted is None or not running:
        return True
    # The engine keeps the running tasks if they all have the wanted version already.
    return not all(binding.wanted.id in task.secret_ids for task in running)


def _hold_if_drifted(rollout: Assessment, binding: Binding) -> Hold | None:
    """With ``on_drift: hold``, leave a service on the version that somebody moved it to."""
    service, wanted = binding.service, binding.wanted
    if not rollout.context.rollout.holds_drift or is_exempt_from(Gate.DRIFT, binding):
        return None
    if binding.on_alias:
        return None  # deploys are expected to name the alias
    if wanted is None or wanted == binding.current or not wanted.finished_rollout_to(service.id):
        return None  # it has not left a version that it was rolled to
    message = f"somebody moved {service.name} away from {wanted.docker_name} (rollout.on_drift)"
    return binding.make_hold(Reason.DRIFTED, message)


def _hold_if_repeatedly_reverted(rollout: Assessment, binding: Binding) -> Hold | None:
    """Hold, with backoff, an update that another tool or Swarm reverts again and again."""
    service, swap = binding.service, binding.swap
    context, now = rollout.context, rollout.context.now
    until = _when_reverted_update_may_be_resent(binding, context)
    if swap is None or until is None:
        return None
    last_sent = context.memory.rolls[service.id, swap.to_id][-1]
    by_swarm = service.update == UpdateState.ROLLBACK_COMPLETED and service.previous is None
    if binding.on_alias and not by_swarm and now >= last_sent + UPDATE_VISIBLE_AFTER:
        return None  # deploys are expected to name the alias, and each try counts towards the bake

    if binding.has_invalid_credential:
        # Replacements that took turns would each fail for the other dead credential (I17).
        until = max(until, _when_credential_replacement_may_be_resent(rollout))
    if now >= until:
        return None
    visible_at = context.last_update_by_service[service.id] + UPDATE_VISIBLE_AFTER
    if now < visible_at:
        # This read may predate the latest update, so it does not show that anybody reverted it.
        message = f"waits until Swarm shows the latest update of {service.name}"
        return binding.make_hold(Reason.LOOKING_AGAIN, message, waits=True, until=visible_at)
    if service.update in ROLLED_BACK and service.previous is None:  # even if that rollback failed
        message = f"it fails on {swap.to_name}: Swarm rolls that back each time"
        return binding.make_hold(Reason.SERVICE_UNHEALTHY, message, until=until)
    message = f"somebody moves {service.name} away from {swap.to_name} again and again"
    steps = steps_when_deploys_remove_secret(binding) if swap.adds else ()
    return binding.make_hold(Reason.DRIFTED, message, until=until, steps=steps)


def _when_credential_replacement_may_be_resent(rollout: Assessment) -> float:
    """Return when the update that replaces the service's invalid credentials may be sent again.

    Each replacement that was reverted has its own backoff. All replacements must go into one
    update, or tasks would fail on the credential that was left out. So the longest backoff decides.
    Return 0 if there is no backoff.
    """
    dead = (binding for binding in rollout.bindings.values() if binding.has_invalid_credential)
    return max(
        (_when_reverted_update_may_be_resent(binding, rollout.context) or 0.0 for binding in dead),
        default=0.0,
    )


def _when_reverted_update_may_be_resent(binding: Binding, context: Context) -> float | None:
    """Return when a change that was reverted may be sent again; None if no backoff applies."""
    if binding.swap is None:
        return None
    sent_times = context.memory.rolls.get((binding.service.id, binding.swap.to_id), ())
    since = context.now - RESEND_COUNT_WINDOW
    for version in filter(None, (binding.current, binding.wanted)):
        tries = version.retry_record_for(binding.service.id)
        if tries and tries.count:
            # the bridge's own tries have their own pauses
            since = max(since, parse_seconds(tries.at))
    if binding.returns_to_alias and binding.current:
        record = binding.current.records.get(binding.service.id)
        since = max(since, parse_seconds(record.done) if record else 0.0)  # its rollout is over
    repeats = sum(sent_at > since for sent_at in sent_times) - 1
    if repeats < 1:
        return None  # the first repair is sent at once
    longest = MAX_RESEND_DELAY
    if binding.damage in (SpecDamage.MISSING_FILE, SpecDamage.REMOVED_SECRET):
        longest = FIRST_RESEND_DELAY  # tasks fail without the file
    elif binding.has_invalid_credential or (
        binding.damage and context.health_of(binding.service).needs_repair
    ):
        # The service is failing, so it waits no longer than it would for a new generation.
        longest = min(MAX_RESEND_DELAY_WHILE_FAILING, context.rollout.timeout)
    return sent_times[-1] + backoff_delay(repeats, FIRST_RESEND_DELAY, longest)


def admission_gates(peers: Peers) -> Sequence[Callable[[Assessment, Binding], Hold | None]]:
    """Return the gates, in the order in which they apply."""
    return (
        _hold_if_change_is_impossible,
        _hold_if_state_config_is_missing,
        _hold_if_version_unreadable,
        partial(_hold_if_paused, peers),
        hold_to_avoid_rerunning_job,
        _hold_if_lease_unconfirmed,
        hold_if_no_node_takes_task,
        _hold_if_other_update_runs,
        partial(_hold_if_version_failed_on_other_service, peers),
        hold_if_contained_value_failed,
        hold_during_failed_release,
        partial(_hold_if_version_is_suspect_on_other_service, peers),
        partial(_hold_if_other_service_down, peers),
        hold_if_restart_may_harm,  # before the window, so that an operator can act in time for it
        _hold_if_window_closed,
        hold_while_member_is_missing,
        _hold_retry_after_failed_start,
        _hold_if_drifted,
        _hold_if_repeatedly_reverted,
        recovery.hold_rollback_during_long_try,
        recovery.hold_rollback_until_another_task_fails,
        partial(
            _hold_until_verdict_on_other_service, peers
        ),  # last, so that this brief hold hides no lasting one
    )
