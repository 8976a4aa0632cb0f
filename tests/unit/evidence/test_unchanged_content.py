"""A version with unchanged content is no rotation, in records, report, notifications and page."""

import csv

from bridge.evidence.records import RecordAuthor, records_of_outcome
from bridge.evidence.report import TABLE_COLUMNS, csv_of, row_of
from bridge.model.cycle.actions import Annotate
from bridge.model.cycle.memory import Outcome, Result
from bridge.model.reasons import Reason
from bridge.model.stored.content_dates import ContentDates
from bridge.model.versions.labels import CONTENT
from bridge.report.notifications.problems import _one_off_event
from bridge.report.page.rotations import rotations_of
from tests.support.builders import NOW, created, document, secret_of, world_of
from tests.unit.decide.files_shop import Shop
from tests.unit.decide.rollout.rollout_scenes import GOOD
from tests.unit.evidence.audit_scenes import DAY, outcomes, page_at, record

FIRST = "2026-10-31T00:00:00Z"
UNCHANGED = {"content_created": FIRST, "unchanged": True}


def rotation(version, day, **content):
    former = {"former": version - 1} if version > 1 else {}
    return [
        record("mirrored", version, day, **content),
        record("rolling", version, day, service="api", **former),
        record("converged", version, day, service="api"),
        record("good", version, day),
    ]


PATCHED = [*rotation(1, 0), *rotation(2, 20, **UNCHANGED)]


def test_a_patch_is_marked_and_not_counted_and_the_content_goes_on_aging():
    page = page_at(PATCHED, 40, {"db": 30 * DAY})
    assert f"| unchanged since {FIRST} |" in page
    assert "- Rotations: 0." in page
    assert "- Versions without a new value, which are no rotations: 1." in page
    assert "- Older than `max_age` in the period: db." in page
    assert f"is 2, with content of {FIRST}: 41.0 days, **longer" in page


def test_next_rotation_shows_the_full_age_of_the_replaced_content():
    page = page_at([*PATCHED, *rotation(3, 40)], 41, {"db": 30 * DAY})
    (row,) = (line for line in page.splitlines() if line.startswith("| `db@3"))
    assert "| 41.0 days, **longer than the policy** |" in row
    assert row.endswith("| good |")


MOVED = [*rotation(1, 10), record("content_dated", 1, 10, content_created=FIRST)]


def test_the_age_of_a_moved_value_is_unknown_until_the_least_age_is_too_high():
    page = page_at(MOVED, 20, {"db": 30 * DAY})
    assert "with an unknown age: db." in page
    assert f"since {FIRST} or earlier: at least 21.0 days." in page
    assert "- Older than `max_age` in the period: db." in page_at(MOVED, 35, {"db": 30 * DAY})


def test_the_successor_of_a_moved_value_has_a_known_age():
    page = page_at([*MOVED, *rotation(2, 20)], 25, {"db": 30 * DAY})
    assert "| at least 21.0 days |" in page
    assert "or earlier" not in page


def test_a_period_with_only_a_patch_has_no_good_rotation():
    page = page_at(rotation(2, 20, **UNCHANGED), 21, {"db": 30 * DAY})
    assert "- Secrets without a good rotation: db." in page


def test_a_later_record_corrects_those_of_an_earlier_release():
    records = [*rotation(1, 0), *rotation(2, 20)]
    assert "- Rotations: 1 (1 good)." in page_at(records, 40, {"db": 30 * DAY})
    records.append(record("content_dated", 2, 30, **UNCHANGED))
    page = page_at(records, 40, {"db": 30 * DAY})
    assert "- Rotations: 0." in page
    assert "- Older than `max_age` in the period: db." in page


def test_csv_and_table_mark_the_record():
    mirrored = record("mirrored", 2, 20, **UNCHANGED)
    (row,) = csv.DictReader(csv_of([mirrored]).splitlines())
    assert (row["act"], row["content_created"], row["unchanged"]) == ("mirrored", FIRST, "true")
    assert "mirrored (unchanged)" in row_of(mirrored, TABLE_COLUMNS)


def second_version_is_good(*, unchanged):
    dates = ContentDates({"": created(1)}, unchanged=True)
    labels = {CONTENT: dates.write()} if unchanged else {}
    world = world_of(document(2), [secret_of(1, labels=GOOD), secret_of(2, labels=labels)], [])
    note = Annotate.for_version(
        world.swarm.version_by_id["id-db_v2"], reason=Reason.CONVERGED, why="", put=GOOD
    )
    return Outcome(note, Result.DONE), world


def test_the_record_good_dates_the_content_too():
    outcome, world = second_version_is_good(unchanged=True)
    (body,) = records_of_outcome(outcome, RecordAuthor("default", "host"), world, NOW)
    assert (body["act"], body["content_created"], body["unchanged"]) == ("good", created(1), True)


def test_only_new_content_is_notified_as_rotated():
    assert _one_off_event(*second_version_is_good(unchanged=False), "default") is not None
    assert _one_off_event(*second_version_is_good(unchanged=True), "default") is None


def test_the_page_marks_the_version():
    _, world = second_version_is_good(unchanged=True)
    rotations = rotations_of(world.swarm.versions_of("default", "db"), {})
    versions = [each.version for each in rotations]
    assert [(v.name.number, v.content_dates.unchanged) for v in versions] == [(2, True), (1, False)]


def test_the_page_names_the_unchanged_one_of_several_files():
    shop = Shop("password", "user")
    shop.write()
    shop.write(user="u2")
    newest, _ = rotations_of(shop.look().versions_of("default", "db"), {})
    dates = newest.version.content_dates
    assert (dates.unchanged, dates.oldest) == (True, "password")


def test_a_value_that_returns_is_no_rotation_but_not_called_unchanged():
    """The name of the first of two database users comes back with every second password."""
    returning = [*rotation(3, 30, **UNCHANGED), *rotation(4, 35, **UNCHANGED)]
    records = [*rotation(1, 0), *rotation(2, 20), *returning]
    assert outcomes(records)[2:] == [f"back to content of {FIRST}", f"unchanged since {FIRST}"]
    assert "1 rotation, and 2 versions without a new value." in page_at(records, 40)
