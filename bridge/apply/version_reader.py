"""Reads a new version from Vault, and the earlier ones with which it is compared."""

from collections.abc import Callable, Mapping
from functools import cache

from bridge.errors import VaultRefused
from bridge.model.configuration.desired import Content
from bridge.model.content.fields import leaves_of
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.versions.source import Identity
from bridge.servers.vault import Vault
from bridge.sources.kinds import kind_of
from bridge.sources.kv.digests import ValueDigests

ReadVersion = Callable[[Identity], Mapping[str, object] | None]
"""Returns a version's fields, or None if its path was created again. Raises ``VaultError``."""


def version_reader(vault: Vault, digests: ValueDigests | None = None) -> ReadVersion:
    """Return a function that reads a version's fields from Vault, and caches each answer.

    So the secrets of one path share one read. The cache holds secret values, so keep the function
    for one plan only. ``digests`` gets those of each KV version.
    """

    @cache
    def read(identity: Identity) -> Mapping[str, object] | None:
        fields = kind_of(identity.source).read_version(vault, identity)
        if digests and fields is not None and not identity.source.leased:
            digests.record(identity, fields)
        return fields

    return read


def read_kv_fields(version: SecretVersion, read: ReadVersion) -> Mapping[str, object] | None:
    """Return an earlier version's fields; None if Vault cannot supply them."""
    if version.identity.is_hand_made or version.identity.source.leased:
        return None
    try:
        return read(version.identity)
    except VaultRefused:
        return None  # it is deleted, or its path has left the policy


def field_names_in_vault(version: SecretVersion, content: Content, read: ReadVersion) -> set[str]:
    """Return an earlier version's leaves without those of a lease; empty if it cannot be read."""
    names = set(leaves_of(read_kv_fields(version, read) or {}))
    lease = content.lease
    return names - {lease.id_field, lease.accessor_field} if lease else names
