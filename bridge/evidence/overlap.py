"""Finds in the records of one secret when its versions were in use together, and valid. Pure.

A service that is being rolled has both versions. Before its first rollout of a rotation, a service
has the version that this rollout replaces. Every version that a service has counts, whoever gave
it.

A credential is valid until it was seen to end. A request to revoke proves nothing: Vault accepts
it, and may then fail to drop the user.
"""

from bisect import bisect_left, bisect_right, insort
from collections import deque
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace

from bridge.evidence.chain import Record
from bridge.evidence.reader import record_time, task_counts_in
from bridge.model.reasons import Reason
from bridge.model.reporting.events import Event
from bridge.model.text.times import parse_seconds_or_none
from bridge.model.versions.overlap import LiveVersions, Overlap, overlaps

_MOVES = frozenset((Event.ROLLING, Event.ROLLING_BACK))
_OUT_OF_USE = frozenset((Event.UNUSED, Event.PRUNED))


def overlaps_from_records(
    records: Sequence[Record], validities: ValidityByVersion | None = None
) -> tuple[Overlap, ...]:
    """Return the periods in which services had several versions, from the records of one secret.

    For a leased credential, a period is open until the former one was seen to be invalid, or until
    services have it again.
    """
    validities = validities or ValidityByVersion(records)
    done = [
        (at, record) for record in _records_that_took_effect(records) if (at := record_time(record))
    ]
    steps = list(_valid_versions_in_use_over_time(done, validities))
    returns = _times_when_versions_came_into_use(steps)
    return tuple(
        _extend_overlap_until_invalid(window, validities, returns) for window in overlaps(steps)
    )


def versions_in_use_after(records: Iterable[Record]) -> frozenset[int]:
    """Return the versions that services have after the last record of one secret."""
    done = [(0.0, record) for record in records if record.get("outcome") == "done"]
    last = deque(_versions_in_use_per_record(done), maxlen=1)
    return last[0][2] if last else frozenset()


def _records_that_took_effect(records: Sequence[Record]) -> list[Record]:
    """Return the records of what was done, and of updates that took effect without an answer."""
    kept: list[Record] = []
    arrivals = set[tuple[str, str]]()
    for record in reversed(records):
        act, outcome = record.get("act"), record.get("outcome")
        move = str(record.get("service")), str(record.get("version"))
        if act == Event.CONVERGED:
            arrivals.add(move)
        if outcome == "done" or (outcome == "unknown" and act in _MOVES and move in arrivals):
            kept.append(record)
            if act in _MOVES:
                arrivals.discard(move)
    return kept[::-1]


def _versions_in_use_per_record(
    done: Sequence[tuple[float, Record]],
) -> Iterator[tuple[float, Record, frozenset[int]]]:
    """Yield each record with its time, and with the versions that services have after it."""
    first = _versions_before_first_rollout(record for _, record in done)
    held: dict[str, set[int]] = {}
    moved_to: dict[str, int] = {}
    for at, record in done:
        if record.get("act") in _MOVES:
            held |= first.pop(str(record.get("rotation")), {})
        _update_service_versions_from_record(held, record)
        _track_external_version_changes(moved_to, record)
        yield at, record, frozenset(moved_to.values()).union(*held.values())


def _track_external_version_changes(moved_to: dict[str, int], record: Record) -> None:
    """Track the version to which others have moved each service, even before a task has it."""
    act, service, version = record.get("act"), str(record.get("service")), record.get("version")
    if act == Event.MOVED_BY_OTHERS or act in _MOVES:
        moved_to.pop(service, None)
    if not isinstance(version, int):
        return
    if act == Event.MOVED_BY_OTHERS and _task_versions_in_record(record) - {version}:
        moved_to[service] = version
    elif act == Event.CONVERGED and moved_to.get(service) == version:
        del moved_to[service]
    elif act in _OUT_OF_USE:  # a crash may have lost the record of the next update
        for name in [name for name, number in moved_to.items() if number == version]:
            del moved_to[name]


