"""The findings that a cycle's steps report, and the choice of the one that a status shows."""

from collections.abc import Sequence
from dataclasses import dataclass
from operator import attrgetter

from bridge.model.advice.step import Steps
from bridge.model.cycle.ranks import Rank
from bridge.model.reasons import Reason, State
from bridge.model.stored.marks import FAILURE_CAUSES, QuarantineCause
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import parse_seconds_or_none
from bridge.model.versions.version_name import VersionName


@dataclass(frozen=True, kw_only=True, slots=True)
class VersionFailure:
    """A version's failure on a service, as its labels record it.

    Attributes:
        reason: ``RollFailed``, or ``ServiceUnhealthy`` if the service itself may be at fault.
        service: The service's name; None if the label is for all services, or the service is gone.
        at: When the version was set aside, seconds since the epoch; None if unknown.
        quoted: The cause, such as "a task exited with code 3". It may contain a task's error, so no
            output edits it.
    """

    reason: Reason
    version: VersionName
    service: str | None
    is_service_removed: bool
    at: float | None
    quoted: str

    def sentence(self) -> str:
        """Return the failure in words."""
        where = f" on {self.service}" if self.service else ""
        if self.is_service_removed:
            where = " on a service that was removed since"
        return f"{self.version} failed{where}: {self.quoted}"


def failure_of(version: SecretVersion, service_id: str, swarm: SwarmView) -> VersionFailure:
    """Return the failure in a version's label for one service; the empty id means all services."""
    mark, service = version.quarantines[service_id], swarm.service_by_id.get(service_id)
    may_be_service = mark.by == QuarantineCause.SERVICE or mark.is_undecided
    return VersionFailure(
        reason=Reason.SERVICE_UNHEALTHY if may_be_service else Reason.ROLL_FAILED,
        version=version.name,
        service=service.name if service else None,
        is_service_removed=service_id in swarm.removed_service_ids(version),
        at=parse_seconds_or_none(mark.at),
        quoted=mark.why,
    )


def failures_of(version: SecretVersion, swarm: SwarmView) -> list[VersionFailure]:
    """Return a version's failures: first the verdicts, and among them those that name a service."""
    verdicts = version.failed_service_ids
    service_ids = sorted(
        version.quarantine_messages(*FAILURE_CAUSES),
        key=lambda id_: (id_ not in verdicts, id_ not in swarm.service_by_id),
    )
    return [failure_of(version, service_id, swarm) for service_id in service_ids]


@dataclass(frozen=True, kw_only=True, slots=True)
class StatusFinding:
    """One rule's statement about a secret or a service, which the status may show.

    Each step of a cycle may report findings. The status shows the finding that ranks first.

    Attributes:
        service: The service's name; None for the whole secret.
        cause: The underlying reason, if ``reason`` is known to be only its consequence.
        steps, is_named: See ``ServiceCondition``.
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
