"""Reuses the results of ``decide`` for the secrets that no change has touched."""
