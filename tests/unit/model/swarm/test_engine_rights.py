"""The list of rights matches the bridge's engine calls exactly."""

import re
from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path

import pytest

from bridge.errors import BridgeError, NotGranted, SwarmRefused
from bridge.model.configuration.settings import DockerSettings
from bridge.model.content.payload import Concealed
from bridge.model.cycle.leadership import leader_lease_config_name
from bridge.model.swarm.engine_rights import RIGHTS, PermittedEngineCall
from bridge.model.versions.names import state_config_name
from bridge.servers.swarm import Swarm
from tests.support.fakes import FakeEngine

ID = "z4zcj5ryg0yzjcq8cyiwj3a0t"
OTHER = "0y2gbl9rfs5mq1xkfvtt3w8ap"

CALLS: dict[str, Callable[[Swarm], object]] = {
    "info": Swarm.info,
    "version": Swarm.version,
    "autolock": Swarm.autolock,
    "image": lambda s: s.image("team/app:1.2@sha256:0f"),
    "secrets": Swarm.secrets,
    "services": lambda s: (s.services(), s.services([ID]), s.services([ID, OTHER])),
    "tasks": lambda s: (s.tasks(), s.tasks([ID]), s.tasks([ID, OTHER])),
    "nodes": Swarm.nodes,
    "config": lambda s: (
        s.config(state_config_name("a-b")),
        s.config(leader_lease_config_name("x.y")),
    ),
    "service": lambda s: s.service(ID),
    "secret": lambda s: s.secret(ID),
    "create_secret": lambda s: s.create_secret("db_v1", Concealed(b"x"), {}),
    "holds": lambda s: s.holds(ID, "db_v1", Concealed(b"x")),
    "set_secret_labels": lambda s: s.set_secret_labels(ID, 7, "db_v1", {}),
    "remove_secret": lambda s: s.remove_secret(ID),
    "create_config": lambda s: s.create_config("c", b"x", {}),
    "set_config_labels": lambda s: s.set_config_labels(
        {"ID": ID, "Version": {"Index": 7}, "Spec": {}}, {}
    ),
    "update_service": lambda s: s.update_service(ID, 7, {"TaskTemplate": {"ContainerSpec": {}}}),
    "events": lambda s: next(s.events()),
}
"""Each call that ``Swarm`` can make, with realistic arguments."""


def test_every_public_swarm_method_is_covered() -> None:
    public = {name for name in vars(Swarm) if not name.startswith("_")} - {"close"}
    assert public == CALLS.keys()


@pytest.fixture(scope="module")
def asked(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, list[str]]]:
    """The requests that each call sends to the engine."""
    engine = FakeEngine(tmp_path_factory.mktemp("engine"))
    engine.services[ID] = {"TaskTemplate": {"ContainerSpec": {}}}
    requests: dict[str, list[str]] = {}
    for name, call in CALLS.items():
        del engine.targets[:]
        with closing(Swarm(DockerSettings(engine.address))) as swarm:
            try:
                call(swarm)
            except SwarmRefused:
                assert name == "holds"  # the fake accepts a write that a real engine refuses
        requests[name] = list(engine.targets)
    yield requests
    engine.close()


def _granting(request: str) -> list[PermittedEngineCall]:
    method, target = request.split(" ", 1)
    return [r for r in RIGHTS if r.method == method and re.search(r.pattern, target)]


def test_each_request_has_one_right_and_each_right_is_used(asked: dict[str, list[str]]) -> None:
    requests = [request for sent in asked.values() for request in sent]
    granting = {request: _granting(request) for request in requests}
    assert {request: len(rights) for request, rights in granting.items()} == dict.fromkeys(
        requests, 1
    )
    assert {right for rights in granting.values() for right in rights} == set(RIGHTS)


OWN = "filters=%7B%22name%22%3A+%5B%22vault-bridge.x%22%5D%7D"


@pytest.mark.parametrize(
    "request_",
    [
        "GET /v1.41/services",
        f"GET /v1.41/services/{ID}?insertDefaults=true",
        f"POST /v1.41/services/{ID}/update?version=7&rollback=previous",
        f"POST /v1.41/services/{ID}/update?registryAuthFrom=spec&version=7",
        "POST /v1.41/services/create",
        f"DELETE /v1.41/services/{ID}",
        "GET /v1.41/configs",
        "GET /v1.41/configs?filters=%7B%22name%22%3A+%5B%22vault-bridge.x%22%2C+%22other%22%5D%7D",
        f"GET /v1.41/configs?%66ilters=%7B%7D&{OWN}",
        f"GET /v1.41/configs?{OWN}&filters=%7B%7D",
        f"GET /v1.41/configs/{ID}",
        "GET /v1.41/events",
        "GET /v1.41/secrets/db_v1",
        "GET /v1.41//secrets",
        "GET /v1.41/secrets/../containers/json",
        "GET /secrets",
        "PUT /v1.41/secrets",
        "GET /v1.41/images/..%2F..%2Fcontainers/json",
    ],
)
def test_similar_request_matches_no_right(request_: str) -> None:
    assert _granting(request_) == []


def test_the_call_that_shows_the_join_tokens_is_optional() -> None:
    assert [right.optional for right in RIGHTS if right.path == "/swarm"] == [True]


def test_a_right_that_is_missing_is_named(tmp_path: Path) -> None:
    engine = FakeEngine(tmp_path)
    with closing(Swarm(DockerSettings(engine.address))) as swarm:
        for name, engine.forbidden, message in (
            ("services", "/services", "GET /services is not granted at unix"),
            ("update_service", "/update", "POST /services/{id}/update is not granted at unix"),
            ("events", "/events", "GET /events is not granted at unix"),
            ("tasks", "/version", "GET /version is not granted at unix"),
        ):
            swarm.close()
            with pytest.raises(NotGranted) as raised:
                CALLS[name](swarm)
            assert message in str(raised.value), name
            assert "allow that call, or use the guard" in str(raised.value)
            assert isinstance(raised.value, BridgeError)
    engine.close()
