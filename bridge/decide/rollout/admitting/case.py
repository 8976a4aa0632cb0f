"""The input of the admission gates and rules, and their shared checks for ``max_services``."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from bridge.decide.context import Context
from bridge.decide.rollout.binding.bindings import Binding
from bridge.decide.rollout.service import ServiceRollout
from bridge.decide.versions.approvals import has_passed_limits
from bridge.model.stored.marks import BlockedRollout
from bridge.model.stored.secret_version import SecretVersion

COMMAND_FIRST_MESSAGE = "an operator's command is carried out first"


@dataclass(frozen=True, kw_only=True, slots=True)
class AdmissionInput:
    """The input for deciding which changes one service may get in its next update.

    Besides the service itself, it has what this cycle has found out about the other services.

    Attributes:
        latest_block: The service's latest rollout whose new tasks could not start, as the version
            and its ``blocked`` label; None if there is none.
        rollouts_by_id: All services, by id.
        secrets_with_request: Names of the secrets for which this cycle carries out an operator's
            request.
        newly_failed_on: Maps the id of each version that failed in this cycle to the name of the
            service on which it failed.
        awaiting_verdict_on: Maps a version's id to the name of a service whose update to it Swarm
            has paused or rolled back. That service changed while the bridge was reading it, so the
            verdict comes in the next cycle.
        unapproved_count: How many services wait for rollouts that count towards ``max_services``.
    """

    rollout: ServiceRollout
    context: Context
    latest_block: tuple[SecretVersion, BlockedRollout] | None
    rollouts_by_id: Mapping[str, ServiceRollout]
    secrets_with_request: frozenset[str]
    newly_failed_on: Mapping[str, str]
    awaiting_verdict_on: Mapping[str, str]
    unapproved_count: int


def exceeds_max_services(case: AdmissionInput, binding: Binding) -> bool:
    """Return whether a change needs approval, since more than ``max_services`` would be rolled."""
    limit = case.context.desired.max_services
    return (
        limit is not None
        and case.unapproved_count > limit
        and counts_towards_max_services(binding, case.context)
    )


def counts_towards_max_services(binding: Binding, context: Context) -> bool:
    """Return whether a change counts towards ``max_services``, the limit for unapproved rollouts.

    It counts if it brings a candidate that no operator has approved. Once that version's rollout
    has begun on any service, it no longer counts, so that no rollout is stopped half-way.
    """
    version = binding.candidate
    return version is not None and not has_passed_limits(version, context.swarm)
