"""Answers "how is this service?" with one record, which all rules and reports read.

Say that a task of `api` crashes on `db_v2`, and its replacement crashes a minute later. A third
task is running now, so `api` looks healthy. But its ``Health`` has a ``loop``, because one slot has
failed twice within ten minutes.

A *slot* is one replica, or one node of a global service. A *crash* is a task that started and then
failed, or a server's task that exited with 0. A *failure* is a crash, a task that could not start,
or one whose outcome is unknown. Only a crash is evidence against a version, but any failure is a
reason not to report success.

Swarm keeps few tasks, so a young task without a predecessor may hide a loop, unless an update or a
new replica count explains why that task was created. The bridge does not read Swarm's task history
limit for this, because the guard hides it.
"""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from math import inf
from operator import attrgetter

from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import (
    RECENT_FAILURE_SECONDS,
    UNFINISHED,
    UPDATE_IN_PROGRESS,
    Service,
    Task,
)
from bridge.model.swarm.task_history import (
    CRASH_OUTCOMES,
    CREATED_WITHIN,
    EXIT_OUTCOMES,
    FAILURE_OUTCOMES,
    RECOVERY_PERIOD,
    Slot,
    TaskHistory,
    TaskOutcome,
    outcome_of,
)
from bridge.model.versions.source import InvalidatedBy

_JUST_STARTED_SECONDS = 3.0
"""Seconds for which an update may still interrupt a task that is starting.

With a short restart delay, a failing service would otherwise never be between two attempts.
"""

_TRUNCATED_CRASH_HISTORIES = ((None,), (TaskOutcome.CRASHED, None))
"""A slot's outcomes in a crash loop, if Swarm's task history limit is 0 or 1, and if it is 2."""


@dataclass(frozen=True, slots=True)
class FailureLoop:
    """Repeated failures of a service's tasks.

    Attributes:
        latest: The task that failed last.
        expires_at: When the failures are too old to count, unless further ones follow.
    """

    latest: Task
    expires_at: float

    @property
    def recovered_at(self) -> float:
        """When the tasks count as up again, unless another one fails."""
        return self.latest.state_at + RECOVERY_PERIOD


