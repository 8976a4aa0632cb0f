"""The private servers run on an ordinary host, and leave it as they found it."""

import sys

import pytest

from tests.host.operator_shell import MAKE, SHELL_OF_AN_OPERATOR, assert_returns_to
from tests.host.stand_in import StandInHost

pytestmark = pytest.mark.delivery

_IN_THE_PLAYGROUND = """\
#!/bin/sh -e
vault kv put secret/shop/db password=first
psql --command 'SELECT 1'
docker exec $(docker ps --quiet --filter name=shop_worker) true
echo "engine: $(docker info --format '{{.CgroupDriver}} [{{.HTTPProxy}}]')"
"""

_KILLED_WITH_TWO_NODES = """\
import os, signal
from tests.support.nodes import MultiNodeSwarm
from tests.support.processes import RunDirectory

directory = RunDirectory()
nodes = MultiNodeSwarm(directory.path / "nodes", managers=1, workers=1)
manager = nodes.engine("m1")
manager.create_service("everywhere", replicas=None)
manager.wait_running("everywhere", 2)
os.kill(os.getpid(), signal.SIGKILL)
"""


def test_the_hosts_own_engine_notices_nothing(docker_host: StandInHost) -> None:
    host = docker_host
    host.write("/srv/session", _IN_THE_PLAYGROUND, 0o755)
    host.write("/srv/nodes.py", _KILLED_WITH_TWO_NODES)
    before = host.state()

    output = host.run(f"{MAKE} playground", SHELL="/srv/session", **SHELL_OF_AN_OPERATOR)
    assert "engine: cgroupfs []" in output
    assert_returns_to(host, before)

    host.run(f"{sys.executable} /srv/nodes.py", code=137, PYTHONPATH=".", **SHELL_OF_AN_OPERATOR)
    assert_returns_to(host, before)
    # A private engine on the host's containerd would have left its image there.
    assert host.run("ctr namespaces list --quiet") == "moby"


def test_the_demo_stops_with_the_error_of_a_server_that_cannot_start(host: StandInHost) -> None:
    errors = {"containerd": "containerd is broken", "dockerd": "dockerd is broken", "runc": "runc"}
    for program, error in errors.items():
        broken = f"/usr/local/sbin/{program}"
        host.write(broken, f"#!/bin/sh\necho {program} is broken >&2\nexit 1\n", 0o755)
        output = host.run(f"timeout 200 {MAKE} demo", code=2)
        assert error in output
        assert "Traceback" not in output
        host.file(broken).unlink()
