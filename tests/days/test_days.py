"""The rows that cover all pairs of values; `make test-models` plays them."""

from itertools import islice

import pytest

from tests.days.accepted import ACCEPTED, unaccepted
from tests.days.day import play
from tests.days.rows import Row, covering_all_pairs, drawn, pairs_in

PAIRS = covering_all_pairs()


@pytest.mark.parametrize("row", PAIRS, ids=str)
def test_a_row_keeps_the_promises(row):
    record = play(row)
    assert not unaccepted(record), "\n".join(record.timeline)


def test_the_rows_cover_all_pairs():
    covered = set().union(*map(pairs_in, PAIRS))
    assert all(pairs_in(row) <= covered for row in islice(drawn(1), 3000))


def test_each_row_is_found_by_its_name():
    assert [Row.named(str(row)) for row in PAIRS] == PAIRS


def test_no_false_success_and_no_useless_advice_is_accepted():
    assert not any(case.prices.keys() & {"truth", "advice"} for case in ACCEPTED)
