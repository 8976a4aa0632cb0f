"""What was read from Vault, and what Vault must grant."""
