"""Two instances share one Vault: setting up the second leaves the rights of the first alone."""

import os
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from tests.docs.pages import bash, tools
from tests.support.forks import ForkCommand
from tests.support.lab import FORKS
from tests.support.vault import VaultServer

FIRST = """\
vault:
  address: http://localhost
  auth: {method: approle, role_id_file: r, secret_id_file: s}
  custody: {}
secrets:
  dsn: {database: {mount: database, role: shop}, format: json, services: {}}
"""
SECOND = f"instance: pipeline\n{FIRST.replace('role: shop', 'role: other')}"
_PLACES = (
    *("sys/policies/acl/swarm-bridge", "sys/policies/acl/swarm-bridge-custody"),
    *("auth/token/roles/swarm-bridge", "auth/approle/role/swarm-bridge"),
)


@pytest.fixture
def vault(tmp_path: Path) -> Iterator[VaultServer]:
    """A Vault of its own, with the first bridge's policies and roles."""
    command = ForkCommand(FORKS, Path(tools(tmp_path).partition(":")[0]) / "vault-bridge")
    with closing(command), closing(VaultServer(tmp_path / "vault")) as server:
        server.start()
        _set_up(server, tmp_path, FIRST)
        yield server


def _set_up(vault: VaultServer, folder: Path, text: str, more: str = "", code: int = 0) -> str:
    """Save the script and run it, as the pages say; return its output."""
    (folder / "bridge.yaml").write_text(text)
    access = {"VAULT_ADDR": vault.address, "VAULT_TOKEN": vault.token}
    environ = {**os.environ, **access, "PATH": tools(folder)}
    environ["DOCKER_HOST"] = f"unix://{folder}/none.sock"
    write = "vault-bridge -c bridge.yaml policy --commands > setup.sh"
    return bash(f"set -e; {write}; sh setup.sh {more} 2>&1", folder, environ, code)


def _rights(vault: VaultServer) -> dict[str, Any]:
    """Return the policies and roles that give the first bridge its rights."""
    stored = {path: vault.get(path) for path in _PLACES}
    return {
        path: {key: value for key, value in fields.items() if key not in {"modified", "version"}}
        for path, fields in stored.items()
    }


def test_no_instance_takes_the_rights_of_another(vault: VaultServer, tmp_path: Path) -> None:
    """The cases share one Vault, since each command of a script costs as much as a container."""
    before = _rights(vault)

    # An instance may keep the default names with `vault.policy`.
    kept = FIRST.replace("vault:\n", "instance: berlin\nvault:\n  policy: swarm-bridge\n")
    _set_up(vault, tmp_path, kept)
    assert _rights(vault) == before

    # This one is a copy that names the first one's token role.
    copied = SECOND.replace("custody: {}", "custody: {token_role: swarm-bridge}")
    output = _set_up(vault, tmp_path, copied, code=3)
    assert "auth/token/roles/swarm-bridge is there" in output
    assert "swarm-bridge-custody" in output
    assert _rights(vault) == before
    assert "swarm-bridge-pipeline-bridge" not in vault.get("sys/policies/acl?list=true")["keys"]

    _set_up(vault, tmp_path, SECOND)
    _set_up(vault, tmp_path, SECOND)  # as one does after each change
    assert _rights(vault) == before
    role = vault.get("auth/approle/role/swarm-bridge-pipeline-bridge")
    assert role["token_policies"] == ["swarm-bridge-pipeline-bridge"]

    _set_up(vault, tmp_path, copied, "--force")
    assert _rights(vault) != before
