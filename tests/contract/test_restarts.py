"""The bridge's assumptions about ended tasks after an engine's restart."""

from contextlib import closing

import pytest

from bridge.model.text.times import parse_nanoseconds
from tests.contract.sides import InMemory, RealSwarm, is_finished
from tests.support.fakes import HASTY, LATE

pytestmark = pytest.mark.delivery


@pytest.fixture(params=["fake", "real"])
def side(request):
    real = request.param == "real"
    with closing(RealSwarm(request.getfixturevalue("own_swarm")) if real else InMemory()) as swarm:
        yield swarm


def test_a_restart_rewrites_when_tasks_ended_but_not_how(side):
    for content in (LATE, HASTY, "one", "two"):
        side.secret(content)
    side.deploy_exiting("crashed", LATE, {"Condition": "none"})
    side.deploy_exiting("finished", HASTY, {"Condition": "none"})
    side.roll(side.deploy("replaced", "one", 1), "two")

    def ended():
        return {task["ID"]: task for task in side.client.tasks() if is_finished(task)}

    def end_of(task):
        return parse_nanoseconds(task["Status"]["Timestamp"])

    side.until(lambda: len(ended()) == 3)
    before = ended()
    states = {task["Status"]["State"] for task in before.values()}
    assert states == {"failed", "complete", "shutdown"}
    last_end = max(map(end_of, before.values()))

    side.restart_engine()

    side.until(lambda: all(end_of(ended()[task_id]) > last_end for task_id in before))
    for task_id, former in before.items():
        task = ended()[task_id]
        assert parse_nanoseconds(task["UpdatedAt"]) > parse_nanoseconds(former["UpdatedAt"])
        assert task["CreatedAt"] == former["CreatedAt"]
        assert task["Status"] | {"Timestamp": ""} == former["Status"] | {"Timestamp": ""}
