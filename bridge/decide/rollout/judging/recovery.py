"""Retries a version that has no verdict, because the service fails on the former version too.

Say that `api` fails on `db_v2`, and still fails after its rollback to `db_v1`. The database may be
down, and the password of `db_v1` may be revoked by the time it is back. So:

- While no task stays up, `db_v2` is tried again after a short pause. Each try that fails is rolled
  back as usual, so the two versions take turns. They do so only every ten minutes if `api` was
  down before `db_v2` came, and another service has proved `db_v2`.
- Once `api` has stayed up on `db_v1`, an ordinary try of `db_v2` gives the verdict.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from math import inf

from bridge.decide.rollout.binding.bindings import Binding
from bridge.decide.rollout.exemptions import Gate, is_exempt_from
from bridge.decide.rollout.service import Assessment, ServiceRollout
from bridge.decide.rollout.situations.availability import time_last_up_before_update
from bridge.decide.rollout.situations.failed_release import failed_release_of
from bridge.decide.services.outage import MAX_TRIES_IN_OUTAGE
from bridge.model.advice.step import Command, Shell, Step, Steps, Wait
from bridge.model.advice.table import USUAL_STEPS
from bridge.model.backoff import backoff_delay
from bridge.model.cycle.actions import WakeUpdater
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason
from bridge.model.stored.marks import QuarantineCause, RetriesWithoutVerdict
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import PAUSED
from bridge.model.swarm.service_kinds import may_need_kind_setting, steps_to_declare_kind
from bridge.model.text.times import parse_seconds, timestamp

FIRST_TRY_DELAY, SHORT_TRY_DELAY, MAX_TRY_DELAY = 30.0, 60.0, 600.0
"""Seconds from the start of one try to that of the next, while the service is down."""

TRIES_BEFORE_BACKOFF = 60
"""The number of tries, an hour's worth or more, after which the delay begins to double."""

MAX_TRIES_ON_HEALTHY_SERVICE = 3
"""How often one version may be retried on a healthy service, after its first rollout."""

STEPS_WITHOUT_VERDICT: Steps = (
    Step("start the next try now", Command("retry"), when="you have found and fixed the cause"),
    Step("wait for that try", Wait()),
    *USUAL_STEPS[Reason.SERVICE_UNHEALTHY][:2],
)


def steps_when_both_versions_fail(rollout: Assessment, version: SecretVersion) -> Steps:
    """Return the advice for a service that fails both on the version and on the former one."""
    service, steps = rollout.service, STEPS_WITHOUT_VERDICT
    if release_steps := steps_if_deploy_may_have_broken_service(rollout, version):
        # The service was down before the version came, so no try helps until it is fixed.
        next_try, wait, inspect, read_log = steps
        steps = (*release_steps, inspect, read_log, replace(next_try, then=True), wait)
    former = rollout.bindings[version.secret].current
    if version.leased and former and former.order < version.order:
        # Only a split static pair retries a credential, and this joins it too.
        rollback = Command("rollback", to=former.identity.version)
        steps = (*steps, Step("move all services to the older credential", rollback))
    if may_need_kind_setting(service, rollout.context.swarm):
        # A worker with a health check counts as a server, so no try would ever succeed.
        as_worker, _ = steps_to_declare_kind(service.name)
        return *steps, as_worker
    return steps


def steps_if_deploy_may_have_broken_service(rollout: Assessment, version: SecretVersion) -> Steps:
    """Return the advice to deploy the former image and settings, if a deploy may be the cause.

    That is so if the service was already down before it got the version. Return no steps if it was
    up then, or has stayed up since.
    """
    if time_last_up_before_update(version, rollout.service.id) is not None or rollout.has_stayed_up:
        return ()
    when = "a release has broken the service (Swarm's own rollback no longer leads there)"
    return (Step("deploy the former release", when=when),)


def steps_to_restart_if_swarm_gave_up(rollout: Assessment) -> Steps:
    """Return the advice to force a restart if Swarm has stopped restarting the service's tasks.

    Otherwise return no steps.
    """
    if not rollout.health.has_swarm_given_up:
        return ()
    inspect, logs, correct, *others = USUAL_STEPS[Reason.SERVICE_UNHEALTHY]
    command = Shell(("docker", "service", "update", "--force", rollout.service.name))
    restart = Step(
        "restart it, since Swarm has given up", command, when="the cause is over", then=True
    )
    return inspect, logs, restart, replace(correct, then=False), *others


