"""The tests' own engine: after a crash, one test's clean-up passes, and the next gets a new one."""

import pytest
import requests

from tests.contract.sides import RealSwarm
from tests.support.swarm import PrivateSwarm


def test_a_crashed_engine_is_replaced(swarm, run_directory):
    engine = PrivateSwarm(run_directory / "crashing")
    try:
        with pytest.raises(requests.ConnectionError), engine.cleaning_up():
            raise requests.ConnectionError  # an engine that runs excuses nothing
        side = RealSwarm(engine)
        side.secret("one")
        engine.kill()
        side.close()
        assert engine.crash()

        engine.start_anew()

        assert not engine.crash()
        assert engine.secret_names() == set()
        engine.create_service("api", replicas=1)
        engine.wait_running("api", 1)
    finally:
        engine.close()
