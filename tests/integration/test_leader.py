"""Of two bridges of one instance only one acts, and every rotation is done once.

Two instances on one swarm ignore each other's secrets.
"""

import re
import signal
import threading
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from dataclasses import replace

import pytest

from bridge.config import load
from bridge.leader.lease import LeaderLease, read_lease_holder
from bridge.loop.controller import Loop
from bridge.model.configuration.settings import DockerSettings
from bridge.model.cycle.actions import MintGeneration
from bridge.model.cycle.leadership import HOLDER_LABEL, LeaderLeaseHolder, leader_lease_config_name
from bridge.model.cycle.memory import Result
from bridge.servers.swarm import Swarm
from tests.support.bridges import BridgeService
from tests.support.granted import labels_of
from tests.support.lab import OWN_PID_NAMESPACE, Lab
from tests.support.leases import LeasedDatabase
from tests.support.processes import WAIT_TIMEOUT, eventually
from tests.support.proxy import Exchange, Phase, Proxy, pass_through
from tests.support.swarm import PrivateSwarm

TTL = 3.0


@contextmanager
def _running(loop: Loop) -> Iterator[Loop]:
    """Let a loop run in the background."""
    thread = threading.Thread(target=loop.run)
    thread.start()
    try:
        yield loop
    finally:
        loop.stop()
        thread.join(WAIT_TIMEOUT)
        loop.close()


def _scene(lab: Lab) -> Proxy:
    """Set up a one-replica service on version 1, and return the engine's proxy."""
    lab.service("api", replicas=1)
    lab.secret("db", {"api": {"target": "db"}})
    lab.rotate("db")
    lab.sync()
    return lab.through_proxies()[1]


def _wait_for_value(lab: Lab, value: str) -> None:
    eventually(lambda: lab.swarm.read(lab.name("api"), "db") == [value])


def test_hung_leader_is_replaced_and_then_stands_by(lab: Lab) -> None:
    """Its requests hang midway, like those of a process that is suspended and later resumed."""
    engine = _scene(lab)
    awake = threading.Event()
    config = load(str(lab.write_config()), {})
    lab.docker_host = lab.swarm.host
    other = load(str(lab.write_config()), {})

    def hang(_exchange: Exchange, _phase: Phase) -> None:
        awake.wait(WAIT_TIMEOUT)

    ttl = 4 * TTL  # a busy machine must not cost the first one its lead
    with _running(Loop(config, ttl=ttl)) as first:
        eventually(lambda: first.leads)
        with _running(Loop(other, ttl=ttl)) as second:
            _wait_for_value(lab, lab.rotate("db"))
            assert not second.leads
            engine.hook = hang
            value = lab.rotate("db")
            eventually(lambda: second.leads)
            _wait_for_value(lab, value)
            before = len(lab.writes(engine))
            engine.hook = pass_through
            awake.set()
            eventually(lambda: first.leader != "")
            # Until v3 has worked, v1 is the target of a rollback, and is not pruned.
            eventually(lambda: "good" in labels_of(lab, "db")[3])
            _wait_for_value(lab, lab.rotate("db"))
            assert not first.leads
            # The hung writes were refused by compare-and-set, or had already been applied.
            late = [w for w in lab.writes(engine)[before:] if "/services/" in w]
            assert late == []
            eventually(lambda: lab.versions("db") == {3, 4})


def test_nothing_is_issued_after_leadership_is_lost_during_a_read(
    lab: Lab, leased_database: Callable[..., LeasedDatabase]
) -> None:
    """The read before issuing hangs for longer than the leader's lease."""
    vault, engine = lab.through_proxies()
    leased_database(services=())
    config = load(str(lab.write_config()), {})
    lab.docker_host = lab.swarm.host
    other = load(str(lab.write_config()), {})
    reads: list[str] = []
    taken = threading.Event()
    with closing(Loop(config, ttl=TTL)) as first, closing(Loop(other, ttl=TTL)) as second:
        assert first.try_to_lead()

        def slow(exchange: Exchange, phase: Phase) -> None:
            if phase == Phase.BEFORE and exchange.path.partition("?")[0].endswith("/tasks"):
                reads.append(exchange.path)
                if len(reads) == 2:  # the first one is the cycle's own
                    eventually(second.try_to_lead)
                    taken.set()

        engine.hook = slow
        step = first.step()
        assert taken.wait(WAIT_TIMEOUT)  # the read itself is cancelled as soon as the lease is lost
    issued = [o.result for o in step.outcomes if isinstance(o.action, MintGeneration)]
    assert Result.DONE not in issued
    assert len(reads) == 2
    assert not [e.path for e in vault.exchanges if "/creds/" in e.path or "token/create" in e.path]
    assert lab.versions("db") == set()


