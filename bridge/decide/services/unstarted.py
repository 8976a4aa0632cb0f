"""Detects a rollout whose processes never started, which is no evidence against the version.

A task can fail to start in three ways:

- No node takes it. The scheduler leaves it ``pending``, with an error.
- A node cannot prepare it, as when its image or a mount's source is missing. It is ``rejected``.
- Its process cannot be started, as when its port is taken, its command is missing, or a file field
  of the secret is wrong. It is ``failed``, and the error begins ``starting container failed``.

The bridge rolls back even while old tasks still run. Otherwise a newer version would queue a second
task in the same slot. And if the operator switched to ``stop-first``, Swarm would stop the running
task and leave the new one pending.
"""

import re
from collections.abc import Iterable
from dataclasses import dataclass

from bridge.decide.services.hung import STALL_TOLERANCE
from bridge.decide.services.observed import ServiceObservation
from bridge.model.advice.step import (
    Setting,
    Shell,
    Step,
    Steps,
)
from bridge.model.advice.table import RETRY_AT_ONCE
from bridge.model.reasons import Reason
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.placement import UNAVAILABLE
from bridge.model.swarm.service import PAUSED, START_FAILED, Service, ServiceMode, Task

MAX_FAILED_START_SECONDS = 5.0
"""The most seconds for which a task that cannot be started stays in the state ``starting``."""

_MISSING_IMAGE_PATTERN = re.compile(
    r"no such image|pull access denied|pull rate limit|error pulling image|error from registry"
    r"|failed to (resolve reference|pull|register layer)|manifest (for|unknown)"
    r"|no matching manifest|failed to authorize"
    r"|no match for platform|image with reference|image operating system|no basic auth credentials"
    r"|^repository \S+ not found|unexpected http status|error parsing http|unsupported media type"
    # The error codes of registries. A code of a registry's own becomes "unknown".
    r"|^(unauthorized|denied|toomanyrequests|unknown|unavailable|unsupported)(:|$)"
    r"|^(name|tag|manifest|blob|digest) (unknown|invalid)"
    r'|^(get|head) "?https?://[^/]+/v2/',
    re.IGNORECASE,
)
"""Older engines report only that the image is missing, Engine 29.7 why the pull failed."""

EXIT_WITHIN_MONITOR_MESSAGE = "a task exited with 0, as a worker does, but within `monitor`"
"""The message shown instead of a task error when Swarm rolls a worker back for exiting with 0."""

STEPS_AFTER_SHORT_RUN = (
    Step("make `update_config.monitor` shorter than a run"),
    Step("let Swarm pause instead", Setting("failure_action", "pause")),
    RETRY_AT_ONCE,
)

_STOP_FIRST = Step("stop the old task first", Setting("update_config", "{order: stop-first}"))
_STEPS_BY_SCHEDULER_ERROR = {
    "host-mode port already in use": (_STOP_FIRST, Step("free the port on a node")),
    "max replicas per node": (
        _STOP_FIRST,
        Step(
            "add a node or raise `max_replicas_per_node`", when="the service has no writable mount"
        ),
    ),
    "insufficient resources on": (Step("add a node that fits, or lower `resources.reservations`"),),
    "cannot fulfill requested CSI": (Step("make its cluster volume available"),),
    "missing plugin on": (Step("install its volume, network or log driver on a node"),),
    "unsupported platform on": (Step("use an image that is built for the nodes' platform"),),
    "not available for new tasks": (Step("bring back a node that is down, drained or paused"),),
    "scheduling constraints not satisfied": (Step("add a node that fits `placement.constraints`"),),
}
"""The steps for each filter of Swarm's scheduler; if an error names several, the first counts.

For a task of a global service, the error has these phrases without ``no suitable node``.
"""


@dataclass(frozen=True, slots=True)
class StartObstacle:
    """The cause that keeps the tasks of a rollout from starting.

    Attributes:
        up: The number of the service's tasks that still run, on any version.
        short_run: Whether Swarm rolled back because a worker finished its run within ``monitor``.
    """

    reason: Reason
    why: str
    up: int = 0
    short_run: bool = False

    @property
    def no_node_fits(self) -> bool:
        """Whether no node accepts the service's tasks, and none of its tasks is running.

        Another version would not help then.
        """
        return self.reason == Reason.CANNOT_BE_SCHEDULED and not self.up


