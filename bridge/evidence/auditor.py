"""Writes the evidence: records to the log and to a file, and the head of the chain to the swarm.

Each action's record is linked to the chain and written to the log and the file before the next
action begins. The head is written to the state config once in each cycle that has actions.

A leader knows the chain's end for as long as it leads, and stores it again if the swarm loses it. A
new leader that finds the head lost or out of date cannot know whether others have written more. It
goes on from the last record that it has, and says so in its ``leads``.
"""

from collections import deque
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from math import inf

from bridge.errors import BridgeError
from bridge.evidence.append_only import AppendOnlyFile
from bridge.evidence.chain import (
    SIGNATURE_ACT,
    Record,
    canonical_json,
    chain_head_after,
    hash_of,
    next_record,
)
from bridge.evidence.drift import DriftRecorder
from bridge.evidence.forks import STATE_LOST, spans_several_cycles, time_of
from bridge.evidence.records import (
    RecordAuthor,
    RecordBody,
    failed_revocation_record,
    leases_failing_revocation,
    new_request_records,
    records_of_outcome,
    with_test_of_successor,
)
from bridge.model.configuration.settings import AuditSettings
from bridge.model.cycle.conditions import Condition, Hold
from bridge.model.cycle.memory import Outcome
from bridge.model.cycle.plan import Plan, has_writes_besides_renewals, only_keeps_credentials_valid
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason
from bridge.model.reporting.events import Event
from bridge.model.stored.audit_head import AUDIT, AuditHead
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import parse_seconds
from bridge.runtime.logs import Log
from bridge.servers.vault.transit import Transit

MAX_PENDING_RECORDS = 10_000
"""Most records that wait for a full disk; beyond that, the oldest are only in the log."""

MAX_REMEMBERED_HEADS = 100
"""Most heads that are remembered as possibly written to the swarm by this bridge."""

WRITE_RETRY_SECONDS = 5.0
"""Seconds before another attempt to write a record to the file."""


SIGN_RETRY = 60.0
"""Seconds before a failed signing request to Vault is retried.

The cycle waits for the answer, for up to 10 s if Vault hangs.
"""

_TAIL_IS_LOST = "the state config was lost or is out of date, so the chain's end is not known"


@dataclass(slots=True)
class PendingEvidence:
    """The chain's state that only this process knows; the next auditor inherits it on a reload.

    Attributes:
        instance: The instance that the chain belongs to.
        head: Number and hash of the last record; None if there is none.
        lines: Records that wait for the disk.
        offered: Hashes of the heads that this process may have written to the swarm.
        error: The error that keeps records from being written; empty if there is none.
    """

    instance: str = ""
    head: AuditHead | None = None
    lines: deque[bytes] = field(default_factory=lambda: deque(maxlen=MAX_PENDING_RECORDS))
    offered: deque[str] = field(default_factory=lambda: deque(maxlen=MAX_REMEMBERED_HEADS))
    error: str = ""


