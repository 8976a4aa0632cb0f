"""The input of the admission gates and rules, and their shared checks for ``max_services``."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from bridge.decide.context import Context
from bridge.decide.rollout.binding.bindings import Binding
from bridge.decide.rollout.service import ServiceRollout
from bridge.model.stored.marks import BlockedRollout
from bridge.model.stored.secret_version import SecretVersion

COMMAND_FIRST_MESSAGE = "an operator's command is carried out first"


@dataclass(frozen=True, kw_only=True, slots=True)
class AdmissionInput:
    """One service to admit changes for, with this cycle's findings about the other services.

    Attributes:
        latest_block: The version and the label of the service's latest blocked rollout, if any.
        rollouts_by_id: All services, by id.
        secrets_with_request: Names of the secrets for which this cycle carries out an operator's
            request.
        newly_failed_on: For each version that was just found to fail, by id, the name of that
            service.
        awaiting_verdict_on: For each version whose update has stopped, by id, the name of that
            service, if an inconsistent read leaves the verdict to the next cycle.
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
    """Return whether a change counts towards ``max_services``.

    It does if its version is a candidate that is not approved, and whose rollout has not begun.
    """
    version = binding.candidate
    if version is None:
        return False
    if version.has_any_rollout or version.blocked:
        return False  # no rollout is stopped half-way
    approval = context.swarm.approvals.get(binding.name)
    return approval is None or not approval.covers(version.identity)
