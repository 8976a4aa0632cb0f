"""The default timeout of `wait` does not end a rollout that advances."""

import pytest

from bridge.cli.wait.follow import poll_until_final
from bridge.report.vault_status.verdict import WaitResult, WaitVerdict


@pytest.mark.parametrize(
    ("is_default", "advances", "result"),
    [
        (True, True, WaitResult.DONE),
        (True, False, WaitResult.ROLLING),
        (False, True, WaitResult.ROLLING),
    ],
)
def test_a_proof_of_two_minutes_and_a_timeout_of_one(is_default, advances, result):
    pauses = []

    def poll():
        state = WaitResult.DONE if sum(pauses) > 120 else WaitResult.ROLLING
        return {("default", "db"): WaitVerdict(state, "", is_advancing=advances)}

    verdicts = poll_until_final(
        poll, 60.0, print, lambda: sum(pauses), pauses.append, outlasts_rollouts=is_default
    )
    assert verdicts["default", "db"].result == result
