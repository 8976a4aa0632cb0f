"""Guesses from the lengths of its runs whether a service without a ``kind`` is a worker.

The guess applies without ``guess_workers: false``, and to services with a health check or a port.
``model/swarm/presumed_kind.py`` has the rule for all others.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from math import ceil

from bridge.decide.context import Context
from bridge.model.swarm.service import LATELY, Service
from bridge.model.swarm.task_history import Run, TaskHistory, TaskOutcome
from bridge.model.swarm.view import SwarmView
from bridge.model.versions.labels import UPTIME

SHORTEST_RUN = 5.0
"""Seconds up to which a run cannot be told from an exit at the start, which takes time too."""

LONGEST_RESTART = 10.0
"""Seconds on top of the restart delay within which a worker's next task must run."""

TIMER_DELAY = 10.0
"""The shortest restart delay, in seconds, that makes a service look like a timer."""

_CLEARLY_LONGER = 1.25
"""The multiple of a service's runs by which an earlier uptime shows that they are new."""

_SHORTEST_UPTIME = 30.0
"""Seconds up to which no task counts as having stayed up."""

UNFINISHED_RUN = 2 * SHORTEST_RUN
"""The most seconds that count of a run which has not finished; later ones may be much shorter."""


def guessed_run(
    history: TaskHistory,
    context: Context,
    usual: float,
    runs: Sequence[Run] | None,
    up_for: float,
) -> float:
    """Return the usual run of a service that seems to be a worker; 0 if it seems to be a server.

    Args:
        usual: The usual run that it would have as a worker; 0 if no task has exited.
        runs: The runs that this was measured from; None if it is only the recorded one.
        up_for: The seconds for which its oldest task has been up.
    """
    service = history.service
    record = context.swarm.latest_record(service)
    recorded = record.run if record else 0.0
    if runs is None:
        return usual
    if not recorded and (
        _was_only_stopped(history) or _is_a_failing_server(history, context, up_for)
    ):
        return 0.0
    if not usual:
        # No task has exited or stayed up, so the restart delay is all that is known.
        return 1.0 if record is None and is_timer(service) and up_for <= UNFINISHED_RUN else 0.0
    if service.serves and usual < SHORTEST_RUN:
        return 0.0  # a server that exits at once is in a crash loop, whatever its exit code
    return 0.0 if _stays_up(service, runs, recorded, up_for) else usual


def _was_only_stopped(history: TaskHistory) -> bool:
    """Return whether a timer's only exits have ended long lives, as a server's may."""
    service, runs_by_slot = history.service, history.runs_by_slot()
    has_exited = any(runs_by_slot)
    return is_timer(service) and has_exited and not is_plainly_a_worker(service, runs_by_slot)


def telling_runs(service: Service, runs: Sequence[Run]) -> Sequence[Run]:
    """Return a slot's runs without a single long life, which may be that of a stopped server."""
    if service.declared is not None:
        return runs
    short = [run for run in runs if run.seconds < max(LATELY, service.restart_delay)]
    return short if len(runs) - len(short) == 1 else runs


def is_plainly_a_worker(service: Service, runs_by_slot: Sequence[Sequence[Run]]) -> bool:
    """Return whether runs look like a worker's, although nothing is there to compare them with."""
    if service.serves or not any(runs_by_slot):
        return False
    if is_timer(service):
        return any(telling_runs(service, runs) for runs in runs_by_slot)
    return any(sum(run.seconds >= SHORTEST_RUN for run in runs) > 1 for runs in runs_by_slot)


def is_timer(service: Service) -> bool:
    """Return whether a spec has a long restart delay, and neither a health check nor a port."""
    return has_timer_delay(service) and not service.serves


def has_timer_delay(service: Service) -> bool:
    """Return whether a spec has a long restart delay."""
    return service.restart_delay >= TIMER_DELAY


def _stays_up(service: Service, runs: Sequence[Run], recorded: float, up_for: float) -> bool:
    """Return whether the present run is so long that the exits before it were a server's."""
    longest = max((run.seconds for run in runs), default=recorded)
    if up_for <= 2 * max(longest, SHORTEST_RUN):
        return False
    has_exited_often = len(runs) > 1 or recorded > 0
    if has_exited_often and not service.serves:
        return up_for > LATELY  # the runs of a worker vary with its load
    return True  # somebody has stopped it once, or it was unhealthy for a while


def _is_a_failing_server(history: TaskHistory, context: Context, up_for: float) -> bool:
    """Return whether a service stayed up before, and has runs only through some failure."""
    service = history.service
    longest, repeated = _longest_and_repeated(history)
    if not longest:
        return False
    uptime = stored_uptime(service, context.swarm)
    clearly_longer = max(_SHORTEST_UPTIME, _CLEARLY_LONGER * repeated + LONGEST_RESTART)
    if service.serves:
        return max(uptime, longest, up_for) > clearly_longer

    # Without a sign in the spec, it may be a worker whose runs vary with its load.
    if not repeated:
        return False
    if uptime > clearly_longer:
        return True  # a loop does not become regular by lasting; `kind` settles it
    return longest > clearly_longer and up_for > LATELY


def _longest_and_repeated(history: TaskHistory) -> tuple[float, float]:
    """Return the seconds of the longest run, and the most that two runs of one slot have lasted.

    The former may be a server's uptime, which its first failure has ended.
    """
    longest = repeated = 0.0
    for runs in filter(None, history.runs_by_slot()):
        *shorter, longest_of_slot = sorted(run.seconds for run in runs)
        longest = max(longest, longest_of_slot)
        repeated = max([repeated, *shorter])
    return longest, repeated


def known_uptime(service: Service, context: Context) -> int:
    """Return the most seconds that a task is known to have stayed up, for a new rollout record."""
    history = context.swarm.history_of(service)
    lives = ended_lives(history)
    lives += [context.now - task.seen for task in history.tasks if task.running and task.created]
    if service.unhealthy_after:
        for task in history.ended([TaskOutcome.LOST]):
            if task.created and task.live:  # its node is down, so its end is unknown
                lives.append(context.now - task.created - service.restart_delay)
    return max(stored_uptime(service, context.swarm), ceil(max(lives, default=0.0)))


def stored_uptime(service: Service, swarm: SwarmView) -> int:
    """Return the most seconds that a task has stayed up according to the labels."""
    record = swarm.latest_record(service)
    uptime = record.uptime if record else 0
    for secret in filter(None, map(swarm.secret_by_id.get, service.secret_ids)):
        with suppress(ValueError):
            uptime = max(uptime, int(secret.labels.get(UPTIME + service.id, 0)))
    return uptime


def ended_lives(history: TaskHistory) -> list[float]:
    """Return the seconds that each ended task is known to have lived."""
    service = history.service
    lives = [run.seconds for runs in history.runs_by_slot() for run in runs]
    if service.unhealthy_after:
        # A deploy, a reboot or a kill may just have ended the only task that shows it is a server.
        stopped = history.ended((TaskOutcome.REPLACED, TaskOutcome.LOST, TaskOutcome.CRASHED))
        dated = (task for task in stopped if task.created and not task.live)
        lives += [task.seen - task.created - service.restart_delay for task in dated]
    return lives
