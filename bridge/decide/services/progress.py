"""Measures the progress of a service's rollout from its tasks.

The update state ``completed`` proves nothing. With ``FailureAction: continue`` the engine reports
it while every task crashes, and it also does while an old task is still stopping. Scaling the
service during a rollout hides a failure. Only the tasks can be trusted.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from operator import attrgetter

from bridge.decide.services.workers import NO_WORKER_EXITS, WorkerExits
from bridge.model.configuration.desired import Rollout
from bridge.model.cycle.memory import Memory, TaskWatch
from bridge.model.swarm.placement import paused_nodes_skipped_by_update
from bridge.model.swarm.service import (
    PAUSED,
    UNFINISHED,
    UPDATE_IN_PROGRESS,
    Service,
    Task,
    UpdateState,
)
from bridge.model.swarm.task_history import (
    EXIT_OUTCOMES,
    FAILURE_OUTCOMES,
    RECOVERY_PERIOD,
    TaskOutcome,
    outcome_of,
)
from bridge.model.swarm.view import SwarmView
from bridge.model.text.engine_phrases import describe_task_error

_EXITED_WITH_0 = "a task exited with code 0, as it may when its health check fails"
CLEAN_EXIT_MESSAGE = (
    f"{_EXITED_WITH_0} (if its log shows that it exits by design, give the service `kind: worker`"
    " or `kind: job` in `rollout.services`, and otherwise `kind: server`)"
)
"""The message for a task that exited with 0, with the advice to set ``kind``.

The engine stops an unhealthy container. If that container exits with 0, its task is ``complete``
and shows no error.
"""


@dataclass(frozen=True, slots=True)
class TaskStarts:
    """Some of a service's tasks, with properties that say whether their processes were started.

    Attributes:
        tasks: The tasks, except those on nodes that are down, whose state in Swarm is outdated.
    """

    tasks: Sequence[Task]

    @property
    def failed_to_start(self) -> list[Task]:
        """The tasks that a node could not start.

        Failures that are older than the newest running task are left out.
        """
        latest = max((task.state_at for task in self.tasks if task.running), default=float("-inf"))
        unstarted = (task for task in self.tasks if outcome_of(task) == TaskOutcome.NOT_STARTED)
        return [task for task in unstarted if task.state_at > latest]

    @property
    def tasks_with_start_error(self) -> list[Task]:
        """The tasks that failed to start; if there are none, the tasks that fit on no node.

        Swarm pauses or rolls back an update only for tasks that failed to start.
        """
        return self.failed_to_start or [task for task in self.tasks if task.unplaced]

    @property
    def starting(self) -> list[Task]:
        """The tasks in Swarm's state ``starting``, which lasts until a task is healthy."""
        return [task for task in self.tasks if task.state == "starting" and not task.should_stop]

    @property
    def has_any_exited(self) -> bool:
        """Whether a task was started, and exited by itself."""
        return any(outcome_of(task) in EXIT_OUTCOMES for task in self.tasks)


