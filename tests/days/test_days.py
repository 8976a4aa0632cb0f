"""The rows that cover all pairs of values, and the fixed random days."""

from itertools import islice

import pytest

from tests.days.accepted import ACCEPTED, BINDS_EVERY_ROW, excuses_of, unaccepted
from tests.days.cases import PRICES
from tests.days.ceilings import COUNT, SEED, exceeded
from tests.days.day import play
from tests.days.expected import assert_no_breach, marked
from tests.days.rows import Row, covering_all_pairs, drawn, pairs_in

PAIRS = covering_all_pairs()


@pytest.mark.parametrize("name", marked(map(str, PAIRS)))
def test_a_row_keeps_the_promises(name):
    record = play(Row.named(name))
    assert_no_breach(unaccepted(record), record)


@pytest.mark.timeout(1800)
def test_the_fixed_days_need_no_more_excuses_than_their_ceilings():
    excuses = {}
    for row in islice(drawn(SEED), COUNT):
        record = play(row)
        assert_no_breach(unaccepted(record), record)
        excuses[str(row)] = excuses_of(record)
    assert not exceeded(excuses), "\n".join(exceeded(excuses))


def test_the_rows_cover_all_pairs():
    covered = set().union(*map(pairs_in, PAIRS))
    for together in (False, True):
        assert all(pairs_in(row) <= covered for row in islice(drawn(1, together=together), 3000))


def test_each_row_is_found_by_its_name():
    assert [Row.named(str(row)) for row in PAIRS] == PAIRS


def test_no_false_success_and_no_useless_advice_is_accepted():
    for prices in (*(case.prices for case in ACCEPTED), *PRICES.values()):
        assert BINDS_EVERY_ROW.isdisjoint(prices)
