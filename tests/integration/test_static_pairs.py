"""Dual validity with two static roles, which are taken in turn."""

import signal
import time
from collections.abc import Callable
from functools import partial
from hashlib import sha256

import pytest

from tests.support.lab import OWN_PID_NAMESPACE, BridgeProcess, Lab
from tests.support.leases import LeasedDatabase
from tests.support.processes import eventually
from tests.support.proxy import Cut, Exchange, Phase, pass_through
from tests.support.swarm import Json

Make = Callable[..., LeasedDatabase]


@pytest.fixture
def make(leased_database: Make) -> Make:
    return partial(leased_database, static=("a", "b"))


def _is_newest(leased: LeasedDatabase, version: int) -> bool:
    return leased.newest() == version


def _roles(leased: LeasedDatabase) -> dict[int, str]:
    return {version: labels["role"] for version, labels in leased.labels().items()}


@pytest.mark.parametrize(
    ("rotations", "replicas"), [(2, 2), pytest.param(10, 3, marks=pytest.mark.acceptance)]
)
def test_roles_take_turns_and_no_login_is_refused(
    lab: Lab, make: Make, rotations: int, replicas: int
) -> None:
    leased = make(lease={"grace": "4s"})  # the test must get to see both
    leased.issue_first_generation()
    load = leased.load(replicas=replicas)
    lab.start()
    leased.settle_on(1)
    for rotation in range(1, rotations + 1):
        former = leased.credential()
        leased.ask()
        eventually(partial(_is_newest, leased, rotation + 1))
        assert leased.can_login(former)  # both are valid
        leased.settle_on(rotation + 1)
        assert leased.credential()[0] != former[0]
        assert not leased.can_login(former)  # the window is closed
    totals = load.totals()
    assert (totals.refused, totals.other) == (0, 0), load.refusals() + load.others()
    assert set(_roles(leased).values()) == {"a", "b"}


@pytest.mark.parametrize(
    "mode",
    [
        "after",
        pytest.param("before", marks=pytest.mark.acceptance),
        pytest.param("lost", marks=pytest.mark.acceptance),
    ],
)
def test_a_crash_around_a_rotation_costs_no_login(lab: Lab, make: Make, mode: str) -> None:
    """The crash is at the first `rotate-role`, for the idle role, and then at the second."""
    vault, _ = lab.through_proxies()
    leased = make()
    leased.issue_first_generation()
    short = mode == "after"
    load = leased.load(replicas=1 if short else 2, pause=0.25 if short else 0.05)
    lab.sync()
    process: list[BridgeProcess] = []
    for number in (1, 2):
        calls: list[str] = []

        def crash(exchange: Exchange, phase: Phase) -> None:
            if "rotate-role" not in exchange.path:
                return
            if phase == Phase.BEFORE:
                calls.append(exchange.path)  # noqa: B023 - it is used up within the turn
            wanted = Phase.BEFORE if mode == "before" else Phase.AFTER
            if len(calls) == number and phase == wanted:  # noqa: B023
                calls.append("")  # noqa: B023
                if mode != "lost":
                    eventually(lambda: len(process) == number)  # noqa: B023
                    process[-1].kill()
                raise Cut

        leased.ask()
        vault.hook = crash
        process.append(lab.start("sync"))
        assert process[-1].wait() == (0 if mode == "lost" else -9)
        vault.hook = pass_through
        lab.cli("sync")
        leased.settle_on(leased.newest())
    assert leased.newest() == 3
    totals = load.totals()
    assert (totals.refused, totals.other) == (0, 0), load.refusals() + load.others()


@pytest.mark.acceptance
def test_postgresql_outage_during_a_rotation_costs_no_login(lab: Lab, make: Make) -> None:
    """Vault answers with a 500 and rotates some seconds later by itself."""
    leased = make()
    leased.issue_first_generation()
    load = leased.load(replicas=2)
    bridge = lab.start()
    leased.settle_on(1)
    stopped_at = time.time()
    leased.postgres.stop()
    leased.ask()
    bridge.wait_for("failed")
    leased.postgres.start()
    restarted_at = time.time()
    leased.settle_on(2)
    quiet = time.monotonic()
    eventually(lambda: time.monotonic() > quiet + 12)  # Vault's own second try
    assert leased.can_login(leased.credential())
    assert load.refusals() == []
    assert [
        login for login in load.others() if not stopped_at - 1 < login.time < restarted_at + 1
    ] == []
    assert leased.newest() == 2


@pytest.mark.acceptance
def test_suspended_leader_rotates_nothing_when_it_resumes(lab: Lab, make: Make) -> None:
    vault, _ = lab.through_proxies()
    leased = make()
    leased.issue_first_generation()
    load = leased.load(replicas=2)
    first = lab.start(within=OWN_PID_NAMESPACE)
    leased.settle_on(1)
    second = lab.start(within=OWN_PID_NAMESPACE)
    second.wait_for("stands_by")
    stopped: list[str] = []

    def stop(exchange: Exchange, phase: Phase) -> None:
        # This is its last read before it rotates; the lease is renewed before or after it.
        if "/static-roles/" in exchange.path and phase == Phase.AFTER and not stopped:
            stopped.append(exchange.path)
            first.signal(signal.SIGSTOP)

    leased.ask()
    vault.hook = stop
    second.wait_for("leads")
    vault.hook = pass_through
    leased.settle_on(2)
    before = len([e for e in vault.exchanges if "rotate-role" in e.path])
    first.signal(signal.SIGCONT)
    first.wait_for("stands_by")
    assert len([e for e in vault.exchanges if "rotate-role" in e.path]) == before
    leased.ask()
    leased.settle_on(3)
    totals = load.totals()
    assert (totals.refused, totals.other) == (0, 0), load.refusals() + load.others()


