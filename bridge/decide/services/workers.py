"""Tells the regular exits of a worker from failures.

A *worker* exits with 0 by design, and Swarm restarts it; a *timer* is a worker with a long restart
delay. Exit code 0 is weak evidence, since a server has it too when the engine stops it for being
unhealthy. So a worker's runs are compared with the *usual run*: the shortest one on the former
version. Rollout records store it, since Swarm keeps few tasks. One short run of a timer is regular:
the extra one that a rollout starts may have little to do, and the next one is far off.

A service without a ``kind`` is rolled as a worker if ``guess.py`` says so, or if it is of unknown
kind by ``model/swarm/presumed_kind.py``.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from math import ceil, inf

from bridge.decide.context import Context
from bridge.decide.services.guess import (
    LONGEST_RESTART,
    SHORTEST_RUN,
    UNFINISHED_RUN,
    ended_lives,
    guessed_run,
    has_timer_delay,
    is_plainly_a_worker,
    is_timer,
    stored_uptime,
    telling_runs,
)
from bridge.model.configuration.desired import ServiceKind
from bridge.model.stored.marks import RollRecord
from bridge.model.swarm.presumed_kind import unknown_until
from bridge.model.swarm.service import LATELY, Presumed, Service, Task
from bridge.model.swarm.task_history import EXITS, FAILURES, Run, Slot, TaskHistory
from bridge.model.swarm.view import SwarmView

REGULAR_SHARE = 1 / 6
"""The share of the usual run that a task must last for its exit to be regular."""

_SHARE_AT_START = 0.4
"""That share for a task which exits within ``SHORTEST_RUN``, as one does that cannot log in."""

_OUTLASTING = 2
"""The multiple of the longest known run after which a run is not expected to end any more."""

_ENOUGH_RUNS = 3
"""The number of runs that outweigh a shorter one on an earlier version."""


@dataclass(frozen=True, kw_only=True, slots=True)
class Runs:
    """The exits of a service's tasks, compared with its usual run.

    Attributes:
        usual: The usual run in seconds; 0 if none was seen, or the service is no worker.
        regular: Ids of the tasks that exited regularly, with no other kind of exit in their slot
            since.
        resting: Ids of those whose successor is about to run. They stand in for it. A successor
            with other secrets stands for itself.
        early: Whether a slot has exited too soon twice on the present spec, and none regularly.
        until: When the first of the resting tasks stops standing in; None without one.
        exited: Ids of all tasks of a worker that exited with 0, after however short a run.
    """

    usual: float = 0.0
    regular: frozenset[str] = frozenset()
    resting: frozenset[str] = frozenset()
    early: bool = False
    until: float | None = None
    exited: frozenset[str] = frozenset()

    def without_regular(self, tasks: Iterable[Task]) -> list[Task]:
        """Return the tasks apart from those that exited regularly."""
        return [task for task in tasks if task.id not in self.regular]


NO_RUNS = Runs()


def runs_of(service: Service, context: Context) -> Runs:
    """Return which exits of a service's tasks are regular."""
    history = context.swarm.history_of(service)
    runs_by_slot = history.runs_by_slot()
    if not any(runs_by_slot):
        return NO_RUNS
    record = context.swarm.latest_record(service)
    if not _is_worker(service, record, runs_by_slot):
        return NO_RUNS

    # No run of a service of unknown kind is too short: those on the former version may have failed.
    usual = record.run if record and not service.presumed else 0.0
    expected = 0.0 if has_timer_delay(service) else usual
    regular: set[str] = set()
    resting: dict[str, float] = {}
    slots = [slot.without_outlived_updates() for slot in history.slots]
    for slot, runs in zip(slots, runs_by_slot, strict=True):
        regular.update(_regular_exits(slot, runs, expected))
        resting |= _resting(service, slot, regular, context.now)

    if _may_never_have_been_healthy(service, record, context.swarm):
        watch = context.memory.watches.get(service.id)
        seen_running = watch.good if watch else frozenset()
        unseen = regular - seen_running
        resting = {id_: until for id_, until in resting.items() if id_ not in unseen}
    return Runs(
        usual=usual,
        regular=frozenset(regular),
        resting=frozenset(resting),
        early=_exits_early(service, runs_by_slot, usual),
        until=min(resting.values(), default=None),
        exited=frozenset(run.task.id for runs in runs_by_slot for run in runs),
    )


def seems_a_worker(service: Service, swarm: SwarmView) -> bool:
    """Return whether advice should take a service for a worker, even before its first rollout."""
    runs_by_slot = swarm.history_of(service).runs_by_slot()
    if _is_worker(service, swarm.latest_record(service), runs_by_slot):
        return True
    is_guessed = not (service.exits or service.declared or service.presumed)
    return is_guessed and is_plainly_a_worker(service, runs_by_slot)


