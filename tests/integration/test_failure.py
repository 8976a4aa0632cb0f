"""A failed rollout is detected, reported, rolled back, and not retried by itself (I11)."""

import itertools
import signal
import time
from typing import Any

import pytest

from bridge.model.swarm.service import RECENT_FAILURE_SECONDS
from bridge.model.swarm.task_history import RECOVERY_PERIOD
from tests.integration.poison import POISON
from tests.support.inbox import WebInbox
from tests.support.lab import Lab
from tests.support.log_lines import log_lines
from tests.support.processes import eventually
from tests.support.swarm import SLEEP

LATE_POISON = [
    "sh",
    "-c",
    f"""trap "exit 0" TERM; grep -q poison /run/secrets/pw && {{ sleep 6; exit 3; }}
    {SLEEP}""",
]
_ALL = list(
    itertools.product(("rollback", "pause", "continue"), (1, 3), ("start-first", "stop-first"))
)
_STORM = (pytest.mark.acceptance, pytest.mark.alone)  # 24 tasks crash again and again
_FEW = [
    ("rollback", 1, "start-first"),
    ("pause", 2, "stop-first"),
    ("continue", 2, "start-first"),
]


def _deploy(lab, cases, rollout, command=POISON, **container):
    """Deploy a healthy service on version 1 for each case, and return their names."""
    # Longer than a task needs to start and fail here, even when many start at once.
    lab.settings(rollout={"bake": "4s", "timeout": "15s", **rollout})
    names = [f"s{number}" for number in range(len(cases))]
    lab.secret("pw", {name: {"target": "pw"} for name in names})
    lab.rotate("pw")
    lab.sync()
    for name, (action, replicas, order) in zip(names, cases, strict=True):
        lab.service(
            name,
            replicas=replicas,
            command=command,
            secrets=[(lab.name("pw_v1"), "pw")],
            update={"FailureAction": action, "Order": order, "Parallelism": 1},
            **container,
        )
    for name, (_, replicas, _) in zip(names, cases, strict=True):
        lab.swarm.wait_running(lab.name(name), replicas)
    lab.sync()
    return names


@pytest.mark.parametrize(
    ("cases", "rollout"),
    [
        (_FEW, {"max_in_flight": 3}),
        pytest.param(_ALL, {"max_in_flight": 12}, marks=_STORM),
    ],
    ids=["few", "twelve"],
)
def test_poisoned_version_is_rolled_back_and_not_retried(
    lab: Lab, cases: list[tuple[str, int, str]], rollout: dict[str, Any]
) -> None:
    """Every service recovers on the former version, whatever the engine did on its own."""
    names = _deploy(lab, cases, rollout)
    _, engine = lab.through_proxies()

    lab.vault.write(lab.mount, "pw", password="poison")
    output = lab.cli("sync", "--timeout", "300", code=5)
    assert "v2 failed" in output
    status = lab.status(code=5)["pw"]
    assert (status["state"], status["reason"]) == ("Degraded", "RollFailed")
    assert status["running_version"] == 1
    assert "a task exited with code 3" in status["message"]
    assert "a task exited with code 3" in lab.cli("status", lab.name("pw"), code=5)
    for name, case in zip(names, cases, strict=True):
        former = {"pw": lab.name("pw_v1")}
        assert lab.swarm.references(lab.name(name)) == former, (name, case, output)
        # With start-first the engine may leave two tasks in a slot until the service is written.
        assert len(lab.swarm.tasks(lab.name(name))) >= case[1]

    if cases is _ALL:
        # This many rollbacks take so long that the first verdicts would become final just below.
        updates = [lab.updates(engine, name) for name in names]
        time.sleep(RECOVERY_PERIOD)
        lab.cli("sync", code=5)
        assert [lab.updates(engine, name) for name in names] == updates

    before = len(lab.writes(engine))
    with lab.loop() as loop:
        for _ in range(20):
            loop.step(vault=True)
    lab.cli("sync", code=5)
    assert lab.writes(engine)[before:] == []

    mended = lab.rotate("pw")
    lab.cli("sync", "--timeout", "300")
    for name, (_, replicas, _) in zip(names, cases, strict=True):
        assert lab.swarm.read(lab.name(name), "pw") == [mended] * replicas


