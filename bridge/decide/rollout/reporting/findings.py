"""Words the findings on a service, for its status."""

from bridge.decide.rollout.service import ServiceRollout
from bridge.model.cycle.findings import StatusFinding


def findings_of(rollout: ServiceRollout, secret: str) -> list[StatusFinding]:
    """Return the findings on one secret of a service."""
    return rollout.findings[secret]
