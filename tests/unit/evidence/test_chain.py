"""Any tampering with a chain of records is detected, and its first wrong line is named."""

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from bridge.evidence.chain import SIGNATURE_ACT, EvidenceLine, chain_head_after, next_record, verify
from bridge.evidence.reader import RecordFilter, lines_of
from bridge.model.stored.audit_head import AuditHead
from tests.unit.evidence.chains import Record, chained

_TEXT = st.text(max_size=8)
_BODIES = st.lists(
    st.dictionaries(
        st.sampled_from(["act", "secret", "message", "at"]),
        _TEXT | st.integers(-(2**53) + 1, 2**53 - 1) | st.lists(_TEXT, max_size=2) | st.none(),
    ),
    min_size=2,
    max_size=8,
)


def lines(records: list[Record]) -> list[EvidenceLine]:
    """Return records as a file has them."""
    return list(lines_of("f", [json.dumps(record) for record in records]))


@given(_BODIES)
def test_a_chain_is_whole_however_its_fields_are_written(bodies: list[Record]) -> None:
    records, head = chained(bodies)
    turned = [dict(reversed(record.items())) for record in records]
    assert verify(lines(turned), head).faults == ()
    assert verify(lines(turned)).records == tuple(records)


@given(_BODIES, st.data())
def test_any_tampering_is_found_at_its_first_line(
    bodies: list[Record], data: st.DataObject
) -> None:
    records, head = chained(bodies)
    at = data.draw(st.integers(0, len(records) - 1))
    how = data.draw(st.sampled_from(["change", "forge", "drop", "insert", "cut"]))
    changed, wrong = list(records), at
    if how == "change":
        field = data.draw(st.sampled_from(["message", "at", "previous", "new"]))
        changed[at] = {**records[at], field: "x" * 9}
    elif how == "forge":  # the whole record, with a hash of its own
        body = {"act": "forged", "seq": at + 1, "previous": records[at]["previous"]}
        before = AuditHead(seq=at, hash=body["previous"])
        changed[at] = next_record({"act": "forged"}, before)
        wrong = min(at + 1, len(records) - 1)
    elif how == "drop":
        del changed[at]
        wrong = min(at, len(changed) - 1)
    elif how == "insert":
        before = AuditHead(seq=at, hash=records[at]["previous"])
        changed.insert(at, next_record({"act": "inserted"}, before))
        wrong = at + 1
    else:
        del changed[at:]
        wrong = at - 1
    faults = verify(lines(changed), head).faults
    assert faults
    assert faults[0].location == (f"f:{wrong + 1}" if changed else "the end")


@given(_BODIES, st.integers(1, 7))
def test_yesterday_s_file_is_found_by_the_head_alone(bodies: list[Record], days: int) -> None:
    records, head = chained(bodies)
    old = records[: -min(days, len(records) - 1)]
    assert verify(lines(old)).faults == ()
    (fault,) = verify(lines(old), head).faults
    assert "an old copy" in fault.message


@given(_BODIES)
def test_the_same_records_from_several_places_count_once(bodies: list[Record]) -> None:
    records, head = chained(bodies)
    log = [json.dumps({"event": "audit", "record": record}) for record in records]
    noise = [json.dumps({"event": "state"}), "", "text without a record"]
    shipped = [f"bridge.1.x@node | {line}" for line in log]
    verdict = verify([*lines(records[:1]), *lines_of("log", [*noise, *shipped])], head)
    assert verdict.faults == ()
    assert verdict.records == tuple(records)


def test_file_that_begins_later_verifies_only_as_partial() -> None:
    records, head = chained([{"act": str(n)} for n in range(4)])
    assert "records 1 to 2 are missing" in verify(lines(records[2:]), head).faults[0].message
    verdict = verify(lines(records[2:]), head, partial=True)
    assert verdict.faults == ()
    assert verdict.notes == ("the records before 3 were not given",)


def test_truncated_line_is_no_fault_if_its_record_follows() -> None:
    records, head = chained([{"act": str(n)} for n in range(3)])
    texts = [json.dumps(record) for record in records]
    truncated = [texts[0], texts[1][:20], *texts[1:]]
    verdict = verify(lines_of("f", truncated), head)
    assert verdict.faults == ()
    assert verdict.notes == ("f:2: no record, and left out",)
    assert verify(lines_of("f", [texts[0], texts[1][:20], texts[2]]), head).faults


def test_a_newer_record_than_the_head_is_noted() -> None:
    records, _ = chained([{"act": str(n)} for n in range(3)])
    head = chain_head_after(records[1], AuditHead())
    verdict = verify(lines(records), head)
    assert (verdict.faults, len(verdict.notes)) == ((), 1)
    assert verify(
        lines(records), chain_head_after(next_record({"act": "x"}, AuditHead()), head)
    ).faults


