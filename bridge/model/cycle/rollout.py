"""The rollout status of a service. It is derived in each cycle and never stored (I10)."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum

from bridge.model.reasons import Reason
from bridge.model.stored.marks import RollRecord
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import Service, UpdateState

ROLLED_BACK = frozenset(
    (UpdateState.ROLLBACK_STARTED, UpdateState.ROLLBACK_COMPLETED, UpdateState.ROLLBACK_PAUSED)
)


class Phase(StrEnum):
    """Where the rollout of a service stands, before the actions of this cycle."""

    UNKNOWN = "Unknown"  # the service changed while it was read
    IDLE = "Idle"  # no rollout is open
    BUSY = "Busy"  # somebody else's update is in progress
    PROGRESSING = "Progressing"  # tasks are being replaced
    BAKING = "Baking"  # converged; bake time and verification run
    DEFERRED = "Deferred"  # updated without tasks; its next ones are judged
    BLOCKED = "Blocked"  # tasks cannot start, or the retry of that is waited for
    FAILED = "Failed"  # a verdict is due, or the service has nothing to be rolled back to
    ROLLING_BACK = "RollingBack"  # by Swarm or by the bridge; due or in progress


@dataclass(frozen=True, slots=True)
class SecretChange:
    """One secret of an open rollout.

    Attributes:
        version: What the service is rolled to.
        record: What it had before, when the rollout began, and whether that is a rollback.
    """

    version: SecretVersion
    record: RollRecord

    @property
    def secret(self) -> str:
        """The secret's name."""
        return self.version.secret

    def is_intact(self, service: Service) -> bool:
        """Return whether nobody else has changed the task template since it was recorded."""
        return self.record.frame in ("", service.frame)

    def was_sent(self, service: Service) -> bool:
        """Return whether an update has begun since it was recorded.

        The engine moves the version index itself in a rollback, and its clock may be set back.
        """
        return service.update_started != self.record.started


@dataclass(frozen=True, kw_only=True, slots=True)
class RolloutStatus:
    """The rollout of one service, across all its secrets.

    Attributes:
        changes: The versions in its spec whose rollout is open.
        failures: For each secret that it must roll back after a failure, the reason to report.
        lacks_tasks: Whether fewer tasks run on its spec than it should have.
        unhealthy: Whether its tasks or its verification fail, whatever its secrets report first.
        in_flight: Whether it counts towards ``max_in_flight`` (I7).
        baked_at: When its present tasks will have baked; None unless they have converged.
    """

    phase: Phase
    changes: tuple[SecretChange, ...] = ()
    failures: Mapping[str, Reason] = field(default_factory=dict)
    lacks_tasks: bool = False
    unhealthy: bool = False
    in_flight: bool = False
    baked_at: float | None = None
