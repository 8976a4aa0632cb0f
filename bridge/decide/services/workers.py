"""Tells the regular exits of a worker from failures.

A *worker* exits with 0 by design, and Swarm restarts it. A server also exits with 0 when the engine
stops it for being unhealthy, so an exit is regular only in comparison with the *usual run*: how
long the tasks ran on the former version. Rollout records store it, since Swarm keeps few tasks.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from itertools import takewhile

from bridge.decide.context import Context
from bridge.model.cycle.memory import Watch
from bridge.model.stored.marks import RollRecord
from bridge.model.swarm.service import Service, Task
from bridge.model.swarm.view import SwarmView

SHORTEST_RUN = 5.0
"""Seconds that a worker's tasks must run. Shorter runs look like a crash loop with exit code 0."""

REGULAR_SHARE = 0.5
"""The share of the usual run that a task must last for its exit to be regular."""

LONGEST_RESTART = 10.0
"""Seconds on top of the restart delay within which a worker's next task must run."""


@dataclass(frozen=True, kw_only=True, slots=True)
class Runs:
    """The exits of a service's tasks, compared with its usual run.

    Attributes:
        usual: The usual run in seconds; 0 if the service is no worker.
        regular: Ids of the tasks that exited regularly, with no other kind of exit in their slot
            since.
        resting: Ids of those whose successor is about to run. They stand in for it.
        early: Whether a slot has exited too soon twice on the present spec, and none regularly.
        until: When the first of the resting tasks stops standing in; None without one.
    """

    usual: float = 0.0
    regular: frozenset[str] = frozenset()
    resting: frozenset[str] = frozenset()
    early: bool = False
    until: float | None = None

    def without_regular(self, tasks: Iterable[Task]) -> list[Task]:
        """Return the tasks apart from those that exited regularly."""
        return [task for task in tasks if task.id not in self.regular]


NO_RUNS = Runs()


def runs_of(service: Service, context: Context) -> Runs:
    """Return which exits of a service's tasks are regular."""
    tasks = context.swarm.tasks_by_service.get(service.id, ())
    if service.exits or not any(task.state == "complete" for task in tasks):
        return NO_RUNS
    record = context.swarm.latest_record(service)
    if record is None or not record.run:
        return NO_RUNS

    regular: set[str] = set()
    resting: dict[str, float] = {}
    on_spec: list[list[bool]] = []  # for each slot, whether each run on this spec was long enough
    for slot in _slots(service, context.swarm):
        lengths = _run_lengths(service, slot)
        long_enough = {id_: run >= record.run * REGULAR_SHARE for id_, run in lengths.items()}
        regular.update(takewhile(long_enough.get, _latest_exits(slot)))
        resting |= _resting(service, slot, regular, context.now)
        on_spec.append([long_enough[id_] for id_ in lengths.keys() & _on_spec(service, slot)])

    if not _has_baked(service, record, context.swarm):
        resting = _seen_running(resting, context.memory.watches.get(service.id))
    return Runs(
        usual=record.run,
        regular=frozenset(regular),
        resting=frozenset(resting),
        early=not any(map(any, on_spec)) and max(map(len, on_spec), default=0) > 1,
        until=min(resting.values(), default=None),
    )


def _latest_exits(slot: Sequence[Task]) -> list[str]:
    """Return the ids of the tasks that exited or could not start, newest first."""
    return [task.id for task in reversed(slot) if task.ended_by_itself or task.failed]


def _on_spec(service: Service, tasks: Iterable[Task]) -> dict[str, Task]:
    """Return the tasks that have all secrets of the present spec, by their id."""
    return {task.id: task for task in tasks if service.secret_ids <= task.secret_ids}


def _seen_running(resting: dict[str, float], watch: Watch | None) -> dict[str, float]:
    """Keep the tasks that were seen running: one that never became healthy exits with 0 too."""
    return {id_: until for id_, until in resting.items() if watch and id_ in watch.good}


def usual_run(service: Service, context: Context, *, measure: bool) -> float:
    """Return the usual run for a new rollout record, in seconds; 0 if the service is no worker.

    Args:
        measure: Whether the present tasks show how the service should behave. Otherwise, and if
            none of them has exited yet, the latest record's run still applies.
    """
    tasks = context.swarm.tasks_by_service.get(service.id, ())
    present = _on_spec(service, tasks)
    lengths: list[float] = []
    for slot in _slots(service, context.swarm):
        lengths += (run for id_, run in _run_lengths(service, slot).items() if id_ in present)
    if measure and lengths:
        longest = float(round(max(lengths)))
    else:
        record = context.swarm.latest_record(service)
        longest = record.run if record else 0.0

    oldest = max((context.now - t.seen for t in present.values() if t.running), default=0.0)
    if measure and oldest * REGULAR_SHARE > longest:
        return 0.0  # it stays up, as a server does that somebody stopped once
    return longest if longest >= SHORTEST_RUN and not service.exits else 0.0


def _has_baked(service: Service, record: RollRecord, swarm: SwarmView) -> bool:
    """Return whether a service has baked as a worker, and has had no unproven version since."""
    versions = filter(None, map(swarm.mirror_by_id.get, service.secret_ids))
    proven = all(version.good or version.rolled(service.id) for version in versions)
    return record.is_closed and proven


def _slots(service: Service, swarm: SwarmView) -> list[list[Task]]:
    """Return the tasks of each slot, oldest first, without those on nodes that are down."""
    slots = swarm.history_of(service).slots
    return [[task for task in slot.tasks if not task.lost] for slot in slots]


def _run_lengths(service: Service, slot: Sequence[Task]) -> dict[str, float]:
    """Return for how many seconds each task ran that exited with 0, by its id.

    Swarm keeps no time of the start. It creates a task at its predecessor's exit, and starts it
    after the restart delay; one that an update creates does not wait. ``written`` alone would not
    date the exit: finished tasks are rewritten whenever their node reconnects.
    """
    lengths = {}
    for before, task, after in zip((None, *slot), slot, (*slot[1:], None), strict=False):
        if task.state != "complete" or not task.created:
            continue
        exited_at = min(task.written, after.created if after else task.seen)
        lengths[task.id] = exited_at - task.created
        # The predecessor of the oldest task is forgotten, and doubt must not lengthen a run.
        if before is None or before.ended_by_itself:
            lengths[task.id] -= service.restart_delay
    return lengths


def _resting(
    service: Service, slot: Sequence[Task], regular: set[str], now: float
) -> dict[str, float]:
    """Return the task that stands in for its successor, with the time until which it does."""
    if len(slot) < 2 or any(task.running for task in slot):  # noqa: PLR2004 - a task and the next
        return {}
    exited, successor = slot[-2:]
    until = successor.created + service.restart_delay + LONGEST_RESTART
    # The exit is dated by the engine's clock, which must not prolong the rest by being ahead.
    in_time = successor.created - LONGEST_RESTART <= now < until
    same_secrets = exited.secret_ids == successor.secret_ids
    if exited.id in regular and successor.coming and same_secrets and in_time:
        return {exited.id: until}
    return {}
