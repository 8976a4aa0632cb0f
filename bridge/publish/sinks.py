"""The sinks of a running bridge."""

from __future__ import annotations

from bridge.health.heartbeat import Heartbeat
from bridge.publish import Sink
from bridge.publish.notifications import NotificationSink
from bridge.publish.web import HttpSink
from bridge.runtime.counters import NOTIFICATIONS
from bridge.runtime.logs import Log


def create_sinks(heartbeat: Heartbeat, log: Log) -> tuple[Sink, ...]:
    """Return all sinks. No sink publishes anything before it is configured.

    Args:
        heartbeat: The source of the bridge's liveness.
        log: A structlog logger.
    """
    return (HttpSink(heartbeat, log), NotificationSink(log, NOTIFICATIONS))
