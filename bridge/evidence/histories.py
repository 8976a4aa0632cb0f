"""Groups records into rotations: when each began, who requested it, and its outcome. Pure."""

import json
from bisect import bisect_left
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from math import inf

from bridge.evidence.chain import Record
from bridge.evidence.overlap import (
    CREATIONS,
    ValidityByVersion,
    VersionValidity,
    is_failed_revocation,
    overlaps_from_records,
    versions_in_use_after,
)
from bridge.evidence.reader import record_time, task_counts_in
from bridge.model.reporting.events import Event
from bridge.model.stored.requests import RequestCommand
from bridge.model.swarm.view import group_by_key
from bridge.model.text.times import parse_seconds_or_none
from bridge.model.versions.overlap import Overlap
from bridge.model.versions.source import HAND_MADE_VERSION
from bridge.model.versions.version_name import VersionName, display_name_of_version

_FAILURE_EVENTS = {Event.SET_ASIDE, Event.BLOCKED, Event.ROLLING_BACK}
_BY_OTHERS = (Event.MOVED_BY_OTHERS, Event.STALE_DEPLOY, Event.RELEASE_ROLLED_BACK)


@dataclass(kw_only=True, slots=True)
class RecordedRotation:
    """One version of one secret, from its records. Times are seconds since the epoch.

    Attributes:
        name: Name of the rotation.
        created: When Vault created the version; None if no record shows it.
        good: When every service had first converged and baked on it; None if they have not.
        asked_by: The requester, from its first record.
        failures: The time, service and message of each failure.
        quarantined_at: When an operator set it aside for all services; None if none has.
        operator_rollbacks: The time and the command, for each service that an operator rolled back
            from it.
        replaced_versions: The numbers of the versions that services had before it was good.
        failing: The services that failed on it and were not rolled back yet.
        began: When the bridge first tried to mirror or issue it; None if no record shows that.
        adopted: Whether it is a hand-made secret that was adopted, which rolls no service.
        rolled: When the first service was rolled to it; None if the records show none.
        converged: Whether any service has converged on it.
        reached_service: Whether any service has had it, by a rollout or by a deploy.
        content_created: When its content was first written, if a record dates that.
        oldest_part: The file or field that has this date, as in "file key"; None for the whole.
        changes: The names of its changed fields, by a word such as "replaced" or "added".
        unchanged: Whether services already had content this recent, so that it is no rotation.
        brings_older_content: Whether its content is older than that which services had just before.
        is_first_version: Whether the records show no version that it replaces, so that it is no
            rotation.
        tested: Whether its KV value counted as tested when a former one became unused; None if no
            record shows that.
        issued: Whether the bridge had Vault issue it.
        unrevoked: The credentials that it replaces whose revocation failed or is not confirmed.
        docker_names: Its Docker secrets. The hand-made values that Vault lacks share one rotation.
    """

    name: str
    secret: str
    version: int
    created: float | None = None
    good: float | None = None
    asked_by: Mapping[str, object] = field(default_factory=dict)
    failures: list[tuple[float, str, str]] = field(default_factory=list)
    quarantined_at: float | None = None
    operator_rollbacks: dict[str, tuple[float, str]] = field(default_factory=dict)
    replaced_versions: set[int] = field(default_factory=set)
    failing: set[str] = field(default_factory=set)
    began: float | None = None
    adopted: bool = False
    rolled: float | None = None
    converged: bool = False
    reached_service: bool = False
    content_created: float | None = None
    oldest_part: str | None = None
    changes: dict[str, list[str]] = field(default_factory=dict)
    unchanged: bool = False
    brings_older_content: bool = False
    is_first_version: bool = False
    tested: bool | None = None
    issued: bool = False
    unrevoked: list[VersionValidity] = field(default_factory=list)
    docker_names: list[str] = field(default_factory=list)

    @property
    def version_names(self) -> list[VersionName]:
        """The name of its version for people, or that of each hand-made value."""
        # Records do not say whether a secret has several files, but such a one is never adopted.
        names = [
            display_name_of_version(
                self.secret,
                self.version,
                docker_name,
                has_files=not self.adopted,
                is_generation=self.issued,
            )
            for docker_name in self.docker_names
        ]
        if self.version != HAND_MADE_VERSION:
            names = names[:1]  # the others are copies from `resync`
        return names or [VersionName(self.version)]

    def add_record(self, record: Record, at: float) -> None:
        """Add a record that belongs to this rotation."""
        act = record.get("act")
        service = str(record.get("service", ""))
        asked_by = _requester_of(record)
        self.asked_by = self.asked_by or asked_by
        self._add_creation_details(record, at)
        self._add_docker_name(record)
        self._add_content_date(record)
        for change in ("replaced", "uncompared", "added", "removed"):
            if isinstance(names := record.get(f"{change}_fields"), list):
                self.changes[change] = list(map(str, names))
        if is_failed_revocation(record):
            return  # it is no failure of this version's rollout; see ``VersionValidity``
        if record.get("outcome") in {"failed", "refused", "unknown"}:
            self.failures.append((at, service, str(record.get("message", ""))))
        elif act in _FAILURE_EVENTS and asked_by.get("kind") == "operator":
            self._add_operator_rollback(at, service, str(asked_by.get("command", "")))
        elif act in _FAILURE_EVENTS:
            self._add_failure(record, service, at)
        else:
            self._add_rollout_progress(record, service, at)

    def _add_creation_details(self, record: Record, at: float) -> None:
        act, done = record.get("act"), record.get("outcome") == "done"
        if self.created is None:
            self.created = parse_seconds_or_none(str(record.get("created", "")))
        self.issued = self.issued or act == Event.MINTED
        if act == Event.MINTED and done:
            self.created = at
        if act == Event.ADOPTED:
            self.adopted = self.adopted or done
        elif act in CREATIONS and self.began is None:
            self.began = at

    def _add_docker_name(self, record: Record) -> None:
        name = str(record.get("docker_secret", ""))
        # A rollback names the Docker secret that the service returns to.
        is_own = record.get("outcome") == "done" and record.get("act") != Event.ROLLING_BACK
        if name and is_own and name not in self.docker_names:
            self.docker_names.append(name)

    def _add_content_date(self, record: Record) -> None:
        created = parse_seconds_or_none(str(record.get("content_created", "")))
        if created is None:
            return
        self.content_created = created
        parts = (f"{p} {name}" for p in ("field", "file") if (name := record.get(f"oldest_{p}")))
        self.oldest_part = next(parts, None)
        self.unchanged = record.get("unchanged") is True

    @property
    def content_created_at(self) -> float | None:
        """The time from which the content's age counts; None if no record shows it."""
        return self.content_created or self.created

    @property
    def start(self) -> float | None:
        """The rotation's start; None if the records only mention the version, as in a prune.

        If the records begin in the middle of its rollout, it counts from the first service in them.
        """
        if self.began is None and self.good is not None and self.replaced_versions:
            return self.rolled
        return self.began

    @property
    def is_rotation(self) -> bool:
        """Whether it brings new content in place of another version's."""
        return not (self.is_first_version or self.unchanged)

    @property
    def is_complete(self) -> bool:
        """Whether it is good everywhere, and no credential before it outlives its revocation."""
        return self.good is not None and not any(
            v.may_work_despite_revocation for v in self.unrevoked
        )

    @property
    def failed(self) -> bool:
        """Whether it failed, and never became good."""
        return self.good is None and bool(self.failures)

    @property
    def failed_before_good(self) -> bool:
        """Whether something went wrong before it was good.

        A later failure, as in an operator's rollback to this version, is not part of its rollout.
        """
        return any(self.good is None or at <= self.good for at, _, _ in self.failures)

    def _add_failure(self, record: Record, service: str, at: float) -> None:
        """Add a failure. The rollback that it causes does not count as a second one."""
        if record.get("act") != Event.ROLLING_BACK:
            self.failing.add(service)
        elif service in self.failing:
            self.failing.remove(service)
            return
        self.failures.append((at, service, str(record.get("message", ""))))

    def _add_operator_rollback(self, at: float, service: str, command: str) -> None:
        """Note that an operator set the version aside for all services, or rolled one back."""
        if service:
            self.operator_rollbacks.setdefault(service, (at, command))
        elif self.quarantined_at is None:
            self.quarantined_at = at

    def _add_rollout_progress(self, record: Record, service: str, at: float) -> None:
        act, former = record.get("act"), record.get("former")
        if act == Event.WISH_DONE:  # an operator lets services have it again
            self.quarantined_at = None
        elif act == Event.CONVERGED:
            self.converged = True
        elif act == Event.ROLLING:
            self.quarantined_at, self.rolled = None, self.rolled or at
            self.operator_rollbacks.pop(service, None)
            if self.good is None and isinstance(former, int):
                self.replaced_versions.add(former)
        elif act == Event.GOOD and self.good is None:
            self.good = at


