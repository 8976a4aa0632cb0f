"""The chain of records: each contains the hash of the one before it. Pure.

The hash of a record is SHA-256 over its canonical form (RFC 8785), without the field ``hash``. So a
log pipeline may write the fields in any order.
"""

import hashlib
import json
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import Enum, auto
from typing import Any

import rfc8785

from bridge.errors import BridgeError, Exit
from bridge.evidence.forks import (
    PossiblyIncompletePeriod,
    find_possibly_incomplete_periods,
    in_written_order,
    split_chain_and_branches,
)
from bridge.model.stored.audit_head import FIRST_PREVIOUS_HASH, AuditHead

Record = Mapping[str, Any]

SIGNATURE_ACT = "signed"
"""The ``act`` of a record that holds a signature of the previous record's hash."""


def canonical_json(record: Record) -> bytes:
    """Return a record in its canonical form.

    Raises:
        ValueError: The record holds a value that JSON cannot represent exactly.
    """
    return rfc8785.dumps(dict(record))


def hash_of(record: Record) -> str:
    """Return the hash of a record's content. Raises ``ValueError`` as ``canonical_json`` does."""
    content = {key: value for key, value in record.items() if key != "hash"}
    return hashlib.sha256(canonical_json(content)).hexdigest()


def next_record(body: Record, head: AuditHead) -> dict[str, Any]:
    """Return a record that follows the head of a chain.

    Characters that are not valid Unicode, which an operator's terminal may send, become ``?``.
    """
    in_utf8 = json.dumps(body, ensure_ascii=False).encode("utf-8", "replace")
    record = {**json.loads(in_utf8), "seq": head.seq + 1, "previous": head.hash}
    return {**record, "hash": hash_of(record)}


def chain_head_after(record: Record, head: AuditHead) -> AuditHead:
    """Return the head of a chain that ends with a record."""
    signed = int(record["seq"]) if record.get("act") == SIGNATURE_ACT else head.signed
    return replace(
        head,
        seq=int(record["seq"]),
        hash=str(record["hash"]),
        at=str(record.get("at", "")),
        bridge=str(record.get("bridge", "")),
        signed=signed,
    )


class UnreadableLine(Enum):
    """The kind of a line that could not be read as a record."""

    TEXT = auto()
    """Plain text between the lines of a log, such as a traceback."""
    DAMAGED = auto()
    """Perhaps the remains of an interrupted write. Harmless only if it cannot hide a record."""
    UNKNOWN = auto()
    """A record, or a whole file, in a form that is not understood."""


@dataclass(frozen=True, slots=True)
class EvidenceLine:
    """A line that should be a record.

    Attributes:
        location: File and line number, for messages.
        record: None if the line is not a record.
        unread: The kind of line, if it is not a record.
        after: Number of the record before it in its file; 0 if there is none.
    """

    location: str
    record: Record | None
    unread: UnreadableLine = UnreadableLine.DAMAGED
    after: int = 0


@dataclass(frozen=True, slots=True)
class ChainFault:
    """A sign that the evidence differs from the records as they were written.

    Attributes:
        location: File and line of the first line that is wrong.
    """

    location: str
    message: str

    def __str__(self) -> str:
        return f"{self.location}: {self.message}"


@dataclass(frozen=True, kw_only=True, slots=True)
class ChainVerdict:
    """The result of a verification.

    Attributes:
        records: All records in the order in which they were written, once each.
        faults: The signs of tampering, in the order of the records; empty if the chain is intact.
        notes: Harmless findings that are worth knowing.
        signed: Number of the last record that a verified signature covers; 0 if there is none.
        unverified: The checks that could not be made, each with its cause. They are no sign of
            tampering, but the evidence is not known to be whole.
        losses: The times at which the chain's end was lost. Their messages are in ``unverified``.
    """

    records: tuple[Record, ...]
    faults: tuple[ChainFault, ...]
    notes: tuple[str, ...] = ()
    signed: int = 0
    unverified: tuple[str, ...] = ()
    losses: tuple[PossiblyIncompletePeriod, ...] = ()

    @property
    def has_skipped_checks(self) -> bool:
        """Whether anything is unverified for another cause than a lost end."""
        return not {loss.message for loss in self.losses}.issuperset(self.unverified)

    def for_period(self, since: float | None, until: float | None) -> ChainVerdict:
        """Return the verdict with each loss outside a period as a note. Faults always count."""
        outside = [loss.message for loss in self.losses if not loss.overlaps(since, until)]
        return replace(
            self,
            unverified=tuple(gap for gap in self.unverified if gap not in outside),
            notes=(*self.notes, *(f"outside the period: {message}" for message in outside)),
        )