@dataclass(frozen=True, kw_only=True, slots=True, eq=False)
class Health:
    """The health of one service at the time ``now``, from ``SwarmView.health_of``.

    The fields need different evidence, because a wrong answer costs more in some places than in
    others. Their defaults describe a service without any sign of trouble.

    Attributes:
        running: The tasks that run on a working node, on any version.
        steady: Those that have run for long enough to count as staying up.
        failures, crashes: The tasks that ended so, as far as Swarm still lists them.
        loop: Two recent failures in one slot, on the present spec. It is reported as unhealthy,
            even between two crashes. A single failure of every replica is no loop.
        suspected_loop: A probable loop, of which Swarm lists only one crash. It is only reported.
        unexplained_restarts: The recent tasks that replaced one which Swarm no longer lists.
        repeated_failures: The tasks that have just failed, in slots with two recent failures. They
            delay success, even after a later update.
        may_hide_crashes: The young tasks that may follow crashes which Swarm no longer lists. They
            delay success too.
        has_failing_slot: Whether some slot's latest attempt on the present spec has failed.
        is_between_attempts: Whether such a slot waits for its next task, and an update would
            interrupt no task of a healthy slot.
        fails_in_every_slot: Whether, in addition, each slot has crashed twice and no task is
            steady. The next update is then queued as a repair.
        has_swarm_given_up: Whether Swarm no longer restarts some slot, as after ``max_attempts``.
        is_down: Whether no task runs, and a failure rather than an update is the cause.
    """

    history: TaskHistory
    now: float
    running: Sequence[Task]
    steady: Sequence[Task]
    failures: Sequence[Task] = ()
    crashes: Sequence[Task] = ()
    loop: FailureLoop | None = None
    suspected_loop: FailureLoop | None = None
    unexplained_restarts: Sequence[Task] = ()
    repeated_failures: Sequence[Task] = ()
    may_hide_crashes: Sequence[Task] = ()
    has_failing_slot: bool = False
    is_between_attempts: bool = False
    fails_in_every_slot: bool = False
    has_swarm_given_up: bool = False
    is_down: bool = False

    @property
    def last_failure_at(self) -> float:
        """When a task last failed; minus infinity if Swarm lists no failure."""
        return max((task.state_at for task in self.failures), default=-inf)

    @property
    def recent_failures(self) -> list[Task]:
        """The tasks that have failed within ``RECENT_FAILURE_SECONDS``."""
        return [task for task in self.failures if task.state_at > self.now - RECENT_FAILURE_SECONDS]

    @property
    def needs_repair(self) -> bool:
        """Whether tasks fail again and again on the present spec.

        ``loop`` lasts longer. But a repair passes windows, approvals and ``max_in_flight``, so the
        need for one is over as soon as all tasks have stayed up.
        """
        service = self.history.service
        if self.loop is None:
            return self.has_swarm_given_up and self.is_down
        # With `start-first`, the tasks of the former spec run on beside those that fail.
        on_spec = [task for task in self.steady if service.secret_ids <= task.secret_ids]
        return len(on_spec) < service.desired_tasks

    @property
    def slots_up(self) -> int:
        """The number of slots in which a task runs, on whichever version.

        A task that replaces a failed one counts only once it is steady, since it may fail too.
        """
        steady_since = self.now - self.history.seconds_to_count_as_staying_up
        up = 0
        for slot in self.history.slots:
            for task in slot.tasks:
                if not task.running or task.lost:
                    continue
                failures = slot.tasks_with_outcome(FAILURE_OUTCOMES, having=task.secret_ids)
                is_restart = any(failed.created < task.created for failed in failures)
                if task.state_at <= steady_since or not is_restart:
                    up += 1
                    break
        return up

    def up_since(self, having: Collection[str] = ()) -> float:
        """Return since when a task with the secret ids ``having`` runs; infinity if none does."""
        return min(
            (t.state_at for t in self.running if t.secret_ids.issuperset(having)), default=inf
        )

    def has_crashed(self, *, having: Collection[str] = (), after: float = -inf) -> bool:
        """Return whether a task with the secret ids ``having`` has crashed after a time."""
        return any(t.state_at > after and t.secret_ids.issuperset(having) for t in self.crashes)

    def blames_version(self, version_id: str, since: float) -> bool:
        """Return whether the service's crashes after ``since`` count against a version.

        They never do for a job, or for a service that is scaled to 0.
        """
        service = self.history.service
        if not self.crashes or service.update_would_rerun or not service.desired_tasks:
            return False
        lacks_tasks = sum(version_id in t.secret_ids for t in self.running) < service.desired_tasks
        for slot in self.history.slots:
            crashes = slot.tasks_with_outcome(CRASH_OUTCOMES, after=since, having=[version_id])
            if len(crashes) > 1 and self.now - crashes[-2].state_at < RECENT_FAILURE_SECONDS:
                return True  # repeated crashes count even if a task is up just now
            # One crash counts if no task has replaced it. Not if no node accepts the replacement:
            # it would not be placed with another version either.
            if crashes and lacks_tasks and not _has_running_or_unplaced_task(slot, version_id):
                return True
        return False

    def crashes_after_rollout(self, version: SecretVersion) -> bool:
        """Return whether the service has been crashing on a version since its rollout finished.

        Nothing rolls such a service back. But an operator may, so the version does not become good.
        """
        finished_at = version.rollout_finished_at(self.history.service.id)
        return finished_at is not None and self._crashes_since(finished_at, version)

    def crashes_after_rollout_or_deploy(self, version: SecretVersion) -> bool:
        """Return whether the service crashes on a version that a rollout or a deploy gave it."""
        service_id = self.history.service.id
        if version.finished_rollout_to(service_id) or version.is_rolling_to(service_id):
            return self.crashes_after_rollout(version)
        if version.identity.source.invalidation == InvalidatedBy.ROTATION:
            return False  # the next generation would take the user of the rollback target (I4)
        # It was deployed with the version and has no rollout that could fail, so all tasks count.
        return self._crashes_since(0.0, version)

    def _crashes_since(self, since: float, version: SecretVersion) -> bool:
        # The latest update may have repaired earlier failures, but only once it has finished. An
        # update that takes the version away repairs nothing.
        service = self.history.service
        if service.update not in UNFINISHED and version.id in service.secret_ids:
            since = max(since, service.update_started)
        return self.blames_version(version.id, since)


