"""Guesses from the lengths of its runs whether a service without a ``kind`` is a worker.

Say that the tasks of `mailer` exit with 0 about every minute, and Swarm restarts them. Without a
health check or a port, `mailer` is taken for a worker. A service that has a port, and whose tasks
exit after two seconds, is taken for a server in a crash loop.

With ``guess_workers: false``, the guess applies only to services with a health check or a port.
``model/swarm/presumed_kind.py`` has the rule for the others.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from math import ceil

from bridge.decide.context import Context
from bridge.model.swarm.service import RECENT_FAILURE_SECONDS, Service
from bridge.model.swarm.task_history import RunWithExitCode0, TaskHistory, TaskOutcome
from bridge.model.swarm.view import SwarmView
from bridge.model.versions.labels import UPTIME

IMMEDIATE_EXIT_SECONDS = 5.0
"""Seconds up to which a run may just be a task that started and exited at once."""

RESTART_TOLERANCE = 10.0
"""Seconds on top of the restart delay within which a worker's next task must run."""

MIN_TIMER_RESTART_DELAY = 10.0
"""The shortest restart delay, in seconds, that makes a service look like a timer."""

_SERVER_UPTIME_FACTOR = 1.25
"""An uptime must exceed a service's repeated runs by this factor to show that it is a server."""

_MIN_SERVER_UPTIME = 30.0
"""Seconds that an uptime must exceed to show that a service is a server."""

UNFINISHED_RUN_CAP = 2 * IMMEDIATE_EXIT_SECONDS
"""The most seconds of an unfinished run that count as the usual run; later runs may be shorter."""


def guess_usual_run_seconds(
    history: TaskHistory,
    context: Context,
    usual: float,
    runs: Sequence[RunWithExitCode0] | None,
    up_for: float,
) -> float:
    """Guess whether a service is a worker; return its normal run length in seconds, or 0 if not.

    Args:
        usual: The measured seconds from a task's start to its exit with 0; 0 if no task has exited.
            This is the result if the service seems to be a worker.
        runs: The runs from which ``usual`` was measured. None means that ``usual`` was stored at an
            earlier rollout, and it is then returned unchanged.
        up_for: The seconds for which the service's oldest running task has been up.
    """
    service = history.service
    record = context.swarm.latest_rollout_record(service)
    recorded = record.run if record else 0.0
    if runs is None:
        return usual
    if not recorded and (
        _may_be_a_stopped_server(history) or _is_a_failing_server(history, context, up_for)
    ):
        return 0.0
    if not usual:
        # No task has exited or stayed up, so the restart delay is all that is known.
        return (
            1.0
            if record is None and is_timer_like(service) and up_for <= UNFINISHED_RUN_CAP
            else 0.0
        )
    if service.looks_like_server and usual < IMMEDIATE_EXIT_SECONDS:
        return 0.0  # a server that exits at once is in a crash loop, whatever its exit code
    return 0.0 if _does_task_far_outlast_earlier_runs(service, runs, recorded, up_for) else usual


def _may_be_a_stopped_server(history: TaskHistory) -> bool:
    """Return whether a service that looks like a periodic worker may really be a server.

    It looks like a periodic worker, or timer, if it has a long restart delay, and no health check
    or port. But say that its tasks have exited with 0 at most once in each slot, and only after a
    long run. Somebody may then just have stopped a server.
    """
    service, runs_by_slot = history.service, history.runs_by_slot()
    has_exited = any(runs_by_slot)
    return (
        is_timer_like(service) and has_exited and not runs_look_like_worker(service, runs_by_slot)
    )


def without_single_long_run(
    service: Service, runs: Sequence[RunWithExitCode0]
) -> Sequence[RunWithExitCode0]:
    """Return one replica's runs; if exactly one of them is long, leave that run out.

    That run may be the uptime of a server that somebody stopped. A run is long if it lasted at
    least ``RECENT_FAILURE_SECONDS``, and at least the restart delay. Nothing is left out if the
    configuration gives the service's ``kind``.
    """
    if service.configured_kind is not None:
        return runs
    short = [
        run for run in runs if run.seconds < max(RECENT_FAILURE_SECONDS, service.restart_delay)
    ]
    return short if len(runs) - len(short) == 1 else runs


def runs_look_like_worker(
    service: Service, runs_by_slot: Sequence[Sequence[RunWithExitCode0]]
) -> bool:
    """Return whether a service looks like a worker, judging only by its spec and its exits with 0.

    What earlier rollouts have recorded about the service is ignored.
    """
    if service.looks_like_server or not any(runs_by_slot):
        return False
    if is_timer_like(service):
        return any(without_single_long_run(service, runs) for runs in runs_by_slot)
    return any(
        sum(run.seconds >= IMMEDIATE_EXIT_SECONDS for run in runs) > 1 for runs in runs_by_slot
    )


