"""Matches certificates with private keys. Import lazily: ``cryptography`` is slow.

A certificate without a key is normal: it is a CA's or a peer's. So is a key without a certificate.
A mismatch takes both, or a file whose certificate had its key in the former version.
"""

from __future__ import annotations

import warnings
from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric.types import PublicKeyTypes

from bridge.model.content.flaws import DamageSign, Flaw
from bridge.model.content.pem import CERTIFICATES, PRIVATE_KEYS, Block

BlocksByFile = Mapping[str, Sequence[Block]]


@dataclass(frozen=True, kw_only=True, slots=True)
class _Certificate:
    file: str
    public_key: bytes
    subject: bytes
    expires: float
    is_authority: bool
    is_self_issued: bool
    is_first_in_file: bool


@dataclass(frozen=True, slots=True)
class _Key:
    file: str
    public_key: bytes


@dataclass(slots=True)
class _Inventory:
    """The certificates and keys of a version.

    Attributes:
        paired, unpaired: The certificates with and without their key.
        unknown_keys: How many keys are encrypted, damaged or of an unknown algorithm.
    """

    keys: list[_Key] = field(default_factory=list)
    paired: list[_Certificate] = field(default_factory=list)
    unpaired: list[_Certificate] = field(default_factory=list)
    unknown_keys: int = 0

    @property
    def unpaired_keys(self) -> list[_Key]:
        certified = {certificate.public_key for certificate in self.paired}
        return [key for key in self.keys if key.public_key not in certified]


def flaws_of_pairs(
    blocks: BlocksByFile, former: BlocksByFile, own: Collection[str], now: float
) -> Iterator[Flaw]:
    """Yield a flaw for each of the files ``own`` with a half of a mismatched or expired pair."""
    found = _take_inventory(blocks)

    def flaws(
        certificates: Sequence[_Certificate], keys: Sequence[_Key], *signs: DamageSign
    ) -> list[Flaw]:
        # If another secret has the certificate, this one must not go ahead with the key alone.
        of_certificates = [Flaw(sign=signs[0], file=c.file) for c in certificates if c.file in own]
        return of_certificates or [Flaw(sign=signs[1], file=k.file) for k in keys if k.file in own]

    if mismatched := _without_their_key(found) or _that_lost_their_key(found, former):
        keys = found.unpaired_keys or found.keys
        yield from flaws(mismatched, keys, DamageSign.MISMATCHED, DamageSign.KEY_MISMATCHED)
    expired = _expired(found, now)
    public_keys = {certificate.public_key for certificate in expired}
    keys = [key for key in found.keys if key.public_key in public_keys]
    yield from flaws(expired, keys, DamageSign.EXPIRED, DamageSign.KEY_EXPIRED)


def files_paired_with(own: BlocksByFile, other: BlocksByFile) -> list[str]:
    """Return the files in ``own`` with a certificate or key whose other half only ``other`` has."""
    here, there = _take_inventory(own), _take_inventory(other)
    keys = {key.public_key for key in there.keys}
    certified = {certificate.public_key for certificate in (*there.paired, *there.unpaired)}
    files = [c.file for c in here.unpaired if c.public_key in keys]
    files += [key.file for key in here.unpaired_keys if key.public_key in certified]
    return list(dict.fromkeys(files))


def _without_their_key(inventory: _Inventory) -> list[_Certificate]:
    """Return the leaf certificates that lack a key, if a key lacks its certificate too."""
    leaves = [certificate for certificate in inventory.unpaired if not certificate.is_authority]
    if len({leaf.public_key for leaf in leaves}) <= inventory.unknown_keys:
        return []  # each may belong to a key that cannot be judged
    return leaves if inventory.unpaired_keys else []


