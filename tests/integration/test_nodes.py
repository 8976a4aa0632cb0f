"""Machines that die in the middle of a roll: a leader, a quorum, a worker."""

import json
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.support.lab import ROOT, BridgeProcess, Lab
from tests.support.nodes import MultiNodeSwarm
from tests.support.processes import eventually
from tests.support.proxy import Proxy
from tests.support.vault import VaultServer

Json = dict[str, Any]

pytestmark = pytest.mark.acceptance

_SECOND = 1_000_000_000
_ON_WORKERS = {"Constraints": ["node.role==worker"]}


class _Gate:
    """A health check that holds a rollout midway, for as long as a test needs.

    While the gate is closed, one task that starts becomes healthy and the next ones stay
    ``starting``. Tasks that were healthy before stay so.

    Args:
        folder: A new folder that all nodes see, for the files that the check reads.
    """

    def __init__(self, folder: Path) -> None:
        folder.mkdir()
        self._open = folder / "open"
        self._open.touch()
        passes = "[ -e /passed ] || [ -e /gate/open ] || mkdir /gate/one"
        self.container: Json = {
            "Mounts": [{"Type": "bind", "Source": str(folder), "Target": "/gate"}],
            "Healthcheck": {
                "Test": ["CMD-SHELL", f"{{ {passes}; }} && touch /passed"],
                "Interval": _SECOND,
                "Timeout": 60 * _SECOND,
                "Retries": 1000,  # a waiting task is not unhealthy
            },
        }

    def close(self) -> None:
        self._open.unlink()

    def open(self) -> None:
        self._open.touch()


@pytest.fixture
def make_lab(
    tmp_path: Path, nodes: MultiNodeSwarm, vault: VaultServer
) -> Iterator[Callable[[str], Lab]]:
    """Return a factory of the lab at a manager. All nodes are restored at teardown."""
    labs: list[Lab] = []

    def make(manager: str) -> Lab:
        labs.append(Lab(tmp_path, nodes.engine(manager), vault))
        return labs[0]

    yield make
    nodes.restore_all_nodes()
    for lab in labs:
        lab.close()


@pytest.fixture
def gate(nodes: MultiNodeSwarm) -> _Gate:
    return _Gate(nodes.folder / "gate")


def test_swarm_vanishes_when_its_creator_is_killed(run_directory: Path) -> None:
    """This checks the test support on which all tests here rely."""
    folder = run_directory / "orphans"
    program = [sys.executable, "-c", _MAKER, str(folder)]
    assert subprocess.run(program, cwd=ROOT, check=False).returncode == -signal.SIGKILL
    sign = os.fsencode(folder)

    def are_all_gone() -> bool:
        commands = Path("/proc").glob("[0-9]*/cmdline")
        return not any(sign in _read(command) for command in commands)

    eventually(are_all_gone)


_MAKER = """
import os, pathlib, signal, sys
from tests.support.nodes import MultiNodeSwarm
nodes = MultiNodeSwarm(pathlib.Path(sys.argv[1]), managers=1, workers=1)
manager = nodes.engine("m1")
manager.create_service("orphan", replicas=2)
manager.wait_running("orphan", 2)
os.kill(os.getpid(), signal.SIGKILL)
"""


def _read(file: Path) -> bytes:
    """Read a file of a process, which may be gone."""
    try:
        return file.read_bytes()
    except OSError:
        return b""


def _tasks(lab: Lab, version: int) -> list[Json]:
    """List all tasks of the service on a version, including finished ones."""
    service, name = lab.name("api"), lab.name(f"db_v{version}")
    tasks = lab.swarm.call("GET", "/tasks", filters=json.dumps({"service": [service]}))
    return [t for t in tasks if name in _secrets(t)]


def _nodes_declared_down(lab: Lab) -> set[str]:
    """Return the ids of the nodes that the swarm has ever declared down."""
    events = lab.swarm.api.events(1, int(time.time()) + 1, {"type": "node"}, decode=True)
    return {e["Actor"]["ID"] for e in events if e["Actor"]["Attributes"].get("state.new") == "down"}


def _not_replaced_by_swarm(lab: Lab, version: int) -> list[Json]:
    """List the tasks of a version, except those that stopped on a node declared down.

    A new leader waits half a minute for each worker, which may try a dead manager for longer.
    """
    down, tasks = _nodes_declared_down(lab), _tasks(lab, version)
    return [t for t in tasks if t["DesiredState"] == "running" or t.get("NodeID") not in down]


def _running(tasks: list[Json]) -> set[str]:
    """Return the ids of the tasks whose desired state is running."""
    return {t["ID"] for t in tasks if t["DesiredState"] == "running"}


def _secrets(task: Json) -> list[str]:
    return [s["SecretName"] for s in task["Spec"]["ContainerSpec"].get("Secrets") or ()]


