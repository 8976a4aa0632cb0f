"""Leases do not depend on the swarm: logins go on while it is away for longer than a TTL."""

import signal
import threading
from contextlib import ExitStack

import pytest

from bridge.model.text.times import parse_seconds
from tests.support.database import Database
from tests.support.lab import Lab
from tests.support.leases import ROTATE_ON_PATH, LeasedDatabase
from tests.support.processes import eventually
from tests.support.proxy import Cut, Phase, pass_through
from tests.support.scrapes import Scrapes

pytestmark = pytest.mark.delivery

RENEWALS = 7
"""A lease is renewed after about a quarter of its TTL, so these outlast one TTL."""


def publish_everywhere(lab, inbox):
    """Turn on notifications and the status in Vault, and grant the bridge the latter."""
    lab.notify(f"json://{inbox.address}/hook")
    lab.settings(vault={**lab.vault_settings(), "status": {"mount": lab.mount}})
    policy = lab.json("policy")["policies"]["swarm-bridge"]
    lab.vault.policy(lab.name("swarm-bridge"), policy.replace("role/swarm-bridge/", "role/bridge/"))


def start(lab):
    scrapes = Scrapes()
    lab.settings(http={"listen": f"127.0.0.1:{scrapes.port}"})
    return lab.start(), scrapes


def heartbeat(lab):
    return lab.vault.get(f"{lab.mount}/data/bridge-status/{lab.name('bridge')}/bridge")["data"]


def gauge(scrapes, name):
    lines = scrapes.get("/metrics")[1].splitlines()
    values = [line.split()[-1] for line in lines if line.startswith(f"vault_bridge_{name}")]
    return float(values[0]) if values else None


def outlast_a_ttl(bridge):
    before = len(bridge.lines("lease_renewed"))
    eventually(lambda: len(bridge.lines("lease_renewed")) >= before + RENEWALS)


def assert_deadline_is_shown(lab, scrapes, inbox, issued):
    """The deadline is the role's ``max_ttl`` of one hour."""
    eventually(lambda: gauge(scrapes, "outage_deadline_timestamp_seconds"))
    assert gauge(scrapes, "outage_deadline_timestamp_seconds") == pytest.approx(
        issued + 3600, abs=3
    )
    assert gauge(scrapes, "lease_expires_timestamp_seconds")
    assert gauge(scrapes, "secret_state") is None
    assert gauge(scrapes, "swarm_up") == 0
    page = scrapes.get("/")[1]
    assert "Deadline: " in page
    assert "Nothing needs attention" not in page
    assert scrapes.get("/livez")[0] == 200
    assert scrapes.get("/readyz")[0] == 503
    assert parse_seconds(scrapes.json("/status.json")["deadline"]) == pytest.approx(
        issued + 3600, abs=3
    )
    eventually(lambda: any("Deadline: " in message["message"] for message in inbox.got))
    eventually(lambda: heartbeat(lab)["deadline"], 240)
    assert heartbeat(lab)["state"] == "Failing"
    assert parse_seconds(heartbeat(lab)["deadline"]) == pytest.approx(issued + 3600, abs=3)
    wait = ("wait", f"{lab.mount}/{ROTATE_ON_PATH}", "-c", "/nonexistent", "--timeout", "3s")
    result = lab.run(*wait, code=4, VAULT_ADDR=lab.vault.address, VAULT_TOKEN=lab.vault.token)
    assert "Deadline" in result.stdout + result.stderr
    assert not [c for c in lab.canaries if c in "".join(scrapes.heard) + str(inbox.got)]


def issued_at(db):
    return parse_seconds(
        db.lab.vault.put("sys/leases/lookup", lease_id=db.lease(1))["data"]["issue_time"]
    )


def cut(_exchange, _phase):
    raise Cut