def is_timer_like(service: Service) -> bool:
    """Return whether a spec has a long restart delay, and neither a health check nor a port."""
    return has_long_restart_delay(service) and not service.looks_like_server


def has_long_restart_delay(service: Service) -> bool:
    """Return whether a service's restart delay is at least ``MIN_TIMER_RESTART_DELAY``."""
    return service.restart_delay >= MIN_TIMER_RESTART_DELAY


def _does_task_far_outlast_earlier_runs(
    service: Service, runs: Sequence[RunWithExitCode0], recorded: float, up_for: float
) -> bool:
    """Return whether a running task has been up far longer than the service's earlier runs.

    The service then seems to be a server. ``up_for`` is that task's uptime, and ``recorded`` is the
    run length that the previous rollout stored, both in seconds.
    """
    longest = max((run.seconds for run in runs), default=recorded)
    if up_for <= 2 * max(longest, IMMEDIATE_EXIT_SECONDS):
        return False
    has_exited_often = len(runs) > 1 or recorded > 0
    if has_exited_often and not service.looks_like_server:
        return up_for > RECENT_FAILURE_SECONDS  # the runs of a worker vary with its load
    return True  # somebody has stopped it once, or it was unhealthy for a while


def _is_a_failing_server(history: TaskHistory, context: Context, up_for: float) -> bool:
    """Return whether a service seems to be a server whose exits with 0 are failures.

    The evidence is a task that stayed up clearly longer than those that keep exiting.
    """
    service = history.service
    longest, repeated = _longest_and_second_longest_run_seconds(history)
    if not longest:
        return False
    uptime = stored_uptime(service, context.swarm)
    clearly_longer = max(_MIN_SERVER_UPTIME, _SERVER_UPTIME_FACTOR * repeated + RESTART_TOLERANCE)
    if service.looks_like_server:
        return max(uptime, longest, up_for) > clearly_longer

    # Without a health check or a port, it may be a worker whose runs vary with its load.
    if not repeated:
        return False
    if uptime > clearly_longer:
        return True  # a long crash loop makes no worker; only `kind` can overrule this
    return longest > clearly_longer and up_for > RECENT_FAILURE_SECONDS


def _longest_and_second_longest_run_seconds(history: TaskHistory) -> tuple[float, float]:
    """Return the seconds of a service's longest run, and of the second longest run within a slot.

    If a slot's runs took 900, 20 and 15 s, the result is ``(900, 20)``. With several slots, each
    figure is the highest of any slot. The longest run alone says little, since it may be a server's
    uptime until its first failure.
    """
    longest = repeated = 0.0
    for runs in filter(None, history.runs_by_slot()):
        *shorter, longest_of_slot = sorted(run.seconds for run in runs)
        longest = max(longest, longest_of_slot)
        repeated = max([repeated, *shorter])
    return longest, repeated


def longest_known_uptime(service: Service, context: Context) -> int:
    """Return the most seconds that any task of a service is known to have stayed up."""
    history = context.swarm.history_of(service)
    lives = finished_task_lifetimes(history)
    lives += [context.now - task.seen for task in history.tasks if task.running and task.created]
    if service.unhealthy_after:
        for task in history.tasks_with_outcome([TaskOutcome.LOST]):
            if task.created and task.live:  # its node is down, so its end is unknown
                lives.append(context.now - task.created - service.restart_delay)
    return max(stored_uptime(service, context.swarm), ceil(max(lives, default=0.0)))


def stored_uptime(service: Service, swarm: SwarmView) -> int:
    """Return the longest uptime of a service's tasks that is stored in labels, in seconds."""
    record = swarm.latest_rollout_record(service)
    uptime = record.uptime if record else 0
    for secret in filter(None, map(swarm.secret_by_id.get, service.secret_ids)):
        with suppress(ValueError):
            uptime = max(uptime, int(secret.labels.get(UPTIME + service.id, 0)))
    return uptime


def finished_task_lifetimes(history: TaskHistory) -> list[float]:
    """Return the seconds that each ended task is known to have lived."""
    service = history.service
    lives = [run.seconds for runs in history.runs_by_slot() for run in runs]
    if service.unhealthy_after:
        # A deploy, a reboot or a kill may just have ended the only task that shows it is a server.
        stopped = history.tasks_with_outcome(
            (TaskOutcome.REPLACED, TaskOutcome.LOST, TaskOutcome.CRASHED)
        )
        dated = (task for task in stopped if task.created and not task.live)
        lives += [task.seen - task.created - service.restart_delay for task in dated]
    return lives
