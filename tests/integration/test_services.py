"""Every kind of service, including those that somebody else is changing."""

import subprocess
from typing import Any

import pytest

from bridge.model.reasons import Reason, State
from bridge.model.swarm.service import LIVE_STATES
from tests.integration.poison import POISON
from tests.support.lab import Lab
from tests.support.processes import eventually
from tests.support.swarm import LONG_MONITOR


def test_global_and_empty_services_roll(lab: Lab) -> None:
    """A service with ``replicas: 0`` gets the new reference, and its first task the new file."""
    lab.service("global", replicas=None)
    lab.service("empty", replicas=0)
    lab.secret("db", {"global": {}, "empty": {}})
    for version in (1, 2):
        value = lab.rotate("db")
        lab.sync()
        assert lab.swarm.read(lab.name("global"), lab.name("db")) == [value]
        for service in ("global", "empty"):
            names = lab.swarm.references(lab.name(service)).values()
            assert list(names) == [lab.name(f"db_v{version}")]

    def scale(spec: Any) -> None:
        spec["Mode"]["Replicated"]["Replicas"] = 1

    lab.swarm.update_service(lab.name("empty"), scale)
    lab.swarm.wait_running(lab.name("empty"), 1)
    assert lab.swarm.read(lab.name("empty"), lab.name("db")) == [value]


def test_global_service_that_crashes_on_every_node_is_rolled_back(lab: Lab) -> None:
    """Between two tries the engine desires no task, as if the service were scaled to 0."""
    lab.settings(rollout={"bake": "1s", "timeout": "15s"})
    lab.secret("pw", {"global": {"target": "pw"}})
    value = lab.rotate("pw")
    lab.sync()

    def delay_restarts(spec: Any) -> None:
        spec["TaskTemplate"]["RestartPolicy"]["Delay"] = 3_000_000_000

    lab.service(
        "global",
        replicas=None,
        command=POISON,
        secrets=[(lab.name("pw_v1"), "pw")],
        update={"FailureAction": "continue"},
    )
    lab.swarm.update_service(lab.name("global"), delay_restarts)
    lab.sync()
    lab.vault.write(lab.mount, "pw", password="poison")
    lab.cli("sync", code=5)
    assert lab.status(code=5)["pw"]["reason"] == Reason.ROLL_FAILED
    assert lab.swarm.read(lab.name("global"), "pw") == [value]


def test_tasks_that_fail_again_and_again_are_reported_though_all_run(lab: Lab) -> None:
    """The version is already good, so nothing is rolled back."""
    exits_on_request = ["sh", "-c", "until [ -e /tmp/end ]; do sleep 0.1; done; exit 3"]
    lab.service("api", replicas=1, command=exits_on_request)
    lab.secret("db", {"api": {}})
    lab.rotate("db")
    lab.sync()
    _fail_once(lab, lab.name("api"))
    assert lab.status()["db"]["state"] == State.SYNCED
    _fail_once(lab, lab.name("api"))
    (service,) = lab.status(code=3)["db"]["services"]
    assert (service["reason"], service["tasks_ready"]) == (Reason.SERVICE_UNHEALTHY, 1)
    assert service["message"].startswith(
        "its tasks fail again and again, and a task exited with code"
    )


def _fail_once(lab: Lab, service: str) -> None:
    """Let a task fail, and wait until the next one runs."""
    (before,) = lab.swarm.tasks(service)
    lab.swarm.run(service, "sh", "-c", "touch /tmp/end; echo it ends")
    eventually(lambda: any(task["ID"] != before["ID"] for task in lab.swarm.tasks(service)))


def test_jobs_that_an_update_would_rerun_are_held(lab: Lab) -> None:
    """This covers jobs, and services with ``restart: none``."""
    spec: dict[str, Any] = {
        "Name": lab.name("job"),
        "TaskTemplate": {"ContainerSpec": {"Image": "busybox:local", "Command": ["true"]}},
        "Mode": {"ReplicatedJob": {"MaxConcurrent": 1, "TotalCompletions": 1}},
    }
    lab.swarm.call("POST", "/services/create", spec)
    once = {**spec, "Name": lab.name("once"), "Mode": {"Replicated": {"Replicas": 1}}}
    once["TaskTemplate"] = {**spec["TaskTemplate"], "RestartPolicy": {"Condition": "none"}}
    lab.swarm.call("POST", "/services/create", once)
    lab.service("api", replicas=1)
    lab.secret("db", {"job": {}, "once": {}, "api": {}})
    lab.rotate("db")
    lab.cli("sync", code=3)
    reasons = {s["name"]: s["reason"] for s in lab.status(code=3)["db"]["services"]}
    assert reasons == {
        lab.name("job"): "WouldRerun",
        lab.name("once"): "WouldRerun",
        lab.name("api"): "UpToDate",
    }


