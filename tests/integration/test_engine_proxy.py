"""The bridge behind a filter of the user's, which passes the documented calls of the engine.

Each call is needed: without it something fails, and the message names the missing right.
"""

import re
import tempfile
from collections.abc import Callable, Collection, Iterator
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from bridge.model.swarm import engine_rights as rights
from bridge.model.swarm.engine_rights import RIGHTS, PermittedEngineCall
from tests.support.lab import Lab
from tests.support.processes import eventually
from tests.support.proxy import Answer, Exchange, Phase, Proxy

pytestmark = pytest.mark.delivery

NEEDED = [right for right in RIGHTS if not right.optional]

Filtered = Callable[..., Proxy]


def _permits(right: PermittedEngineCall, request: Exchange) -> bool:
    return right.method == request.method and re.search(right.pattern, request.path) is not None


@pytest.fixture
def filtered(lab: Lab, run_directory: Path) -> Iterator[Filtered]:
    """Start a proxy that passes the needed calls, except ``without``, and those in ``more``."""

    def start(
        without: Collection[PermittedEngineCall] = (), more: Collection[PermittedEngineCall] = ()
    ) -> Proxy:
        granted = [right for right in (*NEEDED, *more) if right not in without]

        def refuse_others(request: Exchange, _phase: Phase) -> None:
            if not any(_permits(right, request) for right in granted):
                raise Answer(403, b'{"message": "not allowed"}')

        proxy = Proxy(lab.swarm.host, Path(tempfile.mkdtemp(dir=run_directory)))
        proxy.hook = refuse_others
        return proxies.enter_context(closing(proxy))

    with ExitStack() as proxies:
        yield start


def _wait_for_value(lab: Lab, value: str) -> None:
    eventually(lambda: lab.swarm.read(lab.name("api"), "db") == [value])


def test_rotations_pass_the_proxy_and_use_each_rule(lab: Lab, filtered: Filtered) -> None:
    proxy = filtered()
    lab.docker_host = proxy.address
    lab.service("api", replicas=1)
    lab.secret("db", {"api": {"target": "db"}})
    lab.rotate("db")
    process = lab.start()
    eventually(lambda: lab.versions("db") == {1})
    for _ in range(2):
        _wait_for_value(lab, lab.rotate("db"))
    eventually(lambda: 1 not in lab.versions("db"))  # pruned
    assert process.stop() == 0
    used = {right for each in proxy.exchanges for right in RIGHTS if _permits(right, each)}
    assert [each for each in proxy.exchanges if each.status == 403] == []
    assert used == set(NEEDED)


FIRST = (rights.VERSION, rights.SERVICES, rights.TASKS, rights.NODES, rights.SECRETS)
LATER = [right for right in NEEDED if right not in (*FIRST, rights.EVENTS)]


@pytest.fixture
def scene(lab: Lab) -> Iterator[Lab]:
    """A service that has had two versions, so that the next one lets the first be pruned."""
    lab.service("api", replicas=1)
    lab.secret("db", {"api": {"target": "db"}})
    lab.settings(rollout={"bake": "0s"})
    for _ in range(2):
        lab.rotate("db")
        lab.sync()
    yield lab
    lab.docker_host = lab.swarm.host
    lab.sync()  # the missed work is done once the right is granted


@pytest.mark.parametrize("right", FIRST, ids=str)
def test_status_names_a_missing_read_right(
    lab: Lab, filtered: Filtered, right: PermittedEngineCall
) -> None:
    lab.docker_host = filtered(without=[right]).address
    lab.secret("db", {})
    assert f"{right} is not granted" in lab.run("status", code=3).stderr


def test_bridge_warns_and_continues_without_events(lab: Lab, filtered: Filtered) -> None:
    lab.docker_host = filtered(without=[rights.EVENTS]).address
    lab.secret("db", {})
    lab.rotate("db")
    process = lab.start()
    process.wait_for("events_not_granted")
    assert "GET /events is not granted" in process.log.read_text()
    eventually(lambda: lab.versions("db") == {1})
    assert process.stop() == 0


def _fails_without(lab: Lab, filtered: Filtered, right: PermittedEngineCall) -> None:
    lab.docker_host = filtered(without=[right]).address
    lab.rotate("db")
    process = lab.start()
    eventually(lambda: f"{right} is not granted" in process.log.read_text())
    process.kill()


@pytest.mark.parametrize("right", [rights.UPDATE_SERVICE], ids=str)
def test_rollout_fails_and_names_the_missing_right(
    scene: Lab, filtered: Filtered, right: PermittedEngineCall
) -> None:
    _fails_without(scene, filtered, right)


@pytest.mark.acceptance
@pytest.mark.parametrize("right", [r for r in LATER if r != rights.UPDATE_SERVICE], ids=str)
def test_any_other_missing_right_is_named(
    scene: Lab, filtered: Filtered, right: PermittedEngineCall
) -> None:
    if right == rights.CREATE_CONFIG:
        scene.swarm.call("DELETE", f"/configs/vault-bridge.{scene.name('bridge')}.leader")
    _fails_without(scene, filtered, right)


def test_check_skips_what_needs_an_optional_right(lab: Lab, filtered: Filtered) -> None:
    lab.service("api", replicas=1)
    lab.secret("db", {"api": {"target": "db"}})
    lab.rotate("db")
    lab.docker_host = filtered().address
    output = lab.cli("check")
    for right in RIGHTS:
        noted = f"not looked at: {right} is not granted" in " ".join(output.split())
        assert noted == right.optional, right
    assert "no health check" not in output
    lab.docker_host = filtered(more=[right for right in RIGHTS if right.optional]).address
    output = lab.cli("check")
    assert "not looked at" not in output
    assert "no health check" in output
