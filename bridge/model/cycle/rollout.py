"""The rollout status of a service. It is derived in each cycle and never stored (I10)."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum

from bridge.model.reasons import Reason
from bridge.model.stored.marks import RollRecord
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import Service, UpdateState
from bridge.model.text.times import parse_seconds

ROLLED_BACK = frozenset(
    (UpdateState.ROLLBACK_STARTED, UpdateState.ROLLBACK_COMPLETED, UpdateState.ROLLBACK_PAUSED)
)


class Phase(StrEnum):
    """The phase of a service's rollout, before this cycle's actions."""

    UNKNOWN = "Unknown"  # the service changed while it was read
    IDLE = "Idle"  # no rollout is open
    BUSY = "Busy"  # somebody else's update is in progress
    PROGRESSING = "Progressing"  # tasks are being replaced
    BAKING = "Baking"  # converged; bake time and verification run
    DEFERRED = "Deferred"  # updated while it had no tasks; its first tasks decide
    BLOCKED = "Blocked"  # tasks cannot start, or the retry is pending
    FAILED = "Failed"  # a verdict is due, or the service has no rollback target
    ROLLING_BACK = "RollingBack"  # by Swarm or by the bridge; due or in progress


@dataclass(frozen=True, slots=True)
class SecretChange:
    """The change of one secret in a service's unfinished rollout.

    Attributes:
        version: The version being rolled out.
        record: The rollout record, with the baseline and the start time.
    """

    version: SecretVersion
    record: RollRecord

    @property
    def secret(self) -> str:
        """The secret's name."""
        return self.version.secret

    @property
    def began_at(self) -> float:
        """When the bridge began this rollout."""
        return parse_seconds(self.record.at)

    @property
    def baseline_ids(self) -> frozenset[str]:
        """The ids of the Docker secrets that a rollback would put back."""
        return self.record.baseline_ids

    @property
    def began_without_tasks(self) -> bool:
        """Whether the service got the version at 0 replicas, and its tasks started only later."""
        return self.record.untried

    @property
    def was_unhealthy(self) -> bool:
        """Whether the service already had fewer tasks than desired when this rollout began."""
        return self.record.unhealthy

    @property
    def is_rollback(self) -> bool:
        """Whether this rollout returns the service to a former version."""
        return self.record.is_rollback

    @property
    def is_repair(self) -> bool:
        """Whether this rollout is a repair, and not an ordinary update of a working service.

        A rollout is a repair in any of these cases:

        - It is a rollback.
        - It restores a version that somebody took from the service.
        - It began while the service was failing.
        """
        return self.record.is_rollback or self.record.repairs or self.record.unhealthy

    def began_on_failing_service_since(self, failed_at: float) -> bool:
        """Return whether this rollout began on a failing service, no earlier than ``failed_at``.

        The result is False for a rollback.
        """
        is_later = self.began_at >= failed_at
        return is_later and self.was_unhealthy and not self.record.is_rollback

    def matches_task_template(self, service: Service) -> bool:
        """Return whether only secrets have changed in the TaskTemplate since the rollout began."""
        return service.matches_template_hash(self.record.template_hash)

    def has_service_update_started(self, service: Service) -> bool:
        """Return whether Swarm has started an update of the service since the rollout was recorded.

        The version index cannot show this, since the engine also advances it in a rollback. The
        start times are compared for inequality, since the engine's clock may be set back.
        """
        return service.update_started != self.record.started


@dataclass(frozen=True, kw_only=True, slots=True)
class RolloutStatus:
    """The rollout of one service, across all its secrets.

    Attributes:
        changes: The versions in its spec whose rollout is open.
        failures: The reason to report for each secret that must be rolled back after a failure.
        lacks_tasks: Whether fewer tasks run the current spec than desired.
        unhealthy: Whether its tasks or its verification fail, even if its secrets report another
            reason first.
        in_flight: Whether its update is unfinished. It then counts towards ``max_in_flight`` (I7),
            until the scheduler finds that all its tasks are replaced.
        baked_at: When its current tasks will have baked; None unless they have converged.
        resting: The number of slots in which a worker is between two regular runs.
        down_after: The secrets whose update began the service's present outage.
    """

    phase: Phase
    changes: tuple[SecretChange, ...] = ()
    failures: Mapping[str, Reason] = field(default_factory=dict)
    lacks_tasks: bool = False
    unhealthy: bool = False
    in_flight: bool = False
    baked_at: float | None = None
    resting: int = 0

    @property
    def only_rolls_back(self) -> bool:
        """Whether every unfinished change of the service is a rollback; True if there is none."""
        return all(change.record.is_rollback for change in self.changes)

    down_after: tuple[str, ...] = ()