def _is_worker(
    service: Service, record: RollRecord | None, runs_by_slot: Sequence[Sequence[Run]]
) -> bool:
    """Return whether a service whose tasks have exited with 0 is known to do so by design."""
    if service.exits:
        return False  # it is a job
    if service.declared is not None:
        return service.declared == ServiceKind.WORKER
    if service.presumed:
        return service.presumed == Presumed.UNKNOWN
    if record is not None:
        return record.run > 0  # it did so on the former version too
    return is_plainly_a_worker(service, runs_by_slot)


def longest_run(service: Service, swarm: SwarmView) -> float:
    """Return the whole seconds of the longest run that is known of a worker; 0 if none is."""
    record = swarm.latest_record(service)
    runs_by_slot = swarm.history_of(service).runs_by_slot()
    runs = [run for runs in runs_by_slot for run in telling_runs(service, runs)]
    certain = [run for run in runs if not run.doubt]
    measured = max((max(1, round(run.seconds + run.doubt)) for run in certain or runs), default=0)
    return float(max(measured, record.longest_run if record else 0.0))


def proving_time(
    service: Service, version_ids: frozenset[str], runs: Runs, context: Context
) -> float:
    """Return the seconds that a worker's present run must last to prove some versions.

    A run may fail at its very end, as an upload does. So it proves them by ending well, or by
    lasting far longer than any before. The result is 0 for a server, and once a run has ended well.
    """
    swarm, timeout = context.swarm, context.rollout.timeout
    history = swarm.history_of(service)
    if not service.desired_tasks:
        return 0.0
    record = swarm.latest_record(service)
    if not _is_worker(service, record, history.runs_by_slot()):
        return 0.0
    tasks = [task for task in history.tasks if version_ids <= task.secret_ids]
    if any(task.id in runs.regular for task in tasks):
        return 0.0
    if not any(task.running for task in tasks):
        return inf  # its first run on them has yet to begin
    return _time_to_outlast(service, _run_to_outlast(service, record, swarm), timeout)


def _time_to_outlast(service: Service, longest: float, timeout: float) -> float:
    """Return the seconds after which a run that has not ended is a proof all the same."""
    if not has_timer_delay(service) and longest > timeout:
        return 0.0  # one that is always up, and exits only now and then, is as good as a server
    if service.presumed and service.restart_delay < LATELY:
        return min(_OUTLASTING * longest, LATELY)  # a task that lasts so long makes it a server
    if not longest and has_timer_delay(service) and (service.declared or service.presumed):
        return timeout  # its runs end, but nobody has seen when
    return _OUTLASTING * longest


def _run_to_outlast(service: Service, record: RollRecord | None, swarm: SwarmView) -> float:
    if record and service.serves and service.declared is None:
        return record.run  # a longer one may be a server's, which an outage has ended
    return longest_run(service, swarm)


def shortest_regular_run(usual: float) -> float:
    """Return the seconds below which a run is far shorter than the usual one; 0 if none is."""
    if usual <= SHORTEST_RUN:
        return 0.0
    return max(usual * REGULAR_SHARE, min(usual * _SHARE_AT_START, SHORTEST_RUN))


def _is_long_enough(run: Run, usual: float) -> bool:
    return max(run.seconds, 0.0) >= shortest_regular_run(usual)


def _regular_exits(slot: Slot, runs: Iterable[Run], usual: float) -> list[str]:
    """Return the ids of a slot's latest tasks, as far back as they all ran for long enough."""
    long_enough = {run.task.id for run in runs if _is_long_enough(run, usual)}
    regular = []
    for task, outcome in zip(reversed(slot.tasks), reversed(slot.outcomes), strict=True):
        if task.id in long_enough:
            regular.append(task.id)
        elif outcome in EXITS | FAILURES and not task.lost:
            break
    return regular


def _exits_early(service: Service, runs_by_slot: Iterable[Sequence[Run]], usual: float) -> bool:
    early = False
    for runs in runs_by_slot:
        on_spec = _on_spec(service, runs)
        if any(_is_long_enough(run, usual) for run in on_spec):
            return False
        early = early or len(on_spec) > 1
    return early


def _on_spec(service: Service, runs: Iterable[Run]) -> list[Run]:
    return [run for run in runs if service.secret_ids <= run.task.secret_ids]


def _may_never_have_been_healthy(
    service: Service, record: RollRecord | None, swarm: SwarmView
) -> bool:
    """Return whether a run counts only if it was seen running.

    A task that the engine stops for never becoming healthy exits with 0 too. But the runs of a
    timer, and very short ones, are easily missed.
    """
    if is_timer(service) or (record and 0 < record.run <= SHORTEST_RUN):
        return False
    if service.declared == ServiceKind.WORKER and not service.serves:
        return False
    if record and not record.is_closed:
        return True
    versions = filter(None, map(swarm.mirror_by_id.get, service.secret_ids))
    return not all(version.may_be_followed or version.rolled(service.id) for version in versions)