def _that_lost_their_key(inventory: _Inventory, former: BlocksByFile) -> list[_Certificate]:
    """Return the certificates without a key that have taken the place of one with a key.

    Only this shows a stale `fullchain.pem` beside a new pair. It also covers the self-signed
    certificates of `openssl req -x509`, which look like those of a CA.
    """
    if inventory.unknown_keys or not inventory.keys:
        return []
    before = _take_inventory(former)
    lost = _count_by_file(before.paired) - _count_by_file(inventory.paired)
    gained = _count_by_file(inventory.unpaired) - _count_by_file(before.unpaired)
    files = lost.keys() & gained.keys()
    replacements = [c for c in inventory.unpaired if c.file in files]
    if not inventory.unpaired_keys:
        # A file `ca` may have had a copy of the server's self-signed certificate.
        return [c for c in replacements if not (c.is_authority or c.is_self_issued)]
    had_authority = {c.file for c in before.paired if c.is_authority}
    subjects = {c.subject for c in before.paired}
    return [c for c in replacements if c.file in had_authority or c.subject in subjects]


def _count_by_file(certificates: Sequence[_Certificate]) -> Counter[str]:
    return Counter(certificate.file for certificate in certificates)


def _expired(inventory: _Inventory, now: float) -> list[_Certificate]:
    """Return the expired certificates that a server would present."""
    if inventory.paired:
        renewed = {c.public_key for c in inventory.paired if c.expires >= now}
        return [c for c in inventory.paired if c.public_key not in renewed]
    # The key is elsewhere. One leaf that leads its file is no bundle of trusted certificates.
    leaves = [certificate for certificate in inventory.unpaired if not certificate.is_authority]
    if len({leaf.public_key for leaf in leaves}) != 1 or any(c.expires >= now for c in leaves):
        return []
    return [leaf for leaf in leaves if leaf.is_first_in_file]


def _take_inventory(blocks: BlocksByFile) -> _Inventory:
    found, certificates = _Inventory(), []
    with warnings.catch_warnings(action="ignore"):  # some public roots break today's rules
        for file, in_file in blocks.items():
            for number, block in enumerate(b for b in in_file if b.label in CERTIFICATES):
                if certificate := _read_certificate(block, file, is_first=number == 0):
                    certificates.append(certificate)
            for block in (b for b in in_file if b.label in PRIVATE_KEYS):
                if key := _read_key(block, file):
                    found.keys.append(key)
                else:
                    found.unknown_keys += 1
    public_keys = {key.public_key for key in found.keys}
    found.paired = [c for c in certificates if c.public_key in public_keys]
    found.unpaired = [c for c in certificates if c.public_key not in public_keys]
    return found


def _read_certificate(block: Block, file: str, *, is_first: bool) -> _Certificate | None:
    # The library has many exceptions for what it does not support, and they may quote a value (I6).
    with suppress(Exception):
        certificate = x509.load_der_x509_certificate(block.der or b"")
        return _Certificate(
            file=file,
            public_key=_as_bytes(certificate.public_key()),
            subject=certificate.subject.public_bytes(),
            expires=certificate.not_valid_after_utc.timestamp(),
            is_authority=_is_authority(certificate),
            is_self_issued=certificate.subject == certificate.issuer,
            is_first_in_file=is_first,
        )
    return None


def _read_key(block: Block, file: str) -> _Key | None:
    with suppress(Exception):  # as above
        # Testing the primes takes up to seconds, and nothing is signed with this key.
        key = serialization.load_der_private_key(
            block.der or b"", None, unsafe_skip_rsa_key_validation=True
        )
        return _Key(file, _as_bytes(key.public_key()))
    return None


def _as_bytes(key: PublicKeyTypes) -> bytes:
    return key.public_bytes(
        serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo
    )


def _is_authority(certificate: x509.Certificate) -> bool:
    """Return whether a certificate may be a CA's, whose key is not expected beside it."""
    extensions = {type(extension.value): extension.value for extension in certificate.extensions}
    if x509.SubjectAlternativeName in extensions and x509.KeyUsage not in extensions:
        return False  # `openssl req -x509` marks a server's self-signed certificate as a CA
    constraints = extensions.get(x509.BasicConstraints)
    if isinstance(constraints, x509.BasicConstraints):
        return constraints.ca
    is_self_issued = certificate.subject == certificate.issuer
    return is_self_issued and x509.SubjectAlternativeName not in extensions  # as old roots are
