"""``wait`` polls more often for a moment when the next verdict is near."""

import pytest

from bridge.cli.wait.follow import PERIOD, SHORT_FOR, SHORT_PERIOD, poll_until_final
from bridge.report.vault_status.verdict import WaitResult, WaitVerdict


def test_an_answer_that_does_not_come_is_polled_at_the_usual_pace():
    slept = []
    verdicts = {("", ""): WaitVerdict(WaitResult.UNCONFIRMED, "no answer yet", is_imminent=True)}
    poll_until_final(
        lambda: verdicts, SHORT_FOR + 3 * PERIOD, lambda _: None, lambda: sum(slept), slept.append
    )
    assert slept == [SHORT_PERIOD] * int(SHORT_FOR / SHORT_PERIOD) + [PERIOD] * 3


@pytest.mark.parametrize("result", [WaitResult.FAILED, WaitResult.HELD])
def test_the_last_verdict_is_left_to_the_conclusion(result):
    shown, slept = [], []

    def poll():
        return {
            ("", ""): WaitVerdict(result, "last")
            if slept
            else WaitVerdict(WaitResult.UNCONFIRMED, "first")
        }

    verdicts = poll_until_final(poll, 60, shown.append, lambda: sum(slept), slept.append)
    assert (shown, verdicts["", ""].message) == (["first"], "last")
