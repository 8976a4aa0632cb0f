"""The findings that a cycle's steps report, and the choice of the one that a status shows."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from operator import attrgetter

from bridge.model.advice.step import Steps
from bridge.model.cycle.ranks import Rank
from bridge.model.reasons import Reason, State


@dataclass(frozen=True, kw_only=True, slots=True)
class StatusFinding:
    """One rule's statement about a secret or a service, which the status may show.

    Each step of a cycle may report findings. The status shows the finding that ranks first.

    Attributes:
        service: The service's name; None for the whole secret.
        cause: The underlying reason, if ``reason`` is known to be only its consequence.
        steps, is_named, error: See ``ServiceCondition``.
    """

    rank: Rank
    secret: str
    state: State
    reason: Reason
    message: str = ""
    service: str | None = None
    cause: Reason | None = None
    steps: Steps = ()
    is_named: bool = False
    error: str = ""


_NOTHING_FOUND = StatusFinding(
    rank=Rank.UP_TO_DATE, secret="", state=State.SYNCED, reason=Reason.UP_TO_DATE
)
_BY_RANK = attrgetter("rank")


def top_ranked(findings: Sequence[StatusFinding]) -> StatusFinding:
    """Return the finding that a status shows; ``UpToDate`` if there is none."""
    return min(findings, key=_BY_RANK) if findings else _NOTHING_FOUND


def outranked_findings(
    findings: Sequence[StatusFinding], shown: StatusFinding
) -> list[StatusFinding]:
    """Return the findings with a message that the status does not show, most important first."""
    if not findings:
        return []  # as for most secrets and services, in each cycle
    others = [finding for finding in findings if finding is not shown and finding.message]
    return sorted(others, key=_BY_RANK)
