"""Do the tasks of a service fail again and again, though it has all of them at times?

The engine starts a task that failed once more after ``RestartPolicy.Delay``. Between two failures
the service looks healthy.

This is reported, and nothing more follows from it: the next version may still be the one to blame
for its own failure, since whatever was wrong before may be over by then.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from bridge.model.swarm.service import LATELY, Service, Task


@dataclass(frozen=True, slots=True)
class Crashing:
    """A service whose tasks fail again and again.

    Attributes:
        error: The engine's error of the latest of them.
        until: When the service will have recovered if none fails any more.
    """

    error: str
    until: float

    @property
    def text(self) -> str:
        """What is wrong, in words that stay as they are from one failure to the next."""
        return f"its tasks fail again and again; the latest reported: {self.error or 'no error'}"


def crashing(service: Service, tasks: Iterable[Task], now: float) -> Crashing | None:
    """Return what is known of a service whose tasks fail again and again; None if they do not.

    1. Two failures in the same slot are needed, or on the same node for a global service: that all
       replicas failed once, as while a database was restarted, is over.
    2. Only tasks with the secrets of the Spec count, and only since its latest update: what was
       wrong before may be repaired.

    The engine keeps the latest five tasks of a slot (``TaskHistoryRetentionLimit``).
    """
    if not service.desired_tasks:
        return None
    failures: dict[tuple[int, str], list[Task]] = {}
    since = max(service.update_started, now - LATELY)
    for task in tasks:
        if task.failed and task.seen > since and service.secret_ids <= task.secret_ids:  # 2
            failures.setdefault(task.place, []).append(task)
    again = [sorted(found, key=lambda t: t.seen) for found in failures.values() if len(found) > 1]
    if not again:  # 1
        return None
    latest = max((found[-1] for found in again), key=lambda task: task.seen)
    return Crashing(latest.error, max(found[-2].seen for found in again) + LATELY)
