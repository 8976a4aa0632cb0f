"""Finds in the records of one secret when each credential was seen to end. Pure.

A request to revoke proves nothing: Vault accepts it, and may then fail to drop the user.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field

from bridge.evidence.chain import Record
from bridge.evidence.reader import record_time
from bridge.model.reasons import Reason
from bridge.model.reporting.events import Event

FIRST_TRY_SECONDS = 5.0
"""Seconds within which a confirmed end is that of Vault's first try; the second comes after 10."""

CREATIONS = frozenset((Event.MIRRORED, Event.ALREADY_MIRRORED, Event.MINTED, Event.ADOPTED))
_REVOCATIONS = frozenset(
    (
        Event.LEASE_SHORTENED,
        Event.LEASE_REVOKED,
        Event.CERTIFICATE_REVOKED,
        Event.STATIC_ROLE_ROTATED,
    )
)
_INVALIDATIONS = frozenset(
    (
        Event.CERTIFICATE_REVOKED,
        Event.STATIC_ROLE_ROTATED,
        Event.CUSTODY_REVOKED,  # it follows a lookup that found no lease
        Event.CREDENTIAL_ENDED,
    )
)
_OF_CREDENTIALS = (
    _REVOCATIONS | _INVALIDATIONS | {Event.MINTED, Event.CUSTODY_PERMANENT, Event.RETIRING}
)


def is_failed_revocation(record: Record) -> bool:
    """Return whether a record says that a credential was to end, and may not have."""
    return record.get("act") in _REVOCATIONS and record.get("outcome") != "done"


@dataclass(kw_only=True, slots=True)
class VersionValidity:
    """The validity of one version. Times are seconds since the epoch.

    Attributes:
        rotation: Name of its rotation; empty if the records have none.
        since: The time of its first record.
        is_expiry_observable: Whether it is a credential whose end the bridge looks up, unlike a KV
            value; None if the records do not say.
        invalid_at: When it was seen to be invalid; None if it was not.
        revoked_at: When Vault first accepted a request to revoke its lease.
        failures: The time and message of each failure to revoke it.
        untracked: Whether the bridge has stopped looking it up without seeing its end.
    """

    version: int
    rotation: str = ""
    since: float
    is_expiry_observable: bool | None = None
    invalid_at: float | None = None
    revoked_at: float | None = None
    failures: list[tuple[float, str]] = field(default_factory=list)
    untracked: bool = False

    @property
    def may_work_despite_revocation(self) -> bool:
        """Whether it was to be revoked, and was not seen to end."""
        return self.invalid_at is None and (self.revoked_at is not None or bool(self.failures))

    def add_record(self, record: Record, at: float) -> None:
        """Add a record about this version."""
        act = record.get("act")
        if act in _OF_CREDENTIALS:
            self.is_expiry_observable = True
        if is_failed_revocation(record):
            message = str(record.get("message", ""))
            self.invalid_at = None  # Vault still has it, whatever was assumed before
            if all(message != earlier for _, earlier in self.failures):  # each leader repeats it
                self.failures.append((at, message))
        elif record.get("outcome") == "done":
            self._add_record_of_successful_action(record, at)

    def _add_record_of_successful_action(self, record: Record, at: float) -> None:
        act = record.get("act")
        if record.get("unconfirmed"):
            self.untracked = True
        elif act in _INVALIDATIONS or (act == Event.PRUNED and not self.untracked):
            # no credential is pruned before its end, whose record a crash may lose
            self.mark_invalid(at)
        elif act == Event.LEASE_SHORTENED:
            self.invalid_at = None  # a standby that lagged has missed it before
        elif act == Event.LEASE_REVOKED and self.revoked_at is None:
            self.revoked_at = at
        elif act in (Event.MIRRORED, Event.UNUSED) and self.is_expiry_observable is None:
            self.is_expiry_observable = False

    def mark_invalid(self, at: float) -> None:
        """Note that it was seen to be invalid."""
        if self.invalid_at is not None:
            return
        at_once = self.revoked_at is not None and at <= self.revoked_at + FIRST_TRY_SECONDS
        self.invalid_at = self.revoked_at if at_once and not self.failures else at


class ValidityByVersion:
    """The validity of each version of one secret. A path that is created again repeats numbers."""

    def __init__(self, records: Iterable[Record]) -> None:
        self._by_number: dict[int, list[VersionValidity]] = {}
        self._issues: bool | None = None
        for record in records:
            at, number = record_time(record), record.get("version")
            if at is not None and isinstance(number, int):
                self._add_record(record, number, at)

    def __iter__(self) -> Iterator[VersionValidity]:
        return (validity for same in self._by_number.values() for validity in same)

    def validity_at(self, number: int, at: float) -> VersionValidity:
        """Return the validity of the version that had a number at a time."""
        same = self._by_number.get(number) or [VersionValidity(version=number, since=at)]
        return same[max(0, bisect_right(same, at, key=lambda validity: validity.since) - 1)]

    def is_expiry_observable(self, validity: VersionValidity) -> bool:
        """Return whether a version's end can be seen; one before the records is like the first."""
        return bool(
            self._issues if validity.is_expiry_observable is None else validity.is_expiry_observable
        )

    def _add_record(self, record: Record, number: int, at: float) -> None:
        act, rotation = record.get("act"), str(record.get("rotation", ""))
        is_created = act in CREATIONS and record.get("outcome") == "done"
        validities = self._by_number.get(number)
        if is_created and validities and validities[-1].rotation not in ("", rotation):
            validities.append(VersionValidity(version=number, since=at))
        validity = self._latest_validity(number, at)
        if is_created or act in _OF_CREDENTIALS:
            validity.rotation = rotation
        validity.add_record(record, at)
        if is_created and self._issues is None:
            self._issues = act == Event.MINTED
        if record.get("outcome") == "done":
            for lost in _versions_recorded_as_invalid(record, number):
                self._latest_validity(lost, at).mark_invalid(at)

    def _latest_validity(self, number: int, at: float) -> VersionValidity:
        return self._by_number.setdefault(number, [VersionValidity(version=number, since=at)])[-1]


def _versions_recorded_as_invalid(record: Record, number: int) -> list[int]:
    """Return the versions that were invalid when a generation was issued or rolled out."""
    invalid = record.get("invalid")
    if isinstance(invalid, list):
        return [version for version in invalid if isinstance(version, int)]
    # Earlier releases only give the reason for the new generation.
    replaces_lost = (record.get("act"), record.get("reason")) == (
        Event.MINTED,
        Reason.LEASE_VANISHED,
    )
    return [number - 1] if replaces_lost else []
