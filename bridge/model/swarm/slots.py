"""Groups tasks by slot, in the order in which they replaced each other."""

from __future__ import annotations

from collections.abc import Iterable
from operator import attrgetter

from bridge.model.swarm.service import Task


def slots_containing_tasks(wanted: Iterable[Task], tasks: Iterable[Task]) -> list[list[Task]]:
    """Return all tasks of each slot that one of the ``wanted`` tasks is in, oldest first.

    Callers want only the few slots with a failed or exited task, so the other slots are not sorted.
    """
    slots: dict[tuple[str, tuple[int, str]], list[Task]] = {}
    for task in wanted:
        slots[task.service_id, task.slot_key] = []
    for task in tasks:
        slot = slots.get((task.service_id, task.slot_key))
        if slot is not None:
            slot.append(task)
    return [sorted(slot, key=attrgetter("created")) for slot in slots.values()]