class Auditor:
    """Appends records to the chain, and tracks its head and the records not yet written.

    Args:
        settings: None if no evidence is configured; then the auditor does nothing.
        write_head: Writes labels of the state config. Raises ``SwarmError``.
        signer: Signs with ``settings.transit``.
        log: A structlog logger.
        clock: Seconds since the epoch.
        pending_evidence: The state that the previous auditor left.
    """

    def __init__(
        self,
        settings: AuditSettings | None,
        author: RecordAuthor,
        *,
        write_head: Callable[[dict[str, str]], object],
        signer: Transit | None,
        log: Log,
        clock: Callable[[], float],
        pending_evidence: PendingEvidence | None = None,
    ) -> None:
        self._settings = settings
        self._author = author
        self._write_head = write_head
        self._signer = signer
        self._log = log
        self._clock = clock
        self._drift = DriftRecorder(author, clock)
        self._file = AppendOnlyFile(settings.file) if settings and settings.file else None
        self._head: AuditHead | None = None
        self._written: AuditHead | None = None
        self._pending_evidence = pending_evidence or PendingEvidence()
        if self._pending_evidence.instance != author.instance:
            self._pending_evidence.instance, self._pending_evidence.head = author.instance, None
            self._pending_evidence.offered.clear()
        self._introduced = self._held = False
        self._is_tail_lost = False
        self._world: World | None = None
        self._conditions: dict[object, Condition] = {}
        self._unsigned_since: float | None = None
        self._signing_failed = ""
        self._sign_from = -inf
        self._stuck_ids: set[str] = set()

    @property
    def blocking_reason(self) -> str:
        """The reason why no action may begin; empty if actions may begin."""
        holds = self._settings is not None and self._settings.hold
        return self._pending_evidence.error if holds else ""

    @property
    def must_stop_cycle(self) -> bool:
        """Whether the cycle must stop, since a record could not be written after ``begin_cycle``.

        If records could not be written before ``begin_cycle`` either, only renewals run, and they
        continue.
        """
        return bool(self.blocking_reason) and not self._held

    def reset_to_swarm_head(self) -> None:
        """Continue from the head in the swarm, since another bridge may have led in between."""
        self._head = self._written = self._world = None
        self._introduced = False
        self._drift = DriftRecorder(self._author, self._clock)

    def begin_cycle(self, world: World, plan: Plan) -> Plan:
        """Start a cycle with ``observe``; return the part of the plan that may be carried out."""
        self.observe(world)
        if self._settings is None:
            return plan
        if has_writes_besides_renewals(plan):
            self._conditions = {condition.name: condition for condition in plan.conditions}
            self._record_leadership()
        # Record each failing revocation once.
        self._stuck_ids.intersection_update(world.swarm.version_by_id)
        for version, message in leases_failing_revocation(plan, world, self._clock()):
            if version.id not in self._stuck_ids:
                self._stuck_ids.add(version.id)
                self._append_to_hash_chain(
                    failed_revocation_record(self._author, version, message, self._clock())
                )
        self._held = bool(self.blocking_reason)
        if self._held:
            return plan_while_evidence_is_unwritable(plan, self.blocking_reason, self._clock())
        return plan

    def observe(self, world: World) -> None:
        """Record operators' requests, and others' changes, since the previous observation."""
        former, self._world = self._world, world
        if self._settings is None:
            return
        if self._head is None:
            self._resume_hash_chain(world.swarm)
        self._flush()
        since = self._head.at if self._head else ""
        before = former.swarm if former else None
        for body in new_request_records(self._author, before, world.swarm, self._clock(), since):
            self._append_to_hash_chain(body)
        for body in self._drift.changes_by_others(before, world.swarm, since):
            self._append_to_hash_chain(body)
        if self._is_tail_lost:
            # even if idle: the head that this cycle stores would hide the loss
            self._record_leadership()

    def record_outcome(self, outcome: Outcome) -> None:
        """Record an action's outcome, before the next action begins."""
        if self._settings is None or self._world is None or self._head is None:
            return
        self._drift.note_own_rollout(outcome)
        for body in records_of_outcome(outcome, self._author, self._world, self._clock()):
            condition = self._conditions.get(body.get("secret"))
            self._append_to_hash_chain(with_test_of_successor(body, condition))

    def finish_cycle(self) -> None:
        """Finish a cycle: sign the chain if that is due, and write a changed head to the swarm."""
        if self._settings is None:
            self._clear_evidence_errors_in_swarm()
        if self._head is None or self._world is None:
            return
        self._sign_hash_chain_if_due()
        head = replace(
            self._head, error=self._pending_evidence.error, holds=bool(self.blocking_reason)
        )
        stored = self._world.swarm.audit or AuditHead()
        is_stored = head == self._written and parse_seconds(stored.at) >= parse_seconds(head.at)
        if is_stored or not self._world.swarm.has_state or not (head.seq or head.error):
            return
        # The write may land even if its answer is lost.
        self._pending_evidence.offered.append(head.hash)
        with suppress(BridgeError):  # the next cycle writes it
            self._write_head({AUDIT: head.write()})
            self._written = head

    def _clear_evidence_errors_in_swarm(self) -> None:
        """Lift the hold for unwritable evidence, and the mark of a loss, if none is configured."""
        head = self._world.swarm.audit if self._world else None
        if head is not None and (head.error or head.lost):
            with suppress(BridgeError):
                self._write_head({AUDIT: replace(head, error="", holds=False, lost=False).write()})

    # --- the chain -------------------------------------------------------------------------------

    def _resume_hash_chain(self, swarm: SwarmView) -> None:
        """Continue the chain from the head in the swarm, or from the file if that is ahead."""
        self._written = swarm.audit
        swarm_head = swarm.audit or AuditHead()
        own_head = self._pending_evidence.head
        self._is_tail_lost = swarm_head.lost or swarm.has_lost_state_config(self._author.instance)
        # If the swarm's head is one of ours, no other bridge has recorded anything since, and our
        # records after it still count. Otherwise the swarm's head wins, unless it is lost.
        keeps_own = self._is_tail_lost or swarm_head.hash in self._pending_evidence.offered
        if own_head is None or not keeps_own:
            own_head = swarm_head
        self._pending_evidence.offered.append(swarm_head.hash)
        self._head = replace(own_head, error="", holds=False, lost=False)
        if self._file:
            tail = self._file.tail()
            self._is_tail_lost |= _is_chain_head_in_swarm_outdated(
                swarm_head, tail, self._author.instance
            )
            if tail or not self._file.has_unreadable_rotation:
                self._reconcile_chain_head_with_file(
                    tail, self._head, waited=bool(swarm_head.error)
                )
        self._pending_evidence.head = self._head

    def _reconcile_chain_head_with_file(
        self, tail: Sequence[Record], head: AuditHead, *, waited: bool
    ) -> None:
        """Continue from the file's last record if that is ahead of a head; report a gap.

        Args:
            tail: The records at the end of the file, the last one first.
            waited: Whether the previous bridge could not write to its file when it wrote the head.
        """
        if self._pending_evidence.lines:
            return  # the file is behind, and gets the rest as soon as it can be written
        ours = head.bridge == self._author.bridge
        if not tail:
            if head.seq and ours:
                self._log_missing_records(0, head, waited=waited)
            return
        last = tail[0]
        try:
            seq = int(last["seq"])
            intact = hash_of(last) == last["hash"] and last.get("instance") == self._author.instance
        except KeyError, ValueError, TypeError:
            return
        if intact and self._is_tail_lost and time_of(last) >= parse_seconds(head.at):
            # the latest record that it has
            self._head = chain_head_after(last, replace(head, signed=0))
        elif intact and seq > head.seq and not _file_ends_on_abandoned_chain_branch(tail, head):
            # the bridge was killed before writing the head
            self._head = chain_head_after(last, head)
        elif seq < head.seq and ours:
            self._log_missing_records(seq, head, waited=waited)

    def _log_missing_records(self, seq: int, head: AuditHead, *, waited: bool) -> None:
        cause = "its end was cut, or it is an old copy"
        if not seq:
            cause = "it is another file than before, or its records were removed"
        if waited:
            cause = "the rest waited for its disk when the bridge exited, and is in the log alone"
        self._log.error(
            Event.AUDIT_GAP,
            message=f"the audit file ends with record {seq}, and this bridge has written"
            f" {head.seq}: {cause}",
        )

    def _record_leadership(self) -> None:
        """Begin this bridge's part of the chain, before its first record."""
        if not self._introduced:
            self._introduced = True
            loss = {STATE_LOST: True, "message": _TAIL_IS_LOST} if self._is_tail_lost else {}
            self._append_to_hash_chain(self._author.body(self._clock(), str(Event.LEADS), **loss))

    def _append_to_hash_chain(self, body: RecordBody) -> None:
        self._record_leadership()
        assert self._head  # noqa: S101 - it is known before anything is recorded
        record = next_record(body, self._head)
        self._head = self._pending_evidence.head = chain_head_after(record, self._head)
        if self._unsigned_since is None:
            self._unsigned_since = self._clock()
        self._log.info(Event.AUDIT, record=record)
        if self._file:
            self._pending_evidence.lines.append(canonical_json(record))
            self._flush()

    def _flush(self) -> None:
        """Write the records that wait for the disk, in order."""
        try:
            while self._file and self._pending_evidence.lines:
                self._file.append(self._pending_evidence.lines[0])
                self._pending_evidence.lines.popleft()
        except OSError as error:
            assert self._settings  # noqa: S101 - it has a file
            cause = error.strerror or type(error).__name__
            effect = "nothing is begun until they can" if self._settings.hold else "rotations go on"
            message = f"records cannot be written to {self._settings.file} ({cause}); {effect}"
            if message != self._pending_evidence.error:
                self._pending_evidence.error = message
                self._log.error(Event.AUDIT_UNWRITABLE, message=message)
            return
        if self._pending_evidence.error:
            self._pending_evidence.error = ""
            self._log.info(Event.AUDIT_WRITABLE)

    # --- signatures ------------------------------------------------------------------------------

    def _sign_hash_chain_if_due(self) -> None:
        """Have Vault sign the chain if enough records, or enough time, have passed."""
        transit = self._settings.transit if self._settings else None
        if (
            transit is None
            or self._signer is None
            or self._head is None
            or self._head.seq == self._head.signed
        ):
            self._unsigned_since = None
            return
        now = self._clock()
        # Cap at now, in case the clock was set back.
        since = self._unsigned_since = min(self._unsigned_since or now, now)
        unsigned = self._head.seq - self._head.signed
        if unsigned < transit.every and now < since + transit.interval:
            return
        self._sign_from = min(self._sign_from, now + SIGN_RETRY)
        if now < self._sign_from:
            return
        self._record_leadership()
        try:
            signature = self._signer.sign(transit, self._head.hash)
        except BridgeError as error:
            self._sign_from = self._clock() + SIGN_RETRY
            if str(error) != self._signing_failed:
                self._signing_failed = str(error)
                self._log.warning(Event.AUDIT_UNSIGNED, message=str(error))
            return
        self._signing_failed = ""
        key = f"{transit.mount}/{transit.key}"
        body = self._author.body(self._clock(), SIGNATURE_ACT, key=key, signature=signature)
        self._append_to_hash_chain(body)
        self._unsigned_since = None


