"""Fixtures: a stand-in host, bare or with a Docker engine of its own."""

import os
import tempfile
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from tests.host.stand_in import StandInHost, unified_cgroups
from tests.support.requirements import missing, static_busybox

_OWN_ENGINE = f"""\
rm -rf /etc/docker/key.json /opt/containerd /root/.docker
echo '{{"data-root": "/srv/docker", "log-level": "error"}}' >/etc/docker/daemon.json
systemctl enable --now docker
mkdir /srv/image
cp {static_busybox()} /srv/image/busybox
tar -C /srv/image -c . | docker import - own
docker run --detach --network none --name own own /busybox sleep 1d
"""


@pytest.fixture
def host(run_directory: Path) -> Iterator[StandInHost]:
    problems = list(missing(postgres=True))
    if not (Path("/lib/systemd/systemd").exists() and unified_cgroups()):
        problems.append("it needs systemd's files, and cgroups v2")
    if problems:
        reason = f"the stand-in host cannot run here: {'; '.join(problems)}"
        (pytest.fail if os.environ.get("CI") == "true" else pytest.skip)(reason)
    with closing(StandInHost(Path(tempfile.mkdtemp(dir=run_directory)))) as booted:
        yield booted


@pytest.fixture
def docker_host(host: StandInHost) -> StandInHost:
    """A host whose own engine has a ``daemon.json``, and runs a container."""
    host.run(_OWN_ENGINE)
    assert host.run("docker info --format '{{.CgroupDriver}}'") == "systemd"
    return host