def test_a_failed_service_is_rolled_back_while_the_next_version_is_paused(lab: Lab) -> None:
    (name,) = _deploy(lab, [("pause", 1, "stop-first")], {})
    service = lab.name(name)
    lab.vault.write(lab.mount, "pw", password="poison")
    with lab.loop() as loop:
        while lab.swarm.references(service) != {"pw": lab.name("pw_v2")}:
            loop.step(vault=True)
    lab.cli("pause", lab.name("pw"))
    mended = lab.rotate("pw")

    lab.start()
    eventually(lambda: lab.swarm.references(service) == {"pw": lab.name("pw_v1")})
    lab.swarm.wait_running(service, 1)
    lab.cli("resume", lab.name("pw"))
    eventually(lambda: lab.swarm.references(service) == {"pw": lab.name("pw_v3")})
    eventually(lambda: lab.swarm.read(service, "pw") == [mended])


def test_the_others_are_held_while_one_has_failed(lab: Lab) -> None:
    """A version that failed on one service is not begun on the next. The log has each fact once."""
    lab.settings(rollout={"bake": "1s", "max_in_flight": 1})
    lab.secret("pw", {"first": {"target": "pw"}, "second": {"target": "pw"}})
    good = lab.rotate("pw")
    lab.sync()
    for service in ("first", "second"):
        lab.service(service, command=POISON, replicas=1, secrets=[(lab.name("pw_v1"), "pw")])
    lab.sync()
    lab.vault.write(lab.mount, "pw", password="poison")
    lines = list(log_lines(lab.run("sync", code=5).stderr))
    of_first = [line for line in lines if line.get("service") == lab.name("first")]
    assert [line["event"] for line in of_first] == ["rolling", "set_aside"]  # Swarm rolls it back
    assert {line["secret"] for line in of_first} == {lab.name("pw")}
    assert [line["version"] for line in of_first] == [2, 2]
    # On a slow engine it may be degraded for a second reason; each is logged once.
    states = [(line["state"], line["reason"]) for line in lines if line["event"] == "state"]
    assert len(set(states)) == len(states)
    assert list(dict.fromkeys(state for state, _ in states)) == ["Rolling", "Degraded"]
    services = {s["name"]: s["reason"] for s in lab.status(code=5)["pw"]["services"]}
    assert services == {lab.name("first"): "RollFailed", lab.name("second"): "FailedElsewhere"}
    for service in ("first", "second"):
        eventually(lambda s=service: lab.swarm.read(lab.name(s), "pw") == [good])  # type: ignore[misc]


@pytest.mark.delivery
def test_new_leader_reports_recovery_of_earlier_failure(lab: Lab, inbox: WebInbox) -> None:
    """The alert that the first message opened is closed."""
    lab.notify(f"json://{inbox.address}/hook", events=["failed", "recovered"], held_after="10m")
    lab.settings(rollout={"bake": "1s"})
    lab.secret("pw", {"api": {"target": "pw"}})
    lab.rotate("pw")
    lab.sync()
    lab.service("api", command=POISON, replicas=1, secrets=[(lab.name("pw_v1"), "pw")])
    first = lab.start()
    first.wait_for("good")
    lab.vault.write(lab.mount, "pw", password="poison")
    eventually(lambda: len(inbox.got) == 1)
    first.stop(signal.SIGKILL)
    second = lab.start()
    second.wait_for("state", state="Degraded")
    lab.rotate("pw")
    eventually(lambda: len(inbox.got) == 2)
    pw, bridge = lab.name("pw"), f"(RollFailed) [vault-bridge {lab.name('bridge')}]"
    assert inbox.titles == [f"Roll failed: {pw} {bridge}", f"Recovered: {pw} {bridge}"]
    assert second.stop() == 0


@pytest.mark.acceptance
def test_a_health_check_that_fails_is_named(lab: Lab) -> None:
    """The process then exits with 0, and Swarm reports no task error."""
    lab.settings(rollout={"bake": "1s"})
    lab.secret("pw", {"api": {"target": "pw"}})
    lab.rotate("pw")
    lab.sync()
    second = 1_000_000_000
    health = {
        "Test": ["CMD-SHELL", "! grep -q poison /run/secrets/pw"],
        "Interval": second // 2,
        "Retries": 1,
    }
    lab.service("api", replicas=1, secrets=[(lab.name("pw_v1"), "pw")], Healthcheck=health)
    lab.sync()
    lab.vault.write(lab.mount, "pw", password="poison")
    lab.cli("sync", code=5)
    assert "when its health check fails" in lab.status(code=5)["pw"]["message"]