@dataclass(frozen=True, kw_only=True, slots=True)
class RolloutProgress:
    """A comparison of a service's tasks with the Docker secrets that they should have.

    Attributes:
        wanted: Ids of the Docker secrets that every task should have.
        good: Ids of the running tasks that have all wanted secrets. A worker's task also counts
            while it waits for its next run.
        failed: Ids of the tasks that had all wanted secrets, and failed.
        lost: Ids of the tasks on nodes that are down.
        others: The number of live tasks that lack a wanted secret, including those shutting down.
        stale: The number of live tasks that lack a wanted secret, and are not shutting down.
        desired: The number of tasks that should run with the wanted secrets.
        error: The latest error of a task with the wanted secrets; empty without one.
        starts: The tasks that have the wanted secrets, to ask whether they were started.
        runs: The exits of a worker's tasks.
        reaches_no_node: Whether it is a global service, and Swarm skips all its nodes as paused.
    """

    wanted: frozenset[str]
    good: frozenset[str]
    failed: frozenset[str]
    lost: frozenset[str]
    others: int
    stale: int
    desired: int
    converged: bool
    error: str
    starts: TaskStarts
    runs: WorkerExits = NO_WORKER_EXITS
    reaches_no_node: bool = False

    @property
    def lacks_tasks(self) -> bool:
        """Whether fewer tasks are up with the wanted secrets than the service should have."""
        return len(self.good) < self.desired

    @property
    def waits_only_for_old_tasks_to_stop(self) -> bool:
        """Whether the rollout waits only for old tasks to finish shutting down."""
        return bool(self.others) and not self.stale and len(self.good) >= self.desired

    @property
    def text(self) -> str:
        """A message that says how many tasks have the wanted secrets."""
        if not self.desired and not self.good:
            if self.others:
                return "its old tasks have yet to stop, and no new task is due"
            return "it has no tasks that could try this version"
        run = "task runs" if self.desired == 1 else "tasks run"
        summary = f"{len(self.good)} of {self.desired} {run} with this version"
        if not self.others:
            return summary
        # With `start-first`, old and new tasks together outnumber the replicas.
        new = "new task is" if self.desired == 1 else "new tasks are"
        old = "1 old task has" if self.others == 1 else f"{self.others} old tasks have"
        if self.others > max(self.desired, 1):
            old = "the old tasks have"  # a replica has two while one replaces the other
        return f"{len(self.good)} of {self.desired} {new} up, and {old} yet to stop"

    @property
    def error_suffix(self) -> str:
        """The latest task error, as a suffix for a message; empty without one."""
        return f", and {self.error}" if self.error else ""

    @property
    def text_with_error(self) -> str:
        """The progress message, followed by the latest task error."""
        if self.error and self.others:
            return f"{self.text}. Meanwhile, {self.error}"
        return self.text + self.error_suffix


def candidate_version_ids(service: Service, swarm: SwarmView, instance: str) -> frozenset[str]:
    """Return the ids of the versions in a service's spec that are still being rolled out.

    Such a version is not yet good, or its rollout to this service is still open. Only the versions
    of ``instance`` count.
    """
    ours = (v for v in swarm.versions_among(service.secret_ids) if v.instance == instance)
    return frozenset(v.id for v in ours if not v.is_rollout_complete or v.is_rolling_to(service.id))


def progress_of(
    service: Service,
    tasks: tuple[Task, ...],
    wanted: frozenset[str],
    runs: WorkerExits = NO_WORKER_EXITS,
) -> RolloutProgress:
    """Return how a service's tasks compare with the secrets that they should hold."""
    current: list[Task] = []
    outdated: list[Task] = []
    for task in tasks:
        if wanted <= task.secret_ids:
            current.append(task)
        else:
            outdated.append(task)
    # A task that is shutting down on a dead node does not count: nothing will report its exit.
    lingering = [task for task in outdated if task.live and not task.is_stranded_on_lost_node]
    desired = service.desired_tasks
    skipped = paused_nodes_skipped_by_update(service, tasks, wanted)
    if 0 < len(skipped) < desired:
        # A paused node gets no task with any value, so the other nodes give the verdict.
        lingering = _tasks_not_on(skipped, lingering)
        desired -= len(skipped)
    good = _ids_of_tasks_up(current, runs)
    is_server = service.is_server
    return RolloutProgress(
        wanted=wanted,
        good=good,
        failed=frozenset(
            task.id for task in current if outcome_of(task, is_server=is_server) in FAILURE_OUTCOMES
        ),
        lost=frozenset(task.id for task in tasks if task.lost),
        others=len(lingering),
        stale=sum(not task.should_stop for task in lingering),
        desired=desired,
        converged=_has_converged(service, wanted, desired - len(good), len(lingering)),
        error=latest_task_error(runs.without_normal_exits(current), wanted, service),
        starts=TaskStarts([task for task in current if not task.lost]),
        runs=runs,
        reaches_no_node=0 < service.desired_tasks <= len(skipped),
    )


def _tasks_not_on(node_ids: set[str], tasks: Iterable[Task]) -> list[Task]:
    return [task for task in tasks if task.node not in node_ids]


