"""The minimum permissions that the bridge needs in Vault and on the engine."""
