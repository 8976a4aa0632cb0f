"""``rollout.on_unchanged: skip``: a service whose files are the same keeps its tasks."""

import json

import pytest

from tests.integration.vault_status import enable, wait
from tests.support.swarm import SLEEP

pytestmark = pytest.mark.delivery

PICKY = ["sh", "-c", f"grep -qs poison /run/secrets/f && exit 3\n{SLEEP}"]


def scene(lab, form, **more):
    """Give the services a and b the field of their name, as two secrets or as two files."""
    lab.settings(rollout={"bake": "1s", "max_in_flight": 3, "on_unchanged": "skip"})
    for name in "ab":
        lab.service(name, replicas=1, **more)
        if form == "secrets":
            lab.secret(name, {name: {"target": "f"}}, kv={"path": "key", "field": name})
    if form == "files":
        services = {name: {"file": name, "target": "f"} for name in "ab"}
        lab.secret("key", services, files={name: {"field": name} for name in "ab"})
    values = {}

    def patch(field, value=None):
        values[field] = value or lab.canary()
        lab.vault.write(lab.mount, "key", **values)
        return values[field]

    values["b"] = lab.canary()
    patch("a")
    return patch, values


def tasks(lab, service):
    return [task["ID"] for task in lab.swarm.tasks(lab.name(service))]


@pytest.mark.parametrize("form", ["secrets", "files"])
def test_a_skipped_service_is_current_and_its_value_is_kept(lab, form):
    patch, values = scene(lab, form)
    lab.settings(audit={"file": str(lab.folder / "audit.jsonl")})
    enable(lab, lab.mount)
    bridge = lab.start()
    wait(lab, "--instance", lab.name("bridge"))
    before, name = tasks(lab, "b"), "b" if form == "secrets" else "key"
    kept = lab.swarm.references(lab.name("b"))["f"]

    for _ in range(3):  # past retain.versions
        patch("a")
        wait(lab, "--until", "unused", "--assume-tested")
    assert tasks(lab, "b") == before
    assert [lab.swarm.read(lab.name(s), "f") for s in "ab"] == [[values["a"]], [values["b"]]]
    status = lab.status()[name]
    assert (status["state"], status["running_version"]) == ("Synced", 4)
    assert {service["version"] for service in status["services"]} == {4}
    # As a file, the version's other value is replaced and may be revoked; b's own never changed.
    assert status["unused"] == []
    assert status["unused_fields"].get("v1") == (["a"] if form == "files" else None)
    output = lab.cli("status", lab.name(name))
    assert f"{lab.name('b')} (kept)" in output
    assert f"v4 on {lab.name('b')}: skipped" in output
    assert kept in lab.json("render")["secrets"].values()
    records = map(json.loads, (lab.folder / "audit.jsonl").read_text().splitlines())
    own = [(r["act"], r["version"]) for r in records if r.get("service") == lab.name("b")]
    assert own == [("rolling", 1), *(("converged", version) for version in (1, 2, 3, 4))]

    patch("b")
    wait(lab, "--until", "unused", "--assume-tested")
    assert lab.swarm.read(lab.name("b"), "f") == [values["b"]]
    assert bridge.stop() == 0


@pytest.mark.parametrize("action", ["rollback", "pause"])
def test_a_skipped_service_is_rolled_back_to_the_file_that_it_had(lab, action):
    patch, values = scene(lab, "files", command=PICKY, update={"FailureAction": action})
    lab.sync()
    patch("a")
    lab.sync()
    good, had = values["b"], lab.swarm.references(lab.name("b"))
    assert had == {"f": lab.name("key_b_v1")}

    patch("b", "poison")
    lab.cli("sync", code=5)
    assert lab.swarm.references(lab.name("b")) == had
    assert lab.swarm.read(lab.name("b"), "f") == [good]
    before = [tasks(lab, service) for service in "ab"]

    patch("b", good)
    lab.cli("sync")
    assert [tasks(lab, service) for service in "ab"] == before
    assert lab.status()["key"]["running_version"] == 4


def test_a_rollback_by_hand_also_rejects_the_skipped_versions(lab):
    patch, values = scene(lab, "secrets")
    lab.sync()
    first = values["b"]
    patch("b")
    lab.sync()
    patch("a")
    lab.sync()
    lab.swarm.roll_back(lab.name("b"))
    lab.cli("sync", code=3)
    lab.cli("sync", code=3)
    assert lab.swarm.read(lab.name("b"), "f") == [first]
