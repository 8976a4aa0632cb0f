"""The promises of every kind of source, under load and with exactly the printed policy."""

import itertools
import signal
import threading
import time
from collections.abc import Callable

import pytest

from bridge.errors import Exit
from bridge.sources import kinds
from tests.backends.kinds import KINDS
from tests.backends.scene import SECRET, Scene
from tests.support.holders import Files, Holders
from tests.support.processes import eventually
from tests.support.proxy import Cut, Exchange, Phase, Proxy, pass_through

Proxies = tuple[Proxy, Proxy]
Outage = tuple[Callable[[], None], Callable[[], None]]
"""The functions that begin and finish an outage."""

_READ_ONLY_CALLS = ("/lookup", "/capabilities-self", "/login", "/revoke-self", "/renew-self")
"""Vault calls that change no credential although they are not GETs."""


@pytest.fixture
def proxies(lab) -> Proxies:
    return lab.through_proxies()


@pytest.fixture(params=KINDS)
def scene(request, lab, database, proxies, stage) -> Scene:
    long = request.node.get_closest_marker("acceptance")
    source = KINDS[request.param](lab, database)
    return stage(source, Holders(lab, replicas=2 if long else 1), pause=0.1 if long else 0.4)


def test_no_kind_is_left_out() -> None:
    assert {kind.source_type.key for kind in kinds.KINDS} <= KINDS.keys()


def test_kind_survives_a_crash_a_failed_rollout_and_an_outage(
    scene: Scene, proxies: Proxies
) -> None:
    """The short form shares one scene, since setting it up takes most of the time."""
    assert "policy lacks" not in scene.lab.cli("check")
    assert _crash(scene, proxies, lambda calls: "/secrets/create" in calls[-1])
    _roll_out_bad_version(scene)
    _rotate_through(scene, _cut_off(proxies[0]))


@pytest.mark.acceptance
def test_stopping_task_keeps_its_credential(scene: Scene) -> None:
    """I4: a task that is being shut down keeps its credential, for longer than bake and grace."""
    lab = scene.lab
    for _ in range(2):
        former = scene.holders.held()
        with scene.holders.lingering():
            scene.ask()
            sync = lab.start("sync")
            _wait_for_both(scene, former)
            eventually(lambda: _is_updated(scene))
            time.sleep(8)  # nothing may happen meanwhile
            assert former in [task.files for task in scene.holders.tasks()]
            assert scene.source.accepts(former)
        assert sync.wait() == 0
        _must_be_settled(scene, former)
    held = scene.holders.tasks()
    lab.cli("sync")
    assert {task.id for task in scene.holders.tasks()} == {task.id for task in held}  # I5
    assert len(lab.swarm.secret_names(scene.name)) == 2 * len(former)


@pytest.mark.acceptance
def test_failed_rollout_is_rolled_back_and_the_next_succeeds(scene: Scene) -> None:
    former = scene.holders.held()
    _roll_out_bad_version(scene)
    scene.ask()
    scene.lab.cli("sync")
    _must_be_settled(scene, former)


@pytest.mark.acceptance
@pytest.mark.timeout(3600)
def test_rotation_finishes_after_a_kill_at_each_call(
    scene: Scene, proxies: Proxies, record_property
) -> None:
    """I10: kill at the n-th call, until a rotation finishes in fewer than n calls."""
    former = scene.holders.held()
    scene.ask()  # from now on each rotation also removes a version
    scene.lab.cli("sync")
    _must_be_settled(scene, former)
    killed_after = []
    for number in itertools.count(1):
        call = _crash(scene, proxies, lambda calls, number=number: len(calls) == number)
        if not call:
            break
        killed_after.append(call)
    record_property("kills", len(killed_after))
    for part in ("/secrets/create", "/services/", "DELETE "):
        assert any(part in call for call in killed_after), killed_after
    assert scene.source.write or any(" /v1/" in call for call in killed_after), killed_after
    if alive := scene.source.alive:
        eventually(lambda: alive() == 1)  # a lost credential expires with its provisional token


@pytest.mark.acceptance
@pytest.mark.parametrize("how", ["sealed", "killed"])
def test_rotation_finishes_after_a_vault_outage(scene: Scene, how: str) -> None:
    vault = scene.lab.vault
    ways = {"sealed": (vault.seal, vault.unseal), "killed": (vault.stop, vault.start)}
    _rotate_through(scene, ways[how])


