"""A condition selects the lease that the table, the page and the metrics show."""

import pytest

from bridge.model.cycle.conditions import Condition, LeaseCondition
from bridge.model.reasons import Reason, State


@pytest.mark.parametrize(
    ("running", "leased", "expected"),
    [(1, (1, 2), 1), (None, (1, 2), 2), (1, (2,), None), (None, (), None)],
    ids=["running", "no task", "running one expired", "no lease"],
)
def test_running_lease_is_the_newest_only_if_no_task_has_a_version(running, leased, expected):
    leases = {
        number: LeaseCondition(
            version=number, lease_expires_at=None, custody_expires_at=None, max_expiry=None, next=""
        )
        for number in leased
    }
    condition = Condition(
        name="db",
        state=State.SYNCED,
        reason=Reason.UP_TO_DATE,
        message="",
        vault_version=2,
        running_version=running,
        leases=tuple(leases.values()),
    )
    assert condition.running_lease == leases.get(expected)
