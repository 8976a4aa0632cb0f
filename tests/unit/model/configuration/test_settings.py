"""Each instance has names of its own in Vault, also by the names of its other policies."""

from itertools import combinations
from pathlib import Path

import pytest

from bridge.config import load
from bridge.errors import ConfigError
from bridge.model.configuration.auth.approle import AppRole
from bridge.model.configuration.auth.cert import CertLogin
from bridge.model.configuration.auth.jwt import JwtLogin
from bridge.model.configuration.settings import (
    Custody,
    VaultSettings,
    is_loopback,
    vault_policy_and_role_name,
)
from bridge.report.policy.rules import custody_policy_name, login_role_path, pipeline_policy_name

INSTANCES = (
    *("default", "blue", "custody", "pipeline", "custody-bridge", "blue-custody"),
    *("blue-pipeline", "blue-custody-bridge", "default-custody", "bridge", "Blue", "BLUE"),
)


def _vault(folder: Path, auth: str, more: str = "") -> VaultSettings:
    file = folder / "bridge.yaml"
    file.write_text(f"""\
instance: blue
vault:
  address: https://vault:8200
  auth: {{{auth}}}
{more}
""")
    return load(str(file), {}).settings.vault


def test_no_two_instances_share_a_policy() -> None:
    names = {}
    for instance in INSTANCES:
        vault = VaultSettings(
            address="https://vault",
            auth=AppRole("r", "s"),
            policy=vault_policy_and_role_name(instance),
        )
        names[instance] = {vault.policy, custody_policy_name(vault), pipeline_policy_name(vault)}
    assert names["default"] == {"swarm-bridge", "swarm-bridge-custody", "swarm-bridge-pipeline"}
    assert "swarm-bridge-blue" in names["blue"]
    for one, other in combinations(INSTANCES, 2):
        assert not names[one] & names[other], (one, other)


@pytest.mark.parametrize(
    ("auth", "role"),
    [
        ("method: approle, role_id_file: r, secret_id_file: s", "auth/approle/role/{}"),
        ("method: jwt, jwt_file: j", "auth/jwt/role/{}"),
        ("method: cert, cert_file: c, key_file: k", "auth/cert/certs/{}"),
    ],
)
def test_roles_are_named_after_the_policy(tmp_path: Path, auth: str, role: str) -> None:
    vault = _vault(tmp_path, auth, "  custody: {}")
    assert vault.custody == Custody("swarm-bridge-blue")
    assert login_role_path(vault) == role.format("swarm-bridge-blue")
    vault = _vault(tmp_path, auth, "  custody: {}\n  policy: Shop")
    assert vault.custody == Custody("shop")
    assert login_role_path(vault) == role.format("shop")


def test_an_explicit_role_overrides_the_default(tmp_path: Path) -> None:
    vault = _vault(tmp_path, "method: jwt, jwt_file: /j, role: R", "  custody: {token_role: T}")
    assert (vault.auth, vault.custody) == (JwtLogin("R", "/j"), Custody("T"))
    vault = _vault(tmp_path, "method: cert, cert_file: /c, key_file: /k, role: R")
    assert vault.auth == CertLogin("R", "/c", "/k")
    assert vault.policy == "swarm-bridge-blue"


@pytest.mark.parametrize("name", ["", "sys/policies/acl/bridge", "-x", "a b"])
def test_a_policy_has_a_plain_name(tmp_path: Path, name: str) -> None:
    with pytest.raises(ConfigError, match=r"vault\.policy"):
        _vault(tmp_path, "method: token, token_file: t", f'  policy: "{name}"')


def test_name_that_begins_like_a_loopback_address_is_none() -> None:
    assert not is_loopback("127.example.net")
    assert all(map(is_loopback, ("127.0.0.2", "::1", "localhost")))