def _states(tasks: list[Json]) -> list[str]:
    return [t["Status"]["State"] for t in tasks if t["DesiredState"] == "running"]


def _updates(lab: Lab, engine: Proxy) -> int:
    """Return how many updates of the service the engine accepted."""
    path = f"/services/{lab.swarm.service(lab.name('api'))['ID']}/update"
    return sum(path in e.path and e.status == 200 for e in engine.exchanges)


def _begin(
    lab: Lab, gate: _Gate, replicas: int, order: str = "start-first", action: str = "rollback"
) -> tuple[BridgeProcess, Proxy]:
    """Run a bridge that knows version 1 to be good, close the gate, and write version 2."""
    lab.secret("db", {"api": {"target": "db"}})
    lab.rotate("db")
    lab.sync()
    lab.service(
        "api",
        replicas=replicas,
        secrets=[(lab.name("db_v1"), "db")],
        placement=_ON_WORKERS,
        update={"Order": order, "FailureAction": action},
        **gate.container,
    )
    lab.swarm.wait_running(lab.name("api"), replicas)
    _, engine = lab.through_proxies()
    process = lab.start()
    _wait_good(lab, process, 1)
    gate.close()
    lab.rotate("db")
    return process, engine


def _wait_for_the_middle(lab: Lab) -> Json:
    """Wait until one task is on version 2 and the next is starting; returns the latter."""
    starting: list[Json] = []

    def is_halfway() -> bool:
        tasks = _tasks(lab, 2)
        starting[:] = [t for t in tasks if t["Status"]["State"] == "starting"]
        return bool(starting) and "running" in _states(tasks)

    eventually(is_halfway)
    return starting[0]


def _wait_good(lab: Lab, process: BridgeProcess, version: int) -> None:
    process.wait_for("good", docker_secret=lab.name(f"db_v{version}"))


def _assert_ran_cleanly(process: BridgeProcess) -> None:
    """Assert that the bridge ran throughout, without an unexpected error."""
    assert process.stop() == 0
    assert not process.lines("cycle_failed")
    assert "Traceback" not in process.log.read_text()


def test_the_leader_dies_in_the_middle_of_a_roll(
    nodes: MultiNodeSwarm, make_lab: Callable[[str], Lab], gate: _Gate
) -> None:
    """The rollout and the next rotation finish under the new leader, with one update each."""
    leader = nodes.leader()
    lab = make_lab(next(m for m in nodes.managers if m != leader))
    process, engine = _begin(lab, gate, replicas=2)
    _wait_for_the_middle(lab)
    nodes.kill(leader)
    gate.open()
    assert nodes.leader() != leader
    _wait_good(lab, process, 2)
    assert _states(_tasks(lab, 2)) == ["running"] * 2
    assert len(_not_replaced_by_swarm(lab, 2)) == 2
    assert _updates(lab, engine) == 1

    value = lab.rotate("db")
    _wait_good(lab, process, 3)
    assert lab.swarm.read(lab.name("api"), "db") == [value, value]
    assert _updates(lab, engine) == 2
    _assert_ran_cleanly(process)


@pytest.mark.parametrize("how", ["killed", "cut off"])
def test_the_quorum_is_lost_in_the_middle_of_a_roll_and_comes_back(
    nodes: MultiNodeSwarm, make_lab: Callable[[str], Lab], gate: _Gate, how: str
) -> None:
    """The bridge reports it once, waits, and finishes, whether managers die or are cut off."""
    leader = nodes.leader()
    follower = next(m for m in nodes.managers if m != leader)
    stays = follower if how == "killed" else leader
    lab = make_lab(stays)
    process, engine = _begin(lab, gate, replicas=2)
    _wait_for_the_middle(lab)
    for other in nodes.managers:
        if other != stays:
            (nodes.kill if how == "killed" else nodes.partition)(other)
    gate.open()
    process.wait_for("swarm_unreachable")
    requests_before = len(engine.exchanges)
    eventually(lambda: len(engine.exchanges) >= requests_before + 3)
    assert len(process.lines("swarm_unreachable")) == 1
    assert not process.lines("cycles_resumed")

    nodes.restore_all_nodes()
    process.wait_for("cycles_resumed")
    _wait_good(lab, process, 2)
    assert _states(_tasks(lab, 2)) == ["running"] * 2
    assert len(_not_replaced_by_swarm(lab, 2)) == 2
    assert _updates(lab, engine) == 1
    _assert_ran_cleanly(process)


