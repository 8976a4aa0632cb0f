"""Assessing: how far a service's rollout has come, and what its tasks have proved."""
