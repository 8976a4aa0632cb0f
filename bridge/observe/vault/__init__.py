"""Polls Vault."""
