"""A rollout whose tasks never start blames no version: it is held, reported and retried."""

from typing import Any

import pytest

from tests.support.lab import Lab
from tests.support.processes import eventually

pytestmark = pytest.mark.delivery

Json = dict[str, Any]

_PORT = {"Protocol": "tcp", "TargetPort": 80, "PublishedPort": 18099, "PublishMode": "host"}


def _publish(spec: Json) -> None:
    spec["EndpointSpec"].update(Ports=[_PORT])


def _stop_first(spec: Json) -> None:
    spec["UpdateConfig"]["Order"] = "stop-first"


def _two_a_node(spec: Json) -> None:
    spec["TaskTemplate"]["Placement"] = {"MaxReplicas": 2}


def _assert_unmarked(lab: Lab, *names: str) -> None:
    for name in names:
        labels = lab.swarm.secret(lab.name(name))["Spec"]["Labels"]
        assert [key for key in labels if "aside" in key or "blocked" in key] == []


def _assert_held(status: Json, reason: str, text: str) -> str:
    """Assert that a separate `status` process shows the hold; return the service's message."""
    assert (status["state"], status["reason"]) == ("Held", reason)
    (service,) = status["services"]
    assert (service["state"], service["reason"]) == ("Held", reason)
    assert text in service["message"]
    return str(service["message"])


def test_unschedulable_task_does_not_fail_the_version(lab: Lab) -> None:
    """With start-first the old task runs on. Later versions do not wait for the timeout."""
    hindrances = {
        "port": ("host-mode port already in use", "stop-first"),
        "full": ("max replicas per node", "max_replicas_per_node"),
    }
    lab.settings(rollout={"bake": "500ms", "timeout": "100s", "max_in_flight": 2})
    for name in hindrances:
        lab.secret(f"pw_{name}", {name: {"target": "pw"}})
    good = {name: lab.rotate(f"pw_{name}") for name in hindrances}
    lab.sync()
    for name in hindrances:
        secrets = [(lab.name(f"pw_{name}_v1"), "pw")]
        placement = {"MaxReplicas": 1} if name == "full" else None
        lab.service(name, replicas=1, secrets=secrets, placement=placement)
    lab.swarm.update_service(lab.name("port"), _publish)
    for name in hindrances:
        lab.swarm.wait_running(lab.name(name), 1)
        assert lab.swarm.read(lab.name(name), "pw") == [good[name]]
    lab.sync()
    for _ in (2, 3):
        value = {name: lab.rotate(f"pw_{name}") for name in hindrances}
        lab.cli("sync", "--timeout", "240", code=3)
        status = lab.status(code=3)
        for name, (hindrance, remedy) in hindrances.items():
            _assert_held(status[f"pw_{name}"], "CannotBeScheduled", hindrance)
            assert remedy in status[f"pw_{name}"]["to_do"]
            assert lab.swarm.read(lab.name(name), "pw") == [good[name]]
            assert lab.swarm.references(lab.name(name)) == {"pw": lab.name(f"pw_{name}_v1")}

    assert lab.cli("check", code=3).count("CannotBeScheduled: no roll can begin") == 2
    lab.swarm.update_service(lab.name("port"), _stop_first)
    lab.swarm.update_service(lab.name("full"), _two_a_node)
    assert "no roll can begin" not in lab.cli("check")
    process = lab.start()
    for name in hindrances:
        process.wait_for("good", docker_secret=lab.name(f"pw_{name}_v3"))
        assert lab.swarm.read(lab.name(name), "pw") == [value[name]]
    assert process.stop() == 0
    assert not process.lines("set_aside")
    for name in hindrances:
        _assert_unmarked(lab, f"pw_{name}_v2", f"pw_{name}_v3")


@pytest.mark.acceptance
def test_second_blocked_rollout_rolls_back_to_the_running_version(lab: Lab) -> None:
    """The version between them would put another task into the slot that no node takes."""
    api = lab.name("api")
    lab.settings(rollout={"bake": "500ms", "timeout": "100s"})
    lab.secret("pw", {"api": {"target": "pw"}})
    lab.rotate("pw")
    lab.sync()
    lab.service("api", replicas=1, secrets=[(lab.name("pw_v1"), "pw")])
    lab.swarm.update_service(api, _publish)
    lab.swarm.wait_running(api, 1)
    lab.sync()
    process = lab.start()
    for version in (2, 3):
        value = lab.rotate("pw")
        process.wait_for("blocked", docker_secret=lab.name(f"pw_v{version}"))
    eventually(lambda: lab.swarm.references(api) != {"pw": lab.name("pw_v3")})
    assert lab.swarm.references(api) == {"pw": lab.name("pw_v1")}

    lab.cli("sync", "--timeout", "240", code=3)
    lab.swarm.update_service(api, _stop_first)
    process.wait_for("good", docker_secret=lab.name("pw_v3"))
    assert lab.swarm.read(api, "pw") == [value]
    assert process.stop() == 0


