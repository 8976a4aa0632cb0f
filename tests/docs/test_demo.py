"""The demo reports missing requirements before it installs, and leaves a swarm unchanged."""

import io
import os
import subprocess
import sys
from contextlib import closing

import pytest
from rich.console import Console

from demo import scene
from tests.support.engines import engine_of
from tests.support.images import debian_for_the_demo, docker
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


def without(capabilities):
    return "setpriv", f"--bounding-set={capabilities}", "--inh-caps=-all"


@pytest.mark.parametrize("capabilities", ["-sys_admin", "-net_admin"])
def test_demo_in_an_ordinary_container_names_the_ways_that_work(tmp_path, capabilities):
    result = run(*without(capabilities), "make", "demo", f"VENV={tmp_path}/venv")
    assert result.returncode == 2
    assert "make demo-in-docker" in result.stderr
    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize(("ci", "code"), [("", 0), ("true", 1)])
def test_an_ordinary_container_skips_the_engines_tests_except_in_ci(ci, code):
    pytest_ = sys.executable, "-m", "pytest", "-m", "main_feature"
    result = run(*without("-sys_admin"), *pytest_, "tests/integration/test_rotation.py", CI=ci)
    assert result.returncode == code
    assert "CAP_SYS_ADMIN" in result.stdout
    assert ci or "1 of the main features" in "".join(result.stdout.splitlines()[-5:])


def test_tasks_that_do_not_start_are_named_with_their_states(tmp_path, swarm, vault, monkeypatch):
    monkeypatch.setattr(scene, "_REPORT_EVERY", 2)
    monkeypatch.setattr(scene, "_LONGEST_START", 4)
    stack, output = tmp_path / "demo.yml", io.StringIO()
    stack.write_text((ROOT / "compose/demo.yml").read_text().replace("${DEMO_NODE", "x${DEMO_NODE"))
    with (
        closing(scene.Scene(Console(file=output), stack=stack, servers=(swarm, vault))) as demo,
        pytest.raises(scene.CannotRun, match=r"shop_api.1 +Pending"),
    ):
        demo.set_up()
    assert "shop_api: 0 of 2 run" in output.getvalue()


@pytest.mark.acceptance
@pytest.mark.parametrize("fault", ["pass", "story.Story.begin = lambda _: None"])
def test_a_step_that_takes_too_long_ends_with_the_tasks_states(fault):
    hurried = "from demo import __main__, story; story.ROTATION_TIMEOUT = 0"
    result = run(sys.executable, "-c", f"{hurried}; {fault}; __main__.main()")
    assert "Traceback" not in result.stderr
    assert result.returncode == 2
    assert "CURRENT STATE" in result.stdout


@pytest.mark.acceptance
@pytest.mark.alone  # beside six other tests, its first rollout outlasts the demo's timeout
def test_demo_in_docker_leaves_the_engine_as_it_was(run_directory):
    # Engine 20.10 starts no privileged container on a machine that lacks any one capability.
    newer = engine_of("trixie", ROOT / ".engines")
    with closing(PrivateSwarm(run_directory / "laptop", newer)) as engine:
        docker(engine, "swarm", "leave", "--force")
        offline = "ENV PIP_NO_INDEX=1 PIP_FIND_LINKS=/wheels"
        base = "python:3.15-slim-bookworm"
        docker(engine, "import", "--change", offline, str(debian_for_the_demo()), base)
        result = run("make", "demo-in-docker", DOCKER_HOST=engine.host)
        print(result.stdout)
        assert result.returncode == 0, result.stderr
        assert "PRIVILEGED" in result.stdout
        assert "0 were refused" in result.stdout
        assert engine.call("GET", "/info")["Swarm"]["LocalNodeState"] == "inactive"
        assert not docker(engine, "ps", "-aq") + docker(engine, "volume", "ls", "-q")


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