def _ids_of_tasks_up(tasks: Iterable[Task], runs: WorkerExits) -> frozenset[str]:
    return frozenset(task.id for task in tasks if task.running or task.id in runs.resting)


def _has_converged(service: Service, wanted: frozenset[str], missing: int, others: int) -> bool:
    """Return whether all of a service's tasks run with the ``wanted`` secrets, after its update.

    ``missing`` is the number of tasks that have yet to come up, and ``others`` is the number of old
    tasks that have yet to stop. Swarm's update state need not be ``completed``: an update that
    restarts no task leaves no state at all.
    """
    steady = (
        not service.is_inconsistent
        and wanted <= service.secret_ids
        and service.update not in UNFINISHED
    )
    return steady and not others and missing <= 0


def latest_task_error(
    tasks: Iterable[Task], wanted: frozenset[str], service: Service | None = None
) -> str:
    """Describe the latest error of a task that has all ``wanted`` Docker secrets; else empty.

    If no such task has an error, but one has exited with 0, the result is a message about that
    exit.
    """
    finished = (t for t in tasks if (t.error or t.exited_with_0) and wanted <= t.secret_ids)
    latest = max(finished, key=lambda task: (bool(task.error), task.state_at), default=None)
    if latest is None:
        return ""
    return describe_task_error(latest.error) if latest.error else clean_exit_message(service)


def clean_exit_message(service: Service | None) -> str:
    """Return the message for a task that exited with 0.

    The service may be a worker, so the message advises setting ``kind``. That advice is left out if
    the service already has a ``kind``, a health check or a port.
    """
    return (
        _EXITED_WITH_0
        if service and (service.configured_kind or service.looks_like_server)
        else CLEAN_EXIT_MESSAGE
    )


VANISHING_TASKS_MESSAGE = (
    "its tasks keep vanishing, and Swarm keeps no history of them that would say why"
)

MAX_OBSERVATION_GAP = 10.0
"""The most seconds that count as observed between two observations of a service.

A longer gap means that no bridge was watching.
"""


def advance_task_observations(
    service: Service,
    progress: RolloutProgress,
    before: TaskWatch | None,
    now: float,
    *,
    settings: Rollout,
) -> TaskWatch:
    """Return ``before``, the earlier observations of a service's tasks, with this cycle's added.

    The earlier observations are discarded when the service's secrets or its task template change.
    For example, somebody deploys a faulty image and Swarm rolls it back. The tasks that failed on
    that image must not count against the secrets.
    """
    lost = progress.lost | (before.lost if before else frozenset())
    fresh = TaskWatch(
        wanted=progress.wanted,
        template_hash=service.template_hash,
        good=progress.good,
        since=now,
        best=len(progress.good),
        idle=0.0,
        read_at=now,
        lost=lost,
        started={task.slot_key: task.id for task in progress.starts.tasks if task.prepared},
        failed=progress.failed,
        up_since=_up_since_by_task(progress, None, now),
    )
    if before is None or (before.wanted, before.template_hash) != (
        progress.wanted,
        service.template_hash,
    ):
        return fresh
    if service.is_inconsistent:
        return before  # an inconsistent read proves nothing
    if not progress.desired:  # scaled to 0, so its next tasks count as its first
        before = replace(before, best=0, idle=0.0, died=False, stuck=0.0, read_at=now, vanished={})

    gap = min(max(0.0, now - before.read_at), MAX_OBSERVATION_GAP)
    stuck, idle = _stuck_and_idle_seconds(progress, before, gap)
    if fresh.best > before.best:
        idle = 0.0  # one more task has become good
    steady = _is_bake_uninterrupted(service, progress, before)
    is_between_exits = progress.starts.has_any_exited and now - before.since < settings.bake
    if steady and progress.converged and not is_between_exits:
        idle = 0.0  # a task that scaling adds later gets the whole timeout
    watch = replace(
        fresh,
        since=before.since if steady else now,
        best=max(before.best, fresh.best),
        idle=idle,
        died=before.died,
        stuck=stuck,
        vanished=_count_tasks_replaced_between_reads(progress, before),
        up_since=_up_since_by_task(progress, before, now),
        crashed_at=before.crashed_at,
    )
    return _with_new_task_failures(watch, before, service, progress, settings)


