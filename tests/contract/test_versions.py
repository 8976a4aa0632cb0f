"""The bridge's assumptions about API versions: errors, headers and dropped fields."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import docker
import pytest
import requests
from docker.utils import version_lt

from tests.support.fakes import FakeEngine, Json
from tests.support.swarm import IMAGE


class Side:
    """An engine client that can use any API version."""

    def __init__(self, host: str) -> None:
        self._api: Any = docker.APIClient(base_url=host, version="1.41")
        engine = self.ask("GET", "/version").json()
        self.own, self.least = engine["ApiVersion"], engine["MinAPIVersion"]

    def ask(self, method: str, path: str, **more: Any) -> requests.Response:
        answer: requests.Response = self._api.request(
            method, f"{self._api.base_url}{path}", timeout=60, **more
        )
        return answer

    def close(self) -> None:
        self._api.close()


@pytest.fixture(params=["fake", "fake 29.0", "real"])
def side(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Side]:
    if request.param == "real":
        engine = Side(request.getfixturevalue("swarm").host)
        yield engine
        engine.close()
        return
    versions = {"api": "1.52", "least": "1.44"} if request.param == "fake 29.0" else {}
    fake = FakeEngine(tmp_path, **versions)
    engine = Side(fake.address)
    yield engine
    engine.close()
    fake.close()


def _shift_minor(version: str, by: int) -> str:
    major, minor = version.split(".")
    return f"{major}.{int(minor) + by}"


def test_a_version_that_is_too_new_is_refused(side: Side) -> None:
    newer = _shift_minor(side.own, 1)
    answer = side.ask("GET", f"/v{newer}/info")
    expected = f"client version {newer} is too new. Maximum supported API version is {side.own}"
    assert (answer.status_code, answer.json()["message"]) == (400, expected)


def _message(answer: requests.Response) -> str:
    """Return an error's message, which is plain text for API versions below 1.24."""
    return str(
        answer.json()["message"] if "json" in answer.headers["Content-Type"] else answer.text
    )


def test_a_version_that_is_too_old_is_refused(side: Side) -> None:
    older = _shift_minor(side.least, -1)
    answer = side.ask("GET", f"/v{older}/info")
    expected = (
        f"client version {older} is too old. Minimum supported API version is {side.least},"
        " please upgrade your client to a newer version"
    )
    assert (answer.status_code, _message(answer).strip()) == (400, expected)


def test_a_refused_write_was_not_carried_out(side: Side) -> None:
    newer = _shift_minor(side.own, 1)
    assert side.ask("POST", f"/v{newer}/services/create", json=_spec()).status_code == 400
    created = side.ask("POST", f"/v{side.own}/services/create", json=_spec())
    assert created.status_code == 201  # the name is free
    _remove(side, created)


@pytest.mark.parametrize("status", [200, 404])
def test_an_answer_names_the_engines_own_version(side: Side, status: int) -> None:
    path = "/info" if status == 200 else "/services/none"
    for version in (side.own, _shift_minor(side.own, -1)):
        answer = side.ask("GET", f"/v{version}{path}")
        assert (answer.status_code, answer.headers["Api-Version"]) == (status, side.own)


def test_older_version_silently_drops_fields(side: Side) -> None:
    older, field, value = "1.40", "CapabilityAdd", ["CAP_NET_RAW"]
    if version_lt(older, side.least):  # as in Engine 29.0 to 29.2
        older, field, value = "1.45", "OomScoreAdj", 100
    created = side.ask("POST", f"/v{side.own}/services/create", json=_spec(**{field: value}))
    path = f"/services/{created.json()['ID']}"
    raw = side.ask("GET", f"/v{older}{path}").json()
    assert raw["Spec"]["TaskTemplate"]["ContainerSpec"][field] == value
    index = {"version": raw["Version"]["Index"]}
    answer = side.ask("POST", f"/v{older}{path}/update", params=index, json=raw["Spec"])
    assert answer.status_code == 200
    spec = side.ask("GET", f"/v{side.own}{path}").json()["Spec"]
    assert field not in spec["TaskTemplate"]["ContainerSpec"]
    _remove(side, created)


def _spec(**fields: Any) -> Json:
    container = {"Image": IMAGE, **fields}
    return {
        "Name": "vbc-versions",
        "TaskTemplate": {"ContainerSpec": container},
        "Mode": {"Replicated": {"Replicas": 0}},
    }


def _remove(side: Side, created: requests.Response) -> None:
    side.ask("DELETE", f"/v{side.own}/services/{created.json()['ID']}")
