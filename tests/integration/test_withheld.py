"""I15 on real servers: a deleted, destroyed, retired or failed value reaches no further task."""

import pytest

from tests.integration.vault_status import PICKY, enable, first, stored, wait
from tests.support.processes import eventually


def take_out(lab, operation, version):
    lab.vault.put(f"{lab.mount}/{operation}/key", versions=[version])


def reasons(lab):
    return {service["reason"] for service in lab.status(code=None)["key"]["services"]}


def has(lab, service="api"):
    return lab.swarm.references(lab.name(service))["key"].rpartition("_")[2]


def test_a_version_that_is_deleted_while_it_is_held_is_not_rolled_out(lab):
    """The bridge polls every five minutes, so it learns of this only just before the update."""
    bridge = first(lab)
    lab.cli("pause", lab.name("key"))
    value = lab.rotate("key", "key")
    assert "Paused" in wait(lab, code=3)
    take_out(lab, "delete", 2)
    lab.cli("resume", lab.name("key"))
    eventually(lambda: stored(lab)["services"][0]["reason"] == "VersionDeleted")
    assert (has(lab), stored(lab)["unused"]) == ("v1", [])
    assert not bridge.lines("rolling")[1:]

    take_out(lab, "undelete", 2)
    wait(lab, "--until", "unused", "--assume-tested")
    assert lab.swarm.read(lab.name("api"), "key") == [value]


def test_only_an_operator_returns_to_a_destroyed_version(lab):
    lab.service("api", replicas=1, command=PICKY, update={"FailureAction": "pause"})
    lab.secret("key", {"api": {"target": "key"}})
    value = lab.rotate("key")
    lab.sync()
    lab.vault.write(lab.mount, "key", password="poison")
    take_out(lab, "destroy", 1)
    lab.cli("sync", code=None)
    assert has(lab) == "v2"

    refusal = lab.run("rollback", lab.name("key"), code=3).stderr
    advice = ("rollback", lab.name("key"), "--to", lab.name("key_v1"))
    assert " ".join(advice) in " ".join(refusal.split())
    assert "is destroyed in Vault" in lab.cli(*advice)
    lab.cli("sync", code=None)
    assert has(lab) == "v1"
    assert lab.swarm.read(lab.name("api"), "key") == [value]


@pytest.mark.parametrize("then", ["retry", pytest.param("newer", marks=pytest.mark.acceptance)])
def test_the_failure_of_a_canary_outlives_its_service(lab, then):
    lab.service("canary", replicas=1, command=PICKY)
    lab.service("api", replicas=1)
    lab.secret("key", {name: {"target": "key"} for name in ("canary", "api")})
    lab.settings(rollout={"bake": "1s", "canary": [lab.name("canary")]})
    lab.rotate("key")
    lab.sync()
    lab.vault.write(lab.mount, "key", password="poison")
    lab.cli("sync", code=5)
    lab.swarm.remove_service(lab.name("canary"))
    lab.secret("key", {"api": {"target": "key"}})
    enable(lab, lab.mount)
    lab.cli("sync", code=5)
    assert (has(lab), reasons(lab)) == ("v1", {"FailedElsewhere"})
    assert "v2 failed on a service that was removed" in stored(lab)["summary"]

    if then == "retry":
        lab.cli("retry", lab.name("key"))
    else:
        lab.rotate("key")
    lab.cli("sync")
    assert has(lab) == ("v2" if then == "retry" else "v3")
