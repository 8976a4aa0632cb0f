"""A `stop-first` update soon after a typo has no task for a moment, and is no outage."""

import pytest

from tests.support.fakes import cluster
from tests.support.quick_service import QuickService


def _api(scene):
    return scene.db.services[0]


@pytest.fixture(params=["pause", "rollback"])
def scene(request, monkeypatch):
    """A service that has recovered from ``p2``, and whose task with ``p3`` is starting."""
    scene = QuickService(action=request.param)
    scene.swarm.rejected.add("p2")
    scene.vault.write("db", "p2")
    scene.until(lambda: _api(scene).version == 2)
    scene.until(lambda: _api(scene).version == 1)
    scene.seconds_pass(20)
    monkeypatch.setattr(cluster, "SLOW_START", 1000)
    scene.swarm.slow.add("api")
    scene.vault.write("db", "p3")
    scene.until(lambda: (_api(scene).version, _api(scene).tasks) == (3, (0, 1)))
    return scene


def test_the_start_gets_its_usual_time_and_no_more(scene):
    for _ in range(5):
        assert _api(scene).failure is None
        scene.seconds_pass(1)
    scene.until(lambda: _api(scene).failure)


def test_another_typo_is_a_failure_at_once(scene):
    scene.swarm.rejected.add("p3")
    scene.swarm.slow.clear()
    scene.until(lambda: _api(scene).failure, seconds=4)
