"""The memory of expiries from before ``Memory.lives``."""

from __future__ import annotations

from bridge.decide.context import Context
from bridge.decide.credentials.remembered_expiry import remembered_expiry
from bridge.model.versions.documents import Life


def lease_ends(context: Context) -> dict[str, float]:
    """Return each lease's expiry by the last answer of Vault that had it, by version id."""
    views = context.vault.generations
    before = {v.id: remembered_expiry(v, context.memory) for v in context.swarm.versions}
    kept = {key: at for key, at in before.items() if at is not None}
    return kept | {key: v.lease.ends for key, v in views.items() if isinstance(v.lease, Life)}
