"""Separates the chain of records from branches beside it. Pure.

If a bridge is killed after it wrote a record and before it wrote the head, the swarm does not know
that record. The next bridge continues from the head, unless it has the same file. So two records
have the same number, and nobody has done anything wrong. An inserted record looks different: the
next bridge begins its part of the chain with ``leads``, while an inserted record stands beside
another act.

Nothing proves the records of such a branch, as with records newer than the head. They are noted.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from typing import Any

from bridge.model.reporting.events import Event
from bridge.model.stored.audit_head import AuditHead

Placed = tuple[str, Mapping[str, Any]]
"""File and line of a record, and the record."""

_MOST_ENDS = 20
"""Most ends that are tried as the end of the chain."""


def parted(
    placed: Sequence[Placed],
    head: AuditHead | None,
    is_intact: Callable[[Mapping[str, Any]], bool],
) -> tuple[Sequence[Placed], Sequence[Placed]]:
    """Return the records of the chain, and those of branches beside it.

    Args:
        placed: Records in the order of their numbers.
        head: The head in the swarm; None if it is not known.

    Returns:
        All records and no branches, if no number appears twice, or if branches do not explain it.
    """
    if len({record["seq"] for _, record in placed}) == len(placed):
        return placed, ()
    known = {str(record.get("hash")): record for _, record in placed if is_intact(record)}
    for chain in _chains(known, head):
        beside = [each for each in placed if not _is_in(each, chain)]
        if _are_explained([record for _, record in beside], chain, known):
            return [each for each in placed if _is_in(each, chain)], beside
    return placed, ()


def _is_in(each: Placed, chain: Collection[str]) -> bool:
    return str(each[1].get("hash")) in chain


def _chains(
    known: Mapping[str, Mapping[str, Any]], head: AuditHead | None
) -> Iterator[Collection[str]]:
    """Yield the possible chains as hashes, the one with the highest number first."""
    followed = {record.get("previous") for record in known.values()}
    ends = [own for own in known if own not in followed]
    named = head.hash if head and head.hash in known else ""
    for end in reversed(ends[-_MOST_ENDS:]):
        chain = _chain_to(end, known)
        if not named or named in chain:
            yield chain


def _chain_to(end: str, known: Mapping[str, Mapping[str, Any]]) -> set[str]:
    """Return the hashes of a record and of all known records before it."""
    found, own = set[str](), end
    while own in known:
        found.add(own)
        own = str(known[own].get("previous"))
    return found


def _are_explained(
    beside: Sequence[Mapping[str, Any]],
    chain: Collection[str],
    known: Mapping[str, Mapping[str, Any]],
) -> bool:
    """Return whether each record follows another one beside the chain, or stands beside `leads`."""
    starts = {
        (known[own].get("previous"), known[own]["seq"])
        for own in chain
        if known[own].get("act") == Event.LEADS
    }
    reached = {(record.get("hash"), record["seq"] + 1) for record in beside}
    return all(
        record.get("hash") in known and (record.get("previous"), record["seq"]) in starts | reached
        for record in beside
    )
