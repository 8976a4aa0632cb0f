"""A rolled service that awaits its verdict."""

from typing import Any

from bridge.model.stored.marks import RollRecord
from tests.support.builders import (
    reference,
)


def record(*before: str, **more: Any) -> str:
    """Return an open record of a rollout that replaced references to these Docker secrets."""
    references = tuple(reference(name, name.split("_v")[0]).write() for name in before)
    return RollRecord(before=references, index=10, at="t", **more).write()


def rolled(service: str, *before: str, **more: Any) -> dict[str, str]:
    """Return the label of an open record."""
    return {f"vault-bridge.roll.id-{service}": record(*before, **more)}
