"""The sinks of a running bridge."""

from __future__ import annotations

from bridge.health.heartbeat import Heartbeat
from bridge.publish import Sink
from bridge.publish.notifications import Notifications
from bridge.publish.web import Web
from bridge.runtime.counters import NOTIFICATIONS
from bridge.runtime.logs import Log


def outlets(heartbeat: Heartbeat, log: Log) -> tuple[Sink, ...]:
    """Return all sinks. None publishes anything before it is configured.

    Args:
        heartbeat: The source of the bridge's liveness.
        log: A structlog logger.
    """
    return (Web(heartbeat, log), Notifications(log, NOTIFICATIONS))
