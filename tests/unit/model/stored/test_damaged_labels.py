"""A damaged label counts as absent, whichever exception its content provokes."""

import pytest

from bridge.model.stored.marks import RollRecord
from bridge.model.stored.refusals import ContentVerdict


@pytest.mark.parametrize(
    ("reader", "text"),
    [(ContentVerdict, '{"source":"[]"}'), (RollRecord, '{"at":"","index":1e999}')],
)
def test_damaged_label_reads_as_none(reader, text):
    assert reader.read(text) is None