def test_missing_image_does_not_fail_the_version(lab: Lab) -> None:
    """Running tasks continue. Once the image exists, an operator can retry at once."""
    image = f"{lab.name('app')}:1"
    updates = {
        "a": {"Order": "start-first", "FailureAction": "pause"},
        "b": {"Order": "start-first", "FailureAction": "rollback"},
        "c": {"Order": "stop-first", "FailureAction": "pause"},
    }
    kept = {"a": 2, "b": 2, "c": 1}
    lab.settings(rollout={"bake": "500ms", "timeout": "100s", "max_in_flight": 3})
    for name in updates:
        lab.secret(f"pw_{name}", {name: {"target": "pw"}})
    good = {name: lab.rotate(f"pw_{name}") for name in updates}
    lab.sync()
    lab.swarm.api.tag("busybox:local", lab.name("app"), "1")
    for name, update in updates.items():
        secrets = [(lab.name(f"pw_{name}_v1"), "pw")]
        lab.service(name, replicas=2, secrets=secrets, update=update, Image=image)
    for name in updates:
        lab.swarm.wait_running(lab.name(name), 2)
    lab.sync()
    lab.swarm.api.remove_image(image)
    value = {name: lab.rotate(f"pw_{name}") for name in updates}
    lab.cli("sync", "--timeout", "240", code=3)
    status = lab.status(code=3)
    for name in updates:
        _assert_held(status[f"pw_{name}"], "ImageMissing", f"No such image: {image}")
        assert lab.swarm.read(lab.name(name), "pw") == [good[name]] * kept[name]
        assert lab.swarm.references(lab.name(name)) == {"pw": lab.name(f"pw_{name}_v1")}

    lab.swarm.api.tag("busybox:local", lab.name("app"), "1")
    for name in updates:
        lab.swarm.wait_running(lab.name(name), 2)
        lab.cli("retry", lab.name(f"pw_{name}"))
    assert "set aside" not in lab.cli("sync")
    for name in updates:
        assert lab.swarm.read(lab.name(name), "pw") == [value[name]] * 2
        _assert_unmarked(lab, f"pw_{name}_v2")


def test_rotation_resumes_once_a_node_accepts_tasks(lab: Lab) -> None:
    """The only node is drained mid-update; Swarm's reaction to that must not matter."""
    lab.settings(rollout={"bake": "500ms", "timeout": "30s", "max_in_flight": 2})
    names = {"a": "start-first", "b": "stop-first"}
    lab.secret("pw", {name: {"target": "pw"} for name in names})
    lab.secret("key", {name: {"target": "key"} for name in names})
    for name, order in names.items():
        lab.service(name, replicas=2, update={"Order": order, "FailureAction": "rollback"})
    lab.rotate("key")
    lab.rotate("pw")
    lab.sync()
    process = lab.start()
    (node,) = lab.swarm.call("GET", "/nodes")
    value = lab.rotate("pw")
    process.wait_for("rolling")
    lab.swarm.update_node(node["ID"], Availability="drain")
    try:
        eventually(lambda: _reasons_of_services(lab) == {"CannotBeScheduled"})
        for secret in lab.status(code=3).values():
            assert "not available" in _assert_all_held(secret, "CannotBeScheduled")
    finally:
        lab.swarm.update_node(node["ID"], Availability="active")
    process.wait_for("good", docker_secret=lab.name("pw_v2"))
    for name in names:
        assert lab.swarm.read(lab.name(name), "pw") == [value] * 2
    assert not process.lines("set_aside")
    assert not process.lines("rolling_back")
    assert process.stop() == 0


def _reasons_of_services(lab: Lab) -> set[str]:
    secrets = lab.status(code=None).values()
    return {service["reason"] for secret in secrets for service in secret["services"]}


def _assert_all_held(status: Json, reason: str) -> str:
    assert {service["reason"] for service in status["services"]} == {reason}
    return str(status["message"])
