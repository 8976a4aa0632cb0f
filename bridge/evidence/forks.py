"""Explains a chain that forks, because a bridge did not know the last record. Pure.

Each bridge begins its part with ``leads``, after the last record that it knows. If there were later
ones, they are left on a branch, and their numbers are used again. There are two causes:

- A bridge was killed before it wrote the head. The branch then has the records of one cycle.
- The swarm lost the head, or was restored with an old one. The branch can then have any length, and
  nothing shows whether it was given to its end, or at all. That is a ``PossiblyIncompletePeriod``.

An inserted record looks different: the record whose number it shares is no ``leads``.

A killed bridge leaves only the records of one cycle. So a branch counts as a loss, even if no
record says so, once it has both the start and the end of a rollout, or spans more than ten minutes.
This finds a restore that the leader could not notice, and the forks of releases up to 0.7.0. A
shorter branch cannot be told from a crash, and is a note.
"""

import heapq
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import islice
from math import inf
from typing import Any

from bridge.model.reporting.events import Event
from bridge.model.stored.audit_head import AuditHead
from bridge.model.swarm.view import group_by_key
from bridge.model.text.times import parse_seconds

Record = Mapping[str, Any]

LocatedRecord = tuple[str, Record]
"""File and line of a record, and the record."""

STATE_LOST = "state_lost"
"""The field that marks the ``leads`` of a bridge that could not know the last record."""

_MAX_TIPS = 20
"""Most tips that are tried as the end of the chain."""

_LONGEST_CYCLE = 600.0
"""Seconds beyond which two records are taken to be of different cycles."""

_FINISHED_BY: Mapping[str, str] = {
    Event.MIRRORED: Event.GOOD,
    Event.MINTED: Event.GOOD,
    Event.ROLLING: Event.CONVERGED,
    Event.ROLLING_BACK: Event.CONVERGED,
}
"""For an act, the one that only a later cycle can record."""


@dataclass(frozen=True, slots=True)
class PossiblyIncompletePeriod:
    """A time whose records are not known to be complete, in seconds since the epoch."""

    begin_at: float
    end_at: float
    message: str

    def overlaps(self, since: float | None, until: float | None) -> bool:
        """Return whether it overlaps a period; None leaves that side open."""
        return (since is None or since <= self.end_at) and (until is None or self.begin_at < until)


def spans_several_cycles(records: Iterable[Record]) -> bool:
    """Return whether these records show by their acts or times that they are of several cycles.

    A leader writes the head after each cycle, so no kill explains why the swarm lacks them.
    """
    awaited = set[tuple[str, ...]]()
    began = 0.0
    for record in records:
        began = began or time_of(record)
        act = str(record.get("act"))
        subject = [str(record.get(key)) for key in ("secret", "version", "service")]
        if (act, *subject) in awaited or time_of(record) > began + _LONGEST_CYCLE:
            return True
        if act == Event.LEADS:
            awaited.clear()
        elif act in _FINISHED_BY and "version" in record:
            awaited.add((_FINISHED_BY[act], *subject))
    return False


def time_of(record: Record) -> float:
    """Return a record's time in seconds since the epoch; 0 if it has none."""
    return parse_seconds(str(record.get("at", "")))


def _is_new_leader_record(record: Record) -> bool:
    return record.get("act") == Event.LEADS


def _new_leader_reports_lost_chain_end(record: Record) -> bool:
    return _is_new_leader_record(record) and bool(record.get(STATE_LOST))


def _hash_and_number(record: Record) -> tuple[str, int]:
    return str(record.get("hash")), record["seq"]


def _previous_hash_and_number(record: Record) -> tuple[str, int]:
    return str(record.get("previous")), record["seq"] - 1


def _may_contain_fork(located: Sequence[LocatedRecord]) -> bool:
    repeats_a_number = len({record["seq"] for _, record in located}) < len(located)
    return repeats_a_number or any(
        _new_leader_reports_lost_chain_end(record) for _, record in located
    )


