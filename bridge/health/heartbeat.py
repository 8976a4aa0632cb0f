"""The heartbeat of a running bridge: written by its loop, read by health checks and pages."""

from collections.abc import Callable
from dataclasses import replace

from bridge.model.cycle.world import World
from bridge.model.reporting.outage import Outage
from bridge.model.reporting.vitals import HeartbeatRecord, vault_problem_message
from bridge.runtime.clock import boot_clock


class Heartbeat:
    """Keeps the latest vitals of one bridge across all its loops. Any thread may read them.

    Args:
        clock: Monotonic seconds, from which the heartbeat's age is computed.

    Attributes:
        config_errors: The errors for which the latest configuration was not applied; empty if it is
            in force.
    """

    def __init__(self, clock: Callable[[], float] = boot_clock) -> None:
        self._clock = clock
        self._vitals = HeartbeatRecord(at=clock())
        self._progress: Callable[[], float] = float
        self._outage: Callable[[], Outage | None] = lambda: None
        self.config_errors: tuple[str, ...] = ()

    def track_progress(
        self, progress: Callable[[], float], outage: Callable[[], Outage | None] = lambda: None
    ) -> None:
        """Also count a server's answers within a cycle as heartbeats.

        Args:
            progress: Returns when the latest answer came, on this heartbeat's clock.
            outage: Returns the current outage of the swarm, even while a cycle hangs in it.
        """
        self._progress = progress
        self._outage = outage

    def record_cycle(
        self, pause: float, leader: str, world: World | None, unfit_reason: str = ""
    ) -> None:
        """Record that a cycle has finished, and in how many seconds the next one begins.

        Args:
            leader: Host of the leader if that is another bridge; else empty.
            world: The cycle's observation; None on a standby.
            unfit_reason: Why this bridge could not take over, if a restart would help; else empty.
        """
        vault = vault_problem_message(world.vault) if world else None
        self._vitals = HeartbeatRecord(
            at=self._clock(),
            pause=pause,
            cycles=self._vitals.cycles + 1,
            leader=leader,
            vault=vault,
            unfit=unfit_reason,
        )

    def record_failure(self, error: str, pause: float) -> None:
        """Record why a cycle failed, and in how many seconds the next one begins.

        Args:
            error: The error message, which must not contain a secret value.
        """
        cycles = self._vitals.cycles
        self._vitals = HeartbeatRecord(at=self._clock(), pause=pause, cycles=cycles, trouble=error)

    def snapshot(self) -> tuple[HeartbeatRecord, float]:
        """Return the latest vitals, and the seconds since the last heartbeat."""
        progress = self._progress()
        vitals = self._vitals
        if outage := self._outage():
            error = vitals.trouble or "the swarm does not answer"
            vitals = replace(vitals, outage=outage, trouble=error, leader="", unfit="")
        return vitals, max(0.0, self._clock() - max(vitals.at, progress))
