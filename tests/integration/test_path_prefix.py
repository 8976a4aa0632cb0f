"""Vault behind a reverse proxy, at an address with a path prefix."""

import json

import pytest

from tests.integration.pki_engine import new_issuer, serve, write_role
from tests.integration.vault_status import enable
from tests.support.lab import Lab
from tests.support.prefix import strip_prefix


def _behind(lab: Lab, prefix: str) -> None:
    proxy, _ = lab.through_proxies()
    proxy.hook = strip_prefix(prefix)
    lab.vault_address += f"{prefix}/"


def test_each_command_reaches_vault_below_a_prefix(lab: Lab) -> None:
    _behind(lab, "/api/v1/vault")
    lab.service("api", replicas=1)
    lab.secret("db", {"api": {"target": "db"}})
    lab.rotate("db")
    enable(lab, lab.mount, trigger=False)
    lab.cli("check")
    lab.start().wait_for("mirrored")
    own = {"VAULT_ADDR": lab.vault_address, "VAULT_TOKEN": lab.vault.token}
    lab.cli("wait", f"{lab.mount}/db", "--instance", lab.name("bridge"), **own)
    assert lab.name("db") in lab.cli("list", "--status", f"{lab.mount}/bridge-status", **own)


def test_a_prefix_that_reaches_vault_is_no_missing_path(lab: Lab) -> None:
    """OpenBao answers a path outside ``/v1/`` just as it answers a secret that does not exist."""
    lab.vault_address += "/vault"
    lab.secret("db", {})
    lab.rotate("db")
    assert lab.status(code=None)["db"]["reason"] == "VaultUnreachable"
    own = {"VAULT_ADDR": lab.vault_address, "VAULT_TOKEN": lab.vault.token}
    for command in (["check"], ["wait", f"{lab.mount}/db"], ["list"]):
        result = lab.run(*command, code=4, **own)
        assert "strip that prefix" in result.stdout + result.stderr


@pytest.mark.parametrize("prefix", ["/vault", "/api/v1/vault"])
def test_a_revoked_issuer_is_found_by_a_crl_address_with_a_prefix(lab: Lab, prefix: str) -> None:
    root, mount = lab.name("root"), lab.name("pki")
    for each in (root, mount):
        lab.vault.put(f"sys/mounts/{each}", type="pki", config={"max_lease_ttl": "100h"})
    crl = f"https://gateway.test{prefix}/v1/{root}/crl"
    lab.vault.put(f"{root}/config/urls", crl_distribution_points=[crl])
    new_issuer(lab, root, "root")
    names = {"common_name": "intermediate", "key_type": "ec"}
    csr = lab.vault.put(f"{mount}/intermediate/generate/internal", **names)["data"]["csr"]
    signed = lab.vault.put(f"{root}/root/sign-intermediate", csr=csr, ttl="40h", **names)["data"]
    lab.vault.put(f"{mount}/intermediate/set-signed", certificate=signed["certificate"])
    write_role(lab, mount, "web")
    lab.service("web", replicas=0)
    serve(lab, mount)
    lab.cli("check")
    lab.vault.put(f"{root}/revoke", serial_number=signed["serial_number"])
    assert "is revoked" in json.dumps(lab.json("check", code=3))
    for each in (root, mount):
        lab.vault.unmount(each)
