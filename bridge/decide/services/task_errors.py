"""What does the engine report of tasks that failed?"""

from __future__ import annotations

from collections.abc import Iterable

from bridge.model.swarm.service import Task

NO_ERROR = "no error, but it exited with code 0, as a task does when its health check fails"
"""What is reported instead: the engine stops a container whose health check fails.

If its process ends with exit code 0 then, its task is ``complete`` (seen on 20.10.24).
"""


def latest_error(tasks: Iterable[Task]) -> str:
    """Return the latest error of a task; empty where none has failed or ended by itself."""
    tasks = tuple(tasks)
    troubled = [task for task in tasks if task.error]
    if troubled:
        return max(troubled, key=lambda task: task.seen).error
    return NO_ERROR if any(task.state == "complete" for task in tasks) else ""


def last_error(tasks: Iterable[Task], wanted: frozenset[str]) -> str:
    """Return the latest error of a task that should have held these secrets."""
    return latest_error(task for task in tasks if wanted <= task.secret_ids)
