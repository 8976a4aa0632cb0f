"""The reader of an issuer from before its chain was read too."""

from __future__ import annotations

from bridge.model.versions.documents import IssuerDocument


def parse_issuer_pem(pem: str) -> IssuerDocument:
    """Parse a PEM issuer, ignoring its chain. Raises ``ValueError`` if it is invalid."""
    from bridge.sources.pki import chain  # noqa: PLC0415 - `cryptography` is slow to import

    certificate = chain.parse_certificate(pem)
    return IssuerDocument(chain.fingerprint(certificate), chain.not_after(certificate))