def fails_on_new_and_previous_version(version: SecretVersion, rollout: Assessment) -> bool:
    """Return whether a service now fails both on the version and on its former one.

    This applies only to a service that was up before it got the version.
    """
    service = rollout.service
    tries = version.retry_record_for(service.id)
    if not (
        version.awaits_retry_for_verdict(service.id)
        or version.is_quarantined_for(service.id, QuarantineCause.SERVICE)
    ):
        return False
    if tries and tries.is_late:
        return True  # until its verdict has returned
    if tries and not service.matches_template_hash(tries.template_hash):
        return False  # a release has ended its tries
    return time_last_up_before_update(version, service.id) is not None and not rollout.has_stayed_up


def is_retry_without_verdict(binding: Binding) -> bool:
    """Return whether a change retries a version whose earlier failure led to no verdict.

    A failure leads to no verdict if the service fails on its former version too. The retry tries
    the version alone.
    """
    if not (binding.alone and binding.wanted):
        return False
    return binding.may_end_outage or binding.wanted.awaits_retry_for_verdict(binding.service.id)


def hold_retries_not_yet_due(rollout: ServiceRollout) -> Iterator[Hold]:
    """Hold the retry of each version that failed without a verdict, until that retry is due."""
    now = rollout.context.now
    tries = [
        b
        for b in rollout.ready
        if is_retry_without_verdict(b) and not is_exempt_from(Gate.NEXT_TRY, b)
    ]
    repairs = [binding for binding in tries if binding.may_end_outage]
    is_repair_due = _is_retry_due_during_outage(rollout, repairs)
    for binding in tries:
        until = _next_retry_expected_at(rollout, binding)
        if binding.may_end_outage and is_repair_due:
            if not rollout.health.is_between_attempts:
                until = int(now) + 1  # no event announces the next failure
            elif binding in _choose_retries_during_outage(rollout, repairs):
                continue
        elif not binding.may_end_outage and _may_retry_on_healthy_service(rollout, binding):
            # With `start-first` the old tasks have stayed up all along, which shows nothing new.
            until = _retry_backoff_ends_at(rollout, binding)
            if now >= until:
                continue
        if binding.wanted:
            steps = steps_when_both_versions_fail(rollout, binding.wanted)
            message = f"it has failed on both versions. {next_retry_message(rollout, binding)}"
            yield binding.make_hold(Reason.TRIED_ALONE, message, until=until, steps=steps)


def _may_retry_on_healthy_service(rollout: Assessment, binding: Binding) -> bool:
    is_spent = binding.wanted and has_used_up_retries_on_healthy_service(binding.wanted, rollout)
    return not is_spent and rollout.has_stayed_up


def has_used_up_retries_on_healthy_service(version: SecretVersion, rollout: Assessment) -> bool:
    """Return whether a failed version has used up its retries on the service while that is up.

    There are ``MAX_TRIES_ON_HEALTHY_SERVICE`` of them. There are none if the former version failed
    only much later. Retries while the service is down are not limited by this.
    """
    tries = version.retry_record_for(rollout.service.id)
    return tries is not None and (tries.is_late or tries.on_healthy >= MAX_TRIES_ON_HEALTHY_SERVICE)


def _is_retry_due_during_outage(rollout: ServiceRollout, repairs: Sequence[Binding]) -> bool:
    """Return whether a service that is down gets one of ``repairs`` when its next task fails."""
    if not repairs or rollout.context.now < _retry_backoff_ends_at(rollout, repairs[0]):
        return False
    if not all(b.alone or _was_rollback_undone_since_last_retry(rollout, b) for b in rollout.ready):
        return False  # a rollback, or a value that it has not had yet, comes first
    return not rollout.is_in_progress or rollout.status.only_rolls_back


def _choose_retries_during_outage(
    rollout: Assessment, repairs: Sequence[Binding]
) -> Sequence[Binding]:
    """Choose the failed versions to retry now on a service that is down.

    ``repairs`` are the retries to choose from. Say that there are two, A and B. The first update
    tries A and B together, the next A alone, the next B alone, and then the sequence repeats.
    """
    # Any of several may be bad, and any of their former values revoked: all, then each alone.
    choices = [repairs, *([binding] for binding in repairs)]
    count = highest_retry_count(rollout)
    # A version that has failed in this cycle is one more choice, but only after its rollback.
    # Without that wait, two versions would take turns for ever, and never be tried together.
    # A new suspect does not wait: it has failed in company, and is owed a try alone.
    is_turn_of_all = rollout.verdict_pending and count % (len(choices) + 1) == 0
    service_id = rollout.service.id
    if is_turn_of_all and all(
        b.wanted and b.wanted.awaits_retry_for_verdict(service_id) for b in repairs
    ):
        return ()
    return choices[count % len(choices)]


