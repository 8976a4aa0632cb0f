"""Whether a bridge may act, depending on the answers of the leader's lease."""

from __future__ import annotations

from typing import cast

import pytest

from bridge.errors import Cancelled, SwarmUnreachable
from bridge.leader.lease import Lead, Lease


class _Lease:
    """A lease whose answers are given."""

    def __init__(self, *answers: bool | Exception) -> None:
        self._answers = iter(answers)
        self.other = None
        self.takeovers = 0

    def hold(self) -> bool:
        answer = next(self._answers)
        if isinstance(answer, Exception):
            raise answer
        return answer

    renew = hold


def _lead(*answers: bool | Exception, stopping: bool = False) -> Lead:
    return Lead(cast("Lease", _Lease(*answers)), lambda: stopping)


def test_leadership_begins_once() -> None:
    lead = _lead(False, True, True)
    assert not lead.take()
    assert not lead.begun
    assert lead.take()
    assert lead.begun
    assert lead.take()
    assert not lead.begun


@pytest.mark.parametrize("lost", [False, SwarmUnreachable("no answer"), Cancelled("lapsed")])
def test_leadership_lost_during_a_read_stays_lost_until_retaken(
    lost: bool | Exception,
) -> None:
    lead = _lead(True, lost, True)
    lead.take()
    assert not lead.keep()
    assert not lead.keep()  # without asking again
    assert lead.take()
    assert lead.begun


def test_standby_has_no_leadership_to_lose() -> None:
    lead = _lead(False)
    lead.take()
    assert lead.keep()


def test_stop_is_not_treated_as_lost_leadership() -> None:
    lead = _lead(True, Cancelled("stop"), stopping=True)
    lead.take()
    with pytest.raises(Cancelled):
        lead.keep()


@pytest.mark.parametrize("answer", [True, False])
def test_the_fence_is_the_answer_of_a_write(answer: bool) -> None:
    assert _lead(answer).fence() == answer
    assert not _lead(SwarmUnreachable("no answer")).fence()
