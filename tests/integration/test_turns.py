"""Services that are rolled one after the other."""

import pytest

from bridge.model.text.times import parse_seconds
from bridge.model.versions.labels import GOOD
from tests.support.lab import Lab
from tests.support.processes import eventually


@pytest.mark.parametrize("action", ["rollback", "continue"])
def test_next_service_starts_as_soon_as_the_engine_completes(lab: Lab, action: str) -> None:
    """Monitor is not awaited twice: the engine has already watched the tasks that long."""
    lab.settings(rollout={"bake": "1h", "max_in_flight": 1, "start_with_one": False})
    lab.secret("db", {"first": {"target": "db"}, "second": {"target": "db"}})
    update = {"FailureAction": action, "Order": "stop-first", "Monitor": 10_000_000_000}
    for service in ("first", "second"):
        lab.service(service, replicas=1, update=update)
    lab.rotate("db")

    def state(service: str) -> str | None:
        status = lab.swarm.service(lab.name(service)).get("UpdateStatus") or {}
        return status.get("State")

    with lab.loop() as loop:
        loop.step(vault=True)
        loop.step()
        eventually(lambda: state("first") == "updating")
        step = loop.step()
        assert state("second") is None
        assert [hold.reason for hold in step.plan.holds] == ["WaitingForTurn"]
        eventually(lambda: state("first") == "completed")
        loop.step()
        assert lab.swarm.references(lab.name("second")) == {"db": lab.name("db_v1")}


@pytest.mark.delivery
def test_the_bake_overlaps_the_monitor(lab: Lab) -> None:
    lab.settings(rollout={"bake": "12s"})
    lab.secret("db", {"api": {"target": "db"}})
    lab.service("api", replicas=1, update={"Monitor": 12 * 10**9})
    lab.rotate("db")
    lab.start().wait_for("good", docker_secret=lab.name("db_v1"))
    update = lab.swarm.service(lab.name("api"))["UpdateStatus"]
    good = lab.swarm.secret(lab.name("db_v1"))["Spec"]["Labels"][GOOD]
    waited = parse_seconds(good) - parse_seconds(update["CompletedAt"])
    assert -1 < waited < 11, "the label has whole seconds, and a second bake would take 12"
