"""The failures of a service whose credential is dead blame no other secret."""

import pytest

from tests.support.processes import eventually

pytestmark = pytest.mark.delivery


@pytest.mark.parametrize("failure_action", ["pause", "rollback"])
def test_version_that_arrives_in_a_lockout_becomes_good(lab, leased_database, failure_action):
    """No new task starts once a file names its user. A pause delays the replacement."""
    leased = leased_database(default_ttl="1h")
    lab.vault.write(lab.mount, "key", password=lab.canary())
    lab.secret("key", {"api": {"target": "key"}}, kv={"path": "key", "field": "password"})
    policy = lab.json("policy")["policies"]["swarm-bridge"]
    lab.vault.policy(lab.name("swarm-bridge"), policy.replace("role/swarm-bridge/", "role/bridge/"))
    lost = lab.folder / "lost"
    lost.write_text("nobody\n")
    bridge = leased.start()
    eventually(lambda: lab.versions("key") == {1})
    lab.service(
        "api",
        replicas=1,
        secrets=[(lab.name("db_v1"), "db"), (lab.name("key_v1"), "key")],
        command=["sh", "-c", 'grep -qF "$(cat /lost)" /run/secrets/db || exec sleep 9999; false'],
        Mounts=[{"Type": "bind", "Source": str(lost), "Target": "/lost", "ReadOnly": True}],
        update={"FailureAction": failure_action, "Monitor": 2_000_000_000},
    )
    bridge.wait_for("good", secret=lab.name("key"), version=1)
    lab.cli("pause", lab.name("db"))
    lost.write_text(leased.credential()[0])
    leased.database.revoke(leased.lease(1))
    bridge.wait_for("held", reason="LeaseEnding")

    lab.vault.write(lab.mount, "key", password=lab.canary())
    bridge.wait_for("state", secret=lab.name("key"), state="Degraded", vault_version=2)
    lab.cli("resume", lab.name("db"))

    bridge.wait_for("good", secret=lab.name("key"), version=2)
    assert leased.can_login(leased.credential())
    assert not bridge.lines("set_aside")
    assert not bridge.lines("rolling_back")