def _wait_for_both(scene: Scene, former: Files) -> None:
    eventually(lambda: any(task.files != former for task in scene.holders.tasks()))


def _is_updated(scene: Scene) -> bool:
    return scene.lab.swarm.service(scene.holders.name)["UpdateStatus"]["State"] == "completed"


def _must_be_settled(scene: Scene, former: Files) -> None:
    scene.must_have_left(former)
    status = scene.lab.status()[SECRET]
    assert (status["state"], status["reason"]) == ("Synced", "UpToDate")


def _roll_out_bad_version(scene: Scene) -> None:
    """Roll out a version on which tasks fail; expect a rollback and no report of success."""
    former = scene.holders.held()
    scene.bake("4m")  # however late the engine notices the failure
    with scene.holders.failing_on_all_but(former):
        scene.ask()
        scene.lab.cli("sync", code=Exit.ROLL_FAILED)
    scene.bake("1s")
    assert scene.holders.held() == former
    assert scene.source.accepts(former)
    failed = scene.holders.failed_on()
    assert failed.keys() == former.keys()
    scene.lab.canaries += scene.source.secrets(failed)
    scene.must_have_ended(failed)
    assert scene.lab.status(code=Exit.ROLL_FAILED)[SECRET]["state"] != "Synced"


def _cut_off(vault: Proxy) -> Outage:
    def cut(*_: object) -> None:
        raise Cut

    return lambda: setattr(vault, "hook", cut), lambda: setattr(vault, "hook", pass_through)


def _rotate_through(scene: Scene, outage: Outage) -> None:
    """I9: Vault fails while tasks hold both versions; the same bridge finishes afterwards."""
    lab, former, (begin, end) = scene.lab, scene.holders.held(), outage
    scene.ask()
    with scene.holders.lingering():
        bridge = lab.start()
        _wait_for_both(scene, former)
        begin()
    try:
        bridge.wait_for("held", reason="VaultUnreachable")
        eventually(lambda: former not in [task.files for task in scene.holders.tasks()])
        lab.cli("status", code=Exit.UNREACHABLE)
        assert scene.source.accepts(scene.holders.held())
    finally:
        end()
    bridge.wait_for("no_longer_held", reason="VaultUnreachable")
    lab.cli("sync")
    _must_be_settled(scene, former)
    assert bridge.stop() == 0


def _is_mutating(exchange: Exchange, heartbeat: str) -> bool:
    if not exchange.path.startswith("/v1/"):
        return exchange.writes and heartbeat not in exchange.path
    is_read = any(part in exchange.path for part in _READ_ONLY_CALLS)
    return "/creds/" in exchange.path or (exchange.writes and not is_read)


def _crash(scene: Scene, proxies: Proxies, is_last: Callable[[list[str]], bool]) -> str:
    """Rotate, kill the bridge after a mutating call, and let another bridge finish.

    Returns:
        That call, or "" if the rotation finished before it.
    """
    lab, former = scene.lab, scene.holders.held()
    heartbeat = lab.swarm.config_id(f"vault-bridge.{lab.name('bridge')}.leader")
    calls: list[str] = []
    started, killed, lock = threading.Event(), threading.Event(), threading.Lock()

    def kill(exchange: Exchange, phase: Phase) -> None:
        with lock:
            if phase == Phase.BEFORE or killed.is_set() or not _is_mutating(exchange, heartbeat):
                return
            calls.append(f"{exchange.method} {exchange.path}")
            if is_last(calls):
                started.wait()
                killed.set()
                bridge.kill()
                raise Cut

    scene.ask()
    proxies[1].exchanges.clear()
    for proxy in proxies:
        proxy.hook = kill
    bridge = lab.start("sync")
    started.set()
    assert bridge.wait() == (-signal.SIGKILL if killed.is_set() else 0)
    for proxy in proxies:
        proxy.hook = pass_through
    lab.cli("sync")
    _must_be_settled(scene, former)
    updates = [e for e in proxies[1].exchanges if e.writes and "/services/" in e.path]
    assert sum(e.status == 200 for e in updates) == 1, calls
    return calls[-1] if killed.is_set() else ""
