"""Wires up one bridge: its servers, its leadership, and the cancellation of their waits."""

from contextlib import suppress

from bridge.config import Configuration
from bridge.errors import Cancelled
from bridge.leader.lease import LeaderLease, Leadership
from bridge.model.cycle.leadership import LEADER_LEASE_TTL
from bridge.runtime.cancellation import Cancellation
from bridge.runtime.clock import Clock
from bridge.servers.precheck_runner import PrecheckRunner
from bridge.servers.swarm import Swarm
from bridge.servers.vault import Vault

LEASE_RELEASE_TIMEOUT = 2.0
"""Timeout in seconds for releasing the leader's lease at shutdown."""


class Wiring:
    """One bridge's connections to Vault and Docker, and its claim to be the leader.

    Calls to either server are abandoned when the bridge is told to stop, or loses its leadership.
    The leader's lease has its own connection to Docker, because it is renewed while other calls
    wait for answers.

    Args:
        ttl: Duration of the leader's lease, in seconds.
        vault: An existing session, which outlives this object.
        swarm: A connection to use instead of new ones.
        prechecks: Makes the tries of ``precheck``, and outlives this object.

    Attributes:
        cancellation: Cancels all waits for a server.
        cycle_cancellation: Cancels a cycle's waits for a server, but not the calls that renew the
            leader's lease.
    """

    def __init__(
        self,
        configuration: Configuration,
        *,
        clock: Clock,
        ttl: float = LEADER_LEASE_TTL,
        vault: Vault | None = None,
        swarm: Swarm | None = None,
        prechecks: PrecheckRunner | None = None,
    ) -> None:
        self.prechecks = prechecks or PrecheckRunner(clock.boot)
        settings, desired = configuration.settings, configuration.desired
        self.cancellation = Cancellation()
        self.cycle_cancellation = self.cancellation.with_condition(
            lambda: not self.lead.renew_if_due()
        )
        self.vault = vault or Vault(settings.vault)
        self.vault.set_cancellation(self.cycle_cancellation)
        self.vault.is_urgent = True  # no cycle waits behind polls, or behind writes of the status
        self._owns_vault = vault is None
        self.swarm = swarm or Swarm(settings.docker, self.cycle_cancellation)
        renewal = self.cancellation.with_condition(lambda: self.lease.lapsed, abandons_writes=True)
        self._lease_connection = swarm or Swarm(settings.docker, renewal)
        self.lease = LeaderLease(
            self._lease_connection,
            instance=desired.instance,
            configuration=desired.digest_for_peers,
            ttl=ttl,
            clock=clock.boot,
        )
        self.lead = Leadership(self.lease, lambda: self.cancellation.is_stop_requested)

    def silent_since(self) -> float | None:
        """Return since when Docker has left a call unanswered; None if it answers.

        Both of the bridge's connections to Docker count. Safe in any thread.
        """
        times = (self.swarm.silent_since, self._lease_connection.silent_since)
        return min((at for at in times if at is not None), default=None)

    def must_not_act(self) -> bool:
        """Return whether this bridge was told to stop, or may no longer be the leader."""
        return self.cancellation.is_stop_requested or not self.lead.renew_if_due()

    def close(self) -> None:
        """Release the leader's lease, and close the connections to Vault and Docker.

        If the bridge has abandoned a write that may still take effect, the lease is not released.
        The next leader must then wait for it to expire.
        """
        if not self.cancellation.has_abandoned_write:
            with suppress(Cancelled), self.cancellation.grace(LEASE_RELEASE_TIMEOUT):
                self.lease.release()
        if self._owns_vault:
            self.vault.close()
        self.swarm.close()
        self._lease_connection.close()
