"""Options for an `init` that needs no server."""

from __future__ import annotations

ADDRESS = "https://vault.example.net:8200"
NONE = dict.fromkeys(("VAULT_ADDR", "VAULT_NAMESPACE", "VAULT_CACERT", "DOCKER_HOST"))
