"""Recall a lease's expiry from an earlier lookup, for when Vault no longer reports it."""

from __future__ import annotations

from bridge.model.cycle.memory import Memory
from bridge.model.stored.secret_version import SecretVersion


def remembered_expiry(version: SecretVersion, memory: Memory) -> float | None:
    """Return the expiry that Vault last reported for a version's lease; None if not in memory."""
    life = memory.lives.get(version.id)
    # The end of a static password is only a schedule, which Vault may miss.
    if life and version.leased and version.leased.is_tracked:
        return life.expires_at
    return None
