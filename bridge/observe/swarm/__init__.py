"""Reads the swarm, and caches it between its events."""