@dataclass(frozen=True, kw_only=True)
class SecretHistory:
    """The rotations of one secret, the oldest first.

    Attributes:
        windows: When two of its versions were in use.
        commands: Operators' requests: the time, and the record's ``asked_by``.
        arrivals: For each service, when it had converged and on which version, in time order.
        moves: Changes to services without the bridge: the time and the message.
        refusals: When each former KV value was first seen refused, its rotation, and the message.
        in_use: The versions that services have at the end, as far as the records show that.
        unused: Since when no service has any version; None if one has, or if that is not known.
        forgotten: Since when the bridge keeps no version, by an operator's `forget`; else None.
        unrevoked: The credentials whose revocation failed or is not confirmed.
    """

    secret: str
    rotations: tuple[RecordedRotation, ...]
    windows: tuple[Overlap, ...] = ()
    commands: tuple[tuple[float, Mapping[str, object]], ...] = ()
    arrivals: Mapping[str, tuple[tuple[float, int], ...]]
    moves: tuple[tuple[float, str], ...] = ()
    refusals: tuple[tuple[float, str, str], ...] = ()
    in_use: frozenset[int] = frozenset()
    unused: float | None = None
    forgotten: float | None = None
    unrevoked: tuple[VersionValidity, ...] = ()

    def is_age_a_minimum(self, rotation: RecordedRotation) -> bool:
        """Return whether a version has a value that was copied to Vault from a variable.

        Its date is that of the oldest spec known to have had it, so its true age is unknown.
        """
        return any(
            first.is_first_version and rotation.content_created == first.content_created
            for first in self.rotations
            if first.content_created and first.content_created < (first.created or 0)
        )

    def is_age_of_replaced_content_a_minimum(self, number: int) -> bool:
        """Return that for the version which the rotation with this index has replaced."""
        former = self._replaced_by(number)
        return former is not None and self.is_age_a_minimum(former)

    def _replaced_by(self, number: int) -> RecordedRotation | None:
        oldest = min(self.rotations[number].replaced_versions, default=0)
        return self._last_rotation_of_version(oldest, number)

    def age_of_replaced_content(self, number: int) -> float | None:
        """Return how old the content in use had become when the next one was good everywhere.

        Args:
            number: Index of the next rotation. Returns None if the records do not show both.
        """
        rotation = self.rotations[number]
        former = self._replaced_by(number)
        if former is None or former.content_created_at is None or rotation.good is None:
            return None
        return rotation.good - former.content_created_at

    @property
    def rotation_with_oldest_content_in_use(self) -> RecordedRotation:
        """The version with the oldest content in use at the end; else the newest one."""
        if not self.in_use:
            candidates = (
                r for r in reversed(self.rotations) if r.start is not None and not r.failed
            )
            return next(candidates, self.rotations[-1])
        used: list[RecordedRotation] = []
        for version in sorted(self.in_use):
            unrecorded = RecordedRotation(name="", secret=self.secret, version=version)
            used.append(self._last_rotation_of_version(version, len(self.rotations)) or unrecorded)
        # An unknown age may be any, so it comes first.
        return min(used, key=lambda rotation: rotation.content_created_at or 0.0)

    def names_of(self, version: int, before: int) -> list[VersionName]:
        """Return the names that a number may stand for, among the rotations before an index."""
        rotation = self._last_rotation_of_version(version, before)
        # A version from before the records first appears in them when a service returns to it.
        rotation = rotation or self._last_rotation_of_version(version, len(self.rotations))
        return rotation.version_names if rotation else [VersionName(version)]

    def _last_rotation_of_version(self, version: int, before: int) -> RecordedRotation | None:
        """Return a version's last rotation before an index; a recreated path repeats numbers."""
        positions = self._rotation_indexes_by_version.get(version, ())
        count = bisect_left(positions, before)
        return self.rotations[positions[count - 1]] if count else None

    def overlaps_of(self, number: int) -> tuple[Overlap, ...]:
        """Return when two versions were in use for a rotation, its rollback, and a retry."""
        return self._overlaps_by_rotation.get(self.rotations[number].name, ())

    def first_good_after_failure(self, number: int, since: float) -> RecordedRotation | None:
        """Return the first rotation that was good after a failure: that one, or a later one."""
        good = self._good_rotations_by_time
        later = (good[n] for n in range(bisect_left(good, (since,)), len(good)))
        return next((self.rotations[position] for _, position in later if position >= number), None)

    def next_convergence(self, service: str, since: float) -> tuple[float, int] | None:
        """Return when a service next converged after a failure, and on which version."""
        arrivals = self.arrivals.get(service, ())
        first = bisect_left(arrivals, since, key=lambda arrival: arrival[0])
        return arrivals[first] if first < len(arrivals) else None

    # Indexes, because a report calls each method above once for each rotation.

    @cached_property
    def _rotation_indexes_by_version(self) -> dict[int, tuple[int, ...]]:
        return group_by_key((r.version, position) for position, r in enumerate(self.rotations))

    @cached_property
    def _overlaps_by_rotation(self) -> dict[str, tuple[Overlap, ...]]:
        return group_by_key((window.rotation, window) for window in self.windows)

    @cached_property
    def _good_rotations_by_time(self) -> list[tuple[float, int]]:
        return sorted((r.good, n) for n, r in enumerate(self.rotations) if r.good and r.start)


