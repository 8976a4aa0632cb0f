"""Reads from a version's labels what has happened to it, for `status`, the page and progress lines.

The labels of `db_v2` say when each service got it, whether one failed on it, and when it went out
of use. This module turns them into times and sentences. The present state of a service is its
``RolloutStatus`` instead.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace

from bridge.model.stored.marks import FAILURE_CAUSES, Quarantine, QuarantineCause
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.text.times import parse_seconds, parse_seconds_or_none

_QUARANTINE_TEXTS = {
    QuarantineCause.FAILURE: "set aside: it failed",
    QuarantineCause.SUSPECT: "suspect: it failed, but the cause may lie elsewhere",
    QuarantineCause.SERVICE: "set aside: the service failed on it, and maybe by its own fault",
    QuarantineCause.OPERATOR: "set aside by an operator",
    QuarantineCause.RESTORE: "set aside: Vault was restored from a snapshot of before it",
}


def is_quarantine_from_adoption(mark: Quarantine, versions: Iterable[SecretVersion]) -> bool:
    """Return whether a quarantine was written by the command ``adopt``, and not for a fault.

    ``adopt`` sets other versions aside for a service, to keep the service on its adopted version.
    """
    return mark.by == QuarantineCause.OPERATOR and any(
        v.adopted == mark.at for v in versions if v.adopted
    )


def describe_move(
    version: SecretVersion, service_id: str, versions: Iterable[SecretVersion]
) -> tuple[str, bool]:
    """Return a text such as ``db_v1 -> v2``, and whether the rollout rolls back from a failure.

    The text is then about the move that has failed. ``versions`` are all those of the secret.
    """
    record = version.records[service_id]
    if before := dict.fromkeys(str(reference["SecretName"]) for reference in record.before):
        return f"{', '.join(before)} -> {version.name.short}", False
    if not record.is_rollback:
        return f"add {version.docker_name}", False
    quarantined = [
        (other, quarantine)
        for other in versions
        if other.order > version.order and (quarantine := other.quarantine_for(service_id))
    ]
    if not quarantined:
        return version.docker_name, False
    left, latest = max(quarantined, key=lambda pair: parse_seconds(pair[1].at))
    if latest.by == QuarantineCause.OPERATOR:
        return f"{left.docker_name} -> {version.name.short}", False
    return f"{version.docker_name} -> {left.name.short}", True


def ids_quarantined_by_adoption(versions: Sequence[SecretVersion], service_id: str) -> set[str]:
    """Return the ids of the versions that are set aside for a service only because of ``adopt``."""
    ids = set()
    for version in versions:
        mark = version.quarantines.get(service_id)
        if (
            mark
            and not version.is_quarantined_for_all
            and is_quarantine_from_adoption(mark, versions)
        ):
            ids.add(version.id)
    return ids


def without_quarantines_from_adoption(versions: Sequence[SecretVersion]) -> list[SecretVersion]:
    """Return a secret's versions without the quarantines that ``adopt`` wrote, for reports.

    Those quarantines only keep a service on its adopted version, and show no fault.
    """
    shown = []
    for version in versions:
        marks = {
            service_id: mark
            for service_id, mark in version.quarantines.items()
            if not (service_id and is_quarantine_from_adoption(mark, versions))
        }
        shown.append(
            version if marks == version.quarantines else replace(version, quarantines=marks)
        )
    return shown


@dataclass(frozen=True, slots=True)
class TimeSpan:
    """A period of time; ``until`` is None while it lasts."""

    since: float
    until: float | None


@dataclass(frozen=True, slots=True)
class RolloutAttempt:
    """The last rollout of a version to one service. Times are RFC 3339, or empty.

    The start time is no longer known once the service has rolled back from a failure. ``untried``
    means that the service had no task to prove the version. ``skipped`` means that the service
    already had the version's content, and was not updated.
    """

    started: str
    done: str
    failed: str
    untried: bool = False
    skipped: bool = False


@dataclass(frozen=True, slots=True)
class QuarantineOrBlock:
    """A description of a quarantine, or of a rollout whose tasks could not start.

    An empty ``service_id`` stands for all services.
    """

    service_id: str
    what: str
    at: str
    why: str


@dataclass(frozen=True, slots=True)
class VersionHistory:
    """The history of one version. Times are seconds since the epoch, or None if unknown."""

    version: SecretVersion

    @property
    def attempts(self) -> dict[str, RolloutAttempt]:
        """The version's last rollout to each service, by service id.

        If a failure has set the version aside for all services, it is listed under the key "".
        """
        failed = {
            s: quarantine.at
            for s, quarantine in self.version.quarantines.items()
            if quarantine.by in FAILURE_CAUSES
        }
        return {s: RolloutAttempt("", "", at) for s, at in failed.items()} | {
            s: RolloutAttempt(
                r.at,
                r.done,
                failed.get(s, ""),
                bool(self.version.record_if_no_task_ran_and_not_good(s)),
                r.skipped,
            )
            for s, r in self.version.records.items()
        }

    def quarantines_and_blocks(self) -> Iterator[QuarantineOrBlock]:
        """Yield the version's quarantines, then its rollouts whose tasks could not start."""
        for service_id, quarantine in self.version.quarantines.items():
            yield QuarantineOrBlock(
                service_id, _QUARANTINE_TEXTS[quarantine.by], quarantine.at, quarantine.why
            )
        for service_id, block in self.version.blocks.items():
            tries = f", tried {block.tries} times" if block.tries > 1 else ""
            yield QuarantineOrBlock(
                service_id, f"is blocked ({block.reason}{tries})", block.at, block.why
            )

    @property
    def operator_rollback(self) -> QuarantineOrBlock | None:
        """The quarantine with which an operator set the version aside for all services, if any."""
        for_all = (mark for mark in self.quarantines_and_blocks() if not mark.service_id)
        return next(for_all) if self.version.rolled_back else None

    @property
    def reached_a_service(self) -> bool:
        """Whether any service was updated to the version, even if it has since rolled back."""
        return self.version.has_any_rollout or any(self.version.quarantined_for)

    @property
    def started_at(self) -> float | None:
        """When the first service was updated to the version, going by its rollout records."""
        times = (parse_seconds(record.at) for record in self.version.records.values())
        return min(filter(None, times), default=None)

    @property
    def quarantined_at(self) -> float | None:
        """When the version was last quarantined."""
        return (
            max(
                (parse_seconds(quarantine.at) for quarantine in self.version.quarantines.values()),
                default=0,
            )
            or None
        )

    @property
    def out_of_use_at(self) -> float | None:
        """When the credential was confirmed invalid or, for a KV value, when it became unused."""
        leased = self.version.leased
        return parse_seconds_or_none(leased.gone_at if leased else self.version.unused)

    @property
    def changed_at(self) -> float:
        """When the version was last mirrored, marked good or quarantined."""
        return max(self.version.created, parse_seconds(self.version.good), self.quarantined_at or 0)

    def lifetime(self, newer: Iterable[SecretVersion], *, in_use: bool) -> TimeSpan:
        """Return the period in which this version's value was valid or in use.

        For a generation, it is the time in which the credential was valid. For a KV value the
        bridge cannot know that, so it is the time in which services used the value. An unknown
        start is 0.

        Args:
            newer: The secret's later versions. A value's use ends when one of them becomes good.
            in_use: Whether the value is still in use, so that a quarantine does not end the period.
        """
        version = self.version
        if version.leased:
            return TimeSpan(
                parse_seconds(version.identity.created, version.created), self.out_of_use_at
            )
        ends = [self.out_of_use_at, *(parse_seconds_or_none(successor.good) for successor in newer)]
        until = min(filter(None, (*ends, None if in_use else self.quarantined_at)), default=None)
        since = min(
            filter(None, (self.started_at, parse_seconds_or_none(version.good))), default=0.0
        )
        return TimeSpan(since, until)
