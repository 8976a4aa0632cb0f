"""Hand-made Docker secrets are adopted: nothing rolls, and they can be rollback targets."""

import signal

import pytest

from tests.support.lab import Lab

pytestmark = pytest.mark.delivery

SERVICES = [f"s{number}" for number in range(10)]


def _create_by_hand(lab: Lab, name: str, version: int, value: str) -> None:
    lab.swarm.create_secret(lab.name(f"{name}_v{version}"), value.encode())


def _service_indexes(lab: Lab) -> dict[str, int]:
    """Return the version index of each service: any write raises it."""
    return {name: lab.swarm.service(lab.name(name))["Version"]["Index"] for name in SERVICES}


@pytest.mark.unguarded("it adopts into a tree")
def test_hand_rotated_services_are_adopted_without_a_rollout(lab: Lab) -> None:
    """Ten services are adopted, then rotated, and one is rolled back to a hand-made secret.

    Vault has the last two of three versions. One service was forgotten on the second. One secret is
    in a tree, and has no entry of its own.
    """
    tree = {"kv": {"mount": lab.mount, "prefix": "tree/"}, "name": lab.name("{path}")}
    lab.settings(rollout={"bake": "1s", "max_in_flight": 10}, trees=[{**tree, "field": "password"}])
    paths = {name: f"tree/{name}" if name == "s8" else name for name in SERVICES}
    values: dict[str, list[str]] = {}
    for name in SERVICES:
        values[name] = [lab.canary() for _ in range(3)]
        for number, value in enumerate(values[name], start=1):
            _create_by_hand(lab, name, number, value)
        for value in values[name][1:]:
            lab.vault.write(lab.mount, paths[name], password=value)
        held = f"{name}_v{2 if name == 's9' else 3}"
        replicas = int(name in {"s0", "s9"})
        lab.service(name, replicas=replicas, secrets=[(lab.name(held), "pw")])
        if paths[name] == name:
            lab.secret(name, {name: {"target": "pw"}})
    before = _service_indexes(lab)

    dry_run = lab.json("adopt", "--dry-run")
    assert dry_run["asked"] is False
    assert [entry["version"] for entry in dry_run["secrets"][lab.name("s0")]] == [2, 1, None]
    assert not any(lab.swarm.secret(lab.name(f"{n}_v3"))["Spec"].get("Labels") for n in SERVICES)

    output = lab.cli("adopt", "--reason", "no more by hand")
    assert "No service is restarted" in output
    assert f"used by {lab.name('s9')} until the next version" in output
    lab.cli("sync", code=3)  # the one that stays behind is held
    assert _service_indexes(lab) == before
    status = lab.status(code=3)
    assert {name: status[name]["versions"] for name in ("s0", "s9")} == {
        "s0": [0, 1, 2],
        "s9": [0, 1, 2],
    }
    assert (status["s0"]["running_version"], status["s9"]["running_version"]) == (2, 1)

    new = {name: lab.rotate(paths[name]) for name in SERVICES}
    lab.cli("sync")
    assert [entry["services"][0]["version"] for entry in lab.status().values()] == [3] * 10
    for name in ("s0", "s9"):
        assert lab.swarm.read(lab.name(name), "pw") == [new[name]]

    rollback_target = lab.name("s0_v1")
    assert rollback_target in lab.cli("rollback", lab.name("s0"), "--to", rollback_target)
    lab.cli("sync", code=3)  # held there by the operator
    assert lab.swarm.read(lab.name("s0"), "pw") == [values["s0"][0]]
    assert lab.swarm.references(lab.name("s0")) == {"pw": rollback_target}


def test_adoption_that_would_roll_services_is_refused(lab: Lab) -> None:
    """Vault's value differs, if only by a newline, or a service has two versions at once.

    A path that Vault lacks is refused too. Each refusal affects only its secret.
    """
    value = lab.canary()
    for name in ("other", "newline", "both"):
        _create_by_hand(lab, name, 1, f"{value}\n" if name == "newline" else value)
        lab.secret(name, {"api": {"target": name}})
        lab.vault.write(lab.mount, name, password=lab.canary() if name == "other" else value)
    _create_by_hand(lab, "both", 2, "x")
    _create_by_hand(lab, "absent", 1, value)
    lab.secret("absent", {})
    pairs = [(lab.name(f"{n}"), n) for n in ("other_v1", "newline_v1", "both_v1", "both_v2")]
    lab.service("api", replicas=0, secrets=pairs)
    refused = lab.json("adopt", code=3)["refused"]
    assert "services would be rolled" in refused[lab.name("other")]
    assert "`trailing_newline: add`" in refused[lab.name("newline")]
    assert "one version of a secret at a time" in refused[lab.name("both")]
    assert "there is no" in refused[lab.name("absent")]
    lab.secret("newline", {"api": {"target": "newline_v1"}}, trailing_newline="add")
    secrets = lab.json("adopt", lab.name("newline"), "--dry-run")["secrets"]
    assert secrets[lab.name("newline")][0]["version"] == 1


def test_adoption_can_be_requested_before_the_bridge_has_the_secret(lab: Lab) -> None:
    """Otherwise the running bridge would mirror Vault's version, and roll the service to it."""
    lab.secret("other", {})
    lab.rotate("other")
    value = lab.canary()
    _create_by_hand(lab, "db", 1, value)
    lab.vault.write(lab.mount, "db", password=value)
    lab.service("api", replicas=0, secrets=[(lab.name("db_v1"), "pw")])
    index = lab.swarm.service(lab.name("api"))["Version"]["Index"]
    process = lab.start()
    process.wait_for("mirrored", secret=lab.name("other"))
    lab.secret("db", {"api": {"target": "pw"}})
    lab.cli("adopt", lab.name("db"))
    process.signal(signal.SIGHUP)
    process.wait_for("adopted", docker_secret=lab.name("db_v1"), version=1)
    process.wait_for("wish_done", secret=lab.name("db"))
    assert process.stop() == 0
    lab.cli("sync")
    assert lab.swarm.service(lab.name("api"))["Version"]["Index"] == index
    assert lab.versions("db") == {1}
