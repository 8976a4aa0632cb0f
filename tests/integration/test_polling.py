"""The trigger, a rate limit quota, and local commands while a bridge polls rarely."""

from contextlib import closing

import pytest

from bridge.config import load
from bridge.model.configuration.settings import Trigger
from bridge.observe.vault.trigger import TriggerReader
from bridge.servers.vault import Vault
from tests.support.processes import eventually


def _paths(lab, count):
    """Configure paths in separate folders, so that each costs a request on OpenBao too."""
    for number in range(count):
        lab.secret(f"s{number}", {}, kv={"path": f"s{number}/db"})
        lab.rotate(f"s{number}/db")


def _with_trigger(lab):
    return {"interval": "1h", "trigger": {"mount": lab.mount, "path": "trigger"}}


def test_trigger_reads_the_named_paths_or_all(lab):
    _paths(lab, 2)
    lab.vault.policy(lab.name("bridge"), lab.cli("policy"))
    lab.token_file.write_text(lab.vault.make_token(lab.name("bridge")))
    lab.settings(poll=_with_trigger(lab))
    bridge = lab.start()
    bridge.wait_for("trigger_unreadable")
    lab.vault.policy(lab.name("bridge"), lab.cli("policy"))
    eventually(lambda: len(bridge.lines("mirrored")) == 2)

    lab.rotate("s0/db")
    lab.rotate("s1/db")
    lab.vault.write(lab.mount, "trigger", paths=f"{lab.mount}/s1/db, {lab.canary()}")
    bridge.wait_for("mirrored", docker_secret=lab.name("s1_v2"))
    assert lab.versions("s0") == {1}
    lab.vault.write(lab.mount, "trigger", why="all")
    bridge.wait_for("mirrored", docker_secret=lab.name("s0_v2"))


def test_no_write_to_the_trigger_is_lost(lab):
    reader = TriggerReader(Trigger(lab.mount, "trigger"), "")
    with closing(Vault(load(str(lab.write_config()), {}).settings.vault)) as vault:

        def after(*written):
            for paths in written:
                lab.vault.write(lab.mount, "trigger", paths=paths)
            writes = reader.poll(vault)
            return writes and ("all" if writes.everything else writes.names)

        assert after() is None
        assert after("kv/a", ["/kv/b/", "kv/c d"]) == {"kv/a", "kv/b", "kv/c d"}
        assert after() is None
        assert after('["kv/a", "kv/b"]') > {"kv/a", "kv/b"}
        for odd in ("", " ", "[]", [], None, 7, {"a": 1}, ["kv/a", 7]):
            assert after(odd, "kv/a") == "all"
        assert after(*["kv/a"] * 11) == "all"
        lab.vault.call("DELETE", f"{lab.mount}/metadata/trigger")
        assert after("kv/a") == "all"
        lab.vault.put(f"{lab.mount}/metadata/trigger", max_versions=1)
        assert after("kv/a", "kv/b") == "all"


def test_a_trigger_that_names_a_role_has_its_lease_looked_up(lab, leased_database):
    leased = leased_database(services=(), default_ttl="1h", poll=_with_trigger(lab))
    lab.sync()
    lab.start()
    eventually(lambda: lab.json("plan")["vault"]["from"] == "bridge")
    role = f"{leased.database.mount}/creds/app"
    lab.vault.put(f"sys/leases/revoke-prefix/{role}", sync=True)
    lab.vault.write(lab.mount, "trigger", paths=role)
    eventually(lambda: leased.newest() == 2)


def test_check_gives_the_daily_load_and_tries_the_trigger(lab):
    def finding(where, code=0):
        (matching,) = (f for f in lab.json("check", code=code)["findings"] if f["where"] == where)
        return matching["message"]

    _paths(lab, 4)
    lab.settings(poll={"at_rest": "1s"})
    assert "every 2s. That makes 172,800 requests and about 691.2 MB" in finding("poll.interval")
    lab.settings(poll={"at_rest": "1s", "trigger": {"mount": lab.mount, "path": "trigger"}})
    assert "259,200 requests" in finding("poll.interval")
    lab.settings(poll={"trigger": {"mount": "none", "path": "trigger"}})
    assert "nothing is mounted at none/" in finding("poll.trigger", code=3)
    lab.settings(poll={"trigger": {"mount": lab.mount, "path": "s0/db"}})
    assert "poll.trigger" in lab.run("check", code=2).stderr


@pytest.mark.delivery
def test_local_commands_see_the_latest_write_despite_slow_polling(lab):
    """There are more paths than the bridge refreshes for a command by default."""
    count = 80
    _paths(lab, count)
    auth = {"method": "token", "token_file": str(lab.token_file)}
    lab.settings(poll={}, vault={"address": lab.vault_address, "auth": auth})
    bridge = lab.start()
    eventually(lambda: len(bridge.lines("mirrored")) == count)

    def rotate(first):
        """Write paths that are far apart in the period, so that no poll finds both soon."""
        names = [f"s{first}", f"s{first + count // 2}"]
        for name in names:
            lab.rotate(f"{name}/db")
        return names

    names = rotate(0)
    status = lab.status(code=None)
    assert [status[name]["vault_version"] for name in names] == [2, 2]
    names = rotate(1)
    plan = lab.cli("plan")
    assert all(lab.name(f"{name}_v2") in plan or 2 in lab.versions(name) for name in names)
    names = rotate(2)
    lab.cli("sync", "--timeout", "14s")
    assert all(2 in lab.versions(name) for name in names)


@pytest.mark.acceptance
def test_under_a_quota_polling_slows_and_the_lease_lives(lab, leased_database):
    proxy, _ = lab.through_proxies()
    _paths(lab, 30)
    leased = leased_database(services=(), default_ttl="12s", poll={"interval": "1s"})
    bridge = lab.start()
    eventually(lambda: len(bridge.lines("mirrored")) >= 30 and leased.newest() == 1)
    quota = f"sys/quotas/rate-limit/{lab.name('quota')}"
    lab.vault.put("sys/quotas/config", rate_limit_exempt_paths=[quota, "sys/health"])
    lab.vault.put(quota, rate=8)

    def until_renewed(times):
        start = len(proxy.exchanges)
        renewal = ("/v1/sys/leases/renew", 200)
        eventually(
            lambda: sum((e.path, e.status) == renewal for e in proxy.exchanges[start:]) >= times
        )
        return [exchange.status for exchange in proxy.exchanges[start:]]

    try:
        until_renewed(2)
        statuses = until_renewed(5)
    finally:
        lab.vault.call("DELETE", quota)
    assert statuses.count(429) < len(statuses) / 8
    assert bridge.lines("vault_throttled")
    assert leased.newest() == 1