@pytest.mark.parametrize(("answer", "signed"), [("", 2), ("no", 0)])
def test_signatures_are_of_the_hash_before(answer: str, signed: int) -> None:
    records, head = chained([{"act": "a"}, {"act": SIGNATURE_ACT, "signature": "s"}, {"act": "b"}])
    checked: list[tuple[str, str]] = []

    def check(text: str, signature: str) -> str:
        checked.append((text, signature))
        return answer

    verdict = verify(lines(records), head, check=check)
    assert checked == [(records[0]["hash"], "s")]
    assert verdict.signed == signed
    assert bool(verdict.faults) == bool(answer)
    assert verify(lines(records), head).notes == ("1 signature was not verified",)


def test_filter_selects_by_secret_service_and_time() -> None:
    record = {"secret": "db", "service": "api", "at": "2026-11-02T00:00:00Z"}
    day = 86400.0
    at = 1793577600.0
    assert RecordFilter().matches(record)
    assert RecordFilter("db", "api", at, at + day).matches(record)
    wrong = (
        RecordFilter("x"),
        RecordFilter(service="x"),
        RecordFilter(since=at + day),
        RecordFilter(until=at),
    )
    assert not any(wanted.matches(record) for wanted in wrong)
    assert RecordFilter(service="web").matches({**record, "tasks": [{"service": "web"}]})


def test_a_head_is_read_back_and_a_damaged_one_is_none() -> None:
    head = AuditHead(seq=3, hash="a" * 64, at="t", bridge="b", signed=2, error="x", holds=True)
    assert AuditHead.read(head.write()) == head
    assert AuditHead.read("{}") is None
    assert AuditHead.read("nothing") is None


def test_a_record_whose_hash_was_removed_is_reported_and_so_is_the_next_one() -> None:
    records, head = chained([{"act": str(n)} for n in range(3)])
    del records[1]["hash"]
    log = [json.dumps({"event": "audit", "record": record}) for record in records]
    first, *more = verify(lines_of("log", log), head).faults
    assert (first.location, "was changed" in first.message) == ("log:2", True)
    assert more


def test_invalid_unicode_is_replaced_and_recorded() -> None:
    """An operator may type the reason in a terminal with another encoding."""
    records, head = chained([{"act": "asked", "asked_by": {"reason": "caf\udce9"}}, {"act": "b"}])
    assert records[0]["asked_by"] == {"reason": "caf?"}
    assert verify(lines(records), head).faults == ()


def branched(*, begins: str) -> tuple[list[Record], list[Record], AuditHead]:
    """Return one bridge's dead branch, the chain of the next bridge, and that chain's head."""
    records, head = chained([{"act": "leads", "bridge": "a"}, {"act": "mirrored", "bridge": "a"}])
    left, end = [], head
    for act in ("rolling", "converged", "good"):
        left.append(next_record({"act": act, "bridge": "a"}, end))
        end = chain_head_after(left[-1], end)
    for act in (begins, "rolling"):
        records.append(next_record({"act": act, "bridge": "b"}, head))
        head = chain_head_after(records[-1], head)
    return left, records, head


@pytest.mark.parametrize("known", [True, False])
def test_branch_of_a_killed_bridge_is_noted_and_no_fault(*, known: bool) -> None:
    left, records, head = branched(begins="leads")
    verdict = verify([*lines(left), *lines(records)], head if known else None)
    assert verdict.faults == ()
    assert [note.partition(": ")[0] for note in verdict.notes] == ["f:1", "f:2", "f:3"]
    assert "record 3 is beside the chain: the bridge on a" in verdict.notes[0]
    assert len(verdict.records) == 7


def test_inserted_record_is_not_mistaken_for_a_branch() -> None:
    left, records, head = branched(begins="mirrored")
    assert verify([*lines(left), *lines(records)], head).faults
    left, records, head = branched(begins="leads")
    changed = {**left[1], "act": "good"}
    assert verify([*lines([left[0], changed, left[2]]), *lines(records)], head).faults
    assert verify([*lines(left[1:]), *lines(records)], head).faults  # its first one is missing
    # A branch cannot excuse a cut chain: the swarm's head must be part of it.
    assert verify([*lines(left), *lines(records[:2])], head).faults


def test_the_first_bridge_may_be_killed_too() -> None:
    first, _ = chained([{"act": "leads", "bridge": "a"}, {"act": "mirrored", "bridge": "a"}])
    second, head = chained([{"act": "leads", "bridge": "b"}])
    verdict = verify([*lines(first), *lines(second)], head)
    assert (verdict.faults, len(verdict.notes)) == ((), 2)
