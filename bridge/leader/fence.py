"""Decides whether this bridge may act: only while it holds the leader's lease."""

from __future__ import annotations

from collections.abc import Callable

from bridge.errors import Cancelled, SwarmError
from bridge.leader.lease import Lease
from bridge.model.cycle.leadership import Holder


class Lead:
    """Which bridge leads, as far as this one knows.

    Args:
        lease: The leader's lease, as this bridge sees it.
        stopping: Returns whether this bridge was asked to stop.

    Attributes:
        leads: Whether this bridge led when it last took the lease.
        leader: Host of the bridge that leads, if it is another one.
        begun: Whether this bridge became the leader with the latest ``take``. Then its earlier
            knowledge is outdated, since another bridge may have acted in between.
    """

    def __init__(self, lease: Lease, stopping: Callable[[], bool]) -> None:
        self.lease = lease
        self._stopping = stopping
        self.leads = False
        self.leader = ""
        self.begun = False
        self._lost = False

    def take(self) -> bool:
        """Take or keep the lease if possible; returns whether this bridge leads.

        Raises:
            SwarmError: The swarm gives no usable answer.
        """
        leads = self.lease.hold()
        self.leader = self.lease.other.host if self.lease.other else ""
        self.begun = leads and (self._lost or not self.leads)
        self.leads, self._lost = leads, False
        return leads

    @property
    def holder(self) -> Holder | None:
        """The bridge that leads, this one or another, as far as this one knows."""
        return self.lease.other or (self.lease.mine if self.leads else None)

    def keep(self) -> bool:
        """Renew the lease if that is due, as during a long look; returns False once it is lost.

        A bridge that does not lead has nothing to lose.
        """
        if not self.leads or self._lost:
            return not self._lost
        try:
            self._lost = not self.lease.hold()
        except SwarmError:
            self._lost = True
        except Cancelled:
            if self._stopping():
                raise
            self._lost = True
        return not self._lost

    def fence(self) -> bool:
        """Renew the lease with a write, before what cannot be undone; returns whether it is ours.

        If no answer comes, it counts as lost.
        """
        try:
            return self.lease.renew()
        except SwarmError:
            return False
