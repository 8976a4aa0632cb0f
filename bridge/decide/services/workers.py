"""Tells the regular exits of a worker from failures.

A *worker* exits with 0 by design, and Swarm restarts it; a *timer* is a worker with a long restart
delay. Exit code 0 is weak evidence, since a server has it too when the engine stops it for being
unhealthy. So a worker's runs are compared with the *usual run*: the shortest one on the former
version. Rollout records store the usual run, since Swarm keeps few tasks.

Say that the runs of `mailer` took 60 s on `db_v1`. On `db_v2`, an exit with 0 after 50 s is
*regular*, but an exit after 2 s is not: the task may have failed to log in. One short run of a
timer is regular, since the extra run that a rollout starts may have little to do, and the next run
is far off.

A service of unknown kind is rolled as a worker too: see ``model/swarm/service_kinds.py``.
"""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from math import inf

from bridge.decide.context import Context
from bridge.model.configuration.desired import ServiceKind
from bridge.model.stored.marks import RollRecord
from bridge.model.swarm.service import RECENT_FAILURE_SECONDS, Service, Task
from bridge.model.swarm.service_kinds import is_kind_unknown_at_next_rollout
from bridge.model.swarm.task_history import (
    EXIT_OUTCOMES,
    FAILURE_OUTCOMES,
    RunWithExitCode0,
    Slot,
    TaskHistory,
)
from bridge.model.swarm.view import SwarmView

IMMEDIATE_EXIT_SECONDS = 5.0
"""Seconds up to which a run may just be a task that started and exited at once."""

RESTART_TOLERANCE = 10.0
"""Seconds on top of the restart delay within which a worker's next task must run."""

MIN_TIMER_RESTART_DELAY = 10.0
"""The shortest restart delay, in seconds, that makes a worker a timer."""

UNFINISHED_RUN_CAP = 2 * IMMEDIATE_EXIT_SECONDS
"""The most seconds of an unfinished run that count as the usual run; later runs may be shorter."""

MIN_SHARE_OF_USUAL_RUN = 1 / 6
"""The share of the usual run that a task must last for its exit to be regular."""

_MIN_SHARE_FOR_IMMEDIATE_EXIT = 0.4
"""The share of the usual run that a task must last if it exits within ``IMMEDIATE_EXIT_SECONDS``.

This share is higher, since a task that cannot log in exits just as quickly.
"""

_OUTLAST_FACTOR = 2
"""A run that lasts this many times the longest known run proves a version without ending."""

_RUNS_TO_OVERRIDE_RECORD = 3
"""The number of runs needed to replace a recorded usual run with a longer one."""


@dataclass(frozen=True, kw_only=True, slots=True)
class WorkerExits:
    """A worker's exits with 0, sorted by whether they came after a run of normal length.

    An exit after a run of normal length is called *regular*. An exit that comes much sooner may be
    a failure.

    Attributes:
        usual: The normal length of a run, in seconds; 0 if unknown, or the service is no worker.
        regular: Ids of the tasks that exited regularly. A task is left out if a later task in its
            slot has failed or exited too soon.
        resting: Ids of the tasks that count as up although the worker is between two runs. For each
            slot, that is the task that has just exited. If the task that waits to replace it has
            other secrets, the waiting task counts instead.
        early: Whether tasks keep exiting too soon on the present spec: twice in one slot, while no
            slot has had a regular exit.
        until: The earliest time at which a task in ``resting`` stops counting as up; else None.
        exited: Ids of all tasks of a worker that exited with 0, after however short a run.
    """

    usual: float = 0.0
    regular: frozenset[str] = frozenset()
    resting: frozenset[str] = frozenset()
    early: bool = False
    until: float | None = None
    exited: frozenset[str] = frozenset()

    def without_normal_exits(self, tasks: Iterable[Task]) -> list[Task]:
        """Return the tasks, except those that exited with 0 after a run of normal length."""
        return [task for task in tasks if task.id not in self.regular]


NO_WORKER_EXITS = WorkerExits()