def _is_chain_head_in_swarm_outdated(
    head: AuditHead, tail: Sequence[Record], instance: str
) -> bool:
    """Return whether a file shows that the swarm once had a later head, as before a restore.

    Args:
        tail: The records at the end of the file, the last one first.
    """
    later: list[Record] = []
    for record in tail:
        if record.get("instance") != instance:
            continue
        seq = record.get("seq")
        if not isinstance(seq, int) or seq <= head.seq or time_of(record) < parse_seconds(head.at):
            break
        later.append(record)
    numbers = {record["seq"] for record in later}
    # The other bridge that wrote the missing numbers has passed them on through the swarm.
    skips_numbers = bool(numbers) and len(numbers) < max(numbers) - head.seq
    # If the file does not reach back to the head, it may only have been rotated since.
    if skips_numbers and (len(later) < len(tail) or later[-1].get("act") == Event.LEADS):
        return True
    return spans_several_cycles(reversed(later))


def _file_ends_on_abandoned_chain_branch(tail: Sequence[Record], head: AuditHead) -> bool:
    """Return whether a file ends on a dead branch, from which no other bridge continued.

    The bridge that wrote them was killed before it wrote their head, and another one has led since.

    Args:
        tail: The records at the end of the file, the last one first.
    """
    expected_hash = tail[0]["hash"]
    for record in tail:
        if record.get("hash") == expected_hash:
            expected_hash = record.get("previous")
            if record.get("seq") == head.seq + 1:
                return bool(expected_hash != head.hash)
    # after a loss, older records may have higher numbers
    return time_of(tail[0]) < parse_seconds(head.at)


def plan_while_evidence_is_unwritable(plan: Plan, message: str, now: float) -> Plan:
    """Reduce a plan to the chains that keep leases alive, for while no record can be written."""
    renewals = tuple(chain for chain in plan.chains if only_keeps_credentials_valid(chain))
    hold = Hold(secret="", reason=Reason.AUDIT_UNWRITABLE, message=message)
    already_held = any(h.reason == hold.reason for h in plan.holds)
    wake = min(inf if plan.wake_at is None else plan.wake_at, now + WRITE_RETRY_SECONDS)
    return replace(
        plan,
        chains=renewals,
        holds=plan.holds if already_held else (*plan.holds, hold),
        wake_at=wake,
    )
