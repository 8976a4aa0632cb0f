"""Detects that a certificate's files hold a CA chain that has since changed in Vault."""

from __future__ import annotations

from bridge.decide.context import Context
from bridge.model.configuration.desired import Content
from bridge.model.content.payload import fields_used
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.text.times import parse_seconds
from bridge.model.versions.documents import IssuerDocument


def has_outdated_ca_chain(version: SecretVersion, content: Content, context: Context) -> bool:
    """Return whether a certificate's Docker secret holds a CA chain that has changed in Vault."""
    source, leased = version.identity.source, version.leased
    issuer = context.vault.paths.get(source)
    if not (isinstance(issuer, IssuerDocument) and issuer.chain and leased):
        return False
    if leased.chain:
        has_changed = leased.chain != issuer.chain
    else:
        # Earlier releases recorded no chain. A CA that was signed later cannot be in the file.
        has_changed = issuer.chain_signed > parse_seconds(version.identity.created)
    if not has_changed:
        return False
    mirrored_at = context.memory.event_time(version.id, version.created, context.now)
    if context.vault.queried_at(source) <= mirrored_at:
        return False  # the read is older than the certificate, and so may be its chain
    fields = fields_used(content)
    return fields is None or "ca_chain" in fields