def worker_exits_of(service: Service, context: Context) -> WorkerExits:
    """Return which tasks of a worker exited after a run of normal length; none for a server."""
    if not service.is_rolled_as_worker:
        return NO_WORKER_EXITS
    history = context.swarm.history_of(service)
    runs_by_slot = history.runs_by_slot()
    if not any(runs_by_slot):
        return NO_WORKER_EXITS
    record = context.swarm.latest_rollout_record(service)

    # No run of a service of unknown kind is too short: those on the former version may have failed.
    usual = record.run if record and service.counts_as == ServiceKind.WORKER else 0.0
    expected = 0.0 if _has_long_restart_delay(service) else usual
    regular: set[str] = set()
    resting: dict[str, float] = {}
    slots = [slot.without_reverted_updates() for slot in history.slots]
    for slot, runs in zip(slots, runs_by_slot, strict=True):
        regular.update(_ids_of_tasks_that_exited_normally(slot, runs, expected))
        resting |= _task_counted_as_up_between_runs(service, slot, regular, context.now)

    if _must_see_task_run_to_trust_its_exit(service, record, context.swarm):
        watch = context.memory.watches.get(service.id)
        seen_running = watch.good if watch else frozenset()
        unseen = regular - seen_running
        resting = {id_: until for id_, until in resting.items() if id_ not in unseen}
    return WorkerExits(
        usual=usual,
        regular=frozenset(regular),
        resting=frozenset(resting),
        early=_does_worker_keep_exiting_early(service, runs_by_slot, usual),
        until=min(resting.values(), default=None),
        exited=frozenset(run.task.id for runs in runs_by_slot for run in runs),
    )


def _is_timer_like(service: Service) -> bool:
    """Return whether a spec has a long restart delay, and neither a health check nor a port."""
    return _has_long_restart_delay(service) and not service.looks_like_server


def _has_long_restart_delay(service: Service) -> bool:
    return service.restart_delay >= MIN_TIMER_RESTART_DELAY


def longest_run_seconds(service: Service, swarm: SwarmView) -> float:
    """Return the length of a worker's longest known run, in whole seconds; 0 if none is known."""
    record = swarm.latest_rollout_record(service)
    long = max(RECENT_FAILURE_SECONDS, service.restart_delay)
    runs = []
    for of_slot in swarm.history_of(service).runs_by_slot():
        # A single long run may be the uptime of a server, before it failed or somebody stopped it.
        short = [run for run in of_slot if run.seconds < long]
        may_be_server = service.configured_kind is None and len(of_slot) - len(short) == 1
        runs += short if may_be_server else of_slot
    certain = [run for run in runs if not run.uncertainty]
    measured = max(
        (max(1, round(run.seconds + run.uncertainty)) for run in certain or runs), default=0
    )
    return float(max(measured, record.longest_run if record else 0.0))


def run_seconds_needed_for_proof(
    service: Service, version_ids: frozenset[str], runs: WorkerExits, context: Context
) -> float:
    """Return the seconds that a worker's present run must last to prove ``version_ids``.

    A run may fail at its very end, as an upload does. So a run proves the versions only by exiting
    with 0 after a normal length, or by lasting far longer than any run before.

    The result is infinite while no task runs on the versions. It is 0, for no wait, in these cases:

    - The service is no worker, or has 0 replicas.
    - A run on the versions has already ended normally.
    - The worker is running, has a short restart delay, and has had a run longer than
      ``rollout.timeout``. It is nearly always up, and is treated like a server.
    """
    swarm, timeout = context.swarm, context.rollout.timeout
    history = swarm.history_of(service)
    if not (service.desired_tasks and service.is_rolled_as_worker):
        return 0.0
    tasks = [task for task in history.tasks if version_ids <= task.secret_ids]
    if any(task.id in runs.regular for task in tasks):
        return 0.0
    if not any(task.running for task in tasks):
        return inf  # its first run on them has yet to begin

    longest = longest_run_seconds(service, swarm)
    if not _has_long_restart_delay(service) and longest > timeout:
        return 0.0  # a worker that is nearly always up is treated as a server
    if service.configured_kind is None and service.restart_delay < RECENT_FAILURE_SECONDS:
        # a task that lasts so long makes it a server
        return min(_OUTLAST_FACTOR * longest, RECENT_FAILURE_SECONDS)
    if not longest and _has_long_restart_delay(service):
        return timeout  # its runs end, but nobody has seen when
    return _OUTLAST_FACTOR * longest


