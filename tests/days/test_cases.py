"""The rows that each stand for one rule, and those of the faults that are not mended yet."""

import pytest

from tests.days.accepted import unaccepted
from tests.days.cases import CASES, NAMED, WITH_EXCEPTIONS
from tests.days.day import Day, play
from tests.days.expected import FAULTS, assert_no_breach, marked
from tests.days.judge import breaches
from tests.days.rows import Row
from tests.days.shown import Sidecar

FOUND = [name for fault in FAULTS for name in fault.rows if Row.named(name) not in NAMED]


@pytest.mark.parametrize("name", marked(CASES.values()))
def test_a_case_keeps_the_promises(name):
    row = Row.named(name)
    record = play(row, checks_reuse=True)
    # Only these cases need an exception, so that none can hide a fault in the others.
    is_exception = row.neighbour == "broken" or (row.value, row.event) == ("wrong", "deploys")
    is_exception |= row.faults >= 3
    is_exception |= (row.value, row.event) == ("revoked", "release")
    broken = unaccepted(record)
    if not is_exception:
        # The one exception for the alert hides nothing else.
        broken += [each for each in breaches(record) if each.promise != "quiet"]
    assert_no_breach(broken, record)


@pytest.mark.parametrize("name", marked(WITH_EXCEPTIONS.values()))
def test_a_case_costs_no_more_than_is_accepted(name):
    record = play(Row.named(name), checks_reuse=True)
    assert_no_breach(unaccepted(record), record)


@pytest.mark.parametrize("name", marked(FOUND))
def test_a_found_row_keeps_the_promises(name):
    record = play(Row.named(name))
    assert_no_breach(unaccepted(record), record)


def test_a_failed_restart_of_a_single_slot_holds_no_new_password():
    row = Row.named(WITH_EXCEPTIONS["a failed restart holds no new password"])
    record = play(row, has_races=False)
    assert_no_breach(unaccepted(record), record)


_BOTH_REVOKED = Row.named(
    "monitor-180s,slow-start,one-probe,pool,revoked,second-key-revoked,deploys,after-100s,redeploys"
)


def test_the_advice_ends_a_day_on_which_deploys_cut_each_try_short():
    record = play(_BOTH_REVOKED)
    assert_no_breach(unaccepted(record), record)


def test_two_versions_that_fail_in_turn_are_also_tried_together():
    day = Day(_BOTH_REVOKED, Sidecar(_BOTH_REVOKED, checks_reuse=False), str(_BOTH_REVOKED))
    day.run_until(1500)
    day.agenda.clear()  # the deploys stop
    day.run_until(day.at + 3600)
    assert day.record.ended_at is not None


def test_the_judge_finds_a_split_pair(monkeypatch):
    monkeypatch.setattr("bridge.decide.versions.pairs.split_pairs", lambda *_: ())
    assert "a pair" in {breach.promise for breach in breaches(_day_until("late-key", 5))}


def _day_until(name, second):
    row = Row.named(name)
    day = Day(row, Sidecar(row, checks_reuse=True))
    while day.at < second:
        day.pass_second()
    return day.record


def _reached(record):
    return {update.service for update in record.updates}


def test_a_value_that_all_reject_reaches_one_service():
    assert _reached(_day_until("wrong,many", 60)) == {"api"}


def test_a_value_that_only_the_first_tolerates_reaches_five_more_and_is_taken_back():
    record = _day_until("wrong,tolerant", 60)
    assert _reached(record) == record.seconds.keys() - {"web6"}
    assert all(seconds[-1].works for seconds in record.seconds.values())
    assert all(code for _, _, code in record.waits)
