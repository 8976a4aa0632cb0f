"""Tasks that end after their service's bake."""

from typing import Any

from bridge.model.stored.marks import RollRecord
from bridge.model.swarm.service import Task
from bridge.model.text.times import timestamp
from bridge.model.versions.labels import ROLL
from tests.support.builders import (
    NOW,
    service_of,
    task_of,
)

API = service_of("api", "db_v2", update_started=NOW - 2000)
DONE = {
    f"{ROLL}id-{name}": RollRecord(before=(), index=5, at="t", done=timestamp(NOW - ago)).write()
    for name, ago in (("api", 900), ("web", 5))
}


def ended(ago: float, **more: Any) -> Task:
    """Return a task of ``api`` that failed on the new version, some seconds ago."""
    how: dict[str, Any] = {"state": "failed", "error": "task: non-zero exit (1)", "slot": 1}
    how |= {"desired_state": "shutdown", "state_at": NOW - ago, "number": int(ago) + 9}
    return task_of(API, "db_v2", **how | more)
