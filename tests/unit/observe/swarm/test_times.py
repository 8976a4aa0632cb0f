from typing import cast

from bridge.observe.swarm.read import observe_whole_swarm
from bridge.servers.swarm import Swarm
from tests.support.fakes import Clock, FakeSwarm


def test_the_start_of_an_update_equals_the_number_that_earlier_releases_stored(monkeypatch):
    """Labels name an update by this number. Division by a float gives its neighbour."""
    fake = FakeSwarm(Clock())
    fake.deploy("api", 1, "pause")
    (raw,) = fake.services()
    status = {"State": "rollback_completed", "StartedAt": "2027-01-15T08:00:58.123456863Z"}
    monkeypatch.setattr(fake, "services", lambda *_, **__: [{**raw, "UpdateStatus": status}])
    (service,) = observe_whole_swarm(cast("Swarm", fake), "default", 0.0).view.services
    assert service.update_started == 1_800_000_058_123_456_863 / 10**9
