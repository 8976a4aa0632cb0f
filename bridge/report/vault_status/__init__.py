"""The status in Vault: its documents, how a cycle becomes them, and what they tell ``wait``."""
