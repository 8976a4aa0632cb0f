"""An outage that began with the bridge's own update pages until it is over, and no other does."""

import pytest

from bridge.model.configuration.desired import ServiceKind, ServiceRule
from bridge.model.versions.labels import WAS_UP
from tests.support.fakes import DUD, POISON, Failing
from tests.support.one_service import OneService
from tests.support.quick_service import QuickService


def pages(scene, seconds):
    """Return for each second whether the gauge behind the alert is set."""
    samples = []
    for _ in range(seconds):
        scene.seconds_pass(1)
        samples.append(bool(scene.series("service_down_after_update")))
    return samples


def has_label(scene):
    return any(WAS_UP + scene.api in raw["Spec"]["Labels"] for raw in scene.swarm.secrets())


def down_on_both_versions(action="pause", history=5):
    """The database goes away, which only new tasks notice."""
    scene = QuickService(action=action)
    scene.swarm.history = history
    scene.swarm.sick.add("api")
    scene.vault.write("db", "p2")
    scene.seconds_pass(20)
    return scene


@pytest.mark.parametrize("action", ["pause", "rollback", "continue"])
def test_the_page_lasts_through_the_rollback_a_restart_and_further_versions(action):
    scene = down_on_both_versions(action)
    assert scene.series("service_down_after_update") == [{"secret": "db", "service": "api"}]
    samples = pages(scene, 70)
    scene.restart()
    scene.vault.write("db", "p3")
    samples += pages(scene, 40)
    assert not any(not any(samples[at : at + 2]) for at in range(len(samples) - 1))


def test_the_page_needs_no_task_history():
    scene = down_on_both_versions(history=1)
    assert all(any(pages(scene, 10)) for _ in range(9))


def test_the_page_ends_with_the_outage_and_a_later_one_does_not_page():
    scene = down_on_both_versions("rollback")
    scene.swarm.sick.clear()
    scene.seconds_pass(90)
    assert not any(pages(scene, 30))
    scene.clock.now += 600
    scene.seconds_pass(30)
    assert not has_label(scene)
    scene.swarm.rejected |= {"p1", "p2"}
    assert not any(pages(scene, 20))


def test_an_outage_from_before_the_update_does_not_page():
    scene = QuickService()
    scene.swarm.rejected |= {"p1", "p2"}
    scene.seconds_pass(10)
    scene.vault.write("db", "p2")
    for _ in range(120):
        assert pages(scene, 1) == [False]
        assert scene.series("service_state")[0]["reason"] != "RollFailed"


@pytest.mark.parametrize(("order", "value"), [("stop-first", "p2"), ("start-first", DUD)])
def test_an_update_without_an_outage_does_not_page(order, value):
    scene = QuickService(order=order)
    scene.swarm.slow.add("api")
    scene.vault.write("db", value)
    assert not any(pages(scene, 40))
    assert has_label(scene) == (value == DUD)  # no task has started since that failure


@pytest.mark.parametrize("is_worker", [False, True])
def test_the_label_goes_once_swarms_own_rollback_has_worked(is_worker):
    scene = QuickService(action="rollback")
    if is_worker:
        scene.configure_rollout(services=(ServiceRule(services="api", kind=ServiceKind.WORKER),))
        scene.swarm.workers["api"] = 20
        scene.seconds_pass(70)
    scene.vault.write("db", POISON)
    scene.until(lambda: has_label(scene))
    scene.until(lambda: not has_label(scene), seconds=75)


def test_a_slow_health_check_that_stops_the_tasks_of_a_rollback_pages():
    scene = OneService(failing=Failing.HEALTH_STOP)
    scene.swarm.runs["api"] = [10, 95]
    scene.vault.write("db", "db2")
    scene.until(lambda: scene.up == ["db2"], 20)
    scene.until(lambda: scene.up == ["db1"], 30)
    scene.until(lambda: not scene.up, 110)
    assert has_label(scene)
