"""Image pins, confined engines, stale folders, and the launcher's exit codes."""

import os
import signal
import subprocess
from unittest.mock import Mock

import pytest

from bridge.sidecar.checks import EngineSecurityOptions
from bridge.sidecar.deployment import DeployOrigin
from bridge.sidecar.engine import OperatorEngine
from bridge.sidecar.launcher import Launcher


@pytest.mark.parametrize(
    ("digest", "published", "expected"),
    [
        ("sha256:pushed", (), "ops/b:1@sha256:pushed"),
        ("sha256:id", (), "ops/b:1"),
        ("sha256:id", ("ops/b:1@sha256:former",), "ops/b:1"),
        ("sha256:id", ("ops/b:1@sha256:id",), "ops/b:1@sha256:id"),
    ],
)
def test_only_what_a_registry_has_is_pinned(digest, published, expected):
    image = {"Id": "sha256:id", "RepoDigests": ["other/b@sha256:other", f"ops/b@{digest}"]}
    assert (
        OperatorEngine(Mock(inspect_image=lambda _: image)).image_with_digest("ops/b:1", published)
        == expected
    )


def test_each_confinement_has_its_remedy():
    def of(*options):
        return EngineSecurityOptions.of(
            {"SecurityOptions": options, "DockerRootDir": "/docker/1000.2000"}
        )

    assert of("name=seccomp,profile=default") == EngineSecurityOptions()
    assert of("name=userns") == EngineSecurityOptions((1000, 2000))
    assert "`chown 1000 '/my socket'`" in of("name=userns").socket_denied_message("/my socket")
    assert "SELinux" in of("name=selinux").socket_denied_message("/s")
    assert "chown" not in of("name=selinux").socket_denied_message("/s")


@pytest.mark.parametrize(
    ("files", "folder", "base", "stale"),
    [
        ("old", "m2:/etc", "old", True),
        ("edited", "m2:/etc", "old", True),
        ("edited", "m2:/etc", "", True),  # copied before the first deploy
        ("edited", "m2:/etc", "deployed", False),
        ("deployed", "m2:/etc", "old", False),
        ("edited", "m1:/etc", "", False),
    ],
)
def test_a_copy_is_stale_unless_it_knows_the_deployed_files(files, folder, base, stale):
    deployed = DeployOrigin.of({"Spec": {"Labels": DeployOrigin("deployed", "m1:/etc").labels()}})
    assert DeployOrigin(files, folder).would_undo_deployed_edit(deployed, base) == stale


def start(folder, cases, *words):
    """Start the launcher with a `docker` that has these cases for its first argument."""
    launcher = Launcher(folder / "bridge.yaml", folder / "bridge.yml", "bridge", "ops/b:1")
    launcher.file.write_text(launcher.text())
    docker = folder / "docker"
    docker.write_text(f"#!/bin/sh\ncase $1 in {cases} ;; esac\n")
    docker.chmod(0o755)
    environ = {"PATH": f"{folder}:{os.defpath}", "DOCKER_HOST": f"unix://{docker}"}
    pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    return subprocess.Popen(["sh", launcher.file, *words], env=environ, text=True, **pipes)


@pytest.mark.parametrize("command", ["status", "wait", "deploy"])
@pytest.mark.parametrize(
    ("cases", "code", "message"),
    [
        ("run) exit 5", 5, ""),
        ("run) exit 125", 4, "did not start"),
        ("run) exit 125 ;; image | pull) exit 1", 4, "deploy --image"),
        ("run) exit 127", 2, "not a vault-bridge image"),
        ("run) exit 137", 1, "killed"),
        ("*) exit 1", 4, "does not answer"),
    ],
)
def test_the_launcher_exits_with_documented_codes(tmp_path, command, cases, code, message):
    with start(tmp_path, cases, command) as launcher:
        assert message in launcher.stdout.read()
    assert launcher.returncode == code


@pytest.mark.parametrize(("command", "its_code", "code"), [("wait", 3, 3), ("deploy", 0, 1)])
def test_a_signal_reaches_the_command(tmp_path, command, its_code, code):
    cases = f"run) trap 'kill $!; exit {its_code}' TERM; sleep 60 & echo started; wait"
    with start(tmp_path, cases, command) as launcher:
        assert launcher.stdout.readline() == "started\n"
        launcher.send_signal(signal.SIGTERM)
    assert launcher.returncode == code
