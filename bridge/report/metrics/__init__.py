"""Metrics for Prometheus."""

from bridge.report.metrics.exporter import (
    CYCLE_BUCKETS,
    LAG_BUCKETS,
    OPEN_METRICS,
    OUTDATED,
    ROLL_BUCKETS,
    TEXT,
    Metrics,
    action_name,
)

__all__ = [
    "CYCLE_BUCKETS",
    "LAG_BUCKETS",
    "OPEN_METRICS",
    "OUTDATED",
    "ROLL_BUCKETS",
    "TEXT",
    "Metrics",
    "action_name",
]
