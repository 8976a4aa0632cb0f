"""Whether a bridge may act, depending on the answers of the leader's lease."""

from typing import cast

import pytest

from bridge.errors import Cancelled, SwarmUnreachable
from bridge.leader.lease import LeaderLease, Leadership


class _Lease:
    """A lease whose answers are given."""

    def __init__(self, *answers: bool | Exception) -> None:
        self._answers = iter(answers)
        self.other_holder = None
        self.takeovers = 0

    def take_or_renew_if_due(self) -> bool:
        answer = next(self._answers)
        if isinstance(answer, Exception):
            raise answer
        return answer

    renew = take_or_renew_if_due


def _lead(*answers: bool | Exception, stopping: bool = False) -> Leadership:
    return Leadership(cast("LeaderLease", _Lease(*answers)), lambda: stopping)


def test_leadership_begins_once() -> None:
    lead = _lead(False, True, True)
    assert not lead.take_or_keep()
    assert not lead.just_took_over
    assert lead.take_or_keep()
    assert lead.just_took_over
    assert lead.take_or_keep()
    assert not lead.just_took_over


@pytest.mark.parametrize("lost", [False, SwarmUnreachable("no answer"), Cancelled("lapsed")])
def test_leadership_lost_during_a_read_stays_lost_until_retaken(
    lost: bool | Exception,
) -> None:
    lead = _lead(True, lost, True)
    lead.take_or_keep()
    assert not lead.renew_if_due()
    assert not lead.renew_if_due()  # without asking again
    assert lead.take_or_keep()
    assert lead.just_took_over


def test_standby_has_no_leadership_to_lose() -> None:
    lead = _lead(False)
    lead.take_or_keep()
    assert lead.renew_if_due()


def test_stop_is_not_treated_as_lost_leadership() -> None:
    lead = _lead(True, Cancelled("stop"), stopping=True)
    lead.take_or_keep()
    with pytest.raises(Cancelled):
        lead.renew_if_due()


@pytest.mark.parametrize("answer", [True, False])
def test_the_fence_is_the_answer_of_a_write(answer: bool) -> None:
    assert _lead(answer).renew_before_irreversible_write() == answer
    assert not _lead(SwarmUnreachable("no answer")).renew_before_irreversible_write()
