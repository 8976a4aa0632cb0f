"""The reason for I1: Swarm's own rollback needs secrets that a careless prune removes."""

from collections.abc import Iterator
from contextlib import contextmanager
from unittest.mock import patch

import pytest

from bridge.decide.context import Context
from bridge.decide.versions.prune import Pruning
from bridge.decide.versions.target import SecretTarget
from bridge.model.cycle.actions import RemoveSecret
from bridge.model.reasons import Reason
from bridge.model.swarm.view import SwarmView
from tests.integration.poison import POISON
from tests.support.lab import Lab
from tests.support.processes import eventually
from tests.support.swarm import LONG_MONITOR


def _in_specs(swarm: SwarmView) -> frozenset[str]:
    """Return only the secrets that the engine itself refuses to remove."""
    return frozenset[str]().union(*(service.secret_ids for service in swarm.services))


def _prune(target: SecretTarget, context: Context) -> Pruning:
    """Prune as scripts do: every old version that no service's spec names."""
    old = target.versions[context.desired.retain.versions :]
    name = target.secret.name
    return Pruning(
        tuple(
            RemoveSecret(
                secret=name,
                secret_id=version.id,
                docker_name=version.docker_name,
                reason=Reason.OUTDATED,
                why="it is old",
            )
            for version in old
            if version.id not in _in_specs(context.swarm)
        ),
        (),
    )


@contextmanager
def _unprotected() -> Iterator[None]:
    with (
        patch("bridge.decide.rollout.upkeep.plan_pruning", _prune),
        patch.object(SwarmView, "needed_secret_ids", property(_in_specs)),
    ):
        yield


@contextmanager
def _protected() -> Iterator[None]:
    yield


@pytest.mark.parametrize(("protection", "running"), [(_protected, 1), (_unprotected, 0)])
def test_swarms_rollback_needs_what_a_careless_prune_removes(
    lab: Lab, protection: object, running: int
) -> None:
    """A poisoned version, and a service that Swarm rolls back: 1/1 with I1, and 0/1 without."""
    lab.settings(retain={"versions": 1, "min_age": "0s"}, rollout={"bake": "1s", "timeout": "60s"})
    lab.secret("pw", {"api": {"target": "pw"}})
    lab.rotate("pw")
    lab.sync()
    lab.service(
        "api",
        replicas=1,
        command=POISON,
        secrets=[(lab.name("pw_v1"), "pw")],
        update={"FailureAction": "rollback", "Order": "stop-first", "Monitor": LONG_MONITOR},
    )
    lab.swarm.wait_running(lab.name("api"), 1)
    lab.sync()
    lab.vault.write(lab.mount, "pw", password="poison")
    with protection(), lab.loop() as loop:  # type: ignore[operator]

        def rolled_back() -> bool:
            loop.step(vault=True)
            status = lab.swarm.service(lab.name("api")).get("UpdateStatus") or {}
            return status.get("State") in {"rollback_completed", "rollback_paused"}

        eventually(rolled_back)
        assert (lab.versions("pw") == {1, 2}) == bool(running)
    if running:
        lab.swarm.wait_running(lab.name("api"), 1)
    assert len(lab.swarm.tasks(lab.name("api"))) == running
    lab.rotate("pw")  # a good version repairs either outcome
    lab.sync()
    assert len(lab.swarm.tasks(lab.name("api"))) == 1
