"""Recognises a release whose tasks fail, while tasks of the former release still run.

Say that somebody deploys a broken image to `api`. Its first new task fails, and Swarm pauses the
update while the other tasks still run the old image.

A release is any change of the task template that the bridge did not make. Any write of the service
resumes its paused update. That stops another healthy task, and replaces the previous spec, which
`docker service rollback` needs.
"""

from collections.abc import Container, Iterator
from dataclasses import dataclass
from math import inf
from operator import attrgetter

from bridge.model.swarm.service import PAUSED, Service, Task
from bridge.model.swarm.task_history import FAILURE_OUTCOMES, TaskHistory, TaskOutcome
from bridge.model.swarm.view import SwarmView

_BEYOND_MONITOR = 5.0
"""Seconds beyond ``monitor`` that a task must run before a failed release counts as working.

The task must outlast ``monitor`` because its predecessor failed within that time.
"""

_NO_FAULT = (TaskOutcome.REPLACED, TaskOutcome.LOST)


@dataclass(frozen=True, kw_only=True, slots=True)
class FailedRelease:
    """An update of a service, not made by the bridge, whose new tasks have not stayed up.

    Attributes:
        former: The running tasks of earlier releases.
        has_failures: Whether a new task is known to have failed. Otherwise the only sign of a
            failure is that Swarm has paused the update.
        recovered_at: When the new tasks will count as having stayed up; infinite unless all are
            running.
        is_restart: Whether the new tasks differ from the former ones only by ``--force``.
    """

    former: tuple[Task, ...]
    has_failures: bool
    recovered_at: float
    is_restart: bool = False


def failed_release(service: Service, swarm: SwarmView, now: float) -> FailedRelease | None:
    """Return the service's latest deploy if its new tasks fail while old tasks still run.

    Return None if the new tasks have stayed up, or if no old task runs.
    """
    history = swarm.history_of(service)
    newest = _newest_task(history)
    if newest is None or service.runs_to_completion:
        return None
    own_ids = _task_ids_of_same_update(newest, history, swarm.version_by_id)
    former = tuple(t for t in history.tasks if t.running and not t.lost and t.id not in own_ids)
    if not former:
        return None

    recovered_at = now
    has_failures = False
    for latest, outcomes in _latest_task_and_outcomes_per_slot(history, own_ids):
        has_failed = bool(outcomes) and outcomes[-1] in FAILURE_OUTCOMES
        # With a short task history, or with exit code 0, only the pause shows a failure.
        if has_failed or service.update in PAUSED:
            has_failures |= has_failed
            recovered_at = max(recovered_at, _when_task_counts_as_stable(latest, outcomes, history))
    if recovered_at <= now:
        return None
    return FailedRelease(
        former=former,
        has_failures=has_failures,
        recovered_at=recovered_at,
        is_restart=all(_is_same_release(task, newest, swarm.version_by_id) for task in former),
    )


def _newest_task(history: TaskHistory) -> Task | None:
    """Return the service's newest task, which shows its present spec; None without a task.

    Other tasks are compared with this task. They cannot be compared with the service's spec itself,
    which the engine shows in another form.
    """
    tasks = history.tasks
    if history.service.update not in PAUSED:
        # The rollback of a `start-first` update creates no task, and only stops the release's.
        tasks = (task for task in tasks if not task.should_stop)
    return max(tasks, key=attrgetter("created"), default=None)


def _task_ids_of_same_update(
    newest: Task, history: TaskHistory, version_ids: Container[str]
) -> set[str]:
    """Return the ids of the tasks that come from the same deploy as the newest task.

    They have the same image, settings and ``--force`` counter.
    """
    alike = (task for task in history.tasks if _is_same_release(task, newest, version_ids))
    return {task.id for task in alike if task.force_counter == newest.force_counter}


def _is_same_release(task: Task, other: Task, version_ids: Container[str]) -> bool:
    if task.release != other.release:
        return False
    # Each update by a bridge adds or removes a version. Other secrets are part of the release.
    changed = task.secret_ids ^ other.secret_ids
    return not changed or any(secret_id in version_ids for secret_id in changed)


def _latest_task_and_outcomes_per_slot(
    history: TaskHistory, task_ids: Container[str]
) -> Iterator[tuple[Task, list[TaskOutcome]]]:
    """Yield for each slot a deploy's latest task, and how the deploy's tasks there have ended.

    ``task_ids`` are the tasks of that deploy. A slot is skipped if it was scaled away before the
    deploy, or if its latest task was stopped from outside.
    """
    for slot in history.slots:
        ended = zip(slot.tasks, slot.outcomes, strict=True)
        own = [(task, outcome) for task, outcome in ended if task.id in task_ids]
        if not own:
            continue
        latest, latest_outcome = own[-1]
        if not latest.live and latest.created < history.service.update_started:
            continue  # the slot was scaled away before the update
        if latest_outcome in _NO_FAULT:
            continue  # it was stopped from outside, and has no successor
        # A task that was replaced, or lost with its node, adds no outcome.
        yield latest, [outcome for _, outcome in own if outcome and outcome not in _NO_FAULT]


def _when_task_counts_as_stable(
    task: Task, outcomes: list[TaskOutcome], history: TaskHistory
) -> float:
    if not task.running:
        return inf
    seconds = history.service.monitor + _BEYOND_MONITOR
    if sum(outcome in FAILURE_OUTCOMES for outcome in outcomes) > 1:
        seconds = max(seconds, history.seconds_to_count_as_staying_up)
    return task.state_at + seconds