def _is_bake_uninterrupted(service: Service, progress: RolloutProgress, before: TaskWatch) -> bool:
    # The bake overlaps the engine's monitor, during which the update is still unfinished.
    if progress.others or progress.lacks_tasks or service.update in PAUSED:
        return False
    # A worker's next task continues the bake of one that exited regularly.
    new_tasks = progress.good - before.good
    same_tasks = len(new_tasks) <= len((before.good - progress.good) & progress.runs.regular)
    return same_tasks and progress.wanted <= service.secret_ids


def _up_since_by_task(
    progress: RolloutProgress, before: TaskWatch | None, now: float
) -> dict[str, float]:
    """Return since when each running task counts as up, by task id.

    When any task fails, the uptime of all tasks starts again from 0. At the first observation, the
    start times come from Swarm's timestamps. A task that appears later is dated no earlier than the
    previous observation, by the bridge's own clock.
    """
    tasks = progress.starts.tasks
    if before is None:
        earlier_starts: Mapping[str, float] = {}
        earliest = max((task.state_at for task in tasks if task.id in progress.failed), default=0.0)
    elif progress.failed - before.failed:
        earlier_starts = {}
        earliest = now
    else:
        earlier_starts = before.up_since
        earliest = before.read_at
    start_times = {}
    for task in tasks:
        if task.running:
            began = max(task.state_at, task.created or now, earliest)
            start_times[task.id] = earlier_starts.get(task.id, min(now, began))
    return start_times


def _with_new_task_failures(
    watch: TaskWatch,
    before: TaskWatch,
    service: Service,
    progress: RolloutProgress,
    settings: Rollout,
) -> TaskWatch:
    """Return ``watch``, with the task failures since the previous observation recorded in it.

    A failure normally sets ``watch.died``. A task is ignored if it was lost with its node, never
    started, or belongs to a former release. It is also ignored if it failed within ``monitor`` in a
    running update, since Swarm's ``failure_action`` then applies.

    A service whose health check needs longer than the bake to fail has one more exception. If one
    of its tasks crashes after staying up for the whole bake, its database may just have restarted.
    The first such crash only sets ``watch.crashed_at``, and further crashes within
    ``RECOVERY_PERIOD`` are excused too. That does not cover a task that was unhealthy or exited
    with 0.
    """
    now = watch.read_at
    has_proof = settings.health_proof_outlasts_bake(service.may_be_unhealthy_after)
    # A machine that dies takes its tasks with it, which is no evidence against the version.
    new_failures = progress.failed - before.failed - watch.lost
    for task in progress.starts.tasks:
        if task.id not in new_failures or task.failed_to_start:
            continue
        if _is_task_of_former_release(task, service, progress):
            continue  # a faulty release goes on failing until its correction has replaced it
        # It has ended between the two observations, whatever its node's clock says.
        ended = min(now, max(task.state_at, before.read_at))
        life = ended - before.up_since.get(task.id, ended)
        is_of_update = (
            service.update in UPDATE_IN_PROGRESS and not 0 < task.created < service.update_started
        )
        if is_of_update and life <= service.monitor:
            continue  # the service's own `failure_action` applies
        if watch.crashed_at is None and has_proof and life >= settings.bake:
            watch = replace(watch, crashed_at=now)  # as when its database restarts
        is_health_stop = task.exited_with_0 or task.was_unhealthy
        if is_health_stop or watch.crashed_at is None or now > watch.crashed_at + RECOVERY_PERIOD:
            return replace(watch, died=True)
    return watch


def _is_task_of_former_release(task: Task, service: Service, progress: RolloutProgress) -> bool:
    newest = max(progress.starts.tasks, key=attrgetter("created"))
    return task.release != newest.release and task.created < service.update_started


