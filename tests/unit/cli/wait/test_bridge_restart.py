"""`wait` takes a bridge's short absence for a restart, and names its error only if that lasts."""

from dataclasses import replace

import pytest

from bridge.cli.wait.follow import closing_lines, poll_until_final
from bridge.model.versions.outcome import Version
from bridge.report.vault_status.verdict import (
    InstanceDocuments,
    WaitGoal,
    WaitResult,
    WaitVerdict,
    absent_bridge_verdict,
)
from tests.unit.report.wait_scenes import BEAT

ERROR = "is the engine running?"


@pytest.mark.parametrize("state", ["Stopped", "Failing"])
@pytest.mark.parametrize(("absence", "is_named"), [(10, False), (60, True)])
def test_the_error_of_an_absent_bridge(state, absence, is_named):
    heartbeat = replace(BEAT, state=state, message=ERROR)
    pauses, lines = [], []

    def poll():
        age = sum(pauses)
        away = InstanceDocuments(
            folder="f", heartbeat=heartbeat, age=age, answered=True, index=None, secrets={}
        )
        verdict = absent_bridge_verdict(away) if age < absence else WaitVerdict(WaitResult.DONE, "")
        return {("default", ""): verdict}

    verdicts = poll_until_final(poll, 600.0, lines.append, lambda: sum(pauses), pauses.append)
    lines += closing_lines(WaitGoal("secret/db", Version(1, ""), None), verdicts)
    assert "restart" in lines[0]
    assert (ERROR in "\n".join(lines)) == is_named
