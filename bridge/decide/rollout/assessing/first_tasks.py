"""Judges a candidate that reached a service through an alias, or while it was scaled to 0.

Say that `api` gets `db_v2` while it has 0 replicas, and its tasks crash after a scale-up. Its
database may be starting at the same time, so the crashes prove little. `db_v2` therefore only
becomes a suspect: `api` is rolled back, and tries `db_v2` alone once it is healthy. That try is an
ordinary rollout, and gives the verdict.

A job's failure counts against a version only if the job uses a file that no server uses.
"""

from collections.abc import Iterator, Sequence

from bridge.decide.context import Context
from bridge.decide.rollout.labels import put_label
from bridge.decide.rollout.service import ServiceRollout
from bridge.decide.services.progress import VANISHING_TASKS_MESSAGE
from bridge.decide.versions.target import SecretTarget
from bridge.decide.versions.use import services_with_untried_files
from bridge.model.cycle.actions import Annotate
from bridge.model.reasons import Reason
from bridge.model.stored.marks import (
    Quarantine,
    QuarantineCause,
    RetriesWithoutVerdict,
    quarantine_label_name,
)
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import UPDATE_IN_PROGRESS
from bridge.model.swarm.task_history import TaskOutcome
from bridge.model.text.times import parse_seconds, timestamp

DATABASE_START_GRACE = 30.0
"""Seconds after a scale-up in which crashes are reported, but cause no rollback.

The rotation may be hours old, and the former password revoked. A rollback would then only delay the
service's start.
"""


def quarantine_on_first_task_failure(
    target: SecretTarget, rollouts: Sequence[ServiceRollout], context: Context
) -> Iterator[Annotate]:
    """Quarantine a candidate from a deploy or a scale-up, if a service's first tasks on it fail.

    The service got the candidate either from a deploy, or while it was scaled to 0. So no rollout
    has tried the version on its tasks. Nothing is quarantined if the service has no rollback
    target.
    """
    has_server = any(r.service.desired_tasks and not r.service.is_job for r in rollouts)
    for rollout in rollouts:
        service, version = rollout.service, rollout.bindings[target.secret.name].current
        if version is None or not _should_judge_version_by_first_tasks(rollout, version):
            continue
        if service.completed and not service.is_job:
            continue  # it may be a finished job, which a rollback would run again
        if not service.runs_to_completion:
            by, failure = QuarantineCause.SUSPECT, _describe_server_failure(rollout, version)
        elif has_server and service.name not in services_with_untried_files(
            version, target.secret, context.swarm
        ):
            continue  # a job fails for many reasons, and the server's verdict is better evidence
        else:
            # No rollout can try the version on a job again, so this verdict is a failure at once.
            by, failure = QuarantineCause.FAILURE, _describe_job_failure(rollout, version)
        if failure and _has_rollback_target(rollout, version):
            at = timestamp(context.now)
            mark = Quarantine(
                by,
                at,
                failure,
                tries=RetriesWithoutVerdict(template_hash=service.template_hash, at=at),
            )
            why = f"set aside for {service.name}: {failure}"
            yield put_label(
                version, quarantine_label_name(service.id), mark.write(), why, Reason.ROLL_FAILED
            )


def _has_rollback_target(rollout: ServiceRollout, version: SecretVersion) -> bool:
    service, swarm = rollout.service, rollout.context.swarm
    if rollout.bindings[version.secret].target.good_version_before(version, service.id):
        return True
    # A service that was taken over while it was at 0 can return to its hand-made secret.
    changes = (change for change in rollout.status.changes if change.version == version)
    former_ids = (secret_id for change in changes for secret_id in change.baseline_ids)
    return any(swarm.exists(each) and each not in swarm.version_by_id for each in former_ids)