def _count_tasks_replaced_between_reads(
    progress: RolloutProgress, before: TaskWatch
) -> dict[tuple[int, str], int]:
    """Count for each slot the tasks that Swarm has replaced and dropped from its list unnoticed.

    If Swarm keeps no task history, a crashed task is simply missing at the next read, and a new
    task has its slot. This adds such cases to the counts in ``before``. A missing task whose slot
    stays empty was scaled away, and is not counted.

    A task that Swarm stops on purpose is normally seen stopping, and is then not counted. It is
    counted if it stops entirely between two reads.
    """
    listed = {task.id for task in progress.starts.tasks} | progress.lost
    filled = {task.slot_key for task in progress.starts.tasks if not task.should_stop}
    counts = dict(before.vanished)
    for slot_key, task_id in before.started.items():
        if task_id not in listed and slot_key in filled:
            counts[slot_key] = counts.get(slot_key, 0) + 1
    return counts


def _stuck_and_idle_seconds(
    progress: RolloutProgress, before: TaskWatch, gap: float
) -> tuple[float, float]:
    """Return two totals of seconds in which a rollout has made no progress.

    The first, ``stuck``, is the time in which Swarm could not start or place a task. The second,
    ``idle``, is the remaining time in which no further task came up. Both continue the totals in
    ``before``, which was observed ``gap`` seconds ago.
    """
    starts = progress.starts
    if starts.tasks_with_start_error and starts.starting:
        # One observation cannot show whether the starting tasks will fail to start too.
        return before.stuck, before.idle + gap
    if starts.tasks_with_start_error and not starts.has_any_exited:
        return before.stuck + gap, before.idle
    if before.stuck:
        return 0.0, 0.0  # tasks can start again, and get the whole timeout
    if progress.runs.resting and not (progress.lacks_tasks or progress.others):
        return 0.0, before.idle  # a timer's restart delay may be far longer than the timeout
    return 0.0, before.idle + gap


MIN_STOP_CHECK_DELAY = 0.05
MAX_STOP_CHECK_DELAY = 1.0
"""The shortest and longest delay, in seconds, before checking again whether a task has stopped."""


def next_check_for_stopped_tasks_at(service: Service, watch: TaskWatch, now: float) -> float:
    """Return when to check again whether old tasks have stopped, for which Docker sends no event.

    Each delay is a quarter of the time that has passed since the engine finished the update.
    """
    waited = watch.idle - service.monitor
    return now + min(max(waited / 4, MIN_STOP_CHECK_DELAY), MAX_STOP_CHECK_DELAY)


def stops_counting_as_in_flight_at(
    service: Service, tasks: Iterable[Task], watch: TaskWatch, memory: Memory, now: float
) -> float:
    """Return when a converged service stops counting towards ``max_in_flight``.

    That is once the bridge has seen its present tasks stay up for the service's
    ``update_config.monitor``.

    Swarm watches the tasks for that long too, and then reports the update as ``completed``. This
    report shortens the bridge's wait if it came a whole ``monitor`` after the youngest task. Even
    then, ``monitor`` must have passed since the bridge first saw the update.

    An earlier report is ignored. It can come too early with ``failure_action: continue``, or from a
    newly elected swarm leader, which reports ``completed`` at once.
    """
    written = [task.written for task in tasks if task.id in watch.good]
    watched_by_engine = 0.0
    if service.update == UpdateState.COMPLETED and all(written):
        watched_by_engine = max(
            0.0, service.update_completed - max(written, default=service.update_started)
        )
    up_since = watch.since
    if watched_by_engine >= service.monitor:
        up_since = min(up_since, memory.first_observed_at(service.id, now, service.update_started))
    return max(watch.since, up_since + service.monitor)


def seconds_until_timeout(service: Service, watch: TaskWatch, rollout: Rollout) -> float:
    """Return the seconds that are left until a service's rollout times out.

    The limit is ``rollout.timeout`` plus the service's ``monitor`` and ``delay``. The time starts
    again whenever more new tasks are up than ever before.
    """
    return max(0.0, rollout.timeout + service.monitor + service.delay - watch.idle)
