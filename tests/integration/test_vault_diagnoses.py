"""A real Vault's answers to misconfigured engines, and the bridge's diagnoses."""

import re
import socket
from contextlib import closing

import pytest
import requests

from bridge.config import load
from bridge.errors import VaultRefused
from bridge.servers.vault import Leases, Vault
from bridge.sources.database.source import DatabaseRole
from bridge.sources.kv.source import KvPath


def failure(lab):
    with lab.loop() as loop:
        (outcome,) = (o for o in loop.step(vault=True).outcomes if o.result == "failed")
    return f"{outcome.reason}: {outcome.message}"


@pytest.mark.parametrize("static", [(), ("a", "b")])
def test_disallowed_role_names_allowed_roles(lab, database, leased_database, static):
    leased_database(services=(), static=static)
    lab.vault.put(f"{database.mount}/config/pg", allowed_roles="other")
    assert re.match("VaultRefused: .*`allowed_roles`", failure(lab))


def test_connection_errors_are_diagnosed(lab, database, leased_database):
    leased_database(services=())
    config, role = f"{database.mount}/config/pg", f"{database.mount}/roles/app"
    url = lab.vault.get(config)["connection_details"]["connection_url"]
    lab.vault.put(role, db_name="typo")
    assert re.match("VaultRefused: .*`db_name`", failure(lab))
    lab.vault.put(role, db_name="pg")
    lab.vault.put(config, password=lab.canary(), verify_connection=False)
    assert re.match("VaultRefused: .*Vault's own login", failure(lab))
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        url = re.sub("@[^/]+", f"@127.0.0.1:{closed.getsockname()[1]}", url)
        lab.vault.put(config, connection_url=url, verify_connection=False)
        assert failure(lab).startswith("DatabaseUnreachable: ")


def test_mount_of_another_kind_has_its_own_reason(lab, database):
    plain = lab.name("plain")
    lab.vault.put(f"sys/mounts/{plain}", type="kv")
    with closing(Vault(load(str(lab.write_config()), {}).settings.vault)) as vault:
        for read, source, reason in (
            (vault.kv.metadata, KvPath("", plain, "x"), "NotKvV2"),
            (vault.kv.metadata, KvPath("", "cubbyhole", "x"), "MountMissing"),
            (vault.kv.metadata, KvPath("", database.mount, "x"), "MountMissing"),
            (vault.kv.metadata, KvPath("", f"{lab.mount}/shop", "x"), "MountMissing"),
            (vault.leases.role, DatabaseRole("", lab.mount, "x"), "MountMissing"),
        ):
            with pytest.raises(VaultRefused) as raised:
                read(source)
            assert raised.value.reason == reason, source
    lab.vault.unmount(plain)


def test_a_repeated_custody_token_is_refused_and_not_revoked(
    lab, database, leased_database, monkeypatch
):
    """A cache that ignores headers and does not mark its answers would cause this."""
    create, cache = Leases._create_custody_token, {}  # noqa: SLF001
    monkeypatch.setattr(
        Leases, "_create_custody_token", lambda *a: cache.setdefault("", create(*a))
    )
    leased = leased_database(services=())
    leased.issue_first_generation()
    leased.ask()
    assert "nothing was rotated" in failure(lab)
    database.role("app", broken=True)
    assert "creation_statements" in failure(lab)
    assert leased.newest() == 1
    assert lab.vault.put("sys/leases/lookup", lease_id=leased.lease(1))["data"]["ttl"] > 0


@pytest.mark.parametrize("limit", ["token_explicit_max_ttl", "token_period"])
def test_a_custody_that_gets_no_more_than_its_first_ttl_is_permanent(lab, leased_database, limit):
    leased = leased_database(services=(), provisional_ttl="10m")
    lab.vault.put(f"auth/token/roles/{leased.token_role}", **{limit: "10m"})
    assert [condition.state for condition in lab.sync(30).conditions] == ["Synced"]
    assert lab.loop_log().count("custody_permanent") <= 1


def test_commands_leave_no_token_behind(lab, leased_database):
    leased = leased_database(services=())
    lab.vault.put(f"auth/{leased.mount}/role/bridge", token_ttl="1h")
    for command in ("check", "plan", "sync", "status"):
        lab.cli(command, code=None)
    assert len(leased.users()) == 1
    with pytest.raises(requests.HTTPError, match="404"):
        lab.vault.call("LIST", f"sys/leases/lookup/auth/{leased.mount}/login")
