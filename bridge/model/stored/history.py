"""The history of a secret version, derived from its labels, for reports about the past.

A service's current state is its ``RolloutStatus``.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace

from bridge.model.stored.marks import FAILURES, By, Quarantine
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.text.times import known_moment, moment

_QUARANTINE_TEXTS = {
    By.FAILURE: "set aside: it failed",
    By.SUSPECT: "suspect: it failed, but the cause may lie elsewhere",
    By.SERVICE: "set aside: the service failed on it, and maybe by its own fault",
    By.OPERATOR: "set aside by an operator",
    By.RESTORE: "set aside: Vault was restored from a snapshot of before it",
}


def is_from_adoption(mark: Quarantine, versions: Iterable[SecretVersion]) -> bool:
    """Return whether a service's quarantine only keeps it on the version that it was adopted on."""
    return mark.by == By.OPERATOR and any(v.adopted == mark.at for v in versions if v.adopted)


def ids_quarantined_by_adoption(versions: Sequence[SecretVersion], service_id: str) -> set[str]:
    """Return the ids of the versions whose only quarantine for a service is an adoption's."""
    ids = set()
    for version in versions:
        mark = version.asides.get(service_id)
        if mark and not version.withdrawn and is_from_adoption(mark, versions):
            ids.add(version.id)
    return ids


def without_adoption_marks(versions: Sequence[SecretVersion]) -> list[SecretVersion]:
    """Return a secret's versions for a report: an adoption's marks say nothing against them."""
    shown = []
    for version in versions:
        marks = {
            service_id: mark
            for service_id, mark in version.asides.items()
            if not (service_id and is_from_adoption(mark, versions))
        }
        shown.append(version if marks == version.asides else replace(version, asides=marks))
    return shown


@dataclass(frozen=True, slots=True)
class Span:
    """A period of time; ``until`` is None while it lasts."""

    since: float
    until: float | None


@dataclass(frozen=True, slots=True)
class Attempt:
    """The last rollout of a version to one service. Times are RFC 3339, or empty.

    ``started`` is lost once the service has rolled back from a failure. ``untried`` means that the
    service had no task to prove the version, ``skipped`` that it already had the content.
    """

    started: str
    done: str
    failed: str
    untried: bool = False
    skipped: bool = False


@dataclass(frozen=True, slots=True)
class Setback:
    """A description of a quarantine or blocked rollout. An empty ``service_id`` means all."""

    service_id: str
    what: str
    at: str
    why: str


@dataclass(frozen=True, slots=True)
class Move:
    """A description of an open rollout of one secret to one service.

    Attributes:
        text: The old and new Docker secrets, as a plan names them.
        previous_update: When the service's preceding update started, by the engine's clock.
        failed: Whether this is the rollback after a failure. ``text`` then describes the move that
            failed.
    """

    text: str
    started: float
    previous_update: float
    failed: bool


@dataclass(frozen=True, slots=True)
class VersionHistory:
    """The history of one version. Times are seconds since the epoch, or None if unknown."""

    version: SecretVersion

    @property
    def attempts(self) -> dict[str, Attempt]:
        """The attempts by service id. The empty id holds a failure that applies to all services."""
        failed = {
            s: quarantine.at
            for s, quarantine in self.version.asides.items()
            if quarantine.by in FAILURES
        }
        return {s: Attempt("", "", at) for s, at in failed.items()} | {
            s: Attempt(r.at, r.done, failed.get(s, ""), bool(self.version.untried(s)), r.skipped)
            for s, r in self.version.records.items()
        }

    def setbacks(self) -> Iterator[Setback]:
        """Yield the quarantines, then the blocked rollouts."""
        for service_id, quarantine in self.version.asides.items():
            yield Setback(
                service_id, _QUARANTINE_TEXTS[quarantine.by], quarantine.at, quarantine.why
            )
        for service_id, block in self.version.blocks.items():
            tries = f", tried {block.tries} times" if block.tries > 1 else ""
            yield Setback(service_id, f"is blocked ({block.reason}{tries})", block.at, block.why)

    @property
    def withdrawal(self) -> Setback | None:
        """An operator's rollback of all services, if there was one."""
        for_all = (setback for setback in self.setbacks() if not setback.service_id)
        return next(for_all) if self.version.rolled_back else None

    @property
    def reached_a_service(self) -> bool:
        """Whether any service was updated to the version, even if it has since rolled back."""
        return self.version.begun or any(self.version.quarantined_for)

    @property
    def started(self) -> float | None:
        """When the first service was updated to the version, according to the remaining records."""
        times = (moment(record.at) for record in self.version.records.values())
        return min(filter(None, times), default=None)

    @property
    def quarantined(self) -> float | None:
        """When the version was last quarantined."""
        return (
            max((moment(quarantine.at) for quarantine in self.version.asides.values()), default=0)
            or None
        )

    @property
    def ended(self) -> float | None:
        """When the credential was confirmed invalid or, without one, the version became unused."""
        leased = self.version.leased
        return known_moment(leased.ended if leased else self.version.unused)

    @property
    def changed(self) -> float:
        """When the version was last mirrored, marked good or quarantined."""
        return max(self.version.created, moment(self.version.good), self.quarantined or 0)

    def move(self, service_id: str, versions: Iterable[SecretVersion]) -> Move:
        """Describe the version's open rollout to a service, given all versions of the secret."""
        record, name = self.version.records[service_id], self.version.docker_name
        before = dict.fromkeys(str(reference["SecretName"]) for reference in record.before)
        newer = (v for v in versions if v.order > self.version.order)
        quarantined = [
            (v.docker_name, quarantine) for v in newer if (quarantine := v.aside_for(service_id))
        ]
        text, failed = name if record.back else f"add {name}", False
        if before:
            text = f"{', '.join(before)} -> {name}"
        elif record.back and quarantined:  # the latest quarantine is why it rolls back
            other, quarantine = max(quarantined, key=lambda pair: moment(pair[1].at))
            failed = quarantine.by != By.OPERATOR
            text = f"{name} -> {other}" if failed else f"{other} -> {name}"
        return Move(text, moment(record.at), record.started, failed)

    def lifetime(self, newer: Iterable[SecretVersion], *, in_use: bool) -> Span:
        """Return the period in which the version was valid or, without a lease, in use.

        The bridge knows how long a value is accepted only if it has a lease. An unknown start is 0.
        """
        version = self.version
        if version.leased:
            return Span(moment(version.identity.created, version.created), self.ended)
        ends = [self.ended, *(known_moment(successor.good) for successor in newer)]
        until = min(filter(None, (*ends, None if in_use else self.quarantined)), default=None)
        since = min(filter(None, (self.started, known_moment(version.good))), default=0.0)
        return Span(since, until)
