"""Vault's HTTP API.

``transport`` connects, ``answers`` diagnoses errors, ``background`` runs slow writes.
``http`` sends requests, ``login`` keeps a token alive, and ``session`` joins both. ``kv`` reads
values, ``folders`` the metadata of many paths at once. ``leases`` issues, renews and revokes
credentials, ``static`` rotates those of static roles. ``client`` combines all of them with one
login.
"""

from bridge.servers.vault.client import Vault
from bridge.servers.vault.leases import IssuedCredential, Leases

__all__ = ["IssuedCredential", "Leases", "Vault"]
