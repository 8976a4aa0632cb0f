"""Engines whose oldest or newest API version differs from the local engine's.

A proxy imitates such an engine: it reports its versions, refuses other versions with the engine's
messages, and forwards the rest at the local engine's version.
"""

import json
import re

import pytest

from tests.support.lab import Lab
from tests.support.processes import eventually
from tests.support.proxy import Answer, Exchange, Hook, Phase, Proxy

pytestmark = pytest.mark.delivery


def _numbers(version: str) -> tuple[int, ...]:
    return tuple(map(int, version.split(".")))


def _engine_hook(lab: Lab, least: str, newest: str) -> Hook:
    """Return a proxy hook that imitates an engine with other API versions."""
    real = str(lab.swarm.call("GET", "/version")["ApiVersion"])

    def hook(exchange: Exchange, phase: Phase) -> None:
        if phase == Phase.AFTER:
            return
        match = re.match(r"/v(\d+\.\d+)(/.*)", exchange.path)
        if exchange.path == "/version" or (match and match[2] == "/version"):
            about = {"Version": "29.0.0", "ApiVersion": newest, "MinAPIVersion": least}
            raise Answer(200, json.dumps(about).encode())
        assert match, f"{exchange.path} names no version"
        if _numbers(match[1]) < _numbers(least):
            message = (
                f"too old. Minimum supported API version is {least}, please upgrade your client"
            )
        elif _numbers(match[1]) > _numbers(newest):
            message = f"too new. Maximum supported API version is {newest}"
        else:
            exchange.path = f"/v{real}{match[2]}"
            exchange.headers["Api-Version"] = newest
            return
        raise Answer(
            400, json.dumps({"message": f"client version {match[1]} is {message}"}).encode()
        )

    return hook


def _proxy_as_engine(lab: Lab, least: str, newest: str) -> Proxy:
    _, engine = lab.through_proxies()
    lab.vault_address = lab.vault.address
    engine.hook = _engine_hook(lab, least, newest)
    return engine


@pytest.mark.unguarded("its proxy answers `/version`, by which `check` would know a guard")
@pytest.mark.parametrize(("least", "newest"), [("1.44", "1.52"), ("1.12", "1.41")])
def test_everything_works_between_the_floor_and_the_newest(
    lab: Lab, least: str, newest: str
) -> None:
    engine = _proxy_as_engine(lab, least, newest)
    lab.service("api", replicas=1)
    lab.secret("db", {"api": {"target": "db"}})
    lab.rotate("db")
    process = lab.start()
    eventually(lambda: lab.versions("db") == {1})
    for _ in range(2):
        value = lab.rotate("db")
        eventually(lambda v=value: lab.swarm.read(lab.name("api"), "db") == [v])  # type: ignore[misc]
    eventually(lambda: 1 not in lab.versions("db"))
    assert process.stop() == 0
    # An update with index 0 only compares contents, and gets a 400 if they differ.
    compares = "/update?version=0"
    refused = [e for e in engine.exchanges if e.status == 400 and not e.path.endswith(compares)]
    assert refused == []
    assert f"API {newest}" in " ".join(lab.cli("check", code=None).split())


def test_too_old_engine_is_refused_with_a_remedy(lab: Lab) -> None:
    engine = _proxy_as_engine(lab, "1.12", "1.40")
    lab.secret("db", {})
    for command in ("status", "sync", "plan"):
        output = lab.run(command, code=4).stderr
        assert "has API version 1.40, and the bridge needs 1.41 or newer" in output
        assert "update this manager to Docker 20.10" in output
    assert {exchange.path for exchange in engine.exchanges} == {"/version"}
