"""Rollouts whose tasks never start."""

from typing import Any

from bridge.model.cycle.actions import Annotate
from bridge.model.cycle.plan import Plan
from bridge.model.reasons import Reason
from bridge.model.stored.marks import BlockedRollout, RollRecord
from bridge.model.text.times import timestamp
from bridge.model.versions.labels import BLOCKED, GOOD, ROLL
from tests.support.builders import (
    NOW,
    actions_of,
    desired_of,
    reference,
)
from tests.support.rollout_rules import serial_rollout

PROVEN = {GOOD: "2026-11-02T00:00:00Z"}
ROLLOUT = serial_rollout(bake=2.0, timeout=60.0)
DESIRED = desired_of("api", rollout=ROLLOUT)
NO_NODE = "no suitable node (host-mode port already in use on 1 node)"
NO_IMAGE = "No such image: shop:1"


def opened(*before: str, **more: Any) -> dict[str, str]:
    """Return the label of an open rollout of ``api``."""
    references = tuple(reference(name).write() for name in before)
    return {
        f"{ROLL}id-api": RollRecord(
            before=references, index=9, at="2027-01-15T07:59:00Z", **more
        ).write()
    }


def mark(ago: float = 0.0, **more: Any) -> dict[str, str]:
    """Return the label of a rollout of ``api`` that was blocked some seconds ago."""
    fields: dict[str, Any] = {
        "reason": Reason.IMAGE_MISSING,
        "why": NO_IMAGE,
        "is_rollback": True,
    } | more
    return {f"{BLOCKED}id-api": BlockedRollout(at=timestamp(NOW - ago), **fields).write()}


def blocks(plan: Plan) -> dict[str, BlockedRollout]:
    """Return the blocks that a plan writes, by Docker secret."""
    marks = {
        note.docker_name: BlockedRollout.read(text)
        for note in actions_of(plan, Annotate)
        for key, text in note.put.items()
        if key.startswith(BLOCKED)
    }
    return {name: block for name, block in marks.items() if block}