def _was_rollback_undone_since_last_retry(rollout: Assessment, binding: Binding) -> bool:
    """Return whether Swarm has undone a rollback that the bridge sent after the latest retry.

    The rollback is then due again. But it has already been attempted once, so the next retry need
    not wait for it.
    """
    if not (binding.swap and swarm_undid_rollback(binding)):
        return False
    sent_times = rollout.context.memory.rolls.get((rollout.service.id, binding.swap.to_id), ())
    return any(sent_at > _latest_retry_started_at(rollout) for sent_at in sent_times)


def _retry_records_of_service(rollout: Assessment) -> Iterator[RetriesWithoutVerdict]:
    for binding in rollout.bindings.values():
        if (
            binding.alone
            and binding.wanted
            and (tries := binding.wanted.retry_record_for(rollout.service.id))
        ):
            yield tries


def highest_retry_count(rollout: Assessment) -> int:
    """Return the retry count of the service's most often retried version that has no verdict."""
    return max((tries.count for tries in _retry_records_of_service(rollout)), default=0)


def _latest_retry_started_at(rollout: Assessment) -> float:
    return max(
        (parse_seconds(tries.at) for tries in _retry_records_of_service(rollout)), default=0.0
    )


def _retry_backoff_ends_at(rollout: Assessment, binding: Binding) -> float:
    latest = _latest_retry_started_at(rollout)
    if latest > rollout.context.now + MAX_TRY_DELAY:
        return 0.0  # a clock was set back
    if not binding.may_end_outage:
        return latest + rollout.history.seconds_to_count_as_staying_up
    count = highest_retry_count(rollout)
    if count <= TRIES_BEFORE_BACKOFF:
        return latest + (SHORT_TRY_DELAY if count else FIRST_TRY_DELAY)
    return latest + backoff_delay(count - TRIES_BEFORE_BACKOFF, 2 * SHORT_TRY_DELAY, MAX_TRY_DELAY)


def _next_retry_expected_at(rollout: Assessment, binding: Binding) -> float | None:
    """Return when the service will next retry a failed version, if its tasks stay as they are.

    Return None if that time has passed, or if missing tasks must come up first.
    """
    at = _retry_backoff_ends_at(rollout, binding)
    if not binding.may_end_outage:
        at = max(at, _all_tasks_steady_at(rollout))
    return at if rollout.context.now < at < inf else None


def _all_tasks_steady_at(rollout: Assessment) -> float:
    """Return when the running tasks will count as having stayed up; infinity if any is missing."""
    starts = [task.state_at for task in rollout.observed.tasks if task.running]
    if len(starts) < rollout.service.desired_tasks:
        return inf
    return max(starts, default=0.0) + rollout.history.seconds_to_count_as_staying_up


def next_retry_message(rollout: Assessment, binding: Binding) -> str:
    """Return the message that says when a version that failed without a verdict is retried."""
    name = rollout.service.name
    wanted = binding.wanted.name if binding.wanted else "the version"
    at = _next_retry_expected_at(rollout, binding)
    when = f"once all tasks have stayed up for {rollout.history.seconds_to_count_as_staying_up:g} s"
    steady_at = _all_tasks_steady_at(rollout)
    if binding.may_end_outage and steady_at < inf:
        when = f"at {timestamp(steady_at)}"
    if highest_retry_count(rollout) >= MAX_TRIES_IN_OUTAGE and rollout.health.has_failing_slot:
        when = f"only after `retry`, or {when}"
    elif binding.may_end_outage and at:
        when = f"at {timestamp(at)}. If {name} recovers first, it is tried {when}"
    elif binding.may_end_outage:
        when = f"when the next task fails. If {name} recovers, it is tried {when}"
    elif at:
        when = f"at {timestamp(at)}"
    elif rollout.status.lacks_tasks:
        when += ". If the former value is revoked, they cannot, so use `retry`"
    return f"The cause may lie elsewhere, so {wanted} is tried again {when}"


def swarm_undid_rollback(binding: Binding) -> bool:
    """Return whether Swarm has undone the bridge's rollback, as tasks failed on its target too.

    The service is then back on the version that failed first, which has no verdict yet.
    """
    service_id, current, wanted = binding.service.id, binding.current, binding.wanted
    if not (binding.is_rollback and current and wanted):
        return False
    return current.will_be_retried_on(service_id) and wanted.is_quarantined_for(
        service_id, QuarantineCause.SERVICE
    )