def health_from(history: TaskHistory, now: float) -> Health:
    """Return the health that a service's task history shows."""
    service = history.service
    running = [t for slot in history.slots for t in slot.tasks if t.running and not t.lost]
    steady_since = now - history.seconds_to_count_as_staying_up
    steady = [task for task in running if task.state_at <= steady_since]
    if all(_is_slot_quiet(slot, service, now) for slot in history.slots):
        return Health(history=history, now=now, running=running, steady=steady)  # as most are

    failing = [slot for slot in history.slots if _has_latest_attempt_failed(slot, service)]
    is_between_attempts = _is_between_attempts(history, failing, now)
    has_given_up = _has_swarm_given_up(history)
    truncated = list(_slots_that_begin_with_unexplained_restart(history, now))

    return Health(
        history=history,
        now=now,
        running=running,
        steady=steady,
        failures=list(history.tasks_with_outcome(FAILURE_OUTCOMES)),
        crashes=list(history.tasks_with_outcome(CRASH_OUTCOMES)),
        loop=_failure_loop(history, now),
        suspected_loop=_suspected_loop(truncated, now),
        unexplained_restarts=_unexplained_restarts(truncated, service),
        repeated_failures=list(_repeated_failures(history, now)),
        may_hide_crashes=list(_tasks_that_may_hide_crashes(history, now)),
        has_failing_slot=bool(failing),
        is_between_attempts=is_between_attempts,
        fails_in_every_slot=is_between_attempts and not steady and _do_all_loop(failing, service),
        has_swarm_given_up=has_given_up,
        is_down=not running and _is_outage(history, has_given_up),
    )


def _is_slot_quiet(slot: Slot, service: Service, now: float) -> bool:
    """Return whether no task of a slot has failed or exited, is a restart, or is young."""
    latest = slot.tasks[-1]
    if _is_restart(latest, service) or now - latest.created < RECOVERY_PERIOD:
        return False
    return FAILURE_OUTCOMES.isdisjoint(slot.outcomes) and EXIT_OUTCOMES.isdisjoint(slot.outcomes)


def _is_restart(task: Task, service: Service) -> bool:
    """Return whether a task was created well after the service's last change."""
    return task.created > service.written + CREATED_WITHIN


def _has_running_or_unplaced_task(slot: Slot, version_id: str) -> bool:
    on_version = (task for task in slot.tasks if version_id in task.secret_ids and not task.lost)
    return any(task.running or task.unplaced for task in on_version)


# --- what the listed failures show ---------------------------------------------------------------


def _failure_loop(history: TaskHistory, now: float) -> FailureLoop | None:
    service = history.service
    if not service.desired_tasks:
        return None
    since = max(service.update_started, now - RECENT_FAILURE_SECONDS)
    loops = []
    for slot in history.slots:
        failures = slot.tasks_with_outcome(FAILURE_OUTCOMES, after=since, having=service.secret_ids)
        if failures and service.update is None:
            # A later write has cleared the update's time, but a task on other secrets dates it.
            outdated = (t.created for t in slot.tasks if not service.secret_ids <= t.secret_ids)
            updated_at = max(outdated, default=0.0)
            failures = [task for task in failures if task.created >= updated_at]
        if len(failures) > 1:
            loops.append(failures)
    if not loops:
        return None
    latest = max((failures[-1] for failures in loops), key=attrgetter("state_at"))
    # A loop lasts until its last failure but one is too old to count.
    expires_at = max(failures[-2].state_at for failures in loops) + RECENT_FAILURE_SECONDS
    return FailureLoop(latest, expires_at)


def _repeated_failures(history: TaskHistory, now: float) -> Iterator[Task]:
    for slot in history.slots:
        # Swarm keeps few tasks of a slot, so the earlier failure may be on another version.
        failures = slot.tasks_with_outcome(FAILURE_OUTCOMES, after=now - RECENT_FAILURE_SECONDS)
        if len(failures) > 1:
            yield from (task for task in failures if task.state_at > now - RECOVERY_PERIOD)


def _has_latest_attempt_failed(slot: Slot, service: Service) -> bool:
    crashes = slot.tasks_with_outcome(CRASH_OUTCOMES)
    exits = slot.tasks_with_outcome(
        EXIT_OUTCOMES, after=service.update_started, having=service.secret_ids
    )
    if exits:
        return exits[-1] in crashes
    if any(task.live for task in slot.tasks):
        # A short task history has forgotten the failure.
        return len(slot.tasks) == 1 and _is_restart(slot.tasks[0], service)
    return bool(crashes)  # Swarm has used up `max_attempts`


def _is_between_attempts(history: TaskHistory, failing: Sequence[Slot], now: float) -> bool:
    trying = []
    for slot in history.slots:
        for task in slot.tasks:
            is_starting = task.state == "starting" and not task.should_stop
            has_begun = task.running or (
                is_starting and now - task.state_at >= _JUST_STARTED_SECONDS
            )
            if has_begun and history.service.secret_ids <= task.secret_ids and not task.lost:
                trying.append(slot)
                break
    return len(trying) < len(failing) and all(slot in failing for slot in trying)


def _do_all_loop(failing: Sequence[Slot], service: Service) -> bool:
    """Return whether each replica of a service that is no job has crashed at least twice."""
    looping = [slot for slot in failing if slot.outcomes.count(TaskOutcome.CRASHED) > 1]
    return len(looping) >= service.desired_tasks and not service.runs_to_completion