@pytest.mark.parametrize(
    ("replicas", "order", "stale"), [(4, "start-first", True), (2, "stop-first", False)]
)
def test_a_worker_dies_in_the_middle_of_a_roll(
    nodes: MultiNodeSwarm,
    make_lab: Callable[[str], Lab],
    gate: _Gate,
    replicas: int,
    order: str,
    stale: bool,
) -> None:
    """The rotation finishes although the updater hangs; tasks on the new version stay.

    If tasks remain on the former version, one more update, of labels only, wakes the updater.
    """
    lab = make_lab(nodes.managers[0])
    process, engine = _begin(lab, gate, replicas, order)
    waited_for = _wait_for_the_middle(lab)["ID"]
    before = lab.swarm.service(lab.name("api"))
    worker = nodes.name_of(lab.swarm.call("GET", f"/tasks/{waited_for}")["NodeID"])
    nodes.kill(worker)
    gate.open()

    def hangs() -> bool:
        service = lab.swarm.service(lab.name("api"))
        task = lab.swarm.call("GET", f"/tasks/{waited_for}")
        live = {*_states(_tasks(lab, 1)), *_states(_tasks(lab, 2))}
        return (
            nodes.node(worker)["Status"]["State"] == "down"
            and service.get("UpdateStatus") == before["UpdateStatus"]
            and (task["Status"]["State"], task["DesiredState"]) == ("starting", "shutdown")
            and live == {"running"}
        )

    eventually(hangs)
    assert bool(_states(_tasks(lab, 1))) == stale
    running_before = [task for task in _tasks(lab, 2) if task["DesiredState"] == "running"]
    _wait_good(lab, process, 2)
    running_after = _running(_tasks(lab, 2))
    assert len(running_after) == replicas
    # If the worker had both tasks of a start-first slot, Swarm replaces both, and then stops one.
    kept_slots = {task["Slot"] for task in running_before if task["ID"] in running_after}
    assert kept_slots == {task["Slot"] for task in running_before}
    assert not _states(_tasks(lab, 1))
    after = lab.swarm.service(lab.name("api"))
    assert after["Spec"]["TaskTemplate"] == before["Spec"]["TaskTemplate"]
    if stale:
        assert after["Spec"]["Labels"] != before["Spec"]["Labels"]
        assert _updates(lab, engine) == 2
        assert len(process.lines("updater_woken")) == 1
    _assert_ran_cleanly(process)


def test_a_worker_dies_and_comes_back_in_the_middle_of_a_roll(
    nodes: MultiNodeSwarm, make_lab: Callable[[str], Lab], gate: _Gate
) -> None:
    """The version is not blamed, whether or not Swarm counts a failure and rolls back."""
    lab = make_lab(nodes.managers[0])
    process, _ = _begin(lab, gate, replicas=4)
    waited_for = _wait_for_the_middle(lab)["ID"]
    worker = nodes.name_of(lab.swarm.call("GET", f"/tasks/{waited_for}")["NodeID"])
    nodes.kill(worker)
    gate.open()
    eventually(lambda: nodes.node(worker)["Status"]["State"] == "down")
    assert nodes.node(worker)["ID"] in _nodes_declared_down(lab)
    nodes.start(worker)
    _wait_good(lab, process, 2)
    assert not process.lines("set_aside")
    assert not _states(_tasks(lab, 1))
    assert lab.status()["db"]["running_version"] == 2
    _assert_ran_cleanly(process)


@pytest.mark.parametrize(
    ("action", "event", "times"), [("rollback", "rolling", 2), ("pause", "updater_woken", 1)]
)
def test_a_worker_is_drained_in_the_middle_of_a_roll(
    nodes: MultiNodeSwarm,
    make_lab: Callable[[str], Lab],
    gate: _Gate,
    action: str,
    event: str,
    times: int,
) -> None:
    """Swarm counts the stopped task as a failure; the bridge does not, and continues."""
    lab = make_lab(nodes.managers[0])
    process, _ = _begin(lab, gate, replicas=4, action=action)
    worker = nodes.name_of(_wait_for_the_middle(lab)["NodeID"])
    lab.swarm.update_node(worker, Availability="drain")
    gate.open()
    _wait_good(lab, process, 2)
    assert not process.lines("set_aside")
    assert not _states(_tasks(lab, 1))
    assert len(process.lines(event)) == times
    _assert_ran_cleanly(process)


def test_power_cycles_are_no_crash_loop(
    nodes: MultiNodeSwarm, make_lab: Callable[[str], Lab]
) -> None:
    """Each one fails a task of the slot with exit code 255."""
    lab, worker = make_lab(nodes.managers[0]), nodes.workers[0]
    lab.service("api", placement={"Constraints": [f"node.hostname=={worker}"]})
    lab.secret("db", {"api": {"target": "db"}})
    lab.rotate("db")
    lab.sync()
    for cycle in (1, 2):
        nodes.kill(worker)
        nodes.start(worker)

        def have_returned(lost: int = 2 * cycle) -> bool:
            states = [task["Status"]["State"] for task in _tasks(lab, 1)]
            return (states.count("failed"), states.count("running")) == (lost, 2)

        eventually(have_returned)
    assert lab.status()["db"]["state"] == "Synced"
