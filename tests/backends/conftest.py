"""Fixtures for the scene, and for the servers that only ``make test-backends`` needs."""

import os
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from tests.backends.scene import Scene
from tests.support.backends import installed
from tests.support.lab import Lab
from tests.support.swarm import PrivateSwarm


@pytest.fixture
def stage(lab: Lab) -> Iterator[Callable[..., Scene]]:
    """Return a factory of scenes. At teardown, no login of their loads may have failed."""
    if not isinstance(lab.swarm, PrivateSwarm):
        pytest.skip("the tasks see this machine's files, which needs a private engine")
    scenes: list[Scene] = []

    def new(*arguments: Any, **more: Any) -> Scene:
        scenes.append(Scene(lab, *arguments, **more))
        return scenes[-1]

    yield new
    for scene in scenes:
        scene.close()
        assert not scene.load.failures


@pytest.fixture
def require(request: pytest.FixtureRequest) -> Callable[[str], None]:
    """Return a check that skips the test if a server's program is missing, or fails in CI."""
    assert request.node.get_closest_marker("backends"), "`make test` does not install these"

    def check(program: str) -> None:
        if not installed(program) or os.geteuid() != 0:
            reason = f"{program} cannot run here: run `make test-backends` as root"
            (pytest.fail if os.environ.get("CI") == "true" else pytest.skip)(reason)

    return check
