"""Changes by hand to an alias, and to the services that name it."""

from typing import Any

import pytest

from tests.support.lab import Lab
from tests.support.processes import eventually


def _held_versions(lab: Lab) -> list[int]:
    return [alias["version"] for alias in lab.status()["db"]["aliases"]]


@pytest.mark.drift("removes an alias", "creates one with an alias's name, before the bridge does")
def test_a_taken_name_is_left_alone_and_a_removed_alias_returns(lab: Lab) -> None:
    name = lab.name("db")
    by_hand = lab.swarm.create_secret(name, b"by hand")
    lab.secret("db", {}, alias=True)
    lab.rotate("db")
    lab.sync()
    assert lab.swarm.secret(name)["ID"] == by_hand
    assert lab.status()["db"]["reason"] == "AliasUnmanaged"

    for _ in ("the hand-made secret", "the alias"):
        lab.swarm.call("DELETE", f"/secrets/{name}")
        lab.sync()
        assert _held_versions(lab) == [1]


@pytest.mark.drift("deploys a stack that names the alias")
def test_a_service_that_is_put_on_the_alias_is_not_moved_back(lab: Lab) -> None:
    name, service = lab.name("db"), lab.name("api")
    lab.secret("db", {"api": {"target": "db"}}, alias=True)
    lab.service("api", replicas=1)
    value = lab.rotate("db")
    lab.sync()

    def name_the_alias(spec: dict[str, Any]) -> None:
        (reference,) = spec["TaskTemplate"]["ContainerSpec"]["Secrets"]
        reference.update(SecretName=name, SecretID=lab.swarm.secret(name)["ID"])

    lab.swarm.update_service(service, name_the_alias)
    lab.sync()
    assert lab.swarm.references(service) == {"db": name}
    eventually(lambda: lab.swarm.read(service, "db") == [value])
    (service_status,) = lab.status(code=None)["db"]["services"]
    assert service_status["version"] == 1
