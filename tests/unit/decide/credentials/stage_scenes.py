"""Generations of a leased credential, and the plans that issue the next."""

from collections.abc import Mapping
from typing import Any

from bridge.model.configuration.desired import DesiredSecret
from bridge.model.cycle.actions import (
    MintGeneration,
)
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.plan import Plan
from bridge.model.reasons import Reason
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.stored.leased import GenerationView, Gone
from bridge.model.stored.marks import Quarantine, QuarantineCause
from bridge.model.stored.requests import OperatorRequest, RequestCommand
from bridge.model.text.times import timestamp
from tests.support.builders import (
    NOW,
    actions_of,
    custody,
    desired_of,
    leased,
    leased_world,
    life,
    plan_of,
    seen,
    service_of,
)
from tests.support.rollout_rules import serial_rollout

TIMEOUT = 600.0
API = leased("api")
GONE = seen(Gone(), Gone())


def quarantine_label(
    by: QuarantineCause, where: str = "", *, ago: float = 10.0, tried: bool = False
) -> dict[str, str]:
    """Return the label of a generation that is set aside."""
    label = "vault-bridge.aside" + (f".{where}" if where else "")
    return {label: Quarantine(by, timestamp(NOW - ago), "because", tried).write()}


def plan_for(
    secrets: list[DockerSecret],
    on: str = "",
    views: Mapping[str, GenerationView] | None = None,
    *,
    secret: DesiredSecret = API,
    memory: Memory = Memory(),
    **more: Any,
) -> Plan:
    """Plan for the secret ``db`` and the service ``api`` that is on one of its generations."""
    services = [service_of("api", *([on] if on else []))]
    world = leased_world(secrets, services, views, **more)
    desired = desired_of(secrets=[secret], rollout=serial_rollout(bake=2.0, timeout=TIMEOUT))
    return plan_of(desired, world, memory)


def issued_by(plan: Plan) -> tuple[int, Reason] | None:
    """Return the number and reason of the generation that a plan issues."""
    issues = actions_of(plan, MintGeneration)
    assert len(issues) <= 1
    return (issues[0].version, issues[0].reason) if issues else None


def rotate(to: int = 1, **more: Any) -> dict[str, Any]:
    """Return an operator's request to replace a generation."""
    return {
        "operator_requests": {
            "db": OperatorRequest(
                do=RequestCommand.ROTATE, at=timestamp(NOW), why="", to=to, **more
            )
        }
    }


def old(age: float, left: float = 500.0) -> GenerationView:
    """Return a generation of some age."""
    return seen(life(age, left, renewed=True, granted=600.0), custody(age))


def vanished_before(*names: str, at: float = NOW - 5) -> Memory:
    """Return the memory of a process that has already missed these generations once."""
    return Memory(vanished={f"id-{name}": at for name in names})