def _should_judge_version_by_first_tasks(rollout: ServiceRollout, version: SecretVersion) -> bool:
    """Return whether this module should judge a version in the service's spec now.

    The version must be a candidate that is not quarantined for the service, and its value must
    differ from that of the working version before it. Return False while the service has an open
    rollout that began with running tasks, or a credential that may be invalid.
    """
    service = rollout.service
    if (
        version.is_rollout_complete
        or version.is_quarantined_for(service.id)
        or service.is_inconsistent
        or rollout.bindings[version.secret].has_proven_value(version)
    ):
        return False
    changes = rollout.status.changes
    if not all(change.began_without_tasks for change in changes):
        return False  # an update, also of another secret, gets its verdict first
    if changes and (rollout.verdict_pending or service.runs_to_completion):
        return False  # it was scaled up, and the rollout step judges it in this cycle
    # A credential that has ended explains any crash.
    return not any(
        other.has_invalid_credential
        or other.credential_may_be_lost
        or other.target.presumed_expired_ids & service.secret_ids
        for other in rollout.bindings.values()
    )


def _describe_job_failure(rollout: ServiceRollout, version: SecretVersion) -> str | None:
    """Describe how a job has failed on the version; None if it has succeeded, or still may."""
    history, having = rollout.history, [version.id]
    if not rollout.health.has_crashed(
        having=having, after=parse_seconds(version.failure_cleared_at)
    ):
        return None
    has_worked = any(history.tasks_with_outcome([TaskOutcome.COMPLETED], having=having))
    if has_worked or any(task.live for task in history.tasks):
        return None  # a second attempt, or another replica, has worked on it or may yet
    return f"the job that was deployed with it has failed{rollout.observed.progress.error_suffix}"


def _describe_server_failure(rollout: ServiceRollout, version: SecretVersion) -> str | None:
    """Describe how a server fails on the version; None while the server may still come up."""
    service, observed, context = rollout.service, rollout.observed, rollout.context
    if version.finished_rollout_to(service.id):
        return None  # it had a rollout, which has its own verdict
    if observed.refuted:
        return observed.refuted
    if not observed.progress.lacks_tasks or _may_crashes_be_due_to_database_startup(
        rollout, version
    ):
        return None
    if service.update in UPDATE_IN_PROGRESS and rollout.updating:
        return None  # Swarm may roll that update back by itself
    if observed.watch.has_unlisted_crash_loop:
        return VANISHING_TASKS_MESSAGE
    if version.is_rolling_to(service.id):
        return _describe_failure_after_scale_up(rollout, version)
    if not rollout.health.crashes_after_rollout_or_deploy(version):
        return None
    # A single crash counts only if Swarm makes no further attempt, or none in time.
    is_retried = (
        any(task.live for task in observed.tasks) and context.now < rollout.update_overdue_at
    )
    if rollout.health.loop or not is_retried:
        return f"the tasks that were deployed with it fail{observed.progress.error_suffix}"
    return None


def _may_crashes_be_due_to_database_startup(
    rollout: ServiceRollout, version: SecretVersion
) -> bool:
    """Return whether crashes after a scale-up may only mean that a database is still starting.

    The service gets a grace period, ``DATABASE_START_GRACE``, after the scale-up. Return True if
    Swarm still retries, and no task has crashed or been created since that period ended. A newly
    created task is taken as a sign of a crash, because Swarm's task history may be too short to
    show the crashed task itself.
    """
    if not version.is_rolling_to(rollout.service.id):
        return False  # the version came with a deploy, not before a scale-up
    history = rollout.history
    due_at = rollout.service.written + DATABASE_START_GRACE
    if history.has_no_live_task() or rollout.health.has_crashed(after=due_at):
        return False
    return all(task.created <= due_at for task in history.tasks)


def _describe_failure_after_scale_up(rollout: ServiceRollout, version: SecretVersion) -> str | None:
    """Describe how a server fails on the version that it got while scaled to 0.

    Return None while the server may still come up.
    """
    if not rollout.health.blames_version(version.id, 0.0):
        return None
    if rollout.health.loop or rollout.history.has_no_live_task():
        return f"its first tasks on it fail{rollout.observed.progress.error_suffix}"
    return None  # Swarm makes another attempt