def _has_swarm_given_up(history: TaskHistory) -> bool:
    service = history.service
    unfinished = sum(task.unfinished for task in history.tasks)
    if service.runs_to_completion or unfinished >= service.desired_tasks:
        return False
    return any(
        slot.outcomes[-1] in EXIT_OUTCOMES and slot.tasks[-1].should_stop for slot in history.slots
    )


def _is_outage(history: TaskHistory, has_swarm_given_up: bool) -> bool:
    """Return whether a failure is why a service has no running task."""
    if history.service.runs_to_completion or not history.service.desired_tasks:
        return False
    steady_after = history.seconds_to_count_as_staying_up
    return has_swarm_given_up or any(_has_unrecovered_crash(s, steady_after) for s in history.slots)


def _has_unrecovered_crash(slot: Slot, steady_after: float) -> bool:
    """Return whether a task has crashed, and the slot shows no sign of recovery since.

    Signs of recovery are a running task, a later run that completed, or a task that lasted for more
    than ``steady_after`` seconds before it was replaced or lost.
    """
    crashes = slot.tasks_with_outcome(CRASH_OUTCOMES)
    if not crashes:
        return False
    for task, outcome in zip(slot.tasks, slot.outcomes, strict=True):
        if outcome == TaskOutcome.COMPLETED and task.state_at > crashes[-1].state_at:
            return False
        has_run = outcome in (TaskOutcome.REPLACED, TaskOutcome.LOST)
        life = task.state_at - max(task.created, crashes[-1].state_at)
        if task.state == "running" or (has_run and life > steady_after):
            return False
    return True


# --- what Swarm may have forgotten ---------------------------------------------------------------


def _slots_that_begin_with_unexplained_restart(history: TaskHistory, now: float) -> Iterator[Slot]:
    """Yield the slots that look like a crash loop in a short task history, from their last gap."""
    service = history.service
    for slot in history.slots:
        known = slot.since_last_gap()
        if known.outcomes not in _TRUNCATED_CRASH_HISTORIES:
            continue
        first = known.tasks[0]
        if _is_restart(first, service) and not _rules_out_forgotten_crash(first, service, now):
            yield known


def _unexplained_restarts(truncated: Sequence[Slot], service: Service) -> list[Task]:
    if service.update in UPDATE_IN_PROGRESS:
        return []  # the update creates tasks too
    return [slot.tasks[0] for slot in truncated]


def _suspected_loop(truncated: Sequence[Slot], now: float) -> FailureLoop | None:
    for slot in truncated:
        # A young restart that has crashed has probably replaced a task that crashed too.
        expires_at = slot.tasks[0].created + RECOVERY_PERIOD
        if slot.outcomes[0] == TaskOutcome.CRASHED and now < expires_at:
            return FailureLoop(slot.tasks[0], expires_at)
    return None


def _tasks_that_may_hide_crashes(history: TaskHistory, now: float) -> Iterator[Task]:
    service = history.service
    if service.update_would_rerun:
        return
    for slot in history.slots:
        young = [task for task in slot.tasks if now - task.created < RECOVERY_PERIOD and task.live]
        if not young:
            continue
        known = slot.since_last_gap()
        is_explained = service.update in UPDATE_IN_PROGRESS or any(
            _rules_out_forgotten_crash(task, service, now) for task in known.tasks
        )
        # Updates in quick succession push the other crashes of a loop out of the history. The sign
        # is a fresh crash shortly after the oldest listed task, unless that is the slot's first.
        begins_at = known.tasks[0].created
        crashes = known.tasks_with_outcome(CRASH_OUTCOMES, after=now - RECOVERY_PERIOD)
        has_early_crash = any(task.state_at - begins_at < RECOVERY_PERIOD for task in crashes)
        if not is_explained or (has_early_crash and begins_at > service.created + CREATED_WITHIN):
            yield from young


def _rules_out_forgotten_crash(task: Task, service: Service, now: float) -> bool:
    """Return whether a task is known not to be the restart after a recent, unlisted crash."""
    has_failed = task.failed or outcome_of(task, is_server=service.is_server) in FAILURE_OUTCOMES
    if not (task.live or has_failed) or task.created <= now - RECENT_FAILURE_SECONDS:
        return True  # it has ended without a failure, or is old
    if task.created <= service.created + CREATED_WITHIN:
        return True  # it is one of the service's first tasks
    if service.update is not None:
        return not _is_restart(task, service)  # the update has started it
    # A write that restarts no task leaves no update state. Only a new count explains a task.
    return service.last_write_scaled and abs(task.created - service.written) <= CREATED_WITHIN
