"""Conditions, and the receivers that are notified of them."""

from collections.abc import Iterable
from dataclasses import replace

from bridge.model.configuration.notification import Message, Receiver
from bridge.model.cycle.conditions import Condition, Hold, ServiceCondition
from bridge.model.cycle.memory import Outcome
from bridge.model.cycle.plan import CycleReport, Plan
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason, State
from bridge.report.notifications.problems import cycle_facts
from bridge.report.notifications.routing import INITIAL_RECEIVER_STATE, messages_of
from tests.support.builders import (
    NOW,
    document,
    world_of,
)

EVERYTHING = Receiver(url_file="/url", held_after=60.0, min_interval=300.0)
NOWHERE = world_of(document(0))
FINE = Plan(chains=(), holds=(), conditions=())


def condition(
    name: str = "db", *services: ServiceCondition, state: State = State.SYNCED, **fields: object
) -> Condition:
    base = Condition(
        name=name,
        state=state,
        reason=Reason.UP_TO_DATE,
        message="",
        vault_version=2,
        running_version=2,
        versions=(1, 2),
        services=services,
    )
    return replace(base, **fields)  # type: ignore[arg-type]


def held(reason: Reason, *names: str, service: str = "") -> Plan:
    holds = tuple(
        Hold(secret=n, reason=reason, message=f"why {reason}", service=service) for n in names
    )
    return replace(FINE, holds=holds, conditions=tuple(condition(name) for name in names))


def failed(
    *names: str, reason: Reason = Reason.ROLL_FAILED, versions: tuple[int, ...] = (1, 2)
) -> Plan:
    conditions = (
        condition(
            name,
            ServiceCondition(
                name="api",
                version=1,
                state=State.DEGRADED,
                reason=reason,
                message=f"{name}_v2 failed",
            ),
            state=State.DEGRADED,
            versions=versions,
        )
        for name in names
    )
    return replace(FINE, conditions=tuple(conditions))


class Watched:
    """One receiver that follows cycles; by default the bridge leads and starts without problems."""

    def __init__(self, receiver: Receiver = EVERYTHING, *, begun: bool = True) -> None:
        self.receiver = receiver
        self.state = INITIAL_RECEIVER_STATE
        if begun:
            assert self.after(0, FINE) == []

    def after(
        self,
        seconds: float,
        plan: Plan | None,
        *,
        world: World = NOWHERE,
        outcomes: Iterable[Outcome] = (),
        trouble: str = "",
        leader: str = "",
    ) -> list[Message]:
        """Return the messages of a cycle that finishes ``seconds`` after the start."""
        report = CycleReport(
            at=NOW + seconds,
            took=0.1,
            leader=leader,
            error=trouble,
            world=world if plan else None,
            plan=plan,
            outcomes=tuple(outcomes),
        )
        messages, self.state = messages_of(
            self.receiver, self.state, cycle_facts(report, "default")
        )
        return list(messages)