def test_tasks_that_die_during_the_bake_are_rolled_back(lab: Lab) -> None:
    """The engine has reported the update as completed long before."""
    lab.secret("pw", {"api": {"target": "pw"}})
    good = lab.rotate("pw")
    lab.sync()
    lab.service("api", command=LATE_POISON, replicas=1, secrets=[(lab.name("pw_v1"), "pw")])
    lab.sync()
    lab.settings(rollout={"bake": "12s"})
    lab.vault.write(lab.mount, "pw", password="poison")
    lab.cli("sync", code=5)
    assert "a task exited with code" in lab.status(code=5)["pw"]["message"]
    eventually(lambda: lab.swarm.read(lab.name("api"), "pw") == [good])


def test_version_deployed_at_scale_0_is_rolled_back_once_tasks_fail(lab: Lab) -> None:
    """No task has proven the version, so it is not good, and the first tasks decide."""
    lab.settings(rollout={"bake": "1s", "timeout": "15s"})
    lab.secret("pw", {"api": {"target": "pw"}})
    good = lab.rotate("pw")
    lab.sync()
    lab.service("api", command=POISON, replicas=1, secrets=[(lab.name("pw_v1"), "pw")])
    lab.sync()
    _scale(lab, 0)
    lab.vault.write(lab.mount, "pw", password="poison")
    lab.cli("sync")
    assert lab.swarm.references(lab.name("api")) == {"pw": lab.name("pw_v2")}
    _scale(lab, 1)
    lab.cli("sync", code=5)
    assert lab.status(code=5)["pw"]["reason"] == "RollFailed"
    eventually(lambda: lab.swarm.read(lab.name("api"), "pw") == [good])


@pytest.mark.acceptance
@pytest.mark.parametrize("action", ["pause", "rollback"])
@pytest.mark.parametrize(("replicas", "start_first"), [(1, False), (1, True), (3, False)])
def test_a_scaled_up_service_recovers_from_a_rollback_to_a_revoked_value(
    lab, action, replicas, start_first
):
    accepted = lab.folder / "accepted"
    lab.settings(rollout={"bake": "5s", "timeout": "90s"})
    lab.secret("pw", {"api": {"target": "pw"}})
    lab.vault.write(lab.mount, "pw", password="former")
    accepted.write_text("former")
    lab.sync()
    _create_client(lab, accepted, "pw_v1", action, start_first=start_first)
    lab.sync()
    _scale(lab, 0)
    accepted.write_text("nothing, since the database is down")
    lab.vault.write(lab.mount, "pw", password="present")
    lab.cli("sync")

    bridge = lab.start()
    _scale(lab, replicas)
    _assert_recovers(lab, bridge, accepted, replicas, start_first=start_first)


@pytest.mark.acceptance
@pytest.mark.parametrize("name", ["pw", "pw_v2"])
def test_a_new_service_recovers_from_a_rollback_to_a_revoked_value(lab, name):
    accepted = lab.folder / "accepted"
    lab.settings(rollout={"bake": "5s", "timeout": "90s"})
    lab.secret("pw", {}, alias=True)
    lab.vault.write(lab.mount, "pw", password="former")
    accepted.write_text("former")
    lab.sync()
    _create_client(lab, accepted, "pw", "rollback")
    lab.sync()
    lab.swarm.remove(lab.name("api"))
    accepted.write_text("nothing, since the database is down")
    lab.vault.write(lab.mount, "pw", password="present")
    bridge = lab.start()
    bridge.wait_for("alias_switched")

    _create_client(lab, accepted, name, "rollback", runs=False)
    _assert_recovers(lab, bridge, accepted)


