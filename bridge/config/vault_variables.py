"""The variables of the ``vault`` and ``bao`` commands that name files."""

from __future__ import annotations

FILE_VARIABLES = tuple(
    f"{prefix}_{name}"
    for prefix in ("VAULT", "BAO")
    for name in ("CACERT", "CAPATH", "CLIENT_CERT", "CLIENT_KEY", "TOKEN_PATH", "CONFIG_PATH")
)
"""The variables that name a file or folder, which a command in a container must be able to see."""
