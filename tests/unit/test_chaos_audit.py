"""The chaos run's judgement of the auditor's report passes a true one, and fails false ones."""

import pytest

from bridge.model.text.times import timestamp
from tests.chaos.audit import Survivor, false_report
from tests.chaos.record import Kill, Outage, Record, Use
from tests.unit.evidence.audit_scenes import DAY, START, page_at, record
from tests.unit.evidence.chains import chained
from tests.unit.evidence.record_files import jsonl
from tests.unit.evidence.record_files import run as evidence
from tests.unit.evidence.validity_scenes import FAILED, REVOKED, ROTATED

ENDED = record("credential_ended", 1, 15)
TRUE = [*ROTATED, REVOKED, FAILED | {"message": "Vault cannot revoke it"}]
THERE = Survivor("db", 1, START + 14 * DAY, is_gone=False)
GONE = Survivor("db", 1, START + 14 * DAY, is_gone=True)


def _run(*logins: tuple[float, str]) -> Record:
    """Return a run in which two versions have worked, with further logins by day."""
    days = [(1, "one"), (10.5, "two"), (10.7, "one"), (14, "two"), (30, "two"), *logins]
    uses = [Use(START + day * DAY, "task", "db", credential, "ok") for day, credential in days]
    written = {number: (START, name) for number, name in enumerate(("one", "two", "three"), 1)}
    return Record(start=START, uses=uses, written={"db": written})


def _messages(run: Record, page: str, survivor: Survivor | None = None) -> str:
    return "\n".join(violation.message for violation in false_report(run, page, survivor))


def test_a_true_report_passes() -> None:
    assert not _messages(_run((14, "one")), page_at(TRUE, 40), THERE)
    assert not _messages(_run((14, "one")), page_at([*TRUE, ENDED], 40), GONE)


def test_an_overlap_that_ends_with_the_request_to_revoke_fails() -> None:
    page = page_at([*ROTATED, record("credential_ended", 1, 12)], 40)
    messages = _messages(_run((14, "one")), page, THERE)
    for words in ("outside every period", "says otherwise", "called good", "no failure is listed"):
        assert words in messages


def test_a_former_version_between_a_rollback_and_a_retry_is_no_overlap() -> None:
    assert not _messages(_run((20, "one")), page_at([*TRUE, ENDED], 40))


def test_an_overlap_that_never_ends_fails() -> None:
    assert "says otherwise" in _messages(_run(), page_at(TRUE, 40), GONE)


@pytest.mark.parametrize(
    ("true", "false", "words"),
    [("Rotations: 1", "Rotations: 2", "count"), ("Evidence: whole", "Evidence: no", "whole")],
)
def test_a_false_summary_fails(true: str, false: str, words: str) -> None:
    assert words in _messages(_run(), page_at(ROTATED, 40).replace(true, false))


def test_only_a_loss_that_happened_excuses_a_report_that_is_not_whole() -> None:
    at = START + 35 * DAY
    records, _ = chained([*ROTATED, {"act": "leads", "at": timestamp(at), "state_lost": True}])
    page = evidence("-", "--report", stdin=jsonl(records)).stdout
    faulty = evidence("-", "--report", stdin=jsonl(records[1:])).stdout
    run = _run()
    run.state_losses.append(Outage(at - DAY, at - DAY + 5))
    assert "whole" in _messages(run, page)
    run.state_losses.append(Outage(at - 2, at + 5))
    assert "whole" not in _messages(run, page)
    assert "whole" in _messages(run, faulty)


def test_a_missing_rotation_and_a_bad_value_that_is_called_good_fail() -> None:
    run = _run((31, "three"))
    run.kills["two"] = Kill(START, "db")
    messages = _messages(run, page_at(ROTATED, 40))
    assert "version 3, which has no row" in messages
    assert "version 2 never worked" in messages