def _create_client(lab, accepted, secret, action, *, runs=True, start_first=False):
    """Create a service whose first task exits unless its secret is in the file ``accepted``.

    The other replicas are never too early for the database: the present value works for them.
    """
    is_late = '[ "$SLOT" != 1 ] && grep -q present /run/secrets/pw'
    logs_in = f"{is_late} || cmp -s /accepted /run/secrets/pw"
    update = {"FailureAction": action, "Monitor": 5 * 10**9, "Delay": 4 * 10**9}
    fields = {}
    if start_first:
        # A new task that fails before it is healthy leaves the old one in its slot.
        update["Order"] = "start-first"
        fields["Healthcheck"] = {"Test": ["CMD-SHELL", "true"], "Interval": 4 * 10**9}
        logs_in = f"sleep 2; {logs_in}"
    lab.service(
        "api",
        runs=runs,
        command=["sh", "-c", f"{logs_in} || exit 3\n{SLEEP}"],
        replicas=1,
        secrets=[(lab.name(secret), "pw")],
        update=update,
        Env=["SLOT={{.Task.Slot}}"],
        Mounts=[{"Type": "bind", "Source": str(accepted), "Target": "/accepted", "ReadOnly": True}],
        **fields,
    )


def _assert_recovers(lab, bridge, accepted, replicas=1, *, start_first=False):
    """Let the database start once the service was rolled back."""
    former = {"pw": lab.name("pw_v1")}
    eventually(lambda: lab.swarm.references(lab.name("api")) == former, 90)
    accepted.write_text("present")
    if replicas == 1 and not start_first:
        bridge.wait_for("unused", 300)
    else:
        # The rollback may not reach the slot that crashed, or with `start-first` leave its newest
        # task running. Swarm then goes on remembering the crash.
        bridge.wait_for("good", 300)
        bridge.wait_for("unused", RECENT_FAILURE_SECONDS + 30)
    assert lab.status(code=None)["pw"]["unused"] == [1]
    assert lab.swarm.read(lab.name("api"), "pw") == ["present"] * replicas


def _scale(lab: Lab, replicas: int) -> None:
    def change(spec: Any) -> None:
        spec["Mode"]["Replicated"]["Replicas"] = replicas

    lab.swarm.update_service(lab.name("api"), change)


def test_of_two_versions_that_moved_together_only_the_guilty_one_is_set_aside(lab: Lab) -> None:
    lab.settings(rollout={"bake": "1s"})
    lab.secret("pw", {"api": {"target": "pw"}})
    lab.secret("key", {"api": {"target": "key"}})
    good = lab.rotate("pw")
    lab.rotate("key")
    lab.sync()
    references = [(lab.name("pw_v1"), "pw"), (lab.name("key_v1"), "key")]
    lab.service("api", command=POISON, replicas=1, secrets=references)
    lab.sync()
    lab.vault.write(lab.mount, "pw", password="poison")
    key = lab.rotate("key")
    lab.cli("sync", code=5)
    assert lab.swarm.references(lab.name("api")) == {
        "pw": lab.name("pw_v1"),
        "key": lab.name("key_v2"),
    }
    eventually(lambda: lab.swarm.read(lab.name("api"), "pw") == [good])
    assert lab.swarm.read(lab.name("api"), "key") == [key]
    status = lab.status(code=5)
    assert (status["pw"]["reason"], status["key"]["reason"]) == ("RollFailed", "UpToDate")


def test_failed_takeover_rolls_back_to_the_hand_made_secret(lab: Lab) -> None:
    lab.settings(rollout={"bake": "1s"})
    lab.swarm.create_secret(lab.name("pw"), b"by hand")
    lab.service(
        "api",
        command=POISON,
        replicas=2,
        secrets=[(lab.name("pw"), "pw")],
        update={"FailureAction": "pause", "Order": "stop-first"},
    )
    lab.swarm.wait_running(lab.name("api"), 2)
    lab.secret("pw", {"api": {"target": "pw"}})
    lab.vault.write(lab.mount, "pw", password="poison")
    lab.cli("sync", code=5)
    eventually(lambda: lab.swarm.read(lab.name("api"), "pw") == ["by hand", "by hand"])
    good = lab.rotate("pw")
    lab.cli("sync")
    assert lab.swarm.read(lab.name("api"), "pw") == [good, good]