def histories_of(records: Iterable[Record]) -> tuple[SecretHistory, ...]:
    """Return the rotations in these records, by secret; an empty name is for all secrets."""
    by_secret = group_by_key(
        (record["secret"], record)
        for record in records
        if _is_well_formed_record_of_a_secret(record)
    )
    return tuple(
        _secret_history_from_records(secret, secret_records)
        for secret, secret_records in sorted(by_secret.items())
    )


def _is_well_formed_record_of_a_secret(record: Record) -> bool:
    """Return whether a record is about a secret. A changed one may have fields of any type."""
    keys = ("act", "outcome", "service", "version")
    plain = not any(isinstance(record.get(key), list | dict) for key in keys)
    return plain and isinstance(record.get("secret"), str) and record_time(record) is not None


def _secret_history_from_records(secret: str, records: Sequence[Record]) -> SecretHistory:
    refusals, records = _refusals_and_other_records(records)
    rotations: dict[str, RecordedRotation] = {}
    commands: dict[str, tuple[float, Mapping[str, object]]] = {}
    arrivals: list[tuple[float, str, int]] = []
    moves: list[tuple[float, str]] = []
    newest_by_number: dict[int, RecordedRotation] = {}  # a recreated path repeats numbers
    for record in records:
        _mark_versions_that_reached_services(record, newest_by_number)
        _mark_successor_as_tested_or_not(record, newest_by_number)
        at, name, version = (
            record_time(record) or 0.0,
            record.get("rotation"),
            record.get("version"),
        )
        command = _operator_command_in(record)
        if command:
            commands.setdefault(json.dumps(command, sort_keys=True), (at, command))
        if record.get("act") in _BY_OTHERS:
            moves.append((at, str(record.get("message", ""))))
            continue
        if not isinstance(name, str):
            continue
        number = version if isinstance(version, int) else 0
        if record.get("act") == Event.CONVERGED:
            arrivals.append((at, str(record.get("service", "")), number))
        if record.get("act") == Event.ROLLING_BACK and isinstance(record.get("former"), int):
            number = record["former"]  # a rollback belongs to the version that it leaves
        if name not in rotations:
            rotations[name] = RecordedRotation(name=name, secret=secret, version=number)
            newest_by_number[number] = rotations[name]
        rotations[name].add_record(record, at)
    arrivals.sort(key=lambda arrival: arrival[0])
    validities = ValidityByVersion(records)
    windows = overlaps_from_records(records, validities)
    _mark_first_versions(tuple(rotations.values()), records)
    _mark_returns_to_older_content(rotations.values())
    _add_revocation_problems_to_rotations(rotations, windows, validities)
    return SecretHistory(
        secret=secret,
        rotations=tuple(rotations.values()),
        windows=windows,
        unrevoked=tuple(filter(_had_revocation_problem, validities)),
        unused=_time_when_secret_became_unused(records),
        forgotten=_time_of_forget_command(records),
        commands=tuple(commands.values()),
        arrivals=group_by_key((service, (at, number)) for at, service, number in arrivals),
        moves=tuple(moves),
        refusals=refusals,
        in_use=versions_in_use_after(records),
    )