@dataclass(slots=True)
class _VerificationFindings:
    faults: list[ChainFault] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    unverified: list[str] = field(default_factory=list)
    changed: set[int] = field(default_factory=set)
    """The ``id`` of each record with a wrong hash. Hashing is slow, so it is done once."""

    def is_intact(self, record: Record) -> bool:
        return id(record) not in self.changed

    def add_fault(self, location: str, message: str) -> None:
        self.faults.append(ChainFault(location, message))


class UnverifiableSignature(BridgeError):
    """A signature can be found neither valid nor invalid."""

    exit_code = Exit.UNREACHABLE


SignatureCheck = Callable[[str, str], str]
"""Takes a hash and its signature; returns why the signature is invalid, or an empty string.

It may raise ``UnverifiableSignature``.
"""


def verify(
    lines: Iterable[EvidenceLine],
    head: AuditHead | None = None,
    *,
    partial: bool = False,
    check: SignatureCheck | None = None,
    key: str | None = None,
) -> ChainVerdict:
    """Verify a chain of records.

    1. Each record's hash matches its content. Otherwise it was changed.
    2. Numbers go up by one, starting at 1. Otherwise records are missing or were inserted. Records
       that the next leader did not know form a branch; see ``forks``.
    3. Each contains the hash of the record before it. Otherwise one of the two was replaced.
    4. The last one is the head in the swarm. Otherwise the end was cut off, or the file is old.
    5. Vault made the signatures. Otherwise somebody rewrote the chain.
    6. There is a record, and no line that was not understood can hide one.
    7. The swarm never lost the head. Otherwise the time before that is unverified.

    Args:
        lines: The lines of all files; a record that appears several times counts once.
        head: The head in the swarm; None if it is not known.
        partial: Whether records before the first one may be missing, as in one of several files.
        check: Verifies a signature; None to verify none.
        key: The transit key that ``check`` uses, as ``MOUNT/KEY``; None if that is not known.
    """
    findings = _VerificationFindings()
    lines = list(lines)
    located = _sorted_records(lines, findings)
    _report_unreadable_lines(lines, located[-1][1]["seq"] if located else 0, head, findings)
    chain, branches = split_chain_and_branches(located, head, findings.is_intact, partial=partial)
    before: Record | None = None
    for location, record in chain:
        _check_hash_and_link_to_previous_record(location, record, before, findings, partial=partial)
        before = record
    # The links of the branches are checked already, but not their hashes and signatures.
    for location, record in branches:
        if not findings.is_intact(record):
            findings.add_fault(location, _CHANGED.format(record["seq"]))
    if check:
        _check_signatures(branches, check, key, findings)
    losses, killed = find_possibly_incomplete_periods(chain, branches, head)
    for location, record in killed:
        findings.notes.append(
            f"{location}: record {record['seq']} is beside the chain: the bridge on"
            f" {record.get('bridge', '?')} wrote it, and the next leader did not know of it, as"
            " after a crash; nothing vouches for it"
        )
    _check_end_against_swarm_head(chain, head, findings)
    if not located and not findings.faults:
        findings.add_fault("the input", "it has no record, so nothing was verified")
    signed = _check_signatures(chain, check, key, findings)
    return ChainVerdict(
        records=in_written_order(located),
        faults=tuple(findings.faults),
        notes=tuple(findings.notes),
        signed=signed,
        unverified=(*findings.unverified, *(loss.message for loss in losses)),
        losses=tuple(losses),
    )


def _sorted_records(
    lines: Iterable[EvidenceLine], findings: _VerificationFindings
) -> list[tuple[str, Record]]:
    """Return the records by number, each once."""
    located: list[tuple[str, Record]] = []
    hashes = set[str]()
    for line in lines:
        record = line.record
        if record is None:
            continue
        seq = record.get("seq")
        if not isinstance(seq, int) or isinstance(seq, bool):
            findings.add_fault(line.location, "a record was changed: it has no number")
            continue
        record_hash = str(record.get("hash"))
        if not is_intact(record):
            findings.changed.add(id(record))
        elif record_hash in hashes:
            continue  # the same record from a file and from the log
        hashes.add(record_hash)
        located.append((line.location, record))
    return sorted(located, key=lambda entry: entry[1]["seq"])


def _report_unreadable_lines(
    lines: Iterable[EvidenceLine],
    last: int,
    head: AuditHead | None,
    findings: _VerificationFindings,
) -> None:
    """Report the lines that are not records, given the number of the last record."""
    end_is_known = head is not None and head.seq > 0
    for line in (line for line in lines if line.record is None):
        if line.unread == UnreadableLine.UNKNOWN:
            findings.add_fault(
                line.location,
                "not understood, so not verified: give the audit file or the JSON log as the bridge"
                " wrote it, or extract one record per line with `jq -c`",
            )
        elif line.unread == UnreadableLine.DAMAGED and line.after >= last and not end_is_known:
            findings.add_fault(
                line.location, "not understood, and no record follows: the end may be damaged"
            )
        else:
            findings.notes.append(f"{line.location}: no record, and left out")


