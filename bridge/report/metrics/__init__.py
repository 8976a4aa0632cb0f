"""Metrics for Prometheus.

States are computed at each scrape, so a removed secret leaves no stale gauge. Only the leader
reports them, so a problem appears once.
"""

from bridge.report.metrics.exporter import (
    CYCLE_BUCKETS,
    LAG_BUCKETS,
    OPEN_METRICS,
    ROLL_BUCKETS,
    Metrics,
    action_name,
)

__all__ = [
    "CYCLE_BUCKETS",
    "LAG_BUCKETS",
    "OPEN_METRICS",
    "ROLL_BUCKETS",
    "Metrics",
    "action_name",
]