@pytest.mark.drift("runs `docker service rollback` in the middle of a roll, or after it")
def test_docker_service_rollback_counts_as_an_operators_decision(lab: Lab) -> None:
    """The hold is reported and the next version rolls. Pruning has kept the rollback target."""
    lab.secret("pw", {"api": {"target": "pw"}})
    lab.rotate("pw")
    lab.sync()
    lab.service("api", replicas=2)
    for _ in range(2):
        value = lab.rotate("pw")
        lab.sync()
    assert lab.versions("pw") == {2, 3}
    _, engine = lab.through_proxies()
    lab.swarm.roll_back(lab.name("api"))
    lab.cli("sync", code=3)
    assert lab.swarm.references(lab.name("api")) == {"pw": lab.name("pw_v2")}
    eventually(lambda: len(lab.swarm.tasks(lab.name("api"))) == 2)
    assert value not in lab.swarm.read(lab.name("api"), "pw")
    status = lab.status(code=3)["pw"]
    assert (status["state"], status["reason"]) == ("Held", "SetAside")
    lab.swarm.roll_back(lab.name("api"))  # the operator undoes the rollback
    lab.cli("sync")
    assert lab.swarm.references(lab.name("api")) == {"pw": lab.name("pw_v3")}
    assert lab.updates(engine, "api") == 0
    newer = lab.rotate("pw")
    lab.cli("sync")
    assert lab.swarm.read(lab.name("api"), "pw") == [newer, newer]


@pytest.mark.parametrize(
    "action", ["rollback", pytest.param("pause", marks=pytest.mark.acceptance)]
)
def test_exit_code_255_on_an_overlay_network_is_a_crash(lab: Lab, action: str) -> None:
    """Each crash rewrites the node, which a reboot does too."""
    network = lab.name("default")
    lab.swarm.call("POST", "/networks/create", {"Name": network, "Driver": "overlay"})
    lab.settings(rollout={"bake": "4s", "timeout": "2m"})
    lab.secret("pw", {"api": {"target": "pw"}})
    lab.rotate("pw")
    lab.sync()
    lab.service(
        "api",
        replicas=1,
        command=["sh", "-c", f"grep -q poison /run/secrets/pw && exit 255; {SLEEP}"],
        secrets=[(lab.name("pw_v1"), "pw")],
        update={"FailureAction": action, "Order": "stop-first"},
        networks=[network],
    )
    try:
        lab.sync()
        bridge = lab.start()
        lab.vault.write(lab.mount, "pw", password="poison")
        eventually(lambda: bridge.lines("set_aside") or len(bridge.lines("rolling")) > 1)
        bridge.wait_for("set_aside", seconds=1)
        eventually(lambda: lab.status(code=None)["pw"]["running_version"] == 1)
        assert len(bridge.lines("rolling")) == 1
        assert not bridge.lines("updater_woken")
    finally:
        lab.swarm.remove(lab.prefix)
        eventually(lambda: lab.swarm.remove_networks(lab.prefix))


def test_a_rollback_that_ends_during_a_read_lets_no_typo_spread(lab):
    # A rollback that finds no task to replace ends at once. So one task survives the typo, and
    # the other fails only when both have had time to start.
    command = ["sh", "-c", f'[ "$SLOT" = 1 ] && {{ {SLEEP}; exit; }}; {LATE_POISON[-1]}']
    cases = [("rollback", 2, "start-first")] * 2
    container = {"command": command, "Env": ["SLOT={{.Task.Slot}}"]}
    rollout = {"max_in_flight": 1, "timeout": "120s"}
    first, second = _deploy(lab, cases, rollout, **container)

    def monitor_for_longer(spec):
        spec["UpdateConfig"] |= {"Parallelism": 2, "Monitor": 30 * 10**9}
        spec["RollbackConfig"] = {"Parallelism": 2, "Monitor": 5 * 10**9}

    def state():
        return lab.swarm.service(lab.name(first)).get("UpdateStatus", {}).get("State", "")

    def answer_after_the_rollback(exchange, _phase):
        if "/tasks" in exchange.path and state() == "rollback_started":
            delayed.append(exchange)
            eventually(lambda: state() == "rollback_completed")

    lab.swarm.update_service(lab.name(first), monitor_for_longer)
    _, engine = lab.through_proxies()
    lab.vault.write(lab.mount, "pw", password="poison")
    delayed = []
    with lab.loop() as loop:
        while not lab.updates(engine, first):
            loop.step(vault=True)
        eventually(lambda: state() == "rollback_started")
        engine.hook = answer_after_the_rollback
        plan, _ = loop.sync(120)
    assert delayed
    assert plan.conditions[0].reason == "RollFailed"
    assert (lab.updates(engine, first), lab.updates(engine, second)) == (1, 0)
