"""Rotations through `vault proxy` and `vault agent`, over TLS with a CA that has no keyUsage."""

from contextlib import ExitStack, closing

import pytest

from bridge.config import load
from bridge.servers.vault import Vault
from bridge.sources.database.source import DatabaseRole
from tests.support.certificates import Authority
from tests.support.processes import eventually
from tests.support.vault import VaultServer
from tests.support.vault_proxy import VaultProxy

SHORT, LONG = pytest.mark.delivery, pytest.mark.acceptance


@pytest.fixture(scope="module")
def tls(tmp_path_factory):
    authority = Authority(tmp_path_factory.mktemp("tls") / "ca")
    return (*authority.issue("vault"), authority.file)


@pytest.fixture(scope="module")
def vault(tmp_path_factory, tls, swarm):
    del swarm  # it skips the tests where servers cannot run
    with closing(VaultServer(tmp_path_factory.mktemp("tls") / "vault", tls)) as server:
        server.start()
        yield server


@pytest.fixture
def behind(lab, tls):
    """Put a proxy between the bridge and Vault; with `sink`, the bridge uses its token."""
    with ExitStack() as stack:

        def start(*, sink=False, **mode):
            policy = lab.name("swarm-bridge")
            proxy = VaultProxy(lab.folder / "proxy", lab.vault, tls, policy=policy, **mode)
            stack.callback(proxy.close)
            keys = {"address": proxy.address, "ca_file": str(tls[2])}
            if sink:
                keys["auth"] = {"method": "token", "token_file": str(proxy.sink)}
            lab.settings(vault=lab.vault_settings() | keys)
            return proxy

        yield start


@pytest.mark.parametrize(
    "rotations",
    [pytest.param(1, marks=SHORT), pytest.param(10, marks=[LONG, pytest.mark.timeout(1800)])],
)
def test_each_rotation_has_a_new_password_and_no_login_is_refused(
    lab, leased_database, behind, rotations
):
    lab.rotate("key")
    lab.service("web", replicas=1)
    lab.secret("key", {"web": {"target": "key"}})
    leased = leased_database()
    behind()
    lab.cli("sync", code=None)
    bridge = lab.start()
    logins = leased.load(replicas=2, pause=0.05)
    leased.settle_on(1)
    credentials = [leased.credential()]
    for _ in range(rotations):
        value = lab.rotate("key")
        lab.cli("rotate", lab.name("db"), "--now", "--wait=ended")
        assert not leased.can_login(credentials[-1])
        credentials.append(leased.credential())
        assert leased.can_login(credentials[-1])
        lab.cli("sync")
        assert lab.swarm.read(lab.name("web"), "key") == [value]
    assert len({password for _, password in credentials}) == rotations + 1
    assert logins.users_seen() == {user for user, _ in credentials}
    assert logins.refusals() + logins.others() == []
    assert leased.users() == {credentials[-1][0]}
    assert bridge.stop() == 0
    print(logins.totals())


@LONG
@pytest.mark.parametrize("program", ["proxy", "agent"])
@pytest.mark.parametrize("cache", [True, False], ids=["cache", "no-cache"])
@pytest.mark.parametrize("login", ["approle", "no-custody", "auto-auth", "sink"])
def test_rotation_in_each_mode(lab, leased_database, behind, program, cache, login):
    leased = leased_database(custody=login != "no-custody")
    auto_auth = login in ("auto-auth", "sink")
    behind(program=program, cache=cache, auto_auth=auto_auth, sink=login == "sink")
    lab.service("api", replicas=1)
    assert "use_auto_auth_token" not in lab.cli("check", code=None)
    lab.start()
    leased.settle_on(1)
    former = leased.credential()
    leased.ask()
    leased.settle_on(2)
    assert leased.can_login(leased.credential())
    assert not leased.can_login(former)


@SHORT
@pytest.mark.parametrize("program", ["proxy", pytest.param("agent", marks=LONG)])
def test_the_cache_keeps_no_credential_alive(lab, database, leased_database, behind, program):
    """With the `default` policy it may renew a custody token, and any lease."""
    leased = leased_database(services=(), default_ttl="1h", provisional_ttl="4s")
    lab.vault.put(f"auth/token/roles/{leased.token_role}", token_no_default_policy=False)
    behind(program=program, auto_auth=True, sink=True)
    role = DatabaseRole("", database.mount, "app")
    with closing(Vault(load(str(lab.write_config()), {}).settings.vault)) as client:
        client.leases.issue(role, {})  # lost in a crash
        shortened = client.leases.issue(role, {})
        client.leases.renew_token(shortened.accessor)
        client.leases.shorten(shortened.lease, 2)
    lab.sync()
    stored = leased.labels()[1]["user"]
    eventually(lambda: leased.users() == {stored}, 60)
    accessor = leased.labels()[1]["accessor"]
    assert lab.vault.put("auth/token/lookup-accessor", accessor=accessor)["data"]["ttl"] > 3600


@SHORT
def test_a_forced_token_is_named_and_neither_holds_a_lease_nor_is_revoked(
    lab, leased_database, behind
):
    lab.rotate("key")
    lab.secret("key", {})
    leased = leased_database(services=(), custody=False)
    token = behind(auto_auth="force").sink.read_text()
    assert "use_auto_auth_token" in lab.cli("check", code=3)
    assert "use_auto_auth_token" in lab.cli("sync", code=3)
    assert leased.users() == set()
    assert lab.versions("key") == {1}
    assert lab.vault.call("GET", "auth/token/lookup-self", token=token)


@LONG
@pytest.mark.parametrize(("retries", "advice"), [(True, "num_retries"), (False, "allowed_roles")])
def test_refusal_behind_the_proxy_gets_fitting_advice(
    lab, database, leased_database, behind, retries, advice
):
    leased_database(services=())
    lab.vault.put(f"{database.mount}/config/pg", allowed_roles="other")
    lab.settings(vault=lab.vault_settings() | {"write_timeout": "3s"})
    behind(retries=retries)
    bridge = lab.start()
    eventually(lambda: advice in bridge.log.read_text())


@SHORT
def test_wait_needs_only_the_address_of_an_agent_with_auto_auth(lab, tls):
    auth = {"method": "token", "token_file": str(lab.token_file)}
    vault = {"address": lab.vault_address, "ca_file": str(tls[2]), "auth": auth}
    lab.settings(vault=vault | {"status": {"mount": lab.mount}})
    lab.secret("key", {"web": {"target": "key"}})
    lab.service("web", replicas=1)
    lab.rotate("key")
    reader = lab.name("reader")
    lab.vault.policy(reader, lab.cli("policy", "--reader"))
    lab.start()
    arguments = ("wait", f"{lab.mount}/key", "--instance", lab.name("bridge"), "--timeout", "100s")
    environ = {"VAULT_TOKEN": "", "VAULT_CACERT": str(tls[2])}
    folder = lab.folder / "agent"
    agent = VaultProxy(folder, lab.vault, tls, program="agent", auto_auth=True, policy=reader)
    with closing(agent):
        lab.run(*arguments, VAULT_AGENT_ADDR=agent.address, **environ)
    assert (
        "no token in" in lab.run(*arguments, code=4, VAULT_ADDR=lab.vault.address, **environ).stderr
    )