def test_a_service_in_somebody_elses_update_is_left_alone(lab: Lab) -> None:
    lab.service("api", replicas=1)
    lab.secret("db", {"api": {}})
    lab.rotate("db")
    lab.sync()

    def change(spec: Any) -> None:
        spec["TaskTemplate"]["ContainerSpec"]["Env"] = ["A=1"]
        spec["UpdateConfig"]["Monitor"] = 3600 * 10**9

    lab.swarm.update_service(lab.name("api"), change)

    def state() -> object:
        return (lab.swarm.service(lab.name("api")).get("UpdateStatus") or {}).get("State")

    eventually(lambda: state() == "updating")
    lab.rotate("db")
    with lab.loop() as loop:
        loop.step(vault=True)
        step = loop.step()
        assert [(h.service, h.reason) for h in step.plan.holds] == [
            (lab.name("api"), "ServiceBusy")
        ]
        assert state() == "updating"
    lab.swarm.update_service(lab.name("api"), lambda s: s["UpdateConfig"].update(Monitor=10**9))
    lab.sync()
    assert list(lab.swarm.references(lab.name("api")).values()) == [lab.name("db_v2")]
    env = lab.swarm.service(lab.name("api"))["Spec"]["TaskTemplate"]["ContainerSpec"]["Env"]
    assert env == ["A=1"]


def test_newer_version_replaces_somebody_elses_paused_update(lab: Lab) -> None:
    """A service was moved by hand to a version that it fails on, and the engine paused."""
    lab.secret("pw", {"api": {"target": "pw"}})
    lab.rotate("pw")
    lab.sync()
    lab.service(
        "api",
        replicas=2,
        command=POISON,
        secrets=[(lab.name("pw_v1"), "pw")],
        update={"FailureAction": "pause", "Order": "stop-first", "Monitor": LONG_MONITOR},
    )
    lab.swarm.wait_running(lab.name("api"), 2)
    lab.sync()
    lab.cli("pause")
    lab.vault.write(lab.mount, "pw", password=f"poison {lab.canary()}")
    lab.cli("sync", code=3)
    bad = lab.swarm.secret(lab.name("pw_v2"))["ID"]

    def to_bad(spec: Any) -> None:
        (reference,) = spec["TaskTemplate"]["ContainerSpec"]["Secrets"]
        reference["SecretID"], reference["SecretName"] = bad, lab.name("pw_v2")

    lab.swarm.update_service(lab.name("api"), to_bad)

    def state() -> object:
        return (lab.swarm.service(lab.name("api")).get("UpdateStatus") or {}).get("State")

    eventually(lambda: state() == "paused")
    value = lab.rotate("pw")
    lab.cli("resume")
    lab.cli("sync")
    assert lab.swarm.read(lab.name("api"), "pw") == [value, value]
    assert lab.status()["pw"]["state"] == "Synced"


def test_redeployed_stack_gets_the_rollback_target(lab: Lab) -> None:
    """The stack was removed while two newer versions were set aside; its labels are dropped."""
    lab.settings(retain={"versions": 3, "min_age": "0s"})
    lab.secret("db", {"api": {"target": "db"}})
    lab.service("api", replicas=1)
    value = lab.rotate("db")
    lab.sync()
    for _ in range(2):
        lab.rotate("db")
        lab.sync()
    removed_id = lab.swarm.service(lab.name("api"))["ID"]
    lab.cli("rollback", lab.name("db"), "--to", "1")
    lab.cli("sync", code=3)
    lab.swarm.remove_service(lab.name("api"))
    lab.settings(retain={"versions": 1, "min_age": "0s"})
    lab.cli("sync", code=3)
    assert lab.versions("db") == {1, 3}
    for version in (1, 3):
        labels = lab.swarm.secret(lab.name(f"db_v{version}"))["Spec"]["Labels"]
        assert not [label for label in labels if removed_id in label]
    lab.service("api", replicas=1)
    lab.cli("sync", code=3)
    assert lab.swarm.read(lab.name("api"), "db") == [value]


def test_missing_service_is_rolled_once_it_is_deployed(lab: Lab) -> None:
    """The missing service is reported, and its deploy's event wakes the bridge."""
    lab.settings(poll={"interval": "10m"})
    lab.secret("db", {"api": {}})
    value = lab.rotate("db")
    process = lab.start()
    process.wait_for("held", reason="ServiceMissing")
    lab.service("api", replicas=1)
    eventually(lambda: lab.swarm.read(lab.name("api"), lab.name("db")) == [value])
    process.wait_for("no_longer_held", reason="ServiceMissing")
    assert process.stop() == 0


