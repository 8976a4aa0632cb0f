"""The README's commands in a fresh clone, on a host that has only its own Docker engine."""

import shutil
import subprocess
import sys
import tempfile

import pytest

from tests.host.installed import postgres_packages
from tests.host.operator_shell import SHELL_OF_AN_OPERATOR, assert_returns_to
from tests.host.stand_in import StandInHost
from tests.support.lab import ROOT

pytestmark = [pytest.mark.acceptance, pytest.mark.alone, pytest.mark.timeout(3600)]

_FOR_OTHER_TARGETS = {
    "chromium",
    "debootstrap",
    "docker-registry",
    "faketime",
    "haproxy",
    "libfaketime",
    "openssh-server",
    "prometheus",
}
_OFFLINE = {"PIP_NO_INDEX": "1", "PIP_FIND_LINKS": "/srv/wheels"}


def clone(host: StandInHost) -> None:
    """Put the checkout's latest commit in ``/srv/clone``, and its wheels beside it."""
    download = ["download", "--quiet", "--no-deps", "--requirement", "requirements/dev.txt"]
    with tempfile.TemporaryDirectory() as folder:
        for command in (
            [sys.executable, "-m", "pip", *download, "--dest", f"{folder}/wheels"],
            ["git", "bundle", "create", "--quiet", f"{folder}/bundle", "HEAD"],
        ):
            subprocess.run(command, cwd=ROOT, check=True)
        shutil.copytree(folder, host.file("/srv"), dirs_exist_ok=True)
    host.file("/srv").chmod(0o755)
    host.run("git clone --quiet /srv/bundle /srv/clone; rm -rf ~/.cache")


def test_demo_and_test_pass_and_leave_the_host_as_it_was(docker_host: StandInHost) -> None:
    host = docker_host
    postgres = postgres_packages(host) | {"postgresql"}
    host.take_away(postgres | (_FOR_OTHER_TARGETS & host.packages()))
    clone(host)
    # A hook of the host's own apt starts PackageKit, and with it polkit, whoever calls apt.
    host.run("systemctl mask --now packagekit.service")
    packages, before = host.packages(), host.state()
    environ = {**SHELL_OF_AN_OPERATOR, **_OFFLINE, "CI": "true"}

    print(host.run("cd /srv/clone; make demo", **environ))
    assert host.packages() - packages <= postgres
    assert_returns_to(host, before)

    print(host.run("cd /srv/clone; make test", DOCKER_HOST="unix:///run/docker.sock", **environ))
    assert host.packages() - packages <= postgres
    assert_returns_to(host, before)


def test_quick_needs_no_system_package_and_no_root(host: StandInHost) -> None:
    engine = {"docker.io", "containerd", "runc", "iptables", "busybox-static"}
    host.take_away(postgres_packages(host) | ((engine | _FOR_OTHER_TARGETS) & host.packages()))
    clone(host)
    host.run("useradd --create-home developer; chown --recursive developer /srv/clone")
    # The command line may also come from Docker's own package, or from none.
    host.run("rm -f /usr/bin/docker /usr/local/bin/docker")

    output = host.run("cd /srv/clone; runuser --user developer make quick", **_OFFLINE)
    print(output)
    assert "Please install" not in output
