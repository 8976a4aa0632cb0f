"""Admitting: which of its due changes a service may get with its next update."""