def test_leases_outlive_a_hanging_engine_and_a_reload(lab, leased_database, inbox):
    db = leased_database(default_ttl="6s", services=("api",))
    publish_everywhere(lab, inbox)
    _, engine = lab.through_proxies()
    bridge, scrapes = start(lab)
    eventually(lambda: db.newest() == 1)
    lab.service("api", replicas=1, secrets=[(lab.name("db_v1"), "db")])
    db.settle_on(1)
    credential, issued, released = db.credential(), issued_at(db), threading.Event()

    def hang(_exchange, phase):
        if phase == Phase.BEFORE:
            released.wait()
        raise Cut

    engine.hook = hang
    try:
        outlast_a_ttl(bridge)
        assert db.can_login(credential)
    finally:
        released.set()
    assert_deadline_is_shown(lab, scrapes, inbox, issued)

    db.ask()  # a rotation has to wait for the swarm
    bridge.process.send_signal(signal.SIGHUP)
    bridge.wait_for("configuration_reloaded")
    outlast_a_ttl(bridge)
    assert db.can_login(credential)
    assert db.users() == {credential[0]}

    engine.hook = pass_through
    db.settle_on(2)
    eventually(lambda: heartbeat(lab)["state"] == "Running")
    assert heartbeat(lab)["deadline"] is None
    assert gauge(scrapes, "outage_deadline_timestamp_seconds") is None


@pytest.mark.acceptance
def test_bridge_that_is_cut_off_alone_does_no_harm(lab, leased_database, inbox):
    """The leader retires a credential that the standby last knew to be in use."""
    db = leased_database(default_ttl="12s", lease={"grace": "9s"})
    publish_everywhere(lab, inbox)
    leader, _ = start(lab)
    eventually(lambda: db.newest() == 1)
    lab.service("api", replicas=1, secrets=[(lab.name("db_v1"), "db")])
    db.settle_on(1)
    former = db.credential()
    _, engine = lab.through_proxies()
    standby, scrapes = start(lab)
    scrapes.wait_for("/readyz", 200, "stands by")
    engine.hook = cut
    standby.wait_for("keeping_leases")

    db.ask()
    db.settle_on(2)
    assert not db.can_login(former)
    assert heartbeat(lab)["state"] == "Running"
    assert not leader.lines("status_write_failed")

    newcomer, scrapes = start(lab)
    scrapes.wait_for("/", 200, "knows no lease")
    newcomer.wait_for("keeping_leases")
    assert heartbeat(lab)["state"] == "Running"


@pytest.mark.acceptance
def test_a_standby_keeps_logins_working_without_a_quorum(tmp_path, nodes, vault, postgres, inbox):
    """Two of three managers lose their power, and with them the leading bridge."""
    lab = Lab(tmp_path, nodes.engine("m1"), vault)
    with ExitStack() as cleanup:
        cleanup.callback(lab.close)
        database = Database(vault, postgres, lab.prefix)
        cleanup.callback(database.close)
        db = LeasedDatabase(lab, postgres, database, default_ttl="15s")
        cleanup.callback(db.close)
        publish_everywhere(lab, inbox)
        lab.docker_host = nodes.engine("m2").host
        leader, _ = start(lab)
        eventually(lambda: db.newest() == 1)
        load = db.load(replicas=1, placement={"Constraints": ["node.hostname==w1"]})
        db.settle_on(1)
        issued = issued_at(db)
        lab.docker_host = nodes.engine("m1").host
        standby, scrapes = start(lab)
        scrapes.wait_for("/readyz", 200, "stands by")

        cleanup.callback(nodes.restore_all_nodes)
        nodes.kill("m2")
        nodes.kill("m3")
        leader.kill()
        outlast_a_ttl(standby)
        assert_deadline_is_shown(lab, scrapes, inbox, issued)
        load.wait_for(len(load.logins()) + 5)
        assert not load.refusals()

        nodes.restore_all_nodes()
        standby.wait_for("leads", 180)
        scrapes.wait_for("/readyz", 200, "leads")
        assert not load.refusals()
        assert db.newest() == 1
        assert len(db.users()) == 1


def test_credential_that_was_stored_just_before_the_outage_is_renewed(lab, leased_database):
    """Its custody token is still provisional, and no read of the swarm has shown it."""
    db = leased_database(default_ttl="6s", provisional_ttl="8s")
    _, engine = lab.through_proxies()
    bridge = db.start()
    lab.service("api", replicas=1, secrets=[(lab.name("db_v1"), "db")])
    db.settle_on(1)

    def cut_after_the_creation(exchange, phase):
        if phase == Phase.AFTER and "/secrets/create" in exchange.path:
            engine.hook = cut

    engine.hook = cut_after_the_creation
    db.ask()
    bridge.wait_for("keeping_leases")
    outlast_a_ttl(bridge)
    outlast_a_ttl(bridge)  # two leases share the count
    assert len(db.users()) == 2
    engine.hook = pass_through
    db.settle_on(2)
    assert db.can_login(db.credential())
