"""Operators' requests: writes them to the swarm and follows them."""