def _refusals_and_other_records(
    records: Sequence[Record],
) -> tuple[tuple[tuple[float, str, str], ...], list[Record]]:
    """A refusal says nothing of when the value ended, so it is no part of an overlap."""
    refusals = tuple(
        (record_time(record) or 0.0, str(record.get("rotation")), str(record.get("message")))
        for record in records
        if record.get("refused")
    )
    return refusals, [record for record in records if not record.get("refused")]


def _mark_successor_as_tested_or_not(
    record: Record, by_number: Mapping[int, RecordedRotation]
) -> None:
    successor = record.get("successor")
    if isinstance(successor, int) and successor in by_number:
        by_number[successor].tested = record.get("successor_tested") is True


def _mark_versions_that_reached_services(
    record: Record, by_number: Mapping[int, RecordedRotation]
) -> None:
    """Mark the versions that a record shows on a service.

    A deploy may have no record. The next rollout then names the version that it replaces.
    """
    numbers = [row.get("version") for row in task_counts_in(record)]
    if record.get("act") in (Event.ROLLING, Event.MOVED_BY_OTHERS):
        numbers.append(record.get("former"))
    if record.get("act") == Event.MOVED_BY_OTHERS:
        numbers.append(record.get("version"))
    for number in numbers:
        if isinstance(number, int) and number in by_number:
            by_number[number].reached_service = True


