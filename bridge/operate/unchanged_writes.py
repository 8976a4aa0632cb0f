"""Finds out whether the writes that no poll has seen have changed a secret's content.

After a wrong value and a patch of another field, `rollback` must go back before both.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from bridge.apply.contents import has_content
from bridge.decide.versions.content_age import MAX_EARLIER_READS
from bridge.decide.versions.late_writes import unmirrored_vault_versions
from bridge.errors import ContentRefused, SwarmError, VaultError, VaultRefused
from bridge.model.configuration.desired import Desired, DesiredSecret
from bridge.model.content.payload import render_files
from bridge.model.stored.leased import split_content_and_lease
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.stored.vault_reads import VaultReadAnswer
from bridge.model.swarm.view import SwarmView
from bridge.model.versions.source import Identity
from bridge.servers.swarm import Swarm
from bridge.servers.vault import Vault
from bridge.sources.kinds import kind_of


def mark_if_writes_repeat_current_value(
    fresh: VaultReadAnswer,
    names: Sequence[str],
    desired: Desired,
    view: SwarmView,
    servers: tuple[Vault, Swarm],
) -> VaultReadAnswer:
    """Return a read with ``is_unchanged``, if it is for one secret."""
    secret = next((each for each in desired.secrets if [each.name] == list(names)), None)
    if secret is None:
        return fresh
    own = view.versions_of(desired.instance, secret.name)
    versions = [version for version in own if version.identity.source == secret.source]
    writes = unmirrored_vault_versions(fresh.documents.get(secret.source), versions)
    current = next((version for version in versions if not version.is_quarantined_for_all), None)
    if current is None or not 0 < len(writes) <= MAX_EARLIER_READS:
        return fresh
    try:
        is_unchanged = all(
            _write_has_same_bytes_as_version(write, current, secret, servers) for write in writes
        )
    except (ContentRefused, VaultRefused):
        return fresh  # a write that does not fit, or was deleted, is the mistake
    except (VaultError, SwarmError):
        return VaultReadAnswer(error="its latest write could not be compared", began=fresh.began)
    return replace(fresh, is_unchanged=is_unchanged)


def _write_has_same_bytes_as_version(
    write: Identity, version: SecretVersion, secret: DesiredSecret, servers: tuple[Vault, Swarm]
) -> bool:
    vault, swarm = servers
    stored = kind_of(write.source).read_version(vault, write)
    fields, _ = split_content_and_lease(stored or {}, secret.content.lease)
    return has_content(swarm, version.available_files, render_files(fields, secret.content))
