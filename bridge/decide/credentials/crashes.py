"""Detect tasks that crash on a good lease, whose database user may no longer work.

Say that somebody drops the user of `db_v3` in the database. Vault still calls the lease valid, but
the tasks of `api` crash. The bridge then issues `db_v4`.

Crashes are only a suspicion. So `db_v3` stays valid and remains a rollback target, and `db_v4` must
wait for windows, approvals and waves like any other generation.

Further tries depend on `db_v4`:

- If it fails while the crashes go on, the next try comes after 20 minutes. That pause doubles each
  time.
- If it fails but the crashes stop, the rest of the usual three tries follow.
- If it becomes good and the crashes return, the bridge issues up to three generations in a row. The
  count starts again once a task has run for ten minutes before it crashes.
"""

from collections.abc import Iterable

from bridge.decide.context import Context
from bridge.decide.credentials.stage import GenerationStage, generation_of
from bridge.decide.versions.use import recent_failures_on, repeatedly_failing_tasks
from bridge.model.cycle.rollout import SecretChange
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import (
    RECENT_FAILURE_SECONDS,
    UPDATE_IN_PROGRESS,
    Service,
    Task,
    UpdateState,
)
from bridge.model.swarm.service_kinds import has_no_sign_of_its_kind, kind_unknown_until
from bridge.model.swarm.view import SwarmView

MAX_REISSUES_FOR_CRASHES = 3
"""The most generations in a row that are issued because tasks crash on a good one."""


def services_crashing_on_good_credential(version: SecretVersion, context: Context) -> list[Service]:
    """Return the services whose tasks crash on a leased credential that is already good.

    A service is left out if its crashes may have another cause: an update of the service, or the
    loss of another of its credentials.
    """
    if not (version.is_rollout_complete and version.identity.source.has_lease):
        return []
    swarm, now = context.swarm, context.now
    failures = recent_failures_on(version, swarm, now)
    failed_ids = {task.service_id for task in failures if not _may_be_worker_exit(task, swarm)}
    crashing = []
    for service in swarm.services_by_secret.get(version.id, ()):
        if service.id not in failed_ids:
            continue
        if may_update_explain_failure(service, context):
            continue  # the verdict on that update comes first
        if _awaits_replacement_of_lost_credential(service, context):
            continue  # that explains the crashes, and a needless successor would restart others
        if context.health_of(service).crashes_after_rollout_or_deploy(version):
            crashing.append(service)
    return crashing


def _may_be_worker_exit(task: Task, swarm: SwarmView) -> bool:
    """Return whether a task that exited with 0 may belong to a worker, and so has not crashed.

    The bridge presumes that a service without a ``kind`` is a server. It begins to doubt that only
    when the service exits twice on the same version. If the first exit led to a new credential, a
    worker would get a new version after each run, and would never be recognised.
    """
    service = swarm.service_by_id[task.service_id]
    if not (has_no_sign_of_its_kind(service) and task.exited_with_0):
        return False
    return not kind_unknown_until(service, swarm, is_leaving=True)


def _awaits_replacement_of_lost_credential(service: Service, context: Context) -> bool:
    """Return whether a service has a lost credential, and can still expect a working replacement.

    It cannot if the newest version of that secret is quarantined. Here, a lease counts as lost as
    soon as one lookup has not found it.
    """
    swarm = context.swarm
    for version in swarm.versions_among(service.secret_ids):
        if not version.leased or version.instance != context.instance:
            continue
        stage = generation_of(version, context).stage
        is_lost = stage in (GenerationStage.DOUBTFUL, GenerationStage.VANISHED)
        if is_lost and not swarm.versions_of(context.instance, version.secret)[0].quarantined:
            return True
    return False


def why_crashes_call_for_reissue(version: SecretVersion, context: Context) -> str | None:
    """Return why a new credential is due because tasks crash on a good one; else None.

    The result is also None once ``MAX_REISSUES_FOR_CRASHES`` new credentials in a row have failed
    to stop the crashes.
    """
    services = services_crashing_on_good_credential(version, context)
    if not services or consecutive_crash_reissues(version, context) > MAX_REISSUES_FOR_CRASHES:
        return None
    return f"tasks of {services[0].name} crash on {version.docker_name}, which may no longer work"


def consecutive_crash_reissues(version: SecretVersion, context: Context) -> int:
    """Return how many credentials in a row were issued because of crashes, including the next one.

    Say that tasks crashed on `db_v3`, so `db_v4` was issued, and now they crash on `db_v4`. The
    result for `db_v4` is 2. It is 0 if no service crashes on the version. The next generation
    stores the result as ``Leased.crashes``.
    """
    services = services_crashing_on_good_credential(version, context)
    if not services:
        return 0
    for service in services:
        for task in context.health_of(service).failures:
            has_run_long = 0 < task.created <= task.state_at - RECENT_FAILURE_SECONDS
            if has_run_long and version.id in task.secret_ids:
                return 1  # the earlier crashes were cured, and these are new ones
    return 1 + (version.leased.crashes if version.leased else 0)


def crashes_persist_after_reissue(failed: SecretVersion, context: Context) -> bool:
    """Return whether tasks still crash after a credential that was meant to stop that has failed.

    ``failed`` is that credential's version. The service fails with both the old and the new
    credential, so issuing a third may achieve nothing but a restart of the healthy services.
    """
    if not (failed.leased and failed.leased.crashes):
        return False
    swarm = context.swarm
    for version in swarm.versions_of(context.instance, failed.secret):
        if any(repeatedly_failing_tasks(version, swarm, context.now)):
            return True  # also while the rollback to it is open
        if is_stalled_by_crashes(version, (), swarm, context.now):
            return True
    return False


def is_stalled_by_crashes(
    version: SecretVersion, former: Iterable[SecretVersion], swarm: SwarmView, now: float
) -> bool:
    """Return whether crashing services are all that keeps a version from becoming good.

    Args:
        former: The secret's older versions.
    """
    if any(v.id in swarm.used_secret_ids or v.id in swarm.rollback_target_ids for v in former):
        return False  # some services are still moving, or may be rolled back
    users = swarm.health_of_users(version.id, now)
    return any(health.crashes_after_rollout_or_deploy(version) for health in users)


def may_update_explain_failure(service: Service, context: Context) -> bool:
    """Return whether a service's failing tasks may be due to an update of the service.

    An update may be the cause in three cases:

    - Swarm is running an update.
    - Swarm has paused an update that was somebody's deploy.
    - The bridge is rolling out a version that is not yet known to work.

    A rollback to a version that is known to work does not count once Swarm has finished or paused
    it. If tasks fail on that version too, the rollback never completes, and the update that it
    undid was evidently not the cause.
    """
    if service.update in UPDATE_IN_PROGRESS:
        return True
    is_paused = service.update == UpdateState.PAUSED
    changes = []
    for version in context.swarm.versions_rolling_to(context.instance, service.id):
        has_left = version.is_quarantined_for(service.id) and version.id not in service.secret_ids
        if not has_left and (record := version.open_rollout_record(service.id)):
            changes.append(SecretChange(version, record))
    if is_paused and not (
        changes and all(change.matches_task_template(service) for change in changes)
    ):
        return True  # somebody's deploy has failed
    return not all(change.version.is_proved_for(service.id) for change in changes)
