"""The marks of a rollout, and the updates in a plan."""

from bridge.model.cycle.actions import RollService
from bridge.model.cycle.plan import Plan
from bridge.model.stored.marks import RollRecord
from tests.support.builders import (
    reference,
)

GOOD = {"vault-bridge.good": "2026-11-02T00:00:00Z"}


def open_roll(service: str, before: str = "db_v1", index: int = 5) -> dict[str, str]:
    """Return the label of an open rollout."""
    record = RollRecord(before=(reference(before).write(),), index=index, at="2026-11-03T00:00:00Z")
    return {f"vault-bridge.roll.id-{service}": record.write()}


def rolls(plan: Plan) -> list[str]:
    """Return the names of the services that a plan rolls."""
    return [a.service_name for c in plan.chains for a in c if isinstance(a, RollService)]