def test_a_reference_moved_back_by_hand_is_moved_forward(lab: Lab) -> None:
    lab.service("api", replicas=1)
    lab.secret("db", {"api": {"target": "db"}})
    lab.rotate("db")
    lab.sync()
    old = lab.swarm.secret(lab.name("db_v1"))["ID"]
    lab.rotate("db")
    lab.sync()

    def move_back(spec: Any) -> None:
        (reference,) = spec["TaskTemplate"]["ContainerSpec"]["Secrets"]
        reference["SecretID"], reference["SecretName"] = old, lab.name("db_v1")

    lab.swarm.update_service(lab.name("api"), move_back)
    lab.sync()
    assert lab.swarm.references(lab.name("api")) == {"db": lab.name("db_v2")}


def test_rollout_survives_concurrent_label_writes(lab: Lab) -> None:
    """`update out of sequence` is retried; no label or secret is lost, and nothing is blamed."""
    lab.service("api", replicas=1)
    lab.secret("db", {"api": {"target": "db"}})
    lab.rotate("db")
    lab.sync()
    command = ["docker", "service", "update", "--quiet", "--detach", "--label-add"]
    environ = {**lab.environ(), "DOCKER_HOST": lab.swarm.host}
    written = 0
    process = lab.start("run")
    process.wait_for("started")
    rotations = 0
    # A busy machine gets fewer writes into each rollout.
    while rotations < 2 or (written <= 20 and rotations < 10):
        rotations += 1
        value = lab.rotate("db")
        while len(process.lines("good")) < rotations:
            result = subprocess.run(
                [*command, f"n{written}=x", lab.name("api")],
                env=environ,
                capture_output=True,
                check=False,
            )
            written += result.returncode == 0
    assert process.stop() == 0
    assert written > 20
    labels = lab.swarm.service(lab.name("api"))["Spec"]["Labels"]
    assert {f"n{number}" for number in range(written)} <= set(labels)
    assert lab.swarm.read(lab.name("api"), "db") == [value]
    assert not process.lines("set_aside")
    assert len(process.lines("rolling")) == rotations


@pytest.mark.parametrize(
    ("count", "most"),
    [(4, 2), pytest.param(9, 3, marks=pytest.mark.acceptance)],
    ids=["few", "ten"],
)
def test_max_in_flight_holds_and_a_stuck_service_delays_no_other(
    lab: Lab, count: int, most: int
) -> None:
    """I7: one service cannot be scheduled, and all the others finish."""
    lab.settings(rollout={"bake": "500ms", "max_in_flight": most, "timeout": "15s"})
    names = [f"s{number}" for number in range(count)]
    lab.secret("db", {name: {"target": "db"} for name in ["stuck", *names]})
    lab.rotate("db")
    lab.sync()
    for name in ["stuck", *names]:
        alone = {"MaxReplicas": 1} if name == "stuck" else None  # and start-first needs two
        secrets = [(lab.name("db_v1"), "db")]
        lab.service(name, replicas=1, secrets=secrets, placement=alone)
        lab.swarm.wait_running(lab.name(name), 1)
    lab.sync()
    value = lab.rotate("db")
    in_flight = []
    with lab.loop() as loop:
        plan, finished = loop.sync(240, lambda _step: in_flight.append(_unconverged(lab, "db_v2")))
    assert finished
    assert max(in_flight) == most
    stuck, *others = plan.conditions[0].services
    assert stuck.reason == Reason.CANNOT_BE_SCHEDULED
    assert "no suitable node" in stuck.message
    assert {s.reason for s in others} == {Reason.UP_TO_DATE}
    for name in names:
        assert lab.swarm.read(lab.name(name), "db") == [value]


def _unconverged(lab: Lab, version: str) -> int:
    """Count the services on a version that have not converged, by their specs and tasks alone."""
    wanted = lab.swarm.secret(lab.name(version))["ID"]
    tasks = lab.swarm.call("GET", "/tasks")
    count = 0
    for service in lab.swarm.call("GET", "/services"):
        if wanted not in _ids(service["Spec"]["TaskTemplate"]):
            continue
        alive = [
            task
            for task in tasks
            if task["ServiceID"] == service["ID"] and task["Status"]["State"] in LIVE_STATES
            if task["DesiredState"] != "shutdown"
        ]
        good = [t for t in alive if wanted in _ids(t["Spec"]) and t["Status"]["State"] == "running"]
        count += not (good and len(good) == len(alive))
    return count


def _ids(template: Any) -> set[str]:
    return {ref["SecretID"] for ref in template["ContainerSpec"].get("Secrets") or ()}
