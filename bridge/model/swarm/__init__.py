"""The swarm's objects, as the engine lists them."""