def is_failed_version_retried_before_rollback(rollout: Assessment, binding: Binding) -> bool:
    """Return whether new tasks are trying a failed version again before it is rolled back.

    This concerns a version whose failure has no verdict yet, and happens in two ways. Swarm may
    have undone the bridge's rollback, which restarted the tasks on the failed version. Or the
    failing service has since got a new version of another secret, which may have fixed the real
    cause.
    """
    if swarm_undid_rollback(binding):
        return True
    service_id, current = binding.service.id, binding.current
    if not (binding.is_rollback and current and current.will_be_retried_on(service_id)):
        return False
    # Another secret's version has reached the failing service since, and may be the cure.
    tries = current.retry_record_for(service_id)
    for change in rollout.status.changes:
        may_cure = tries is not None and change.began_on_failing_service_since(
            parse_seconds(tries.at)
        )
        if may_cure and not change.version.is_quarantined_for(service_id):
            return True
    return False


def end_of_long_try(rollout: Assessment, binding: Binding) -> float | None:
    """Return until when a service that is broken by itself keeps the version that it tries.

    It was down before the version came, has failed on both versions in turn, and another service
    has proved the new one. A rollback helps only if the new version is wrong for this service
    alone, and its own fault has ended too. The result is None for any other try.
    """
    service, current = rollout.service, binding.current
    if not (binding.is_rollback and current and current.awaits_retry_for_verdict(service.id)):
        return None
    tries = current.retry_record_for(service.id)
    if not (tries and tries.count and service.matches_template_hash(tries.template_hash)):
        return None
    if current.leased:
        return None  # a credential may expire meanwhile
    if rollout.health.has_swarm_given_up or not service.always_restarts:
        return None  # only an update may start its next task
    if time_last_up_before_update(current, service.id) is not None or not current.baked_anywhere:
        return None
    started_at = parse_seconds(tries.at)
    return started_at + MAX_TRY_DELAY if started_at <= rollout.context.now else None


def hold_rollback_during_long_try(rollout: Assessment, binding: Binding) -> Hold | None:
    """Hold the rollback of a service that is broken by itself; see ``end_of_long_try``."""
    until = end_of_long_try(rollout, binding)
    if until is None or rollout.context.now >= until:
        return None
    message = (
        "it was down before this version, on which another service works, so it is not rolled back"
        f" before {timestamp(until)}"
    )
    return binding.make_hold(Reason.TRIED_ALONE, message, until=until)


def hold_rollback_until_another_task_fails(rollout: Assessment, binding: Binding) -> Hold | None:
    """Hold a rollback while new tasks give the failed version another try.

    The hold ends when another task fails.
    """
    service, current, wanted = rollout.service, binding.current, binding.wanted
    if not (binding.is_rollback and current and wanted and current.retry_record_for(service.id)):
        return None
    by_deploy = binding.on_alias and current.awaits_retry_for_verdict(service.id)
    is_tried = by_deploy or end_of_long_try(rollout, binding) is not None
    if not (is_tried or is_failed_version_retried_before_rollback(rollout, binding)):
        return None
    if rollout.health.is_between_attempts or rollout.observed.refuted:
        return None
    if rollout.status.lacks_tasks and rollout.context.now >= rollout.update_overdue_at:
        return None
    message = (
        f"the cause may lie elsewhere, so {current.docker_name} is rolled back to"
        f" {wanted.docker_name} only if another task fails"
    )
    return binding.make_hold(Reason.TRIED_ALONE, message, waits=True)


def _is_rolled_back_after_failure(rollout: Assessment) -> bool:
    """Return whether the latest update is the bridge's own rollback after a failure.

    A rollback that an operator requested does not count.
    """
    status = rollout.status
    if not (status.only_rolls_back and rollout.is_latest_update_by_bridge):
        return False
    if failed_release_of(rollout):
        return False  # the update has brought that release too
    targets = (rollout.bindings[change.secret].target for change in status.changes)
    return not any(version.rolled_back for target in targets for version in target.versions)


def action_to_resume_paused_update(rollout: Assessment) -> WakeUpdater | None:
    """Return the action that resumes an update which Swarm paused, once all tasks have stayed up.

    Only two kinds of update are resumed: the retry of a failed version, and the bridge's own
    rollback. No version can bake while the update is paused. Return None if there is nothing to
    resume.
    """
    service, progress = rollout.service, rollout.observed.progress
    if service.update not in PAUSED or progress.lacks_tasks or progress.others:
        return None
    token = timestamp(service.update_started)
    is_rolled_back = _is_rolled_back_after_failure(rollout)
    for version in rollout.versions:
        tries = version.retry_record_for(service.id)
        is_open = (
            tries
            and service.matches_template_hash(tries.template_hash)
            and version.will_be_retried_on(service.id)
        )
        if (is_open or is_rolled_back) and service.woken != token and rollout.has_stayed_up:
            return WakeUpdater(
                service_id=service.id,
                service_name=service.name,
                template=service.template,
                token=token,
                reason=Reason.ROLLING,
                why=f"its update is paused, but all tasks stay up on {version.docker_name}",
            )
    return None
