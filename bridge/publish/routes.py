"""The HTTP routes: each path with its handler."""

from collections.abc import Mapping

from bridge.report.http.answers import RouteHandler
from bridge.report.http.probes import leader, livez, readyz, status
from bridge.report.metrics.exporter import Metrics
from bridge.report.page.render import status_page

PUBLIC_PATHS = frozenset(("/leader",))
"""Paths that need no token, so that a load balancer need not hold it."""


def route_handlers(metrics: Metrics) -> Mapping[str, RouteHandler]:
    """Return the handler for each path; no other path exists."""
    return {
        "/": status_page,
        "/leader": leader,
        "/livez": livez,
        "/readyz": readyz,
        "/metrics": metrics.page,
        "/status.json": status,
    }