def _mark_first_versions(rotations: Sequence[RecordedRotation], records: Iterable[Record]) -> None:
    """Mark the versions with which the bridge began: at first, and after each `forget`."""
    by_name = {rotation.name: rotation for rotation in rotations}
    has_version = _has_version_older_than_records(rotations)
    created = set[str]()
    for record in records:
        rotation = by_name.get(str(record.get("rotation")))
        if _is_forget_command_record(record):
            has_version = False
        elif rotation and record.get("act") in CREATIONS and rotation.name not in created:
            created.add(rotation.name)
            has_predecessor = bool(rotation.replaced_versions) or (
                rotation.issued and rotation.version > 1
            )
            rotation.is_first_version = not (has_version or has_predecessor or rotation.adopted)
            has_version = has_version or record.get("outcome") == "done" or not rotation.failed


def _mark_returns_to_older_content(rotations: Iterable[RecordedRotation]) -> None:
    in_use = 0.0
    for rotation in rotations:
        rotation.brings_older_content = (rotation.content_created or inf) < in_use
        if rotation.good is not None:
            in_use = rotation.content_created_at or 0.0


def _has_version_older_than_records(rotations: Sequence[RecordedRotation]) -> bool:
    """Return whether a version was adopted, or is older than the records.

    A later one may lack the record of its creation too, if a crash has lost that.
    """
    first = next((rotation.version for rotation in rotations if rotation.began is not None), inf)
    return any(r.began is None and (r.adopted or r.version <= first) for r in rotations)


def _add_revocation_problems_to_rotations(
    rotations: Mapping[str, RecordedRotation],
    windows: Iterable[Overlap],
    validities: ValidityByVersion,
) -> None:
    """Give each rotation the credentials that it replaces, and that were not revoked in order."""
    left = group_by_key((window.rotation, number) for window in windows for number in window.left)
    for name, rotation in rotations.items():
        replaced = {*rotation.replaced_versions, *left.get(name, ())} - {rotation.version}
        if not replaced and rotation.issued:
            replaced = {rotation.version - 1}  # no service had it
        formers = (
            validities.validity_at(number, rotation.start or 0.0) for number in sorted(replaced)
        )
        rotation.unrevoked = list(filter(_had_revocation_problem, formers))


def _had_revocation_problem(validity: VersionValidity) -> bool:
    return bool(validity.failures) or validity.may_work_despite_revocation


def _is_forget_command_record(record: Record) -> bool:
    return (
        record.get("act") == Event.WISH_DONE
        and _requester_of(record).get("command") == RequestCommand.FORGET
    )


def _time_when_secret_became_unused(records: Sequence[Record]) -> float | None:
    """Return since when no service has a secret, as the bridge saw it; None if one may have it."""
    moves = [r for r in records if r.get("act") in (Event.MOVED_BY_OTHERS, Event.ROLLING)]
    return record_time(moves[-1]) if moves and moves[-1].get("unused") else None


def _time_of_forget_command(records: Sequence[Record]) -> float | None:
    """Return since when the bridge keeps no version of a secret; None if it may have some."""
    for record in reversed(records):
        if _is_forget_command_record(record):
            return record_time(record)
        if record.get("act") in CREATIONS:
            break
    return None


def _requester_of(record: Record) -> Mapping[str, object]:
    asked_by = record.get("asked_by")
    return asked_by if isinstance(asked_by, Mapping) else {}


def _operator_command_in(record: Record) -> Mapping[str, object]:
    """Return an operator's command that a record shows; empty if it shows none.

    A manual rollback of one service is recorded only through the mark that results from it.
    """
    act, asked_by, service = record.get("act"), _requester_of(record), record.get("service")
    if act == Event.SET_ASIDE and service and asked_by.get("kind") == "operator":
        return {**asked_by, "command": f"{asked_by.get('command', '')} {service}"}
    return asked_by if act == Event.ASKED else {}
