"""Liveness of a running bridge."""