def min_seconds_of_normal_run(usual: float) -> float:
    """Return the fewest seconds that a worker must run for its exit with 0 to count as normal.

    ``usual`` is the normal length of the worker's runs, in seconds. If even normal runs are too
    short to tell from an immediate exit, the result is 0, so that every exit with 0 counts as
    normal.
    """
    if usual <= IMMEDIATE_EXIT_SECONDS:
        return 0.0
    return max(
        usual * MIN_SHARE_OF_USUAL_RUN,
        min(usual * _MIN_SHARE_FOR_IMMEDIATE_EXIT, IMMEDIATE_EXIT_SECONDS),
    )


def _is_run_of_normal_length(run: RunWithExitCode0, usual: float) -> bool:
    return max(run.seconds, 0.0) >= min_seconds_of_normal_run(usual)


def _ids_of_tasks_that_exited_normally(
    slot: Slot, runs: Iterable[RunWithExitCode0], usual: float
) -> list[str]:
    """Return the ids of a slot's tasks that finished a run of normal length, newest first.

    The list ends at the slot's latest task that failed or exited too soon. ``usual`` is the normal
    length of a run, in seconds.
    """
    long_enough = {run.task.id for run in runs if _is_run_of_normal_length(run, usual)}
    regular = []
    for task, outcome in zip(reversed(slot.tasks), reversed(slot.outcomes), strict=True):
        if task.id in long_enough:
            regular.append(task.id)
        elif outcome in EXIT_OUTCOMES | FAILURE_OUTCOMES and not task.lost:
            break
    return regular


def _does_worker_keep_exiting_early(
    service: Service, runs_by_slot: Iterable[Sequence[RunWithExitCode0]], usual: float
) -> bool:
    early = False
    for runs in runs_by_slot:
        on_spec = _runs_on_current_spec(service, runs)
        if any(_is_run_of_normal_length(run, usual) for run in on_spec):
            return False
        early = early or len(on_spec) > 1
    return early


def _runs_on_current_spec(
    service: Service, runs: Iterable[RunWithExitCode0]
) -> list[RunWithExitCode0]:
    return [run for run in runs if service.secret_ids <= run.task.secret_ids]


def _must_see_task_run_to_trust_its_exit(
    service: Service, record: RollRecord | None, swarm: SwarmView
) -> bool:
    """Return whether a worker's exit with 0 is trusted only if the bridge saw that task running.

    A worker counts as up between two runs if its last task exited with 0. But a task also exits
    with 0 if Docker stops it for never becoming healthy. During a rollout, the bridge must
    therefore have seen the task in the state ``running``.

    Timers (see ``_is_timer_like``) and workers with very short runs are exempt, since the bridge
    easily misses their runs. So is a service with ``kind: worker`` that has neither a health check
    nor a port.
    """
    if _is_timer_like(service) or (record and 0 < record.run <= IMMEDIATE_EXIT_SECONDS):
        return False
    if service.configured_kind == ServiceKind.WORKER and not service.looks_like_server:
        return False
    if record and not record.is_done_and_cannot_reopen:
        return True
    versions = swarm.versions_among(service.secret_ids)
    return not all(
        version.is_rollout_complete or version.finished_rollout_to(service.id)
        for version in versions
    )


def _task_counted_as_up_between_runs(
    service: Service, slot: Slot, regular: Collection[str], now: float
) -> dict[str, float]:
    """Return which task of a worker's slot counts as up between two runs, and until when.

    The result is ``{task id: time}``. It is empty if a task of the slot is running, or if no task
    counts as up.
    """
    tasks = [task for task in slot.tasks if not task.lost]
    if not tasks or any(task.running for task in tasks):
        return {}
    *earlier, latest = tasks
    if latest.id in regular and service.always_restarts and not latest.should_stop:
        exited, until = latest, latest.written + RESTART_TOLERANCE  # Swarm has yet to replace it
        since = latest.written
    elif earlier and latest.is_starting:
        exited, until = earlier[-1], latest.created + service.restart_delay + RESTART_TOLERANCE
        since = latest.created
    else:
        return {}
    # The exit is dated by the engine's clock, which must not prolong the rest by being ahead.
    in_time = since - RESTART_TOLERANCE <= now < until
    stand_in = _exited_or_waiting_task_counted_as_up(exited, latest, regular) if in_time else None
    return {stand_in.id: until} if stand_in else {}