def start_obstacle_of(
    service: Service, observed: ServiceObservation, blocked: bool, failure: str
) -> StartObstacle | None:
    """Return why no task of a rollout can start; None if a task has started, or still may.

    Args:
        blocked: Whether an earlier cycle has already found that the tasks cannot start.
        failure: The message of the rollout's failure; empty while it may still succeed.
    """
    starts = observed.progress.starts
    if observed.progress.converged or observed.watch.died or starts.has_any_exited:
        return None  # a process has started
    if observed.watch.has_unlisted_crash_loop and not starts.tasks_with_start_error:
        return None  # processes have started, and Swarm has forgotten them
    up = sum(task.running for task in observed.tasks if not task.lost)
    if observed.progress.reaches_no_node:
        # They were paused just as the update was sent. Swarm creates no task, and so no error.
        return StartObstacle(
            Reason.CANNOT_BE_SCHEDULED, f"its nodes are paused, and {UNAVAILABLE}", up
        )
    if service.update in PAUSED:
        if not starts.failed_to_start:
            return None  # the engine never stops an update for a task that no node takes
    elif _may_tasks_still_start(service, observed, blocked, failure):
        return None

    if not starts.tasks_with_start_error:
        return StartObstacle(Reason.CANNOT_START, f"no task was started ({failure})", up)
    error = max(starts.tasks_with_start_error, key=lambda task: task.state_at).error
    tasks_run = "task runs" if up == 1 else "tasks run"
    return StartObstacle(
        reason_for_task_start_error(error),
        f"{error}; {up} of {service.desired_tasks} {tasks_run}",
        up,
    )


def _may_tasks_still_start(
    service: Service, observed: ServiceObservation, blocked: bool, failure: str
) -> bool:
    """Return whether Swarm still has time to retry failed starts, or to place pending tasks."""
    starts = observed.progress.starts
    if not starts.tasks_with_start_error:
        # Without an error, only a task that waited until the timeout counts as unable to start.
        timed_out = failure and any(task.unstarted for task in starts.tasks)
        return bool(starts.starting) or not timed_out
    if failure:
        # A task that stays ``starting`` for long, by the engine's own clock, has a running process.
        newest = max(task.state_at for task in starts.tasks)
        return any(newest - task.state_at >= MAX_FAILED_START_SECONDS for task in starts.starting)
    waited = blocked or observed.watch.stuck >= service.monitor + service.delay + STALL_TOLERANCE
    return bool(starts.starting) or not waited


def reason_for_task_start_error(error: str) -> Reason:
    """Return the ``Reason`` that fits the error of a task that did not start."""
    if error.startswith("no suitable node") or any(
        phrase in error for phrase in _STEPS_BY_SCHEDULER_ERROR
    ):
        return Reason.CANNOT_BE_SCHEDULED
    if _MISSING_IMAGE_PATTERN.search(error) and not error.startswith(START_FAILED):
        return Reason.IMAGE_MISSING
    return Reason.CANNOT_START


def steps_for_blocked_rollout(
    service: Service, versions: Iterable[SecretVersion], message: str
) -> Steps:
    """Return the advice for a rollout that has stopped for a cause other than the version.

    Either Swarm rolled a worker back because it exited within ``monitor``, or ``message`` quotes an
    error of Swarm's scheduler. In any other case the result is empty, and the standard advice
    applies.
    """
    if any(version.was_rolled_back_for_short_worker_run(service.id) for version in versions):
        return STEPS_AFTER_SHORT_RUN
    return steps_for_scheduler_error(service, message)


def steps_for_scheduler_error(service: Service, error: str) -> Steps:
    """Return the advice for the error of Swarm's scheduler that ``error`` quotes; else empty."""
    for phrase, steps in _STEPS_BY_SCHEDULER_ERROR.items():
        if phrase not in error:
            continue
        helpful = [step for step in steps if step != _STOP_FIRST or not service.stops_first]
        # Swarm stops trying after an update that starts no task, such as an unchanged deploy.
        was_rewritten = service.update is None and service.previous == service.secret_ids
        if (
            was_rewritten
            and service.kind == ServiceMode.REPLICATED
            and not service.last_write_scaled
        ):
            command = Shell(("docker", "service", "update", "--force", service.name))
            helpful.append(Step("make Swarm try again", command, when="a node fits by now"))
        return (*helpful, RETRY_AT_ONCE)
    return ()


def start_error_behind_rollback(tasks: Iterable[Task], wanted: frozenset[str]) -> str:
    """Return the error of the task that could not start, if that made Swarm roll an update back.

    The result is empty if there is no such task, or if a task with the same secrets did start and
    then exited. ``wanted`` has the ids of the versions that were being rolled out.
    """
    stopped = [
        task for task in tasks if not task.lost and (task.failed_to_start or task.exited_by_itself)
    ]
    relevant = [task for task in stopped if wanted & task.secret_ids]
    if not relevant:
        # Swarm also rolls back for a task of the preceding deploy, which had none of the versions.
        relevant = [task for task in stopped if task.failed_to_start]
    if not relevant:
        return ""
    latest = max(relevant, key=lambda task: task.state_at)
    # Only tasks with the same secrets as the latest count. The engine also lists those of earlier
    # updates, which may have had one of the versions, and have crashed on another.
    if any(task.exited_by_itself for task in relevant if task.secret_ids == latest.secret_ids):
        return ""
    return latest.error
