"""Reads the issuers of a source's certificates, and determines whether they are usable.

The bridge detects an unusable issuer by polling, and not by failed requests. So no backoff delays
the first certificate from the next issuer.

A poll reads only the role's present issuer. Any other issuer is read when the certificate is looked
up, and is found by its fingerprint in the mount's public list.
"""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any, NamedTuple

from bridge.errors import NotVault, VaultRefused
from bridge.model.versions.documents import IssuerDocument
from bridge.servers.vault import Vault
from bridge.sources.pki import chain
from bridge.sources.pki.names import host_names
from bridge.sources.pki.source import DEFAULT_BACKDATE_SECONDS, PkiRole


class _CachedIssuer(NamedTuple):
    """An issuer as it was last read: its id in Vault, and the path from it up to a root."""

    reference: str
    path: tuple[chain.Certificate, ...]


_CACHED_ISSUERS: dict[tuple[str, str, str], _CachedIssuer] = {}
"""The issuers that this process has read, by namespace, mount and fingerprint.

It saves a search of the mount, and keeps the chain of an issuer that is deleted from it.
"""


def read_issuer_with_chain(
    vault: Vault, source: PkiRole, reference: str, *, with_retries: bool
) -> IssuerDocument:
    """Read an issuer with its chain. Raises as ``Vault`` does."""
    entry = vault.read(source, f"{source.mount}/issuer/{reference}", with_retries=with_retries)
    path = _parse_and_cache_issuer_chain(entry, source, reference)
    signer, first_to_expire = path[0], min(path, key=chain.not_after)
    revoked = (
        signer if entry.get("revoked") else _revoked_issuer(vault, source, path, retry=with_retries)
    )
    certificates = [chain.parse_certificate(pem) for pem in entry.get("ca_chain") or ()] or [signer]
    return IssuerDocument(
        chain.fingerprint(signer),
        chain.not_after(first_to_expire),
        name=chain.subject_name(first_to_expire),
        revoked=chain.subject_name(revoked) if revoked else "",
        unfit=_why_issuer_cannot_sign(entry, source, path),
        truncates=first_to_expire == signer and entry.get("leaf_not_after_behavior") == "truncate",
        chain=chain.digest_of_chain(certificates),
        chain_signed=max(map(chain.not_before, certificates)) + DEFAULT_BACKDATE_SECONDS,
        chain_length=len(certificates),
    )


def revoked_subject_in_issuer_chain(vault: Vault, source: PkiRole, fingerprint: str) -> str | None:
    """Return the subject of a revoked certificate in an issuer's chain; None if none is known.

    Raises ``VaultUnreachable`` and ``LoginRefused``.

    Args:
        fingerprint: Names the issuer, which need not be the role's any more.
    """
    key = source.namespace, source.mount, fingerprint
    if key not in _CACHED_ISSUERS:
        # Search all issuers of the mount. Their list needs no policy rule.
        with suppress(VaultRefused):  # the mount is gone, or has no issuer
            for reference in vault.list_keys(source, f"{source.mount}/issuers"):
                with suppress(VaultRefused):
                    entry = vault.read(source, f"{source.mount}/issuer/{reference}")
                    _parse_and_cache_issuer_chain(entry, source, reference)
    issuer = _CACHED_ISSUERS.get(key)
    if issuer is None:
        return None
    with suppress(VaultRefused):
        document = read_issuer_with_chain(vault, source, issuer.reference, with_retries=True)
        if document.issuer == fingerprint:
            return document.revoked or None
    # It was deleted, or imported again under another id. Its parent still knows of a revocation.
    revoked = _revoked_issuer(vault, source, issuer.path, retry=True)
    return chain.subject_name(revoked) if revoked else None


def _parse_and_cache_issuer_chain(
    entry: Mapping[str, Any], source: PkiRole, reference: str
) -> tuple[chain.Certificate, ...]:
    """Return the path from an issuer up to a root, and keep it in ``_CACHED_ISSUERS``."""
    signer = chain.parse_certificate(entry["certificate"])
    path = chain.longest_lived_path_to_root(
        signer, [chain.parse_certificate(pem) for pem in entry.get("ca_chain") or ()]
    )
    key = source.namespace, source.mount, chain.fingerprint(signer)
    _CACHED_ISSUERS[key] = _CachedIssuer(entry.get("issuer_id") or reference, path)
    return path


def _revoked_issuer(
    vault: Vault, source: PkiRole, path: Sequence[chain.Certificate], *, retry: bool
) -> chain.Certificate | None:
    """Return an issuer that its parent has revoked, which may be in another mount of this Vault."""
    mounts = (
        name.removeprefix(f"{source.namespace}/")
        for name in chain.mounts_in_crl_and_ocsp_urls(path)
    )
    for mount in dict.fromkeys((source.mount, *mounts)):
        for issuer in path:
            with suppress(VaultRefused, NotVault):  # no such certificate there, or no such mount
                api_path = f"{mount}/cert/{chain.serial(issuer)}"
                stored = vault.read(source, api_path, with_retries=retry)
                if (
                    stored.get("revocation_time")
                    and chain.parse_certificate(stored["certificate"]) == issuer
                ):
                    return issuer
    return None


def _why_issuer_cannot_sign(
    entry: Mapping[str, Any], source: PkiRole, path: Sequence[chain.Certificate]
) -> str:
    signer = chain.subject_name(path[0])
    if entry.get("key_id") == "":
        return f"Vault has no key of the issuer {signer}"
    if "usage" in entry and "issuing-certificates" not in entry["usage"]:
        return f"the `usage` of the issuer {signer} lacks `issuing-certificates`"
    for issuer in path:
        if name := chain.name_forbidden_by_constraints(issuer, host_names(source), source.ip_sans):
            return f"the name constraints of the issuer {chain.subject_name(issuer)} forbid {name}"
    return ""
