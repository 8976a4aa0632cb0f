"""I5: when nothing changed, nothing happens, and Vault gets as few requests as possible."""

import re

from tests.support.lab import Lab
from tests.support.processes import eventually


def test_idle_cycles_restarts_and_second_syncs_change_nothing(lab: Lab) -> None:
    """100 forced cycles, two syncs and a run: no update, no new secret, no value read."""
    lab.service("api", replicas=1)
    lab.service("worker", replicas=1)
    lab.secret("db", {"api": {}, "worker": {}})
    lab.secret("user", {"api": {}}, kv={"path": "db", "field": "user"})
    lab.rotate("db", user="shop")
    vault, engine = lab.through_proxies()
    lab.sync()
    lab.rotate("db", user="shop")
    lab.sync()
    assert sum("/services/" in write for write in lab.writes(engine)) == 4
    vault.exchanges.clear()
    engine.exchanges.clear()

    with lab.loop() as loop:
        for _ in range(100):
            step = loop.step(vault=True)
            assert not step.plan.chains
            assert step.plan.finished
    requested = [exchange.path for exchange in vault.exchanges]
    path = f"/v1/{lab.mount}/metadata/db"
    assert requested.count(path) == 100  # one read for each cycle, though two secrets use the path
    assert {p for p in requested if p != path} <= {"/v1/auth/token/lookup-self"}

    lab.cli("sync")
    lab.cli("sync")
    process = lab.start()
    process.wait_for("started")
    process.wait_for("state", secret=lab.name("db"))
    assert process.stop() == 0
    assert lab.writes(engine) == []
    assert not [e.path for e in vault.exchanges if "/data/" in e.path]


def test_only_the_newest_of_several_versions_is_mirrored(lab: Lab) -> None:
    """The value is read once, with its explicit version."""
    vault, _ = lab.through_proxies()
    lab.secret("db", {})
    lab.sync()
    for _ in range(4):
        newest = lab.rotate("db")
    lab.sync()
    assert lab.versions("db") == {4}
    reads = [e.path for e in vault.exchanges if "/data/" in e.path]
    assert reads == [f"/v1/{lab.mount}/data/db?version=4"]
    assert newest


def test_idle_bridge_reads_nothing_and_a_rollout_reads_only_its_service(lab: Lab) -> None:
    """The heartbeat and the event stream are the exceptions."""
    for name in ("api", "other"):
        lab.service(name, replicas=1)
        lab.secret(f"db-{name}", {name: {}})
        lab.rotate(f"db-{name}")
    _, engine = lab.through_proxies()
    lab.sync()

    def cycle_reads() -> list[str]:
        """Run a cycle, and return its reads other than the lease's."""
        engine.exchanges.clear()
        loop.step()
        paths = [exchange.path for exchange in engine.exchanges if exchange.method == "GET"]
        reads = [re.sub(r"/v[\d.]+", "", path) for path in paths]
        return [read for read in reads if not read.startswith(("/configs", "/events", "/version"))]

    with lab.loop() as loop, loop.listening():
        eventually(lambda: not cycle_reads())  # the full read after opening the stream is done
        for _ in range(30):
            assert cycle_reads() == []
        lab.rotate("db-api")
        loop.step(vault=True)
        api, other = (lab.swarm.service(lab.name(name))["ID"] for name in ("api", "other"))
        partial: list[str] = []

        def rolled() -> bool:
            reads = cycle_reads()
            if "/nodes" not in reads:
                partial.extend(reads)
            return not reads and lab.versions("db-api") == {1, 2}

        eventually(rolled)
        assert any(api in read for read in partial)
        assert not any(other in read for read in partial)
        assert not {"/tasks", "/services?status=true", "/secrets"} & set(partial)
