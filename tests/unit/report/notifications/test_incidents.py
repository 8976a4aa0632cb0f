"""Each incident that the manual's filter for pagers opens is closed again."""

from dataclasses import replace

import pytest

from bridge.model.configuration.notification import Topic
from bridge.model.cycle.memory import Outcome, Result
from bridge.model.reasons import Reason, ReasonFamily, State
from tests.support.builders import second_generation_action
from tests.unit.report.notifications.routing_scenes import (
    EVERYTHING,
    FINE,
    Watched,
    condition,
    held,
)

PAGER = replace(EVERYTHING, events=(Topic.FAILED, Topic.LEASE_DANGER, Topic.RECOVERED))
LOSS = [
    Outcome(
        second_generation_action(Reason.LEASE_VANISHED, "the lease of db_v1 is gone"), Result.DONE
    )
]
REPLACING = replace(FINE, conditions=(condition(state=State.ROLLING, has_lost_credential=True),))


def paged(messages):
    return [message.event for message in messages if message.for_pagers]


@pytest.mark.parametrize("reason", [r for r in Reason if r.family == ReasonFamily.LEASE])
def test_a_hold_that_pages_is_closed(reason):
    pager = Watched(PAGER)
    assert paged(pager.after(1, held(reason, "db"))) == [Topic.LEASE_DANGER]
    assert paged(pager.after(2, FINE)) == [Topic.RECOVERED]


@pytest.mark.parametrize("meanwhile", [State.ROLLING, State.HELD])
def test_a_vanished_lease_is_closed_once_it_is_replaced(meanwhile):
    pager = Watched(PAGER)
    assert paged(pager.after(1, REPLACING, outcomes=LOSS)) == [Topic.LEASE_DANGER]
    assert not pager.after(
        2, replace(FINE, conditions=(condition(state=meanwhile, has_lost_credential=True),))
    )
    assert paged(pager.after(3, FINE)) == [Topic.RECOVERED]
    assert not pager.after(4, FINE)


def test_a_loss_that_waited_for_min_interval_is_closed_too():
    pager = Watched(PAGER)
    for second in (1, 10):
        pager.after(second, REPLACING, outcomes=LOSS)
        pager.after(second + 1, FINE)
    assert paged(pager.after(400, FINE)) == [Topic.LEASE_DANGER]
    assert paged(pager.after(401, FINE)) == [Topic.RECOVERED]


def test_the_next_leader_closes_the_loss_that_it_inherits():
    pager = Watched(PAGER, begun=False)
    assert not pager.after(1, REPLACING)
    assert not pager.after(2, REPLACING)
    assert paged(pager.after(3, FINE)) == [Topic.RECOVERED]
