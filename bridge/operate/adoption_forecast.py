"""Asks the forecast of ``plan`` which services restart once an adoption is requested."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace

from bridge.decide.cycle import decide
from bridge.decide.preview.forecast import forecast_changes
from bridge.model.configuration.desired import Desired
from bridge.model.cycle.changes import ChangeKind
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason
from bridge.model.stored.requests import OperatorRequest

_LEAVE_SERVICES_ALONE = frozenset((Reason.HAND_MADE_IN_USE, Reason.SET_ASIDE, Reason.UNMAPPED))
"""The holds that keep a service on what it has, and put off no update."""


@dataclass(frozen=True, kw_only=True, slots=True)
class AdoptionForecast:
    """The restarts that a bridge with this configuration makes after an adoption.

    Attributes:
        restarts: The names of the services, sorted.
        holds: The reasons of holds behind which further restarts may wait, such as a path that
            cannot be read yet.
    """

    restarts: tuple[str, ...]
    holds: tuple[Reason, ...]


def forecast_adoption(
    desired: Desired, world: World, requests: Mapping[str, OperatorRequest], now: float
) -> AdoptionForecast:
    """Return what follows if ``requests`` are written; they are given by the secret's name."""
    # The write creates the state config. If that was lost, all secrets stay held.
    has_state = not world.swarm.has_lost_state_config(desired.instance)
    swarm = replace(
        world.swarm,
        operator_requests={**world.swarm.operator_requests, **requests},
        has_state=has_state,
    )
    world, memory = replace(world, swarm=swarm), Memory()
    forecast = forecast_changes(desired, world, decide(desired, world, memory, now), memory, now)
    updated = (swarm.service_by_id[c.id] for c in forecast.changes if c.kind == ChangeKind.ROLL)
    return AdoptionForecast(
        restarts=tuple(sorted({service.name for service in updated if service.desired_tasks})),
        holds=tuple(sorted({hold.reason for hold in forecast.holds} - _LEAVE_SERVICES_ALONE)),
    )
