"""The classes that the status page accepts but does not build."""

from __future__ import annotations

from dataclasses import asdict, dataclass

from bridge.model.cycle.conditions import LeaseCondition
from bridge.model.cycle.rollout import Phase
from bridge.model.reasons import State
from bridge.report.page.view import TaskCount


@dataclass(frozen=True, kw_only=True, slots=True)
class ServiceLine:
    """A service on the status page. Kept for compatibility; use ``ServiceDetails`` instead."""

    name: str
    state: State
    reason: str
    message: str
    version: int | None
    tasks: tuple[TaskCount, ...]
    wanted: int | None
    remedy: str = ""
    phase: Phase | None = None


@dataclass(frozen=True, kw_only=True, slots=True)
class Lease:
    """A lease on the status page. Kept for compatibility; use ``LeaseCondition`` instead."""

    version: int
    static: bool
    role: str
    user: str
    ends: float | None
    hard_end: float | None
    custody_ends: float | None
    next: str
    next_at: float | None
    because: str
    serial: str = ""

    @property
    def condition(self) -> LeaseCondition:
        """This lease converted to a ``LeaseCondition``, which is the class that the page shows."""
        values = asdict(self)
        return LeaseCondition(lease_ends=values.pop("ends"), **values)


@dataclass(frozen=True, slots=True)
class Dot:
    """A service's name and state. Kept for compatibility; use ``ServiceCondition`` instead."""

    name: str
    state: State