def _resting(
    service: Service, slot: Slot, regular: Collection[str], now: float
) -> dict[str, float]:
    """Return the task that stands in for its successor, with the time until which it does."""
    tasks = [task for task in slot.tasks if not task.lost]
    if not tasks or any(task.running for task in tasks):
        return {}
    *earlier, latest = tasks
    if latest.id in regular and service.always_restarts and not latest.ending:
        exited, until = latest, latest.written + LONGEST_RESTART  # Swarm has yet to replace it
        since = latest.written
    elif earlier and latest.coming:
        exited, until = earlier[-1], latest.created + service.restart_delay + LONGEST_RESTART
        since = latest.created
    else:
        return {}
    # The exit is dated by the engine's clock, which must not prolong the rest by being ahead.
    in_time = since - LONGEST_RESTART <= now < until
    stand_in = _stand_in(exited, latest, regular) if in_time else None
    return {stand_in.id: until} if stand_in else {}


def _stand_in(exited: Task, latest: Task, regular: Collection[str]) -> Task | None:
    if exited.secret_ids == latest.secret_ids:
        return exited if exited.id in regular else None
    # The run ended just as an update began. Swarm has created the successor with the new secrets,
    # and the update leaves it to wait for the restart delay.
    is_delayed = exited.ended_by_itself and latest.desired_state == "ready"
    return latest if is_delayed else None


def usual_run(service: Service, context: Context, *, measure: bool) -> float:
    """Return the usual run for a new rollout record, in seconds; 0 if the service is no worker.

    Args:
        measure: Whether the present tasks show how the service should behave. Otherwise, and if
            none of them has exited yet, the latest record's run still applies.
    """
    swarm = context.swarm
    if service.exits or service.declared == ServiceKind.SERVER:
        return 0.0
    if service.presumed and context.now >= unknown_until(service, swarm, is_leaving=True):
        return 0.0
    history = swarm.history_of(service)
    record = swarm.latest_record(service)
    recorded = record.run if record else 0.0
    runs: list[Run] | None = None
    if measure:
        runs = [run for runs in history.runs_by_slot() for run in _on_spec(service, runs)]
    elif not recorded:
        runs = _runs_before_doubt(history, swarm)
    usual = _measured_run(service, runs or (), recorded)

    up_for = _longest_uptime(history, context.now)
    if service.declared == ServiceKind.WORKER:
        return usual or float(round(min(up_for, UNFINISHED_RUN)))
    if service.presumed:
        return usual or 1.0  # the length counts only if it is declared a worker later
    return guessed_run(history, context, usual, runs, up_for)


def uptime_to_store(service: Service, context: Context) -> int | None:
    """Return the uptime of a server whose tasks begin to exit with 0; None if it is no news.

    An outage soon leaves only health stops in Swarm's history, which look like a worker's runs.
    """
    if service.declared is not None or service.exits or not service.serves:
        return None
    swarm = context.swarm
    history = swarm.history_of(service)
    if not any(history.runs_by_slot()) or seems_a_worker(service, swarm):
        return None
    # A running task is left out: it shows its own uptime, and that grows without an event.
    uptime = ceil(max(ended_lives(history)))
    is_news = uptime > max(LATELY, 2 * stored_uptime(service, swarm))
    return uptime if is_news else None


def _measured_run(service: Service, runs: Sequence[Run], recorded: float) -> float:
    """Return the shortest of some runs, or else the recorded one."""
    usual = _shortest(runs) if runs else recorded
    if recorded and (len(runs) < _ENOUGH_RUNS or is_timer(service)):
        # A slow start, or an outage of the managers, makes a run seem longer than it was.
        return min(usual, recorded)
    return usual


def _runs_before_doubt(history: TaskHistory, swarm: SwarmView) -> list[Run]:
    """Return the runs that no failing version explains."""
    service = history.service
    if service.serves:
        return []  # the engine may have stopped its tasks for being unhealthy
    sound = []
    for runs in history.runs_by_slot():
        for run in runs:
            exited_at_once = run.seconds < SHORTEST_RUN and not is_timer(service)
            if not (exited_at_once or _had_doubtful_version(run.task, swarm)):
                sound.append(run)
    return sound


def _had_doubtful_version(task: Task, swarm: SwarmView) -> bool:
    versions = filter(None, map(swarm.mirror_by_id.get, task.secret_ids))
    return any(v.quarantined or v.is_rolling_to(task.service_id) for v in versions)


def _longest_uptime(history: TaskHistory, now: float) -> float:
    """Return for how many seconds the oldest running task of the present spec has been up."""
    secret_ids = history.service.secret_ids
    running = (task for task in history.tasks if task.running and secret_ids <= task.secret_ids)
    return max((0.0, *(now - task.seen for task in running)))


def _shortest(runs: Sequence[Run]) -> float:
    """Return the whole seconds of the shortest run; at least 1, since 0 stands for a server."""
    if all(run.doubt for run in runs):
        shortest = min(run.seconds for run in runs)
    else:
        shortest = min(run.seconds + run.doubt for run in runs)  # prefer what is known
    return float(max(1, round(shortest)))