def _valid_versions_in_use_over_time(
    done: Sequence[tuple[float, Record]], validities: ValidityByVersion
) -> Iterator[LiveVersions]:
    before = frozenset[int]()
    for at, record, used in _versions_in_use_per_record(done):
        # A credential may end while services still have it.
        ends = ((number, validities.validity_at(number, at).invalid_at) for number in used | before)
        invalid = {number for number, ended in ends if ended is not None and ended <= at}
        version = record.get("version") if record.get("act") == Event.ROLLING else None
        rotation = str(record.get("rotation", ""))
        if record.get("act") == Event.CONVERGED and not used <= before:
            # A crash has lost the record of the update, so the overlap shows only now.
            yield LiveVersions(at, (used | before) - invalid, rotation)
        before = used
        rolled_out = version if isinstance(version, int) else None
        began = parse_seconds_or_none(str(record.get("began", "")))
        yield LiveVersions(at, used - invalid, rotation, rolled_out, began)


def _versions_before_first_rollout(records: Iterable[Record]) -> dict[str, dict[str, set[int]]]:
    """Return the versions that each service had before its first rollout, by rotation."""
    by_rotation: dict[str, dict[str, set[int]]] = {}
    known_services = set[object]()
    for record in records:
        act, service, former = record.get("act"), record.get("service"), record.get("former")
        if act in _MOVES and service not in known_services:
            had = {former} if isinstance(former, int) else set[int]()
            by_rotation.setdefault(str(record.get("rotation")), {})[str(service)] = had
        if act in _MOVES or act == Event.MOVED_BY_OTHERS:
            known_services.add(service)
    return by_rotation


def _update_service_versions_from_record(held: dict[str, set[int]], record: Record) -> None:
    """Update the versions that each service has, according to one record."""
    act, service, version = record.get("act"), str(record.get("service")), record.get("version")
    if act == Event.MOVED_BY_OTHERS:
        # Others moved the service, or Swarm rolled it back: it has that version and those that its
        # tasks still had. A removed service has none.
        held[service] = _task_versions_in_record(record) | (
            {version} if isinstance(version, int) else set()
        )
        if not held[service]:
            del held[service]
    if not isinstance(version, int):
        return
    if act in _MOVES:
        # During a rollout or rollback the service has both versions.
        held[service] = held.get(service, set()) | {version}
    elif act == Event.CONVERGED and service in held:
        # A rollout that a deploy has cut short is closed while tasks still have other versions.
        held[service] = {version} | _task_versions_in_record(record, service)
    elif act == Event.GOOD:
        # Every service has proved a good version, but a deploy may have sent it back to the alias.
        held.update({name: {version} | _task_versions_in_record(record, name) for name in held})
    elif act in _OUT_OF_USE:
        held.update({name: has - {version} for name, has in held.items()})


def _task_versions_in_record(record: Record, service: str | None = None) -> set[int]:
    """Return the versions in a record's task rows, or in those of one service."""
    rows = (row for row in task_counts_in(record) if service in (None, row.get("service")))
    versions = (row.get("version") for row in rows)
    return {version for version in versions if isinstance(version, int)}


def _times_when_versions_came_into_use(steps: Iterable[LiveVersions]) -> dict[int, list[float]]:
    """Return the times at which each version came into use."""
    times: dict[int, list[float]] = {}
    before = frozenset[int]()
    for step in steps:
        for number in step.versions - before:
            insort(times.setdefault(number, []), step.at)
        before = step.versions
    return times


def _extend_overlap_until_invalid(
    window: Overlap, validities: ValidityByVersion, returns: Mapping[int, list[float]]
) -> Overlap:
    """Extend a period until each credential that services left has ended, or is in use again."""
    if window.end is None:
        return window
    end = window.end
    for number in window.left:
        validity = validities.validity_at(number, window.end)
        if not validities.is_expiry_observable(validity):
            continue
        times = returns.get(number, [])
        # Times are whole seconds, so a return may have that of the end, but not of the start.
        first = max(bisect_left(times, window.end), bisect_right(times, window.begin))
        later = times[first : first + 1]
        if validity.invalid_at is not None:
            later.append(validity.invalid_at)
        if not later:
            return replace(window, end=None)
        end = max(end, min(later))
    return replace(window, end=end)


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
