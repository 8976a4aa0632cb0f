"""The report claims only facts that the records show, and their text stays text."""

import csv
import io

from hypothesis import given

from bridge.evidence.reader import RecordFilter
from bridge.evidence.report import TABLE_COLUMNS, csv_of, row_of
from tests.support.texts import QUICK, TEXT, VISIBLE_TEXT, markdown_texts
from tests.unit.evidence.audit_scenes import (
    ALICE,
    DAY,
    RECORDS,
    START,
    WITHDRAWN,
    outcomes,
    page_at,
    record,
)
from tests.unit.evidence.chains import chained
from tests.unit.evidence.record_files import jsonl, run

LIMIT = {"db": 35 * DAY}


def both_valid(records):
    rows = (line for line in page_at(records, 50).splitlines() if line.startswith("| `db@"))
    return [row.split(" | ")[5] for row in rows]


def test_the_summary_comes_first():
    summary = page_at(RECORDS, 50, LIMIT | {"key": DAY}).split("## ")[1]
    assert summary.strip().splitlines() == [
        "Summary",
        "",
        "- Evidence: whole.",
        "- Verified signatures: none.",
        "- Secrets: 2.",
        "- Rotations: 2 (1 failed, 1 good).",
        "- First versions, which are no rotations: 1.",
        "- Secrets without a good rotation: key.",
        "- Older than `max_age` in the period: db.",
        "- Without a `max_age`, or with an unknown age: key.",
    ]


def test_a_version_from_before_the_records_is_no_rotation():
    records = [*WITHDRAWN[6:12], record("unused", 1, 14), record("pruned", 1, 15)]
    assert outcomes(records) == ["good"]
    assert "35d. 1 rotation." in page_at(records, 40, LIMIT)
    assert outcomes(records[1:]) == ["good"]  # they begin in the middle of the rollout


def test_an_unrecorded_version_in_use_is_not_as_young_as_the_new_one():
    assert "in use is 1; the records do not show when" in page_at(WITHDRAWN[6:8], 11, LIMIT)
    assert "unknown age: db." in page_at(WITHDRAWN[6:7], 11, LIMIT)


def test_an_age_below_two_hours_is_in_minutes():
    page = page_at([record("mirrored", 1, 1)], 1554 / DAY)
    assert ": 26 minutes." in page
    assert "from 1 record," in page


def test_adoption_is_no_rotation():
    page = page_at([record("adopted", 1, 0), *WITHDRAWN[6:12]], 40)
    assert "- Rotations: 1 (1 good)." in page
    assert "Version 1 was adopted" in page


def test_adjacent_periods_count_each_rotation_once():
    day = START + 35 * DAY
    assert "- Rotations: 1 " in page_at(RECORDS, 50, wanted=RecordFilter(until=day))
    assert "- Rotations: 1 " in page_at(RECORDS, 50, wanted=RecordFilter(since=day))


def test_a_failed_version_was_valid_only_where_a_service_worked_on_it():
    periods = ["-", "-", "2026-12-11T00:00:00Z to 2026-12-11T12:00:00Z (12.0 hours)"]
    assert both_valid(RECORDS) == periods
    assert both_valid([*RECORDS[:6], *RECORDS[7:]]) == periods  # replaced without a rollback
    partly = [*WITHDRAWN[:10], record("set_aside", 2, 13, service="web")]
    assert both_valid(partly)[1] == "on some services: from 2026-11-11T00:00:00Z on"


@QUICK
@given(VISIBLE_TEXT.filter(bool))
def test_markdown(text):
    by = {"kind": "operator", "name": text, "command": text, "reason": text}
    named = {"secret": text, "rotation": text}
    mirrored = record("mirrored", 1, 0, asked_by=by, **named)
    failed = record("set_aside", 1, 0, service=text, message=text, **named)
    assert set(markdown_texts(page_at([mirrored, failed], 1))) >= {
        ("h2", text),
        ("table", text),
        ("table", f"{text} by {text}: {text}"),
        ("ul", f"2026-11-01T00:00:00Z {text} on {text}: {text} (not ended yet)"),
    }


@QUICK
@given(TEXT.map("a{}".format))
def test_csv(text):
    (row,) = csv.DictReader(io.StringIO(csv_of([{"message": text}]), newline=""))
    assert row["message"] == text


def test_the_table():
    by = ALICE | {"reason": ":key: \x1b[2J\nWhole"}
    records, _ = chained([record("asked", 1, 0, asked_by=by)])
    assert run("-", stdin=jsonl(records)).stdout.endswith(r":key: \x1b[2J\nWhole" + "\n")


def test_the_table_shows_an_act_that_was_not_done_as_such():
    done = record("mirrored", 2, 20)
    assert "mirrored" in row_of(done, TABLE_COLUMNS)
    assert "mirrored (refused)" in row_of(done | {"outcome": "refused"}, TABLE_COLUMNS)
