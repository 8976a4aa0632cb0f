"""The rows that each stand for one rule; `make test` plays them."""

import pytest

from tests.days.accepted import unaccepted
from tests.days.cases import CASES, WITH_EXCEPTIONS
from tests.days.day import play
from tests.days.judge import breaches
from tests.days.rows import Row


@pytest.mark.parametrize("name", CASES.values())
def test_a_case_keeps_the_promises(name):
    row = Row.named(name)
    record = play(row, checks_reuse=True)
    # Only these cases need an exception, so that none can hide a fault in the others.
    is_exception = row.neighbour == "broken" or (row.value, row.event) == ("wrong", "deploys")
    is_exception |= row.faults >= 3
    is_exception |= (row.value, row.event) == ("revoked", "release")
    broken = unaccepted(record) if is_exception else breaches(record)
    assert not broken, "\n".join(record.timeline)


@pytest.mark.parametrize("name", WITH_EXCEPTIONS.values())
def test_a_case_costs_no_more_than_is_accepted(name):
    record = play(Row.named(name), checks_reuse=True)
    assert not unaccepted(record), "\n".join(record.timeline)
