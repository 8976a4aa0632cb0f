"""Metrics for Prometheus.

States are computed at each scrape, so a removed secret leaves no stale gauge. Only the leader
reports them, so a problem appears once.
"""
