"""The line ``unused`` comes a cycle after its label, and a restart in between does not lose it."""

import json

from tests.support.one_service import OneService


def test_the_next_process_logs_a_recent_label_and_no_old_one():
    day = OneService(bake=10.0)

    def logged():
        lines = map(json.loads, day.said.getvalue().splitlines())
        return [line["version"] for line in lines if line["event"] == "unused"]

    day.vault.write("db", "second")
    day.until(lambda: any(version.unused for version in day.look().versions), 60)
    assert logged() == []
    day.restart()
    day.seconds_pass(3)
    assert logged() == [1]

    for _ in range(600):
        day.tick()
    day.restart()
    day.seconds_pass(3)
    assert logged() == [1]
