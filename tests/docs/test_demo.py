"""The demo reports missing requirements before it installs, and leaves a swarm unchanged."""

import os
import subprocess
from contextlib import closing

import pytest

from tests.support.lab import ROOT
from tests.support.processes import Server
from tests.support.requirements import missing
from tests.support.swarm import IMAGE, PrivateSwarm

pytestmark = pytest.mark.delivery


def run(*command, **environ):
    environ = {**os.environ, **environ}
    return subprocess.run(
        command, cwd=ROOT, env=environ, capture_output=True, text=True, check=False
    )


@pytest.mark.parametrize("host", ["", "unix://{}/none.sock"])
def test_demo_without_root_or_an_engine_suggests_both_and_installs_nothing(tmp_path, host):
    command = (
        "unshare",
        "--map-user=1000",
        "--map-group=1000",
        "make",
        "demo",
        f"VENV={tmp_path}/venv",
    )
    result = run(*command, DOCKER_HOST=host.format(tmp_path))
    assert result.returncode == 2
    assert "sudo make demo" in result.stderr
    assert "DOCKER_HOST" in result.stderr
    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize("host", ["", "unix://{}/none.sock"])
def test_demo_on_macos_suggests_only_a_linux_machine(tmp_path, host):
    uname = tmp_path / "uname"
    uname.write_text("#!/bin/sh\necho Darwin\n")
    uname.chmod(0o755)
    path = f"{tmp_path}:{os.environ['PATH']}"
    result = run("sh", "demo/requirements.sh", PATH=path, DOCKER_HOST=host.format(tmp_path))
    assert result.returncode == 2
    assert "virtual machine" in result.stderr
    assert "DOCKER_HOST" not in result.stderr


@pytest.mark.acceptance
def test_demo_on_a_pulled_image_leaves_nothing_behind(run_directory):
    assert not missing(registry=True)
    folder, image = run_directory / "demo", "127.0.0.1:5000/busybox"
    with closing(PrivateSwarm(folder)) as swarm:
        environ = {"DOCKER_HOST": swarm.host, "DEMO_IMAGE": image}
        result = run("make", "demo", **environ)
        assert "DEMO_IMAGE=" in result.stdout
        assert "Traceback" not in result.stderr

        settings = folder / "registry.yml"
        settings.write_text("{version: 0.1, storage: inmemory, http: {addr: '127.0.0.1:5000'}}")
        serve = [*swarm.in_own_network(), "docker-registry", "serve", str(settings)]
        registry = Server(serve, folder / "registry.log", {"PATH": os.environ["PATH"]})
        try:
            run("docker", "tag", IMAGE, image, **environ)
            registry.wait_until(lambda: not run("docker", "push", image, **environ).returncode)
            run("docker", "rmi", IMAGE, image, **environ)
            result = run("make", "demo", **environ)
        finally:
            registry.kill()
        print(result.stdout)
        assert result.returncode == 0, result.stderr
        for kind in ("images/json", "services", "secrets", "configs"):
            assert swarm.call("GET", f"/{kind}") == []
