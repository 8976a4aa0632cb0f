"""Did a process of a roll's tasks ever start? If none did, that says nothing of the version.

1. No node takes a task: the scheduler leaves it ``pending``, with its words.
2. A node cannot prepare a task: the engine calls it ``rejected``, as where its image or the source
   of a mount is missing.
3. A process cannot be started: ``failed``, with an error that begins ``starting container failed``,
   as where its port is taken, its command is missing, or a file field of the secret is wrong.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass

from bridge.decide.services.hung import PATIENCE
from bridge.decide.services.progress import Progress, Starts
from bridge.model.cycle.memory import Watch
from bridge.model.reasons import Reason
from bridge.model.swarm.service import PAUSED, START_FAILED, Service, Task

_NO_IMAGE = re.compile(
    r"no such image|pull access denied|pull rate limit|error pulling image|error from registry"
    r"|failed to (resolve reference|pull|register layer)|manifest (for|unknown)"
    r"|no matching manifest|failed to authorize"
    r"|no match for platform|image with reference|image operating system|no basic auth credentials"
    r'|^(unauthorized|denied|toomanyrequests):|^(get|head) "?https?://[^/]+/v2/',
    re.IGNORECASE,
)
"""Older engines report only that the image is missing, Engine 29 why the pull failed."""

_STOP_FIRST = "set `update_config: {order: stop-first}`"
_NO_NODE = {
    "host-mode port already in use": (
        f"a new task needs a node where the port is free: {_STOP_FIRST}, or free the port"
    ),
    "max replicas per node": (
        f"a new task needs room beside the old ones: {_STOP_FIRST}; or, if the service has no"
        " writable mount, add a node or raise `max_replicas_per_node`"
    ),
    "insufficient resources on": "add a node that fits, or lower `resources.reservations`",
    "cannot fulfill requested CSI": "make its cluster volume available (`docker volume inspect`)",
    "missing plugin on": "install its volume, network or log driver on a node",
    "unsupported platform on": "use an image that is built for the nodes' platform",
    "not available for new tasks": "bring back a node that is down, drained or paused",
    "scheduling constraints not satisfied": "add a node that fits `placement.constraints`",
}
"""The remedy for each filter of Swarm's scheduler; of several that it names, the first counts.

For a task of a global service it gives these words without ``no suitable node``.
"""


@dataclass(frozen=True, slots=True)
class Hindrance:
    """Why the tasks of a roll do not start.

    Attributes:
        up: How many tasks of the service run all the same, on whatever version.
    """

    reason: Reason
    why: str
    up: int = 0

    @property
    def no_room(self) -> bool:
        """Whether no node takes any task of the service, so that no other version helps."""
        return self.reason == Reason.CANNOT_BE_SCHEDULED and not self.up


def hindrance_of(
    service: Service, progress: Progress, watch: Watch, blocked: bool, failure: str
) -> Hindrance | None:
    """Return why no process of a roll starts; None where one did, or while it still may.

    1. A process was started: it has converged, a good task died, or one ended by itself.
    2. The engine tells of no task why it is not started, or has stopped the update, which it does
       for a task that was refused and never for one that no node takes.
    3. The engine tells why, and a task may yet start: the orchestrator makes another one for each
       that was refused, and the scheduler tries again with what no node takes. Once the engine has
       stopped the update, nothing more comes of it.
    4. The engine tells why, and it has been so for long enough. Of a roll that was found to be
       blocked before, that is so at once, unless a task is just being started.

    Args:
        blocked: Whether it was found to be blocked before.
        failure: Why the roll has failed; empty while it may still succeed.
    """
    starts = progress.starts
    if progress.converged or watch.died or starts.ended:  # 1
        return None
    stopped = service.update in PAUSED
    if not starts.hindered or (stopped and not starts.refused):  # 2
        return None if stopped else _unexplained(starts, failure)
    noted = blocked and not starts.starting
    if not stopped and not noted and _may_yet_start(service, starts, watch, failure):  # 3
        return None
    return _explained(service, progress)  # 4


def _unexplained(starts: Starts, failure: str) -> Hindrance | None:
    """Return that no task was started in all the time of a roll, without the engine's words.

    None while the roll may still succeed, and where one is being started or none waits: then it is
    not the start that has failed.
    """
    if not failure or starts.starting or not starts.waiting:
        return None
    return Hindrance(Reason.CANNOT_START, f"no task was started ({failure})", starts.up)


def _may_yet_start(service: Service, starts: Starts, watch: Watch, failure: str) -> bool:
    """Return whether a task may yet start of which the engine tells why it has not.

    1. The roll has failed: only a task whose start lasts, since that process runs. One that has
       just been started is one more try of what does not start.
    2. Otherwise one that is being started, and any for as long as the engine itself waits between
       two tasks, and a little more.
    """
    if failure:  # 1
        return starts.lasting
    return starts.starting or watch.stuck < service.monitor + service.delay + PATIENCE  # 2


def _explained(service: Service, progress: Progress) -> Hindrance:
    """Return the engine's latest words on why a task is not started, and what to do about it.

    Those on a task that was refused come first: only for such a one the engine stops an update.
    """
    starts = progress.starts
    error = max(starts.refused or starts.unplaced, key=lambda task: task.seen).error
    reason, remedy = reason_of(service, error)
    are = "task runs" if starts.up == 1 else "tasks run"
    why = f"{error}; {starts.up} of {progress.desired} {are}: {remedy}"
    return Hindrance(reason, why, starts.up)


def reason_of(service: Service, error: str) -> tuple[Reason, str]:
    """Return what the engine's words mean, and what to do about it."""
    remedy = next((remedy for words, remedy in _NO_NODE.items() if words in error), "")
    if remedy or error.startswith("no suitable node"):
        return Reason.CANNOT_BE_SCHEDULED, remedy or "add a node that fits, or make room on one"
    if _NO_IMAGE.search(error) and not error.startswith(START_FAILED):
        remedy = (
            "make the image available to the nodes, or give the service credentials that its"
            " registry takes (`docker service update --with-registry-auth`)"
        )
        return Reason.IMAGE_MISSING, remedy
    return Reason.CANNOT_START, f"`docker service ps --no-trunc {service.name}` shows where"


def swarmed_back(tasks: Iterable[Task], wanted: frozenset[str]) -> str:
    """Return the engine's words where Swarm rolled back for a task that never started.

    Only tasks with the same secrets as the latest count. The engine lists those of earlier updates
    too, which may have had one of the versions, and have crashed on another.
    """
    on_it = (task for task in tasks if wanted & task.secret_ids and not task.lost)
    over = [task for task in on_it if task.refused or task.ended_by_itself]
    if not over:
        return ""
    latest = max(over, key=lambda task: task.seen)
    ran = any(task.ended_by_itself for task in over if task.secret_ids == latest.secret_ids)
    return "" if ran else latest.error
