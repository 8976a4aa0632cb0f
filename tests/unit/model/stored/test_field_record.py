"""The label with a version's fields opens as it was written, and counts as absent if damaged."""

import pytest

from bridge.model.stored.content_dates import FieldRecord
from bridge.model.stored.replaced import ReplacedVersion

OLD, NEW = "2026-01-01T00:00:00Z", "2026-06-01T00:00:00Z"
RECORD = FieldRecord(
    dates={"key": NEW, "password": OLD, "user": OLD},
    unread=("kye",),
    files={"key": ("key",), "dsn": ("password", "user")},
    former=ReplacedVersion("id", "db_v1", 1),
    replaced={"key": OLD},
    added=("kye",),
)


def test_it_opens_as_it_was_written():
    assert FieldRecord.read(RECORD.write()) == RECORD
    assert RECORD.unchanged == ("password", "user")


@pytest.mark.parametrize(
    "text", ["", "[]", '{"dates": {"a": 1}}', '{"dates": {}, "files": {"f": ["a"]}}']
)
def test_a_damaged_label_counts_as_absent(text):
    assert FieldRecord.read(text) is None


@pytest.mark.parametrize(
    ("ageless", "counted", "is_rotation"),
    [((), {"key", "password"}, True), (("key",), {"password"}, False)],
)
def test_only_a_field_that_ages_makes_a_rotation(ageless, counted, is_rotation):
    assert RECORD.fields_that_age(ageless) == counted
    assert RECORD.is_rotation(NEW, ageless, ()) == is_rotation