def _exited_or_waiting_task_counted_as_up(
    exited: Task, latest: Task, regular: Collection[str]
) -> Task | None:
    if exited.secret_ids == latest.secret_ids:
        return exited if exited.id in regular else None
    # The run ended just as an update began. Swarm has created the successor with the new secrets,
    # and the update leaves it to wait for the restart delay.
    is_delayed = exited.exited_by_itself and latest.desired_state == "ready"
    return latest if is_delayed else None


def usual_run_seconds(service: Service, context: Context, *, measure: bool) -> float:
    """Return how many seconds a worker's run normally takes; 0 if the service is no worker.

    The result is stored when a rollout begins, to compare the runs on the new version with it.

    Args:
        measure: Whether the present tasks behave normally, so that their runs can be measured. If
            this is False, or if no task has exited yet, the length that the previous rollout stored
            is kept.
    """
    swarm = context.swarm
    is_declared = service.configured_kind == ServiceKind.WORKER and service.is_rolled_as_worker
    if not (is_declared or is_kind_unknown_at_next_rollout(service, swarm, context.now)):
        return 0.0
    history = swarm.history_of(service)
    record = swarm.latest_rollout_record(service)
    recorded = record.run if record else 0.0
    runs: list[RunWithExitCode0] = []
    if measure:
        runs = [
            run for runs in history.runs_by_slot() for run in _runs_on_current_spec(service, runs)
        ]
    elif not recorded:
        runs = _runs_on_trusted_versions(history, swarm)
    usual = _measured_run_seconds(service, runs, recorded)
    if not is_declared:
        return usual or 1.0  # 0 would mark it as a server
    up_for = _uptime_of_oldest_running_task(history, context.now)
    return usual or float(round(min(up_for, UNFINISHED_RUN_CAP)))


def _measured_run_seconds(
    service: Service, runs: Sequence[RunWithExitCode0], recorded: float
) -> float:
    """Return the normal length of a worker's run in seconds, which is the shortest of ``runs``.

    ``recorded`` is the length that the previous rollout stored. It is the result if ``runs`` is
    empty. It is also an upper limit while there are few runs, and for a timer (see
    ``_is_timer_like``).
    """
    if not runs:
        return recorded
    if all(run.uncertainty for run in runs):
        shortest = min(run.seconds for run in runs)
    else:
        shortest = min(run.seconds + run.uncertainty for run in runs)  # prefer what is known
    usual = float(max(1, round(shortest)))  # 0 would mark it as a server
    if recorded and (len(runs) < _RUNS_TO_OVERRIDE_RECORD or _is_timer_like(service)):
        # A slow start, or an outage of the managers, makes a run seem longer than it was.
        return min(usual, recorded)
    return usual


def _runs_on_trusted_versions(history: TaskHistory, swarm: SwarmView) -> list[RunWithExitCode0]:
    """Return a service's exits with 0, except those that a faulty version may have caused.

    These are left out:

    - Runs on a version that is quarantined or being rolled out.
    - Immediate exits, unless the service has a long restart delay.
    - All runs of a service that has a health check or a port.
    """
    service = history.service
    if service.looks_like_server:
        return []  # the engine may have stopped its tasks for being unhealthy
    sound = []
    for runs in history.runs_by_slot():
        for run in runs:
            exited_at_once = run.seconds < IMMEDIATE_EXIT_SECONDS and not _is_timer_like(service)
            versions = swarm.versions_among(run.task.secret_ids)
            is_untrusted = any(v.quarantined or v.is_rolling_to(service.id) for v in versions)
            if not (exited_at_once or is_untrusted):
                sound.append(run)
    return sound


def _uptime_of_oldest_running_task(history: TaskHistory, now: float) -> float:
    """Return for how many seconds the oldest running task of the present spec has been up."""
    secret_ids = history.service.secret_ids
    running = (task for task in history.tasks if task.running and secret_ids <= task.secret_ids)
    return max((0.0, *(now - task.state_at for task in running)))