def test_sync_follows_the_bridge_that_leads(lab: Lab) -> None:
    _scene(lab)
    process = lab.start()
    process.wait_for("leads")
    value = lab.rotate("db")
    assert '"stands_by"' in lab.run("sync").stderr
    assert lab.swarm.read(lab.name("api"), "db") == [value]
    assert lab.status()["db"]["running_version"] == 2
    assert re.search(r"leads \(last heartbeat \d+s ago\), and looks", lab.cli("status"))
    process.kill()
    output = lab.cli("status")
    assert re.search(r"No bridge leads: .* has exited \(last heartbeat \d+s ago\)", output)
    value = lab.rotate("db")
    assert '"stands_by"' not in lab.run("sync").stderr
    assert lab.swarm.read(lab.name("api"), "db") == [value]


def test_sync_reports_a_leader_with_another_configuration(lab: Lab) -> None:
    """Otherwise it would wait for ever for changes that the leader never makes."""
    _scene(lab)
    process = lab.start()
    process.wait_for("leads")
    lab.secret("key", {"api": {"target": "key"}})
    lab.rotate("key")
    result = lab.run("sync", code=3)
    assert "goes by another configuration" in result.stderr
    process.process.send_signal(signal.SIGHUP)
    process.wait_for("configuration_reloaded")
    lab.cli("sync")
    assert lab.versions("key") == {1}
    assert process.stop() == 0


def test_stopping_leader_hands_over_at_once(lab: Lab) -> None:
    _scene(lab)
    first = lab.start()
    first.wait_for("leads")
    second = lab.start()
    second.wait_for("stands_by")
    assert not second.lines("state")  # nor does it ask Vault
    assert first.stop() == 0
    second.wait_for("leads")
    _wait_for_value(lab, lab.rotate("db"))
    assert second.stop() == 0


YEAR = 365 * 86400.0


def test_leader_whose_task_was_killed_is_replaced_at_once(lab: Lab) -> None:
    """The task's state in the swarm decides: the lease itself would last a year."""
    if not isinstance(lab.swarm, PrivateSwarm):
        pytest.skip("the tasks see this machine's files, which needs a private engine")
    bridges = BridgeService(lab, replicas=2)
    instance = lab.name("bridge")
    with closing(Swarm(DockerSettings(lab.swarm.host))) as swarm:
        eventually(lambda: read_lease_holder(swarm, instance) is not None)
        bridges.wait_for(2)
        holder = read_lease_holder(swarm, instance)
        assert holder
        assert holder.container in bridges.containers()
        waiting = _lease_held_by(swarm, lab.name("quiet"), holder)
        assert not waiting.take_or_renew_if_due()
        (standby,) = bridges.containers() - {holder.container}
        bridges.kill(standby)  # this must not affect the leader's lease
        eventually(lambda: standby not in bridges.containers())
        assert not waiting.take_or_renew_if_due()
        bridges.kill(holder.container)
        eventually(waiting.take_or_renew_if_due)


def _lease_held_by(swarm: Swarm, instance: str, holder: LeaderLeaseHolder) -> LeaderLease:
    """Make ``holder`` the leader of an otherwise unused instance; return a standby's lease."""
    held = replace(holder, id="as held by it")
    swarm.create_config(leader_lease_config_name(instance), b"-", {HOLDER_LABEL: held.write()})
    return LeaderLease(swarm, instance=instance, ttl=YEAR)


def test_two_instances_leave_each_others_secrets_alone(lab: Lab) -> None:
    """With equal names, the second touches nothing of the first and reports ``NotOwned``."""
    _scene(lab)
    mine = lab.swarm.secret(lab.name("db_v1"))
    lab.settings(instance=lab.name("other"))
    lab.cli("sync", code=3)
    status = lab.status(code=3)["db"]
    assert (status["reason"], status["versions"]) == ("NotOwned", [])
    lab.remove_from_config("db")
    lab.secret("key", {"api": {"target": "key"}})
    key = lab.rotate("key")
    lab.cli("sync")
    assert lab.swarm.read(lab.name("api"), "key") == [key]
    assert lab.swarm.secret(lab.name("db_v1")) == mine


@pytest.mark.acceptance
@pytest.mark.parametrize("how", ["killed", "stopped"])
def test_each_rotation_runs_once_despite_a_killed_or_stopped_leader(lab: Lab, how: str) -> None:
    """The processes are isolated as in two containers, and the lease has its real TTL."""
    _scene(lab)
    bridges = [lab.start(within=OWN_PID_NAMESPACE), lab.start(within=OWN_PID_NAMESPACE)]
    for _ in range(3):
        eventually(lambda: any(b.lines("leads") for b in bridges))
        _wait_for_value(lab, lab.rotate("db"))
    leader = next(b for b in bridges if b.lines("leads"))
    follower = next(b for b in bridges if b is not leader)
    value = lab.rotate("db")
    if how == "killed":
        leader.kill()
    else:
        leader.signal(signal.SIGSTOP)
    follower.wait_for("leads")
    _wait_for_value(lab, value)
    if how == "stopped":
        leader.signal(signal.SIGCONT)
        leader.wait_for("stands_by")
    for _ in range(3):
        _wait_for_value(lab, lab.rotate("db"))
    rolls = [line for b in bridges for line in b.lines("rolling")]
    assert sorted(line["version"] for line in rolls) == list(range(2, 9))
