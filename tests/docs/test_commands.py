"""The pages' commands run as written, in page order, on the demo's servers."""

import subprocess
from pathlib import Path

import pytest

from demo.scene import Scene
from tests.docs.pages import script_of
from tests.support.lab import ROOT
from tests.support.processes import eventually

pytestmark = pytest.mark.delivery

_PRIVATE_MOUNTS = """\
mount -t tmpfs tmpfs /opt
mkdir -p "$1"/upper "$1"/work
mount -t overlay overlay -o "lowerdir=/etc,upperdir=$1/upper,workdir=$1/work" /etc
shift
exec "$@"
"""
"""Lets a page write below /opt and /etc without affecting this machine."""


_SYSTEMD = "docs/how-to/run-with-systemd.md"


def run(scene: Scene, page: str, folder: Path, *before: str, titles=()) -> str:
    """Run a page's commands, and return their stdout."""
    result = subprocess.run(
        [*before, "bash", "-c", script_of(page, *titles)],
        cwd=folder,
        env=scene.environ(),
        capture_output=True,
        text=True,
        check=False,
    )
    assert result.returncode == 0, f"{result.stdout}\n{result.stderr}"
    return result.stdout


def read(scene: Scene, service: str) -> list[str]:
    """Read the file of the example in each container of a service."""
    return scene.engine.read(service, "db_password")


def _before_init(scene: Scene) -> None:
    """Write the first value, and undo the parts of the demo's login that `init` would refuse."""
    scene.vault.write("secret", "shop/db", password="first")
    scene.vault.call("DELETE", "sys/policies/acl/swarm-bridge")
    scene.vault.put("auth/approle/role/swarm-bridge", secret_id_ttl="0s")


def test_the_tutorial(quick: Scene) -> None:
    output = run(quick, "docs/tutorial/first-rotation.md", quick.folder)
    for expected in (
        "+ db_password_v1  version 1 of secret/shop/db, value not checked",
        "~ shop_worker     add db_password_v1",
        "Plan: 1 to create, 2 to roll.\nA new version goes to one service first",
        "correct-horse\n1000:1000 400",
        "battery-staple",
        "db_password holds v2",
        "no field 'password' (FieldMissing)",
    ):
        assert expected in output
    assert read(quick, "shop_api") == ["tr0ub4dor", "tr0ub4dor"]
    assert read(quick, "shop_worker") == ["tr0ub4dor"]


@pytest.mark.acceptance
def test_the_quick_start_in_a_shell(scene: Scene, tmp_path: Path) -> None:
    _before_init(scene)
    elsewhere = (
        "unshare",
        "--mount",
        "sh",
        "-euc",
        _PRIVATE_MOUNTS,
        "elsewhere",
        str(scene.folder),
    )
    output = run(scene, _SYSTEMD, ROOT, *elsewhere, titles=["Quick start"])
    assert "Synced" in output
    assert scene.engine.references("shop_api") == {"db_password": "db_password_v2"}
    eventually(lambda: "first" not in read(scene, "shop_api"))
    assert not Path("/opt/vault-bridge").exists()


@pytest.mark.acceptance
def test_the_demo(tmp_path: Path) -> None:
    """The demo exits with 0 only if every container read every rotation."""
    result = subprocess.run(
        ["make", "demo"], cwd=ROOT, capture_output=True, text=True, check=False, timeout=800
    )
    assert result.returncode == 0, result.stdout + result.stderr
    assert "shop_api got 1 update, and never had fewer than 2 running tasks" in result.stdout
    assert "3 tasks restarted, and 3 of 3 read v2" in result.stdout
    assert "v3 failed on shop_" in result.stdout.partition("$ vault kv get")[2]
    for line in ("PostgreSQL accepts both users", "PostgreSQL has dropped", ", 0 were refused"):
        assert line in result.stdout
    for line in ("PrecheckFailed", "0 tasks were started with the typo", "1 may be revoked"):
        assert line in result.stdout
        assert line in (ROOT / "README.md").read_text()
    assert "<nil>" not in result.stdout


@pytest.mark.acceptance
def test_rotate_our_own_secret_id(scene: Scene) -> None:
    """After the quick start, the page's commands destroy the old one and the bridge works on."""
    _before_init(scene)
    elsewhere = (
        "unshare",
        "--mount",
        "sh",
        "-euc",
        _PRIVATE_MOUNTS,
        "elsewhere",
        str(scene.folder),
    )
    both = f"{script_of(_SYSTEMD, 'Quick start')}\n{script_of('docs/how-to/log-in-to-vault.md')}"
    result = subprocess.run(
        [*elsewhere, "bash", "-c", f"{both}\nvault-bridge sync"],
        cwd=ROOT,
        env=scene.environ(),
        capture_output=True,
        text=True,
        check=False,
    )
    assert result.returncode == 0, f"{result.stdout}\n{result.stderr}"
    accessors = scene.vault.call("LIST", "auth/approle/role/swarm-bridge/secret-id")["data"]["keys"]
    assert len(accessors) == 2  # the one that the scene made, and the fresh one
