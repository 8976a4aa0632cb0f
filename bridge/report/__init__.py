"""Turns what a cycle observed and decided into output: logs, metrics, status and messages.

Nothing in this package changes Vault or the swarm.
"""
