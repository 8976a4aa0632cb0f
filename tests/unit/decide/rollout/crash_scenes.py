"""Tasks that fail on a good version."""

from bridge.model.swarm.service import Task
from tests.support.builders import (
    NOW,
    service_of,
    task_of,
)

GOOD = {"vault-bridge.good": "2026-11-02T00:00:00Z"}
API = service_of("api", "db_v2", desired_tasks=2, update_started=NOW - 3600)


def ended(number: int, ago: float, slot: int = 1, version: str = "db_v2", **more: str) -> Task:
    """Return a task that failed some seconds ago."""
    fields = {"state": "failed", "desired_state": "shutdown", "error": f"exit {number}", **more}
    return task_of(API, version, number=number, slot=slot, state_at=NOW - ago, **fields)


RUNNING = [task_of(API, "db_v2", number=n, slot=n, state_at=NOW - 5) for n in (1, 2)]
