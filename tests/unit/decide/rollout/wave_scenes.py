"""Services of a wave, during and after their rollout."""

from bridge.model.stored.marks import RollRecord
from tests.support.builders import (
    reference,
)


def done(*services: str) -> dict[str, str]:
    """Return the labels of rollouts that have converged and baked."""
    record = RollRecord(before=(), index=5, at="2026-11-03T00:00:00Z", done="2026-11-03T00:01:00Z")
    return {f"vault-bridge.roll.id-{service}": record.write() for service in services}


def under_way(service: str) -> dict[str, str]:
    """Return the label of an open rollout."""
    record = RollRecord(before=(reference("db_v1").write(),), index=5, at="2026-11-03T00:00:00Z")
    return {f"vault-bridge.roll.id-{service}": record.write()}
