"""The last commit is built and installed on a manager that has Docker, but no Python or `make`."""

import os
import re
import subprocess
import sys

import pytest

from bridge import __version__
from tests.docs.pages import instead, sections
from tests.docs.stack_site import DEPLOY, EXAMPLE, IMAGE, INIT, INSTALL, site
from tests.support.images import debian, docker, wheels
from tests.support.lab import ROOT
from tests.support.processes import Server
from tests.support.requirements import missing

__all__ = ["site"]  # a fixture

pytestmark = [pytest.mark.delivery, pytest.mark.acceptance, pytest.mark.timeout(1800)]

_URL = "git://127.0.0.1/clone"
_INDEX = "http://127.0.0.1:8000"


@pytest.fixture(params=["classic", "BuildKit"])
def bare(site, request):
    """A site with a plain clone, the base and no image of the bridge. It reaches no registry."""
    if problems := missing(registry=True):
        pytest.skip("; ".join(problems))
    site = site(1)
    site.manager.environ["DOCKER_BUILDKIT"] = str(int(request.param == "BuildKit"))
    if request.param == "BuildKit" and "buildx" not in site.sh("docker --help"):
        pytest.skip("install docker-buildx")
    docker(site.swarm, "image", "rm", IMAGE)
    docker(site.swarm, "import", str(debian()), "python:3.15-slim")
    subprocess.run(["git", "clone", "--quiet", ROOT, site.manager.home / "clone"], check=True)
    site.sh("git -C clone checkout --quiet -B main")
    for name in ("python", "python3", "python3.15", "make"):
        (site.manager.home / "tools" / name).symlink_to("/bin/false")
    return site


def test_the_readme_installs_from_a_clone(bare):
    bare.manager.environ["WHEELS"] = str(wheels())
    bare.sh(EXAMPLE + "cd clone\n" + instead(INIT, {INSTALL: "sh image/install.sh"}))
    bare.sh(f"{DEPLOY}\nvault-bridge sync db_password\ndocker secret inspect db_password_v1")
    commit = bare.sh("git -C clone rev-parse HEAD").strip()
    assert bare.sh("vault-bridge --version").split()[2:5] == [__version__, "Revision", commit[:8]]
    labels = bare.swarm.call("GET", f"/images/{IMAGE}/json")["Config"]["Labels"]
    assert labels["org.opencontainers.image.revision"] == commit


def test_docker_builds_the_locked_versions_from_a_git_url(bare):
    home = bare.manager.home
    for wheel in wheels().iterdir():
        folder = home / "index" / wheel.name.partition("-")[0].lower().replace("_", "-")
        folder.mkdir(parents=True)
        (folder / wheel.name).symlink_to(wheel)
    in_network = ("nsenter", f"--target={bare.nodes.namespace('m1')}", "--net")
    # `git daemon` would leave its child running when it is killed.
    git_daemon = bare.sh("git --exec-path").strip() + "/git-daemon"
    for command, is_up in (
        (
            f"{sys.executable} -m http.server --bind 127.0.0.1 --directory {home}/index",
            "exec 3<>/dev/tcp/127.0.0.1/8000",
        ),
        (
            f"{git_daemon} --listen=127.0.0.1 --export-all --base-path={home}",
            f"git ls-remote {_URL}",
        ),
    ):
        server = Server([*in_network, *command.split()], home / "log", {"PATH": os.defpath})
        bare.exit_stack.callback(server.kill)
        bare.sh(f"timeout 60 bash -c 'until ({is_up}) >/dev/null 2>&1; do sleep 1; done'")

    section = sections("docs/reference/stack.md")["Install without a clone"]
    ((build, branch),) = re.findall(r"(?m)^\$ (docker build .*) https://\S+#(\w+)$", section)
    bare.sh(f"{build} --network host --build-arg PIP_INDEX_URL={_INDEX} {_URL}#{branch}")

    run = f"docker run --rm --network none --entrypoint python {IMAGE}"
    assert __version__ in bare.sh(f"{run} -m bridge --version")
    lists = "from importlib.metadata import *; [print(d.name, d.version) for d in distributions()]"
    installed = dict(line.split() for line in bare.sh(f"{run} -c '{lists}'").splitlines())
    assert installed.pop("vault-swarm-bridge") == __version__
    locked = (ROOT / "requirements/run.txt").read_text()
    assert "hvac" in installed
    for name, version in installed.items():
        assert f"{name.lower().replace('_', '-')}=={version} " in locked
