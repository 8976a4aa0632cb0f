"""The private servers run on an ordinary host, and leave it as they found it."""

from __future__ import annotations

import json
import sys
from contextlib import suppress
from dataclasses import asdict
from pathlib import Path

import pytest

from tests.host.stand_in import StandInHost, State
from tests.support.processes import eventually

pytestmark = pytest.mark.delivery

MAKE = f"make VENV={Path(sys.prefix)}"

_CLOSED_PORT = "http://127.0.0.1:9"
SHELL_OF_AN_OPERATOR = {
    "BAO_ADDR": _CLOSED_PORT,
    "VAULT_NAMESPACE": "production",
    "VAULT_CACERT": "/nowhere.pem",
    "PGHOSTADDR": "127.0.0.9",
    "PGDATABASE": "production",
    "DOCKER_TLS_VERIFY": "1",
    "DOCKER_DRIVER": "zfs",
    "http_proxy": _CLOSED_PORT,
    "HTTP_PROXY": _CLOSED_PORT,
}
"""Variables with which a private server or its client fails, if it heeds them."""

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


def assert_returns_to(host: StandInHost, before: State) -> None:
    """What a killed command leaves is removed a moment later."""
    with suppress(TimeoutError):
        eventually(lambda: host.state() == before, 60)
    after = asdict(host.state())
    changes = {part: sorted(lines ^ after[part]) for part, lines in asdict(before).items()}
    assert not any(changes.values()), json.dumps(changes, indent=1)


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
