"""Static roles and their passwords, as inputs of a decision."""

from dataclasses import replace
from typing import Any

from bridge.decide.cycle import decide
from bridge.model.configuration.desired import (
    Content,
    Desired,
    DesiredSecret,
    FileFields,
    Format,
    LeaseRules,
)
from bridge.model.configuration.desired import Mapping as ServiceMapping
from bridge.model.cycle.actions import (
    MintGeneration,
)
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.text.times import timestamp
from bridge.model.versions.documents import (
    StaticDocument,
    StaticRole,
)
from bridge.model.versions.labels import GOOD, ROLE, identity_labels
from bridge.model.versions.source import ROLE_PATH_CREATED, Identity
from bridge.sources.static.source import StaticRoles
from tests.support.builders import NOW, actions_of, desired_of, service_of, world_of

PAIR = StaticRoles("", "database", ("a", "b"))
ALONE = StaticRoles("", "database", ("a",))
YEAR = 365 * 86400.0
DAY = 86400.0


def password(
    number: int, role: str, age: float, *, name: str = "db", good: bool = True, **labels: str
) -> DockerSecret:
    """Return the Docker secret of a password that was made some seconds ago."""
    source = ALONE if labels.pop("source", "") else PAIR
    all_labels = identity_labels(
        "default", name, Identity(source, ROLE_PATH_CREATED, number, timestamp(NOW - age))
    )
    all_labels |= {ROLE: role} | ({GOOD: timestamp(NOW - age + 10)} if good else {})
    all_labels |= {f"vault-bridge.{key}": value for key, value in labels.items()}
    return DockerSecret(f"id-{name}_v{number}", f"{name}_v{number}", NOW - age, all_labels)


def configured(source: StaticRoles = PAIR, **rules: Any) -> Desired:
    """Return one static secret on the service ``api``."""
    content = Content(format=Format.JSON)
    lease = replace(LeaseRules(), **rules)
    mapping = ServiceMapping("api", (FileFields(),))
    secret = DesiredSecret(
        name="db", source=source, content=content, services=(mapping,), lease=lease
    )
    return desired_of(secrets=[secret])


def world(
    ages: dict[str, float],
    *secrets: DockerSecret,
    on: str = "",
    period: float = YEAR,
    **more: Any,
) -> World:
    """Return a world in which each role was rotated some seconds ago."""
    roles = {name: StaticRole(timestamp(NOW - age), period) for name, age in ages.items()}
    source = ALONE if len(ages) == 1 else PAIR
    services = [service_of("api", *([on] if on else []))]
    return world_of({source: StaticDocument(roles)}, secrets, services, **more)


def planned(observed: World, desired: Desired | None = None, now: float = NOW) -> Plan:
    return decide(desired or configured(), observed, Memory(), now)


def issues(plan: Plan) -> list[tuple[str, bool, Reason]]:
    return [(a.role, a.rotate, a.reason) for a in actions_of(plan, MintGeneration)]
