"""Held and paused secrets, as the status in Vault has them."""

from dataclasses import replace

from bridge.model.cycle.conditions import Condition
from bridge.model.reasons import State
from bridge.model.stored.requests import Pause
from bridge.report.vault_status.verdict import InstanceDocuments
from tests.support.builders import (
    NOW,
    PATH_CREATED,
)
from tests.unit.report.wait_scenes import BEAT


def held(reason):
    return Condition(
        name="db", state=State.HELD, reason=reason, message="", vault_version=2, running_version=1
    )


def paused(world, name="db"):
    return replace(world, swarm=replace(world.swarm, pauses={name: Pause(PATH_CREATED)}))


def instance_of(**fields):
    empty = {"heartbeat": BEAT, "age": 0.0, "index": None, "secrets": {}}
    return InstanceDocuments(folder="f", answered=True, now=NOW, **empty | fields)
