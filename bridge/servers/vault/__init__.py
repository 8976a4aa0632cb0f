"""Vault's HTTP API.

``transport`` connects, ``answers`` diagnoses errors, ``background`` runs slow writes.
``http`` sends requests, ``login`` keeps a token alive, and ``session`` joins both. ``kv`` reads
values and metadata, ``roles`` reads roles and rotates static ones. ``leases`` issues, renews and
revokes credentials. ``client`` combines all of them with one login.
"""

from bridge.servers.vault.client import Vault
from bridge.servers.vault.leases import IssuedCredential, Leases

__all__ = ["IssuedCredential", "Leases", "Vault"]
