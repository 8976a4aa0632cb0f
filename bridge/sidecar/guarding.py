"""The guard's place in the bridge's stack."""

SERVICE = "proxy"
