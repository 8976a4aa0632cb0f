"""Detect tasks that crash on a proven lease, whose user may be lost without Vault's knowledge.

Crashes are a suspicion and no proof. The credential stays valid and remains a rollback target, and
its successor passes windows, approvals and waves like any other.

Further tries depend on that successor:

- If it fails while the crashes go on, the next comes after 20 minutes, and twice as long each time.
- If it fails but the crashes stop, the rest of the usual three tries follow.
- If it becomes good and the crashes return, the bridge issues up to three generations in a row. The
  count starts again once a task has run for ten minutes before it crashes.
"""

from __future__ import annotations

from bridge.decide.context import Context
from bridge.decide.credentials.stage import GenerationStage, generation_of
from bridge.decide.credentials.usable import may_update_explain_failure
from bridge.decide.versions.failing import crashes_after_rollout_or_deploy
from bridge.decide.versions.use import has_failures_delaying_success, recent_failures_on
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.presumed_kind import kind_unknown_until
from bridge.model.swarm.service import Service, Task
from bridge.model.swarm.view import SwarmView

MAX_REISSUES_FOR_CRASHES = 3
"""Generations in a row that are issued for crashes, if each becomes good and the crashes return."""


def services_failing_on_good_lease(version: SecretVersion, context: Context) -> list[Service]:
    """Return the services that crash on a good lease, unless an update may be the cause."""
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
        if _awaits_replacement(service, context):
            continue  # that explains the crashes, and a needless successor would restart others
        if crashes_after_rollout_or_deploy(service, version, swarm, now):
            crashing.append(service)
    return crashing


def _may_be_worker_exit(task: Task, swarm: SwarmView) -> bool:
    """Return whether a task is the single exit with 0 of a service that is presumed a server.

    A worker without a ``kind`` would otherwise get a credential after each run, and so never show
    the second exit on one version that makes its kind unknown.
    """
    service = swarm.service_by_id[task.service_id]
    if not (service.presumed_kind and task.exited_with_0):
        return False
    return not kind_unknown_until(service, swarm, is_leaving=True)


def _awaits_replacement(service: Service, context: Context) -> bool:
    """Return whether a service has a lost credential whose replacement has yet to fail."""
    swarm = context.swarm
    for secret_id in service.secret_ids:
        version = swarm.version_by_id.get(secret_id)
        if version is None or not version.leased or version.instance != context.instance:
            continue
        if generation_of(version, context).stage not in (
            GenerationStage.DOUBTFUL,
            GenerationStage.VANISHED,
        ):
            continue
        newest = swarm.versions_of(context.instance, version.secret)[0]
        if not newest.quarantined:
            return True
    return False


def why_crashes_call_for_reissue(version: SecretVersion, context: Context) -> str | None:
    """Return why crashes call for a successor; None without any, or if successors are futile."""
    services = services_failing_on_good_lease(version, context)
    if not services or consecutive_crash_reissues(version, context) > MAX_REISSUES_FOR_CRASHES:
        return None
    return f"tasks of {services[0].name} crash on {version.docker_name}, which may no longer work"


def consecutive_crash_reissues(version: SecretVersion, context: Context) -> int:
    """Return ``Leased.crashes`` for a version's successor; 0 if no service crashes on it."""
    services = services_failing_on_good_lease(version, context)
    if not services:
        return 0
    histories = map(context.swarm.history_of, services)
    if any(history.crashed_after_long_run(version.id) for history in histories):
        return 1  # the earlier crashes were cured, and these are new ones
    return 1 + (version.leased.crashes if version.leased else 0)


def crashes_persist_after_reissue(failed: SecretVersion, context: Context) -> bool:
    """Return whether a failed generation was issued for crashes, and those have not stopped.

    The service then fails with either credential, so a further one may only restart others.
    """
    if not (failed.leased and failed.leased.crashes):
        return False
    swarm = context.swarm
    for version in swarm.versions_of(context.instance, failed.secret):
        if has_failures_delaying_success(version, swarm, context.now):
            return True  # also while the rollback to it is open
        services = swarm.services_by_secret.get(version.id, ())
        if any(
            crashes_after_rollout_or_deploy(service, version, swarm, context.now)
            for service in services
        ):
            return True
    return False


# Former names, which are released.
crashing_services = services_failing_on_good_lease
why_suspected = why_crashes_call_for_reissue
crashes_in_a_row = consecutive_crash_reissues
crashes_go_on = crashes_persist_after_reissue