def in_written_order(located: Sequence[LocatedRecord]) -> tuple[Record, ...]:
    """Reorder records that are sorted by number: by their links, and between branches by time."""
    records = [record for _, record in located]
    if not _may_contain_fork(located):
        return tuple(records)
    # Within one second, a bridge that takes over comes after the records of the former leader.
    followers = group_by_key(
        (
            _previous_hash_and_number(record),
            (time_of(record), _is_new_leader_record(record), position),
        )
        for position, record in enumerate(records)
    )
    absent = followers.keys() - map(_hash_and_number, records)
    ready = sorted(entry for key in absent for entry in followers.pop(key))
    ordered = []
    while ready:
        *_, position = heapq.heappop(ready)
        ordered.append(records[position])
        for entry in followers.pop(_hash_and_number(records[position]), ()):
            heapq.heappush(ready, entry)
    return tuple(ordered)


def split_chain_and_branches(
    placed: Sequence[LocatedRecord],
    head: AuditHead | None,
    is_intact: Callable[[Record], bool],
    *,
    partial: bool = False,
) -> tuple[Sequence[LocatedRecord], Sequence[LocatedRecord]]:
    """Separate the records of the chain from those on branches.

    Args:
        placed: Records in the order of their numbers.
        head: The head in the swarm; None if it is not known.
        partial: Whether the oldest records may be missing, and with them a branch's beginning.

    Returns:
        All records and no branches, if there is no fork, or if no change of leader explains one.
    """
    if not _may_contain_fork(placed):
        return placed, ()
    followers = Counter(
        _previous_hash_and_number(record)
        for _, record in placed
        if not _is_new_leader_record(record)
    )
    if any(count > 1 for count in followers.values()):
        return placed, ()  # a leader writes only one record after each of its own
    for keys in _possible_main_chains(placed, head, is_intact):
        chain = [entry for entry in placed if _hash_and_number(entry[1]) in keys]
        branch_records = [entry for entry in placed if _hash_and_number(entry[1]) not in keys]
        if _are_branches_due_to_leader_changes(branch_records, chain, partial=partial):
            return chain, branch_records
    return placed, ()


def _are_branches_due_to_leader_changes(
    branch_records: Sequence[LocatedRecord], chain: Sequence[LocatedRecord], *, partial: bool
) -> bool:
    """Return whether a change of leader explains each branch."""
    unexplained = [
        branch
        for branch in _group_into_branches(branch_records)
        if not _new_leader_record_after_branch(branch, chain)
    ]
    if partial and len(unexplained) == 1:
        return _state_loss_record_at_chain_start(unexplained[0], chain) is not None
    return not unexplained


def _possible_main_chains(
    located: Sequence[LocatedRecord], head: AuditHead | None, is_intact: Callable[[Record], bool]
) -> Iterator[set[tuple[str, int]]]:
    """Yield the possible chains as keys, the one with the latest record first."""
    by_key = {_hash_and_number(record): record for _, record in located}
    by_key |= {_hash_and_number(record): record for _, record in located if is_intact(record)}
    followed = set(map(_previous_hash_and_number, by_key.values()))
    tips = sorted((record for key, record in by_key.items() if key not in followed), key=time_of)
    head_key = (head.hash, head.seq) if head else None
    for tip in reversed(tips[-_MAX_TIPS:]):
        chain = set()
        key = _hash_and_number(tip)
        while key in by_key:
            chain.add(key)
            key = _previous_hash_and_number(by_key[key])
        if head_key in chain or head_key not in by_key:
            yield chain


def _group_into_branches(branch_records: Iterable[LocatedRecord]) -> list[list[LocatedRecord]]:
    """Group records, which are in the order of their numbers, by the first one that they follow."""
    branches: list[list[LocatedRecord]] = []
    branch_of: dict[tuple[str, int], list[LocatedRecord]] = {}
    for location, record in branch_records:
        branch = branch_of.get(_previous_hash_and_number(record), [])
        if not branch:
            branches.append(branch)
        branch.append((location, record))
        branch_of[_hash_and_number(record)] = branch
    return branches


def _new_leader_record_after_branch(
    branch: Sequence[LocatedRecord], chain: Sequence[LocatedRecord]
) -> Record | None:
    """Return the ``leads`` with which the chain went on without a branch; None if there is none."""
    _, first = branch[0]
    position = first["seq"] - chain[0][1]["seq"]
    if not 0 <= position < len(chain):
        return None
    _, sibling = chain[position]
    if _previous_hash_and_number(sibling) != _previous_hash_and_number(first):
        return None
    after_fork = islice(chain, position, None)
    if _is_new_leader_record(sibling):
        return _new_leader_record_after_state_loss(branch, after_fork) or sibling
    return (
        _new_leader_record_after_state_loss(branch, after_fork)
        if _is_new_leader_record(first)
        else None
    )


