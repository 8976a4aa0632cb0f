"""Options for an `init` that needs no server."""

ADDRESS = "https://vault.example.net:8200"
NONE = dict.fromkeys(("VAULT_ADDR", "VAULT_NAMESPACE", "VAULT_CACERT", "DOCKER_HOST"))
