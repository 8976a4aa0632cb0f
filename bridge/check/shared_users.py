"""Checks that the leases of one secret in the swarm have different database users."""

from __future__ import annotations

from collections.abc import Iterator

from bridge.decide.credentials.shared_user import (
    are_leases_of_one_user,
    leases_of_one_user_message,
)
from bridge.model.advice.sentences import format_steps
from bridge.model.advice.table import USUAL_STEPS
from bridge.model.configuration.desired import Desired
from bridge.model.reasons import Reason
from bridge.model.reporting.findings import Finding, Level
from bridge.model.swarm.view import SwarmView


def check_for_leases_of_one_user(swarm: SwarmView, desired: Desired) -> Iterator[Finding]:
    """Report each secret whose newest lease has the user of an earlier one that has not ended."""
    for secret in desired.secrets:
        versions = swarm.versions_of(desired.instance, secret.name)
        leases = [version for version in versions if version.leased and not version.leased.ended]
        earlier = next((v for v in leases[1:] if are_leases_of_one_user(v, leases[0])), None)
        if earlier is None:
            continue
        steps = tuple(s for s in USUAL_STEPS[Reason.SHARED_USER] if s.applies_to(secret.kind))
        problem = leases_of_one_user_message(earlier, leases[0])
        message = f"{problem}. To do: {format_steps(steps, secret.name)}"
        # An error would refuse the `deploy` of a bridge that has to make the next rotation.
        yield Finding(Level.WARNING, f"secrets.{secret.name}", message)
