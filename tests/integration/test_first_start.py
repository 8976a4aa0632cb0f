"""The first start: `init` creates what a bridge needs, and the bridge awaits what is missing."""

import stat
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from tests.support.lab import Lab
from tests.support.processes import eventually
from tests.support.swarm import Engine
from tests.support.vault import VaultServer


@pytest.fixture
def new(tmp_path: Path, swarm: Engine) -> Iterator[Lab]:
    """A lab with its own Vault, since policy names are global in a Vault."""
    with closing(VaultServer(tmp_path / "vault")) as server:
        server.start()
        with closing(Lab(tmp_path, swarm, server)) as lab:
            (tmp_path / "new").mkdir()
            yield lab


def _config(lab: Lab) -> Path:
    return lab.folder / "new/bridge.yaml"


def _init(lab: Lab, *more: str, code: int = 0) -> str:
    """Run `init --apply`, and return its stderr."""
    where = ("--address", lab.vault.address, "--docker-host", lab.swarm.host)
    admin = ("--apply", "--admin-token-file", str(lab.token_file))
    secret = ("--mount", lab.mount, "--instance", lab.name("bridge"))
    arguments = ("init", "-c", str(_config(lab)), *where, *admin, *secret, *more)
    return lab.run(*arguments, code=code).stderr


def _name(lab: Lab) -> str:
    """Return the name of the instance's policy and roles."""
    return f"swarm-bridge-{lab.name('bridge')}"


def _role(lab: Lab) -> str:
    return f"auth/approle/role/{_name(lab)}"


def _secret_ids(lab: Lab) -> list[str]:
    return list(lab.vault.call("LIST", f"{_role(lab)}/secret-id")["data"]["keys"])


def test_configuration_from_init_mirrors_and_rolls(new: Lab) -> None:
    lab = new
    lab.service("api", replicas=1)
    value = lab.rotate("db")
    options = ("--run-as", "machine", "--secret", f"{lab.name('db')}=db:password@{lab.name('api')}")
    output = _init(lab, *options)
    assert f"Vault: sys/policies/acl/{_name(lab)}: new" in output
    assert f"Vault: {_role(lab)}: written" in output
    for name in ("role_id", "secret_id"):
        file = lab.folder / "new" / name
        assert stat.S_IMODE(file.stat().st_mode) == 0o600
        lab.canaries.append(file.read_text())
    role = lab.vault.get(_role(lab))
    assert role["token_no_default_policy"]
    assert (role["token_type"], role["token_policies"]) == ("service", [_name(lab)])

    again = _init(lab, *options)  # I5: nothing changed, so nothing happens
    assert ": new" not in again
    assert ": written" not in again
    assert len(_secret_ids(lab)) == 1

    written = _config(lab).read_text()
    _config(lab).write_text(written.replace("#   bake: 30s", "  bake: 1s"))
    lab.cli("sync", "-c", str(_config(lab)))
    assert lab.swarm.read(lab.name("api"), lab.name("db")) == [value]
    lab.cli("check", "-c", str(_config(lab)))


def test_init_does_not_overwrite_a_differing_role(new: Lab) -> None:
    lab = new
    lab.vault.put("sys/auth/approle", type="approle")
    lab.vault.put(_role(lab), token_policies=["somebody-else"], token_ttl="20m", secret_id_ttl="1h")
    refused = _init(lab, code=3)
    assert (
        f"{_role(lab)} (token_policies, token_no_default_policy, token_type, secret_id_ttl)"
        in refused
    )
    assert not _config(lab).exists()
    assert _name(lab) not in lab.vault.get("sys/policies/acl?list=true")["keys"]
    assert ": written" in _init(lab, "--force")
    assert lab.vault.get(_role(lab))["token_policies"] == [_name(lab)]


def test_the_credential_goes_straight_into_docker_secrets(new: Lab) -> None:
    lab = new
    ca = lab.folder / "ca.pem"
    ca.write_text("a certificate\n")
    prefix = lab.name("own_")
    role = f"{lab.name('dsn')}=app@{lab.name('api')}"
    options = ("--docker-secrets", "--docker-prefix", prefix, "--database", role, "--ca", str(ca))
    output = _init(lab, *options)
    names = {f"{prefix}{options}" for options in ("role_id", "secret_id", "ca")}
    assert lab.swarm.secret_names(prefix) == names
    assert f"Vault: sys/policies/acl/{_name(lab)}-custody: written" in output
    custody: dict[str, Any] = lab.vault.get(f"auth/token/roles/{_name(lab)}")
    assert custody["orphan"]
    assert sorted(file.name for file in _config(lab).parent.iterdir()) == [
        "bridge.yaml",
        "bridge.yml",
        "vault-bridge",
    ]
    assert ": written" not in _init(lab, *options)
    assert len(_secret_ids(lab)) == 1


def test_init_with_an_unauthorized_token_writes_nothing(new: Lab) -> None:
    lab = new
    lab.token_file.write_text(lab.vault.make_token("default"))
    refused = _init(lab, code=3)
    assert f"refuses the administrator's token at sys/policies/acl/{_name(lab)}" in refused
    assert not _config(lab).exists()


# --- missing at the start -------------------------------------------------------------------------


def test_missing_credential_is_awaited_and_reported_once(lab: Lab) -> None:
    lab.secret("db", {})
    lab.rotate("db")
    token = lab.token_file.read_text()
    lab.token_file.unlink()
    process = lab.start()
    eventually(lambda: "Vault cannot be used: cannot read" in lab.cli("health", code=None))
    assert lab.json("health")["healthy"]
    lab.token_file.write_text(token)
    process.wait_for("mirrored", secret=lab.name("db"))
    eventually(lambda: lab.cli("health").strip().endswith("; Vault answers"))
    held = [line for line in process.lines("held") if line["reason"] == "LoginRefused"]
    assert len(held) == 1
    assert process.stop() == 0
