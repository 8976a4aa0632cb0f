"""Keys for ``Finding.cause``, for faults that several checks come across."""

from __future__ import annotations

NO_VAULT = "no usable answer from Vault"


def cause_key_for_refused_content(secret: str, reason: str) -> str:
    """Return the key for a current version that does not fit a secret."""
    return f"{reason} in the content of {secret}"
