"""Reads an issuer's fingerprint and expiry. ``ssl`` cannot, and ``cryptography`` is optional."""

from __future__ import annotations

import base64
import hashlib
from collections.abc import Iterator
from datetime import UTC, datetime

from bridge.model.versions.documents import IssuerDocument

_SEQUENCE, _UTC_TIME, _LONG_FORM = 0x30, 0x17, 0x80


def read_issuer(pem: str) -> IssuerDocument:
    """Raises ``ValueError`` if it is no certificate."""
    _, _begin, body, _end, _ = pem.strip().split("-----")
    der = base64.b64decode(body)
    (certificate,) = _sequences(der)
    signed, *_ = _sequences(certificate)
    _algorithm, _issuer, validity, *_ = _sequences(signed)
    _, (tag, end) = _elements(validity)
    text = end.decode()
    if tag == _UTC_TIME:  # two digits stand for 1950 to 2049
        text = ("20" if text < "50" else "19") + text
    expires = datetime.strptime(text, "%Y%m%d%H%M%SZ").replace(tzinfo=UTC)
    return IssuerDocument(hashlib.sha256(der).hexdigest(), expires.timestamp())


def _sequences(der: bytes) -> list[bytes]:
    return [content for tag, content in _elements(der) if tag == _SEQUENCE]


def _elements(der: bytes) -> Iterator[tuple[int, bytes]]:
    """Yield tag and content of each DER element on one level."""
    while der:
        tag, length = der[:2]
        start = 2
        if length >= _LONG_FORM:
            start += length - _LONG_FORM
            length = int.from_bytes(der[2:start])
        yield tag, der[start : start + length]
        der = der[start + length :]