def _new_leader_record_after_state_loss(
    branch: Sequence[LocatedRecord], after_fork: Iterable[LocatedRecord]
) -> Record | None:
    """Return the chain's first ``leads`` after a branch's, if that was the chain until a loss.

    After a loss, a bridge goes on from its own last records, even if they were beside the chain.
    """
    began = next((time_of(record) for _, record in branch if _is_new_leader_record(record)), None)
    if began is None:
        return None
    meanwhile: list[Record] = []
    for _, record in after_fork:
        if time_of(record) < began:
            continue
        if _is_new_leader_record(record):
            is_loss = _new_leader_reports_lost_chain_end(record) or spans_several_cycles(
                other for _, other in branch
            )
            # A leader whose lease was removed goes on for seconds, but not for a whole rollout.
            return record if is_loss and not spans_several_cycles(meanwhile) else None
        meanwhile.append(record)
    return None


def _state_loss_record_at_chain_start(
    branch: Sequence[LocatedRecord], chain: Sequence[LocatedRecord]
) -> Record | None:
    """Return the chain's first record, if it reports a loss and the branch began before it."""
    _, first = chain[0]
    return (
        first
        if _new_leader_reports_lost_chain_end(first) and time_of(branch[0][1]) < time_of(first)
        else None
    )


def find_possibly_incomplete_periods(
    chain: Sequence[LocatedRecord], branch_records: Sequence[LocatedRecord], head: AuditHead | None
) -> tuple[list[PossiblyIncompletePeriod], list[LocatedRecord]]:
    """Return the losses, and the branch records that a kill explains.

    The input is a result of ``split_chain_and_branches``.
    """
    by_key = {_hash_and_number(record): record for _, record in (*chain, *branch_records)}
    left_by: dict[tuple[str, int], list[Record]] = {
        key: [] for key, record in by_key.items() if _new_leader_reports_lost_chain_end(record)
    }
    killed: list[LocatedRecord] = []
    for branch in _group_into_branches(branch_records):
        records = [record for _, record in branch]
        successor = _new_leader_record_after_branch(
            branch, chain
        ) or _state_loss_record_at_chain_start(branch, chain)
        # A bridge need not notice an old head, and releases up to 0.7.0 recorded no loss.
        if successor and (
            _new_leader_reports_lost_chain_end(successor) or spans_several_cycles(records)
        ):
            left_by.setdefault(_hash_and_number(successor), []).extend(records)
        else:
            killed += branch
    losses = [
        _possibly_incomplete_period_around_state_loss(
            by_key[key], by_key.get(_previous_hash_and_number(by_key[key])), left
        )
        for key, left in left_by.items()
    ]
    losses += _possibly_incomplete_period_after_restore(chain, head)
    return sorted(losses, key=lambda loss: loss.end_at), killed


def _possibly_incomplete_period_after_restore(
    chain: Sequence[LocatedRecord], head: AuditHead | None
) -> Iterator[PossiblyIncompletePeriod]:
    """Yield a loss if the swarm's head is old, and no bridge has written since."""
    if head and head.seq and spans_several_cycles(r for _, r in chain if r["seq"] > head.seq):
        message = (
            f"the swarm knows of no record after {head.seq} of {head.at}, although later"
            " cycles wrote some, as after a restore of the swarm. Nothing proves that those are"
            " complete. Let a bridge run, and try again"
        )
        yield PossiblyIncompletePeriod(parse_seconds(head.at), inf, message)


def _possibly_incomplete_period_around_state_loss(
    successor: Record, before: Record | None, left: Sequence[Record]
) -> PossiblyIncompletePeriod:
    """Describe a loss by the ``leads`` after it, the record that this follows, and the branch."""
    around = sorted([before or {}, *left, successor], key=time_of)
    first, last = around[0], around[-1]
    since = f"from {first['at']}" if "at" in first else "up"
    message = (
        f"at {successor.get('at')} the bridge on {successor.get('bridge', '?')} went on with record"
        f" {successor['seq']} without knowing the chain's end, as the state config was lost or out"
        f" of date. Nothing proves that the records {since} to {last.get('at')} are complete."
    )
    if left:
        message += f" The figures include those beside the chain: {len(left)}."
    else:
        message += " If another bridge led then, name its file too."
    message += " With --since, a later period can be whole"
    return PossiblyIncompletePeriod(time_of(first), time_of(last), message)
