"""Groups a service's past and present tasks by slot, and says how each of them has ended.

A *slot* is one replica, or one node of a global service. When its task ends, Swarm starts the next
one in the same slot, and lists the last few. ``health.py`` concludes from their outcomes whether
the service is failing.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from enum import StrEnum
from operator import attrgetter

from bridge.model.swarm.service import RECENT_FAILURE_SECONDS, Service, Task

RECOVERY_PERIOD = 60.0
"""Seconds without a further failure after which a crash loop is over."""

CREATED_WITHIN = 5.0
"""Seconds after a change of a service within which the orchestrator creates its tasks."""


class TaskOutcome(StrEnum):
    """The way in which a task ended."""

    COMPLETED = "ran to its end"
    CRASHED = "crashed"
    NOT_STARTED = "could not start"
    LOST = "lost with its node"
    REPLACED = "replaced"
    UNKNOWN = "unknown"


CRASH_OUTCOMES = frozenset((TaskOutcome.CRASHED,))
"""The outcome of a process that started and did not stay up, which counts against a version."""

FAILURE_OUTCOMES = CRASH_OUTCOMES | {TaskOutcome.NOT_STARTED, TaskOutcome.UNKNOWN}
"""The outcomes that count as a failure of the service, even if no version is to blame."""

EXIT_OUTCOMES = CRASH_OUTCOMES | {TaskOutcome.COMPLETED}
"""The outcomes of a process that started, and exited without being stopped."""


def outcome_of(task: Task, *, is_server: bool = False) -> TaskOutcome | None:
    """Return how a task ended; None if it has not.

    For a server, an exit with 0 is a crash. The engine stops an unhealthy task with SIGTERM, and if
    the task then exits with 0, Swarm shows no error.
    """
    if task.live:
        return TaskOutcome.LOST if task.is_stranded_on_lost_node else None
    if task.exited_with_0:
        if not is_server:
            return TaskOutcome.COMPLETED
        return TaskOutcome.UNKNOWN if task.lost else TaskOutcome.CRASHED
    if task.state in {"shutdown", "remove"}:
        return TaskOutcome.REPLACED
    if task.was_stopped_externally:
        return TaskOutcome.LOST
    if task.lost or not task.failed:
        return TaskOutcome.UNKNOWN  # a machine that is dying may make its tasks fail first
    return TaskOutcome.NOT_STARTED if task.failed_to_start else TaskOutcome.CRASHED


@dataclass(frozen=True, slots=True)
class RunWithExitCode0:
    """A task that exited with 0, and how long it ran.

    Attributes:
        seconds: For how long it ran, including the start of its container.
        uncertainty: Seconds by which the run may have been longer. This is the restart delay if it
            is unknown whether the task waited for that delay, and otherwise 0.
    """

    task: Task
    seconds: float
    uncertainty: float = 0.0


@dataclass(frozen=True, slots=True)
class Slot:
    """The tasks that Swarm still lists for one replica, or for one node of a global service.

    Attributes:
        tasks: Oldest first.
        outcomes: The outcome of each task.
    """

    tasks: tuple[Task, ...]
    outcomes: tuple[TaskOutcome | None, ...]

    @classmethod
    def of(cls, tasks: Iterable[Task], *, is_server: bool) -> Slot:
        """Build a slot from its tasks, which may be given in any order."""
        ordered = tuple(sorted(tasks, key=attrgetter("created")))
        return cls(ordered, tuple([outcome_of(task, is_server=is_server) for task in ordered]))

    def tasks_with_outcome(
        self,
        outcomes: Collection[TaskOutcome],
        *,
        after: float = float("-inf"),
        having: Collection[str] = (),
    ) -> list[Task]:
        """Return the tasks with one of the outcomes, in the order in which they ended.

        Args:
            after: Tasks that ended before this time are left out.
            having: Ids of the secrets that a task must have had.
        """
        if not any(self.outcomes):
            return []  # no task has ended
        matching = [
            task
            for task, outcome in zip(self.tasks, self.outcomes, strict=True)
            if outcome in outcomes and task.state_at > after and task.secret_ids.issuperset(having)
        ]
        return sorted(matching, key=attrgetter("state_at"))

    def since_last_gap(self) -> Slot:
        """Return the slot without the tasks whose successors Swarm may have forgotten.

        Swarm forgets the task that ended first. So an older task that outlasts its successors, as
        on a node that is down, stays listed while they are dropped.
        """
        tasks = self.tasks
        ended = (position for position, task in enumerate(tasks) if not task.live)
        start = min(ended, key=lambda position: tasks[position].state_at, default=len(tasks) - 1)
        while start and _was_created_in_place_of(tasks[start], tasks[start - 1]):
            start -= 1
        return Slot(tasks[start:], self.outcomes[start:]) if start else self

    def without_reverted_updates(self) -> Slot:
        """Return the slot without the tasks of failed updates that never displaced the old task.

        With ``start-first``, a new task that fails before it runs does not stop the old task. After
        the rollback the old task runs to its end. If it was still waiting for its restart delay, it
        only starts then.
        """
        outlived: set[str] = set()
        for position, task in enumerate(self.tasks):
            if task.exited_with_0:
                outlived.update(
                    other.id
                    for other in _tasks_of_reverted_update(task, self.tasks[position + 1 :])
                )
        if not outlived:
            return self
        kept = [i for i, task in enumerate(self.tasks) if task.id not in outlived]
        return Slot(tuple(self.tasks[i] for i in kept), tuple(self.outcomes[i] for i in kept))

    def runs(self, restart_delay: float) -> list[RunWithExitCode0]:
        """Return the tasks that exited with 0, with their durations, oldest first.

        Tasks on nodes that are down are left out.
        """
        if EXIT_OUTCOMES.isdisjoint(self.outcomes):
            return []
        tasks = [task for task in self.without_reverted_updates().tasks if not task.lost]
        return [
            _estimate_run_duration(task, before, after, restart_delay)
            for before, task, after in zip((None, *tasks), tasks, (*tasks[1:], None), strict=False)
            if task.exited_with_0 and task.created
        ]


def _was_created_in_place_of(task: Task, older: Task) -> bool:
    """Return whether Swarm created a task as it told an older one to stop, which has not ended."""
    return older.live and older.should_stop and task.created <= older.written + CREATED_WITHIN


def _tasks_of_reverted_update(task: Task, later: Sequence[Task]) -> Sequence[Task]:
    """Return the tasks of an update that began and was rolled back while ``task`` kept running.

    ``later`` has the slot's tasks after ``task``. The result is those before the next task that has
    the same spec as ``task``. It is empty if any of them exited with 0, or was created after
    ``task`` had exited.
    """
    # A node's clock may be ahead, and a node that reconnects rewrites its ended tasks.
    exited_at = min(task.state_at, task.written)
    for position, other in enumerate(later):
        if other.has_spec_of(task):
            return later[:position]
        if other.created >= exited_at or other.exited_with_0:
            break
    return ()


def _estimate_run_duration(
    task: Task, before: Task | None, after: Task | None, restart_delay: float
) -> RunWithExitCode0:
    """Estimate how long a task ran, from the tasks before and after it in its slot.

    Swarm does not record when a task started. It creates a task when the previous task ends, even
    if that task could not start, and starts the new task after the restart delay. A task that an
    update creates has no such delay, and waits only for the previous task to stop.
    """
    # ``written`` alone would not date the exit: a node that reconnects rewrites its ended tasks.
    exited_at = min(task.written, after.created if after else task.state_at)
    lifetime = exited_at - task.created
    if before is not None and outcome_of(before) in (None, TaskOutcome.REPLACED):
        if task.created < before.written < exited_at:
            lifetime = exited_at - before.written
        return RunWithExitCode0(task, lifetime)
    if before is not None and outcome_of(before) in EXIT_OUTCOMES:
        return RunWithExitCode0(task, lifetime - restart_delay)
    if lifetime < restart_delay:
        return RunWithExitCode0(task, lifetime)  # it cannot have waited
    return RunWithExitCode0(task, lifetime - restart_delay, uncertainty=restart_delay)


@dataclass(frozen=True, slots=True)
class TaskHistory:
    """The tasks that Swarm still lists for one service, grouped by slot and with their outcomes.

    ``SwarmView.history_of`` builds this once for each read of the swarm.
    """

    service: Service
    slots: tuple[Slot, ...]

    @classmethod
    def of(cls, service: Service, tasks: Iterable[Task]) -> TaskHistory:
        """Build a service's history from its tasks."""
        tasks_by_slot: defaultdict[tuple[int, str], list[Task]] = defaultdict(list)
        for task in tasks:
            # A replicated job counts its slots from 0, which is otherwise that of a global service.
            slot_key = (task.slot, "") if service.replicated_job else task.slot_key
            tasks_by_slot[slot_key].append(task)
        is_server = service.is_server
        slots = [Slot.of(each, is_server=is_server) for each in tasks_by_slot.values()]
        return cls(service, tuple(slots))

    @property
    def tasks(self) -> Iterator[Task]:
        """The tasks of all slots."""
        for slot in self.slots:
            yield from slot.tasks

    def tasks_with_outcome(
        self,
        outcomes: Collection[TaskOutcome],
        *,
        after: float = float("-inf"),
        having: Collection[str] = (),
    ) -> Iterator[Task]:
        """Yield the tasks of all slots that ended with one of the outcomes.

        Args:
            after: Tasks that ended before this time are left out.
            having: Ids of the secrets that a task must have had.
        """
        for slot in self.slots:
            yield from slot.tasks_with_outcome(outcomes, after=after, having=having)

    def is_task_starting_without_failure(self) -> bool:
        """Return whether a task with the service's present secrets is starting, and likely to run.

        An example is the new task after a rollback. The result is False if the previous task with
        these secrets exited or failed by itself, because the new task may end the same way.
        """
        secret_ids = self.service.secret_ids
        reported = [t for t in self.tasks if secret_ids <= t.secret_ids and not t.lost]
        if not any(task.is_starting for task in reported):
            return False
        finished = (task for task in reported if not task.live)
        latest = max(finished, key=attrgetter("state_at"), default=None)
        return latest is None or outcome_of(latest) in {TaskOutcome.LOST, TaskOutcome.REPLACED}

    def is_replacing_lost_tasks(self, since: float) -> bool:
        """Return whether all missing tasks were lost with their nodes, and are being replaced.

        Args:
            since: Replacements that were created before this time have taken too long.
        """
        up = 0
        for slot in self.slots:
            *earlier, latest = slot.tasks
            was_lost = bool(earlier) and (
                earlier[-1].rebooted or earlier[-1].is_stranded_on_lost_node
            )
            is_replaced = was_lost and latest.is_starting and latest.created >= since
            if self.service.secret_ids <= latest.secret_ids and (latest.running or is_replaced):
                up += 1
        return up >= self.service.desired_tasks

    @property
    def seconds_to_count_as_staying_up(self) -> float:
        """Seconds for which a task must run to count as staying up."""
        return max(RECOVERY_PERIOD, min(self.service.unhealthy_after, RECENT_FAILURE_SECONDS))

    def is_start_first_awaiting_health(self) -> bool:
        """Return whether a ``start-first`` update waits for a health check to pass."""
        if self.service.stops_first or not self.service.unhealthy_after:
            return False
        for slot in self.slots:
            if slot.tasks[-1].is_starting and any(task.running for task in slot.tasks):
                return True
        return False

    def has_no_live_task(self) -> bool:
        """Return whether all of the service's tasks have finished, or were lost with their node.

        Swarm may be about to create a task, so callers should also check ``changed_at``.
        """
        return not any(task.live and not task.is_stranded_on_lost_node for task in self.tasks)

    def latest_crashed_run(self) -> Task | None:
        """Return a task that crashed with the service's present secrets; None if there is none.

        Only the last task to exit in each slot counts.
        """
        for slot in self.slots:
            exited = slot.tasks_with_outcome(EXIT_OUTCOMES, having=self.service.secret_ids)
            if exited and outcome_of(exited[-1]) == TaskOutcome.CRASHED:
                return exited[-1]
        return None

    @property
    def changed_at(self) -> float:
        """When the service or any of its tasks last changed, by the swarm leader's clock."""
        return max((self.service.written, *(task.written for task in self.tasks)))

    def runs_by_slot(self) -> list[list[RunWithExitCode0]]:
        """Return for each slot the tasks that exited with 0, and how long each of them ran."""
        return [slot.runs(self.service.restart_delay) for slot in self.slots]
