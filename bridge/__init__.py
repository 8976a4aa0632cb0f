"""Rotates Docker Swarm secrets from HashiCorp Vault or OpenBao."""

__version__ = "0.13.0"
"""The one source of the number. The package's metadata and the image's tag are read from here."""

LEAST_ENGINE_API = "1.41"
"""The oldest Engine API version that supports everything the bridge reads and writes."""

SUPPORTED = f"""\
Docker Engine API  {LEAST_ENGINE_API} or newer; tested with 1.41, 1.45 and 1.51
OpenBao            2.x; tested with 2.7
HashiCorp Vault    1.19 or newer; tested with 1.19 and 2.0"""
"""The supported servers and their versions."""
