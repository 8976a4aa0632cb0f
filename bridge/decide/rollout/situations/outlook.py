"""Says whether a service will reach a secret's version without an operator's help.

The rules that wait for a service, such as waves, ask this. The answer follows from all findings on
the service, not only from the finding that `status` shows. So a change in the order of ``Rank``
changes no action.
"""

from __future__ import annotations

from enum import Enum, auto

from bridge.decide.rollout.service import ServiceRollout
from bridge.model.cycle.ranks import Rank
from bridge.model.reasons import ReasonFamily, State

_HELD_CHANGES = (Rank.CHANGE_HELD, Rank.CHANGE_HELD_WHILE_DOWN)

_RANKS_WITHOUT_VERDICT = (Rank.KEEPS_CRASHING, Rank.STILL_DOWN)
"""The ranks of the failures that are only reported, and stop no update."""


class RolloutOutlook(Enum):
    """Whether a secret's rollout to a service has nothing to do, is advancing, or is stuck."""

    AT_REST = auto()
    ADVANCING = auto()
    STUCK = auto()  # it fails, or somebody must lift a hold


def outlook_of(rollout: ServiceRollout, secret: str) -> RolloutOutlook:
    """Return whether a secret's rollout to the service has nothing to do, advances, or is stuck.

    The answer is derived from the findings that this cycle has added so far.
    """
    findings = [
        each for each in rollout.findings[secret] if each.rank not in _RANKS_WITHOUT_VERDICT
    ]
    kinds = {finding.rank for finding in findings}
    states = {finding.state for finding in findings}
    if Rank.UPDATE_SENT in kinds:
        return RolloutOutlook.ADVANCING
    if State.DEGRADED in states and Rank.CHANGE_HELD not in kinds:
        return RolloutOutlook.STUCK  # unless it is up again, and only its next change is held
    for finding in findings:
        if finding.rank in _HELD_CHANGES:
            # A change that only waits for its turn also ends a blocked rollout.
            return (
                RolloutOutlook.ADVANCING if finding.state == State.ROLLING else RolloutOutlook.STUCK
            )
    if State.HELD in states:
        return RolloutOutlook.STUCK
    return RolloutOutlook.ADVANCING if State.ROLLING in states else RolloutOutlook.AT_REST


def are_new_tasks_unable_to_start(rollout: ServiceRollout, secret: str) -> bool:
    """Return whether a service's new tasks cannot start, whatever their version."""
    return any(
        finding.reason.family == ReasonFamily.BLOCKED for finding in rollout.findings[secret]
    )
