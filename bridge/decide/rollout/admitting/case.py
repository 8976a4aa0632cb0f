"""The input of the gates and rules, and the questions that both ask of it."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from bridge.decide.context import Context
from bridge.decide.rollout.binding.bindings import Binding
from bridge.decide.rollout.service import ServiceRollout
from bridge.model.stored.marks import Blocked
from bridge.model.stored.secret_version import SecretVersion

COMMAND_FIRST = "an operator's command is carried out first"


@dataclass(frozen=True, kw_only=True, slots=True)
class Case:
    """One service, with this cycle's findings about the others.

    Attributes:
        block: The service's latest block, with the version that has it.
        others: All services, by id.
        requested: Names of the secrets for which this cycle carries out an operator's request.
        failing: For each version that was just found to fail, by id, the name of that service.
        unjudged: The same for each version whose update has stopped, if an inconsistent read of
            that service leaves the verdict to the next cycle.
        unapproved: How many services wait for rollouts that count towards ``max_services``.
    """

    rollout: ServiceRollout
    context: Context
    block: tuple[SecretVersion, Blocked] | None
    others: Mapping[str, ServiceRollout]
    requested: frozenset[str]
    failing: Mapping[str, str]
    unjudged: Mapping[str, str]
    unapproved: int


def is_above_limit(case: Case, binding: Binding) -> bool:
    """Return whether a change is one of more unapproved ones than ``max_services`` allows."""
    limit = case.context.desired.max_services
    return limit is not None and case.unapproved > limit and is_unapproved(binding, case.context)


def is_unapproved(binding: Binding, context: Context) -> bool:
    """Return whether a change counts towards ``max_services``."""
    version = binding.candidate
    if version is None:
        return False
    if version.begun or version.blocked:
        return False  # no rollout is stopped half-way
    approval = context.swarm.approvals.get(binding.name)
    return approval is None or not approval.covers(version.identity)