def is_intact(record: Record) -> bool:
    """Return whether a record's hash is that of its content."""
    try:
        return hash_of(record) == record.get("hash")
    except ValueError, RecursionError:
        return False


_CHANGED = "record {} was changed: its hash is not that of its content"


def _check_hash_and_link_to_previous_record(
    location: str,
    record: Record,
    before: Record | None,
    findings: _VerificationFindings,
    *,
    partial: bool,
) -> None:
    """Check a record's hash, and its link to the record before it."""
    seq = record["seq"]
    if not findings.is_intact(record):
        findings.add_fault(location, _CHANGED.format(seq))
        return
    last = before["seq"] if before else 0
    if before is None and partial:
        if seq > 1:
            findings.notes.append(f"the records before {seq} were not given")
        return
    if seq == last:
        findings.add_fault(
            location,
            f"record {seq} is there twice with different content: one was inserted, or two bridges"
            " led at a time",
        )
    elif seq > last + 1:
        hint = "" if before else ": name the files before this one, too, or use `--partial`"
        findings.add_fault(
            location, f"{_record_range_text(last + 1, seq - 1)} missing before this line{hint}"
        )
    elif record.get("previous") != (before.get("hash") if before else FIRST_PREVIOUS_HASH):
        predecessor = f"record {last}" if before else "the start of a chain"
        findings.add_fault(
            location, f"record {seq} does not follow {predecessor}: one of the two was exchanged"
        )


def _record_range_text(first: int, last: int) -> str:
    return f"record {first} is" if first == last else f"records {first} to {last} are"


def _check_end_against_swarm_head(
    located: Sequence[tuple[str, Record]], head: AuditHead | None, findings: _VerificationFindings
) -> None:
    """Compare the end of the chain with the head in the swarm."""
    if head is None or not head.seq:
        return
    if not located:
        findings.add_fault(
            "the end", f"{_record_range_text(1, head.seq)} missing: the swarm knows of {head.seq}"
        )
        return
    location, last = located[-1]
    if last["seq"] < head.seq:
        missing = _record_range_text(last["seq"] + 1, head.seq)
        cause = (
            "the end was cut, the file is an old copy, or they are in the file of the bridge on"
            f" {head.bridge or 'another host'}"
        )
        if head.error:
            cause = f"the log has them, and the file does not yet: {head.error}"
        findings.add_fault(location, f"{missing} missing after this line: {cause}")
        return
    at_head = [(where, record) for where, record in located if record["seq"] == head.seq]
    if all(record.get("hash") != head.hash for _, record in at_head):
        where = at_head[0][0] if at_head else location
        findings.add_fault(where, f"record {head.seq} is not the one that the swarm names")
    elif last["seq"] > head.seq:
        newer = _record_range_text(head.seq + 1, last["seq"])
        findings.notes.append(f"{newer} newer than what the swarm knows of")


def _check_signatures(
    located: Sequence[tuple[str, Record]],
    check: SignatureCheck | None,
    key: str | None,
    findings: _VerificationFindings,
) -> int:
    """Verify the signatures; return the number of the last record that one covers."""
    signatures = [
        (location, record) for location, record in located if record.get("act") == SIGNATURE_ACT
    ]
    if check is None:
        if signatures:
            which = f"{len(signatures)} signatures were" if signatures[1:] else "1 signature was"
            findings.notes.append(f"{which} not verified")
        return 0
    signed = 0
    unverifiable: dict[str, list[int]] = {}
    for location, record in signatures:
        try:
            problem = _signature_problem(record, check, key)
        except UnverifiableSignature as error:
            unverifiable.setdefault(str(error), []).append(record["seq"])
            continue
        if problem:
            findings.add_fault(
                location, f"the signature of record {record['seq']} is not valid: {problem}"
            )
        else:
            signed = record["seq"]
    for cause, numbers in unverifiable.items():
        which = f"the signature of record {numbers[0]} is"
        if len(numbers) > 1:
            which = f"{len(numbers)} signatures, of records {numbers[0]} to {numbers[-1]}, are"
        findings.unverified.append(f"{which} unverifiable: {cause}")
    return signed


def _signature_problem(record: Record, check: SignatureCheck, key: str | None) -> str:
    problem = check(str(record.get("previous")), str(record.get("signature", "")))
    if problem and key is not None and record.get("key", key) != key:
        raise UnverifiableSignature(
            f"the key was {record['key']}, and `audit.transit` now names {key}",
            hint="give the public keys of both with `--public-key`",
        )
    return problem
