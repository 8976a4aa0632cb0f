"""Reads from a service's past and present tasks whether it is failing, and why.

Say that a task of `api` crashes on `db_v2`, and its replacement crashes a minute later. A third
task is running now, so `api` looks healthy. But two failures in one slot within ten minutes count
as a loop.

Each ended task has one ``TaskOutcome``. The predicates differ in the outcomes that they count: only
a crash is evidence against a version, but any failure is a reason not to report success. Reporting
a loop, delaying success and blaming a version need different evidence, so each has its own
predicate.

Swarm keeps few tasks, so a young task without a predecessor may hide a loop, unless an update or a
new replica count explains why that task was created. The bridge does not read Swarm's task history
limit for this, because the guard hides it.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from enum import Enum, StrEnum, auto
from operator import attrgetter

from bridge.model.swarm.service import RECENT_FAILURE_SECONDS, UPDATE_IN_PROGRESS, Service, Task

RECOVERY_PERIOD = 60.0
"""Seconds without a further failure after which a crash loop is over."""

_CREATED_WITHIN = 5.0
"""Seconds after a change of a service within which the orchestrator creates its tasks."""

_JUST_STARTED_SECONDS = 3.0
"""Seconds for which an update may still interrupt a task that is starting.

With a short restart delay, a failing service would otherwise never be between two attempts.
"""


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

_TRUNCATED_CRASH_HISTORIES = ((None,), (TaskOutcome.CRASHED, None))
"""A slot's outcomes in a crash loop, if Swarm's task history limit is 0 or 1, and if it is 2."""


class ExitExpectation(Enum):
    """Whether a service's tasks are expected to exit with 0.

    For a server, an exit with 0 is a failure. The engine stops an unhealthy task with SIGTERM, and
    if the task then exits with 0, Swarm shows no error.
    """

    EXITS = auto()
    STAYS_UP = auto()


def outcome_of(task: Task, expected: ExitExpectation = ExitExpectation.EXITS) -> TaskOutcome | None:
    """Return how a task ended; None if it has not."""
    if task.live:
        return TaskOutcome.LOST if task.is_stranded_on_lost_node else None
    if task.exited_with_0:
        if expected == ExitExpectation.EXITS:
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
    def of(cls, tasks: Iterable[Task], expected: ExitExpectation = ExitExpectation.EXITS) -> Slot:
        """Build a slot from its tasks, which may be given in any order."""
        ordered = tuple(sorted(tasks, key=attrgetter("created")))
        return cls(ordered, tuple([outcome_of(task, expected) for task in ordered]))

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
        matching = []
        for task, outcome in zip(self.tasks, self.outcomes, strict=True):
            if outcome in outcomes and task.seen > after and task.secret_ids.issuperset(having):
                matching.append(task)
        return sorted(matching, key=attrgetter("seen"))

    def has_unrecovered_failure(self, steady_after: float) -> bool:
        """Return whether a task has failed, and the slot shows no sign of recovery since.

        Signs of recovery are a running task, a later run that completed, or a task that lasted for
        more than ``steady_after`` seconds before it was replaced or lost.
        """
        failures = self.tasks_with_outcome(CRASH_OUTCOMES)
        if not failures:
            return False
        for task, outcome in zip(self.tasks, self.outcomes, strict=True):
            if outcome == TaskOutcome.COMPLETED and task.seen > failures[-1].seen:
                return False
            has_run = outcome in (TaskOutcome.REPLACED, TaskOutcome.LOST)
            life = task.seen - max(task.created, failures[-1].seen)
            if task.state == "running" or (has_run and life > steady_after):
                return False
        return True

    def last_task_without_secrets_created_at(self, secret_ids: frozenset[str]) -> float:
        """Return the creation time of the slot's newest task that lacks any of these secrets.

        The result is 0 if every task has them all.
        """
        return max((t.created for t in self.tasks if not secret_ids <= t.secret_ids), default=0.0)

    def since_last_gap(self) -> Slot:
        """Return the slot without the tasks whose successors Swarm may have forgotten.

        Swarm forgets the task that ended first. So an older task that outlasts its successors, as
        on a node that is down, stays listed while they are dropped.
        """
        tasks = self.tasks
        ended = (position for position, task in enumerate(tasks) if not task.live)
        start = min(ended, key=lambda position: tasks[position].seen, default=len(tasks) - 1)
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
        runs = []
        for before, task, after in zip((None, *tasks), tasks, (*tasks[1:], None), strict=False):
            if task.exited_with_0 and task.created:
                runs.append(_estimate_run_duration(task, before, after, restart_delay))
        return runs


def _was_created_in_place_of(task: Task, older: Task) -> bool:
    """Return whether Swarm created a task as it told an older one to stop, which has not ended."""
    return older.live and older.should_stop and task.created <= older.written + _CREATED_WITHIN


def _tasks_of_reverted_update(task: Task, later: Sequence[Task]) -> Sequence[Task]:
    """Return the tasks of an update that began and was rolled back while ``task`` kept running.

    ``later`` has the slot's tasks after ``task``. The result is those before the next task that has
    the same spec as ``task``. It is empty if any of them exited with 0, or was created after
    ``task`` had exited.
    """
    # A node's clock may be ahead, and a node that reconnects rewrites its ended tasks.
    exited_at = min(task.seen, task.written)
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
    exited_at = min(task.written, after.created if after else task.seen)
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
class FailureLoop:
    """Repeated failures of a service's tasks.

    Attributes:
        latest: The task that failed last.
        expires_at: When the failures are too old to count, unless further ones follow.
    """

    latest: Task
    expires_at: float


@dataclass(frozen=True, slots=True)
class TaskHistory:
    """The tasks that Swarm still lists for one service, grouped by slot and with their outcomes.

    ``SwarmView.history_of`` builds this once for each read of the swarm.
    """

    service: Service
    slots: tuple[Slot, ...]
    expected: ExitExpectation = ExitExpectation.EXITS

    @classmethod
    def of(cls, service: Service, tasks: Iterable[Task]) -> TaskHistory:
        """Build a service's history from its tasks."""
        expected = ExitExpectation.STAYS_UP if service.is_server else ExitExpectation.EXITS
        tasks_by_slot: defaultdict[tuple[int, str], list[Task]] = defaultdict(list)
        for task in tasks:
            # A replicated job counts its slots from 0, which is otherwise that of a global service.
            slot_key = (task.slot, "") if service.replicated_job else task.slot_key
            tasks_by_slot[slot_key].append(task)
        return cls(
            service, tuple([Slot.of(each, expected) for each in tasks_by_slot.values()]), expected
        )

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

    # --- is the service healthy? -----------------------------------------------------------------

    def failure_loop_to_report(self, now: float) -> FailureLoop | None:
        """Return the crash loop that the status should report for the service; None without one.

        A loop is two failures in one slot since the latest update, within
        ``RECENT_FAILURE_SECONDS``. It is reported even between two crashes, when the service looks
        healthy. A single failure of every replica, as when a database restarts, is not a loop.
        """
        service = self.service
        if not service.desired_tasks:
            return None
        since = max(service.update_started, now - RECENT_FAILURE_SECONDS)
        loops = []
        for slot in self.slots:
            failures = slot.tasks_with_outcome(
                FAILURE_OUTCOMES, after=since, having=service.secret_ids
            )
            if failures and service.update is None:
                # A later write has cleared the update's time, but a task on other secrets dates it.
                updated_at = slot.last_task_without_secrets_created_at(service.secret_ids)
                failures = [task for task in failures if task.created >= updated_at]
            if len(failures) > 1:
                loops.append(failures)
        if not loops:
            return None
        latest = max((failures[-1] for failures in loops), key=attrgetter("seen"))
        # A loop lasts until its last failure but one is too old to count.
        return FailureLoop(
            latest, max(failures[-2].seen for failures in loops) + RECENT_FAILURE_SECONDS
        )

    def suspected_crash_loop(self, now: float) -> FailureLoop | None:
        """Return a probable crash loop of which Swarm lists only one crash; None without a sign.

        With a task history limit of 2, a slot shows only one crashed task and its replacement. If
        the crashed task was created recently, and not by a change of the service, it probably
        replaced a task that crashed too. The result may be reported, but proves nothing.
        """
        for slot in self._restarted_slots():
            if slot.outcomes != (TaskOutcome.CRASHED, None):
                continue
            crashed = slot.tasks[0]
            expires_at = crashed.created + RECOVERY_PERIOD
            if now < expires_at and not self._rules_out_forgotten_crash(crashed, now):
                return FailureLoop(crashed, expires_at)
        return None

    def restarts_of_forgotten_tasks(self, now: float) -> Iterator[Task]:
        """Yield the recent tasks that replaced a task which Swarm no longer lists."""
        service = self.service
        if service.update in UPDATE_IN_PROGRESS:
            return
        for slot in self._restarted_slots():
            is_truncated = slot.outcomes in _TRUNCATED_CRASH_HISTORIES
            if is_truncated and not self._rules_out_forgotten_crash(slot.tasks[0], now):
                yield slot.tasks[0]

    def _restarted_slots(self) -> Iterator[Slot]:
        """Yield the slots whose history since its last gap begins with a restart, cut to that."""
        for slot in self.slots:
            if self._is_restart(slot.tasks[-1]):
                known = slot.since_last_gap()
                if self._is_restart(known.tasks[0]):
                    yield known

    def _is_restart(self, task: Task) -> bool:
        """Return whether a task was created well after the service's last change, as a restart."""
        return task.created > self.service.written + _CREATED_WITHIN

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
        latest = max(finished, key=attrgetter("seen"), default=None)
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

    # --- does it recover by itself? --------------------------------------------------------------

    @property
    def seconds_to_count_as_staying_up(self) -> float:
        """Seconds for which a task must run to count as staying up."""
        return max(RECOVERY_PERIOD, min(self.service.unhealthy_after, RECENT_FAILURE_SECONDS))

    def tasks_that_have_stayed_up(self, now: float) -> list[Task]:
        """Return the tasks that have run for long enough to count as staying up, on any version."""
        since = now - self.seconds_to_count_as_staying_up
        return [t for t in self.tasks if t.running and not t.lost and t.seen <= since]

    def is_down(self) -> bool:
        """Return whether no task runs, and a failure rather than an update is the cause."""
        if self.service.runs_to_completion or not self.service.desired_tasks:
            return False
        if any(task.running and not task.lost for task in self.tasks):
            return False
        has_failed = any(
            slot.has_unrecovered_failure(self.seconds_to_count_as_staying_up) for slot in self.slots
        )
        return has_failed or self.has_swarm_stopped_restarting()

    def is_start_first_awaiting_health(self) -> bool:
        """Return whether a ``start-first`` update waits for a health check to pass."""
        if self.service.stops_first or not self.service.unhealthy_after:
            return False
        for slot in self.slots:
            if slot.tasks[-1].is_starting and any(task.running for task in slot.tasks):
                return True
        return False

    def has_swarm_stopped_restarting(self) -> bool:
        """Return whether Swarm has stopped restarting a slot's task, as after ``max_attempts``."""
        service = self.service
        if (
            service.runs_to_completion
            or sum(task.unfinished for task in self.tasks) >= service.desired_tasks
        ):
            return False
        return any(
            slot.outcomes[-1] in EXIT_OUTCOMES and slot.tasks[-1].should_stop for slot in self.slots
        )

    def failing_slots(self) -> Iterator[Slot]:
        """Yield the slots whose latest finished task on the present spec has failed.

        Two other kinds of slot count too:

        - Swarm has stopped restarting the slot's task after failures.
        - The slot's only task is a restart, and Swarm no longer lists the task before it.
        """
        service = self.service
        for slot in self.slots:
            exits = slot.tasks_with_outcome(
                EXIT_OUTCOMES, after=service.update_started, having=service.secret_ids
            )
            failures = slot.tasks_with_outcome(CRASH_OUTCOMES)
            if exits:
                has_failed = exits[-1] in failures
            elif any(task.live for task in slot.tasks):
                # A short task history has forgotten the failure.
                has_failed = len(slot.tasks) == 1 and self._is_restart(slot.tasks[0])
            else:
                has_failed = bool(failures)  # Swarm has used up `max_attempts`
            if has_failed:
                yield slot

    def fails_in_every_slot(self, now: float) -> bool:
        """Return whether every replica fails repeatedly, and no task has stayed up.

        Some task may be running at any moment, because the replicas fail in turn. The result is
        True only while a failing slot waits for its next task
        (``is_failing_slot_awaiting_next_task``), and never for a job.
        """
        if (
            self.service.runs_to_completion
            or self.tasks_that_have_stayed_up(now)
            or not self.is_failing_slot_awaiting_next_task(now)
        ):
            return False
        looping = [
            slot
            for slot in self.failing_slots()
            if len(slot.tasks_with_outcome(CRASH_OUTCOMES)) > 1
        ]
        return len(looping) >= self.service.desired_tasks

    def is_failing_slot_awaiting_next_task(self, now: float) -> bool:
        """Return whether a failing replica is between two tasks, which is a good time to update.

        The result is False while another replica, which has not failed, runs or starts a task on
        the present spec. An update would interrupt that task.
        """
        failing = list(self.failing_slots())
        secret_ids = self.service.secret_ids
        has_just_failed = False
        for slot in self.slots:
            on_spec = (t for t in slot.tasks if secret_ids <= t.secret_ids and not t.lost)
            is_trying = any(_is_running_or_starting(task, now) for task in on_spec)
            if slot in failing:
                has_just_failed |= not is_trying
            elif is_trying:
                return False
        return has_just_failed

    # --- may success be reported? ----------------------------------------------------------------

    def recent_failures(self, now: float) -> Iterator[Task]:
        """Yield the tasks that have failed within ``RECENT_FAILURE_SECONDS`` seconds."""
        return self.tasks_with_outcome(FAILURE_OUTCOMES, after=now - RECENT_FAILURE_SECONDS)

    def failures_delaying_success(self, version_id: str, now: float) -> Iterator[Task]:
        """Yield the recent task failures because of which success must not be reported yet.

        Such a task failed on the version within ``RECOVERY_PERIOD``. Its slot must have had two
        failures within ``RECENT_FAILURE_SECONDS``, on any version. The failures still count after a
        later update or a change of another secret, until these periods have passed.
        """
        for slot in self.slots:
            # Swarm keeps few tasks of a slot, so the earlier failure may be on another version.
            if (
                len(slot.tasks_with_outcome(FAILURE_OUTCOMES, after=now - RECENT_FAILURE_SECONDS))
                > 1
            ):
                yield from slot.tasks_with_outcome(
                    FAILURE_OUTCOMES, after=now - RECOVERY_PERIOD, having=[version_id]
                )

    def tasks_that_may_hide_crashes(self, now: float) -> Iterator[Task]:
        """Yield the new tasks that may be restarts after crashes which Swarm no longer lists.

        A task is new for ``RECOVERY_PERIOD`` after its creation, unless it has finished. With a
        task history limit below 3, such a task may be the only sign of a crash loop.
        """
        service = self.service
        if service.update_would_rerun:
            return
        is_updated = service.update in UPDATE_IN_PROGRESS
        for slot in self.slots:
            young = [t for t in slot.tasks if now - t.created < RECOVERY_PERIOD and t.live]
            if not young:
                continue
            known = slot.since_last_gap()
            is_explained = is_updated or any(
                self._rules_out_forgotten_crash(t, now) for t in known.tasks
            )
            if not is_explained or self._may_have_forgotten_crashes(known, now):
                yield from young

    def _may_have_forgotten_crashes(self, slot: Slot, now: float) -> bool:
        """Return whether a slot has just had a crash, and Swarm may no longer list earlier crashes.

        The sign is that the slot's oldest listed task was created only shortly before the crash.
        Updates in quick succession push the other crashes of a loop out of Swarm's task history.
        """
        begins_at = slot.tasks[0].created
        if begins_at <= self.service.created + _CREATED_WITHIN:
            return False  # Swarm still has the slot's first task
        crashes = slot.tasks_with_outcome(CRASH_OUTCOMES, after=now - RECOVERY_PERIOD)
        return any(task.seen - begins_at < RECOVERY_PERIOD for task in crashes)

    def _rules_out_forgotten_crash(self, task: Task, now: float) -> bool:
        """Return whether a task is known not to be the restart after a recent, unlisted crash.

        That is known in any of these cases:

        - The task is older than ``RECENT_FAILURE_SECONDS``.
        - It ended without a failure.
        - Swarm created it because the service was created, updated or scaled.
        """
        service = self.service
        has_failed = task.failed or outcome_of(task, self.expected) in FAILURE_OUTCOMES
        if not (task.live or has_failed) or task.created <= now - RECENT_FAILURE_SECONDS:
            return True
        if task.created <= service.created + _CREATED_WITHIN:
            return True  # it is one of the service's first tasks
        if service.update is not None:
            return task.created <= service.written + _CREATED_WITHIN  # the update has started it
        # A write that restarts no task leaves no update state. Only a new count explains a task.
        return service.last_write_scaled and abs(task.created - service.written) <= _CREATED_WITHIN

    # --- has a job finished? ---------------------------------------------------------------------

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

    # --- is a version to blame? ------------------------------------------------------------------

    def blames_version(self, version_id: str, since: float, now: float) -> bool:
        """Return whether the service's crashes after ``since`` count against a version.

        They count if one slot has crashed twice on the version within ``RECENT_FAILURE_SECONDS``.

        A single crash counts if the service lacks tasks and no replacement runs. It does not count
        if the replacement is only waiting for a node.

        The result is always False for a job, and for a service that is scaled to 0.
        """
        service = self.service
        if service.update_would_rerun or not service.desired_tasks:
            return False
        running = sum(
            task.running for task in _tasks_with_version_on_working_nodes(version_id, self.tasks)
        )
        for slot in self.slots:
            crashes = slot.tasks_with_outcome(CRASH_OUTCOMES, after=since, having=[version_id])
            if len(crashes) > 1 and now - crashes[-2].seen < RECENT_FAILURE_SECONDS:
                return True  # repeated crashes count even if a task is up just now
            if crashes and running < service.desired_tasks:
                # One crash counts if no task has replaced it. Not if no node accepts the
                # replacement: it would not be placed with another version either.
                successors = _tasks_with_version_on_working_nodes(version_id, slot.tasks)
                if not any(task.running or task.unplaced for task in successors):
                    return True
        return False

    def tasks_that_exited_on_version(self, version_id: str, since: float) -> Iterator[Task]:
        """Yield this version's tasks that exited by themselves after ``since``, with any code."""
        exited = self.tasks_with_outcome(EXIT_OUTCOMES, after=since, having=[version_id])
        return (task for task in exited if not task.lost)

    def runs_by_slot(self) -> list[list[RunWithExitCode0]]:
        """Return for each slot the tasks that exited with 0, and how long each of them ran."""
        return [slot.runs(self.service.restart_delay) for slot in self.slots]

    def crashed_after_long_run(self, version_id: str) -> bool:
        """Return whether a task stayed up on a version for a while before it failed.

        It must have run for ``RECENT_FAILURE_SECONDS``.
        """
        failed = self.tasks_with_outcome(FAILURE_OUTCOMES, having=[version_id])
        return any(
            task.created and task.seen - task.created >= RECENT_FAILURE_SECONDS for task in failed
        )


def _tasks_with_version_on_working_nodes(version_id: str, tasks: Iterable[Task]) -> Iterator[Task]:
    """Yield the tasks that have this version, except those on a node that is down."""
    return (task for task in tasks if version_id in task.secret_ids and not task.lost)


def _is_running_or_starting(task: Task, now: float) -> bool:
    is_starting = task.state == "starting" and not task.should_stop
    return task.running or (is_starting and now - task.seen >= _JUST_STARTED_SECONDS)