def test_a_role_that_vault_rotates_by_itself_is_rolled_at_once_with_an_alarm(
    lab: Lab, make: Make
) -> None:
    leased = make()
    leased.issue_first_generation()
    leased.load(replicas=1, pause=1.0)
    bridge = lab.start()
    leased.settle_on(1)
    lab.vault.put(f"{leased.database.mount}/rotate-role/a")
    leased.settle_on(2)
    (issued,) = bridge.lines("minted")
    assert (issued["reason"], issued["level"]) == ("LeaseVanished", "warning")
    assert leased.can_login(leased.credential())
    assert _roles(leased)[2] == "a"


@pytest.mark.acceptance
def test_after_a_rollback_the_role_that_was_left_is_rotated(lab: Lab, make: Make) -> None:
    """That role belongs to the newest generation, which is still valid."""
    leased, name = make(), lab.name("db")
    leased.issue_first_generation()
    load = leased.load(replicas=1, pause=0.25)
    lab.sync()
    lab.settings(rollout={"bake": "1h", "timeout": "2h"})  # so the first password stays valid
    baking = lab.start()
    lab.cli("rotate", name)
    eventually(lambda: leased.refers_to() == 2)
    lab.cli("rollback", name, "--to", "1")
    eventually(lambda: leased.refers_to() == 1)
    baking.stop()
    lab.settings(rollout={"bake": "1s", "timeout": "60s"})
    bridge = lab.start()
    lab.cli("rotate", name)
    leased.settle_on(3)
    assert _roles(leased)[3] == "b"
    assert load.refusals() == []
    assert {line["reason"] for line in bridge.lines("held")} <= {"SetAside"}


def test_the_good_password_stays_while_a_service_crashes_on_the_newer_one(
    lab: Lab, make: Make
) -> None:
    """I4. ``api`` is busy until ``worker`` has baked and crashes, so the newer one is not good."""
    leased, api, worker = make(services=("api", "worker")), lab.name("api"), lab.name("worker")
    refused = lab.folder / "control" / "digest"
    refused.parent.mkdir()
    refused.write_text("none yet")
    is_refused = "sha256sum /run/secrets/db | grep -qsf /control/digest"
    lab.service("api", replicas=1)
    lab.service(
        "worker",
        replicas=1,
        command=["sh", "-c", f"until {is_refused}; do sleep 0.2; done; exit 1"],
        Mounts=[
            {"Type": "bind", "Source": str(refused.parent), "Target": "/control", "ReadOnly": True}
        ],
    )
    bridge = lab.start()
    leased.settle_on(1)

    def monitor(spec: Json, seconds: int) -> None:
        spec["UpdateConfig"]["Monitor"] = seconds * 10**9
        spec["TaskTemplate"]["ForceUpdate"] += 1

    lab.swarm.update_service(api, partial(monitor, seconds=3600))
    eventually(lambda: lab.swarm.service(api).get("UpdateStatus", {}).get("State") == "updating")
    leased.ask()
    bridge.wait_for("converged", service=worker, version=2)
    refused.write_text(sha256(lab.swarm.read(worker, "db")[0].encode()).hexdigest())
    eventually(lambda: "ServiceUnhealthy" in str(lab.json("status", code=None)))
    lab.swarm.update_service(api, partial(monitor, seconds=1))
    bridge.wait_for("converged", service=api, version=2)

    leased.ask()
    leased.settle_on(3)
    assert _roles(leased)[3] == "b"
    assert bridge.lines("rolling_back")


@pytest.mark.acceptance
def test_a_pair_that_an_outage_has_split_ends_its_rotation(lab: Lab, make: Make) -> None:
    """I11. No role is idle for a successor, so ``worker`` tries the same password again."""
    leased, worker = make(services=("api", "worker")), lab.name("worker")
    outage = lab.folder / "control" / "outage"
    outage.parent.mkdir()
    lab.service("api", replicas=1)
    lab.service(
        "worker",
        replicas=1,
        command=["sh", "-c", "test ! -e /control/outage && exec sleep 3600"],
        update={"Order": "stop-first"},
        Mounts=[
            {"Type": "bind", "Source": str(outage.parent), "Target": "/control", "ReadOnly": True}
        ],
    )
    bridge = lab.start()
    leased.settle_on(1)
    former = leased.credential("worker")

    outage.touch()
    leased.ask()
    bridge.wait_for("set_aside", service=worker, reason="ServiceUnhealthy")  # it fails on v1 too
    eventually(lambda: (leased.refers_to("api"), leased.refers_to("worker")) == (2, 1))
    outage.unlink()

    eventually(lambda: leased.is_settled_on(2), seconds=180)
    assert leased.can_login(leased.credential("worker"))
    assert not leased.can_login(former)
