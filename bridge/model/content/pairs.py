"""Reads the public keys of certificates and private keys: the two are a pair if those are equal.

Import lazily: ``cryptography`` is slow.
"""

import re
import warnings
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from hashlib import sha256

from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import rsa
from cryptography.hazmat.primitives.asymmetric.types import PublicKeyTypes

from bridge.model.content.pem import CERTIFICATES, PRIVATE_KEYS, Block, loadable_kinds
from bridge.model.content.public_keys import FileKeys

# PKCS#1 in version 1, by itself or after the 26 bytes with which PKCS#8 wraps it.
_RSA_WITH_MORE_PRIMES = re.compile(
    rb"(?:.{26})?\x30\x82..\x02\x01\x01\x02\x82(?P<modulus_length>..)", re.DOTALL
)
# PKCS#8 with the choice `both`, which is OpenSSL's default.
_ML_DSA_WITH_SEED_AND_EXPANSION = re.compile(
    rb"\x30\x82..(?P<algorithm>\x02\x01\x00\x30\x0b\x06\x09\x60\x86\x48\x01\x65\x03\x04\x03.)"
    rb"\x04\x82..\x30\x82..\x04\x20(?P<seed>.{32})",
    re.DOTALL,
)

_Party = tuple[x509.Name, bytes | None]
"""A subject or an issuer: its name, and the id of its key if the certificate has that."""


@dataclass(frozen=True, kw_only=True, slots=True)
class _Certificate:
    public_key: str
    subject: _Party
    issuer: _Party
    names: frozenset[str]
    expires: float
    is_authority: bool
    is_self_issued: bool
    is_first_in_file: bool


def keys_in_file(blocks: Sequence[Block], *, are_bare: bool) -> FileKeys:
    """Return the public keys of a file's private keys, and of the certificates that it presents."""
    certificates = _certificates_in(blocks)
    private_keys = _private_keys_in(blocks, only_first=are_bare)
    presented = _presented_among(certificates, private_keys, are_bare=are_bare)
    is_bundle = len(certificates) > 1 and all(c.is_authority for c in presented)
    return FileKeys(
        certificates=tuple(dict.fromkeys(c.public_key for c in presented)),
        private_keys=tuple(dict.fromkeys(private_keys)),
        expires=None if is_bundle else max((c.expires for c in presented), default=None),
        is_self_signed=any(c.is_self_issued for c in presented),
        loadable=loadable_kinds(blocks) if are_bare else (),
    )


def _presented_among(
    certificates: Sequence[_Certificate], private_keys: Sequence[str], *, are_bare: bool
) -> list[_Certificate]:
    if are_bare:  # OpenSSL and Go take the first of each
        return [c for c in certificates if c.is_first_in_file]
    # The order of fields, as in JSON, means nothing.
    return [c for c in certificates if not c.is_authority or c.public_key in private_keys]


def names_and_chains(
    blocks: Sequence[Block], beside: Sequence[Block], *, are_bare: bool
) -> tuple[set[str], list[list[_Party]]]:
    """Return the names that a file's certificates are valid for, and the issuers above each.

    Args:
        beside: Further blocks, which may have the rest of a chain.
    """
    own = _certificates_in(blocks)
    presented = _presented_among(own, _private_keys_in(blocks), are_bare=are_bare)
    known = [*own, *_certificates_in(beside)]
    chains = []
    for certificate in presented:
        chain = [certificate.issuer]
        for name, key_id in chain:  # it grows up to the root
            parents = (c for c in known if c.subject[0] == name and not c.is_self_issued)
            issuers = (c.issuer for c in parents if key_id in (None, c.subject[1]))
            chain.extend([issuer for issuer in issuers if issuer not in chain][:1])
        chains.append(chain)
    return {name for c in presented if not c.is_authority for name in c.names}, chains


def files_with_expired_certificate(blocks: Mapping[str, Sequence[Block]], now: float) -> list[str]:
    """Return the files with an expired certificate that a server would present."""
    found = [(file, c) for file, in_file in blocks.items() for c in _certificates_in(in_file)]
    private_keys = {key for in_file in blocks.values() for key in _private_keys_in(in_file)}
    if paired := [(file, c) for file, c in found if c.public_key in private_keys]:
        renewed = {c.public_key for _, c in paired if c.expires >= now}
        return [file for file, c in paired if c.public_key not in renewed]
    return _files_led_by_expired_leaf(found, now)


def _files_led_by_expired_leaf(found: Sequence[tuple[str, _Certificate]], now: float) -> list[str]:
    """Judge certificates whose key is elsewhere. One leaf is no bundle of trusted certificates."""
    leaves = [(file, c) for file, c in found if not c.is_authority]
    if len({c.public_key for _, c in leaves}) != 1 or any(c.expires >= now for _, c in leaves):
        return []
    return [file for file, c in leaves if c.is_first_in_file]


def _certificates_in(blocks: Sequence[Block]) -> list[_Certificate]:
    certificates = []
    for number, block in enumerate(b for b in blocks if b.label in CERTIFICATES):
        # The library has many exceptions for what it does not support, and they may quote a value
        # (I6). It warns of some public roots, which break today's rules.
        with suppress(Exception), warnings.catch_warnings(action="ignore"):
            certificate = x509.load_der_x509_certificate(block.der or b"")
            public_key = _digest_of(certificate.public_key())
            subject, issuer = _subject_and_issuer(certificate, public_key)
            certificates.append(
                _Certificate(
                    public_key=public_key,
                    subject=subject,
                    issuer=issuer,
                    names=_names_of(certificate),
                    expires=certificate.not_valid_after_utc.timestamp(),
                    is_authority=_is_authority(certificate),
                    is_self_issued=certificate.subject == certificate.issuer,
                    is_first_in_file=number == 0,
                )
            )
    return certificates


def _subject_and_issuer(certificate: x509.Certificate, public_key: str) -> tuple[_Party, _Party]:
    """A CA that is set up anew may have its former name, but has another key."""
    own_id = issuer_id = None
    for extension in certificate.extensions:
        if isinstance(extension.value, x509.SubjectKeyIdentifier):
            own_id = extension.value.key_identifier
        elif isinstance(extension.value, x509.AuthorityKeyIdentifier):
            issuer_id = extension.value.key_identifier
    if certificate.subject == certificate.issuer:
        issuer_id = issuer_id or own_id or public_key.encode()
    return (certificate.subject, own_id), (certificate.issuer, issuer_id)


def _names_of(certificate: x509.Certificate) -> frozenset[str]:
    """Return its alternative names. Clients read the common name only if there are none."""
    for extension in certificate.extensions:
        if isinstance(extension.value, x509.SubjectAlternativeName):
            return frozenset(str(name.value).lower() for name in extension.value)
    common = certificate.subject.get_attributes_for_oid(x509.NameOID.COMMON_NAME)
    return frozenset(str(name.value).lower() for name in common)


def _private_keys_in(blocks: Sequence[Block], *, only_first: bool = False) -> list[str]:
    """Return the public key of each private key that is neither encrypted, damaged nor unknown."""
    public_keys = []
    key_blocks = [b for b in blocks if b.label in PRIVATE_KEYS]
    for block in key_blocks[:1] if only_first else key_blocks:
        with suppress(Exception), warnings.catch_warnings(action="ignore"):  # as above
            public_keys.append(_digest_of(_public_key_of(block.der or b"")))
    return public_keys


def _public_key_of(der: bytes) -> PublicKeyTypes:
    """Return a private key's public key, also in two forms that the library cannot load."""
    if match := _RSA_WITH_MORE_PRIMES.match(der):
        end = match.end() + int.from_bytes(match["modulus_length"])
        modulus, exponent = der[match.end() : end], der[end + 2 : end + 2 + der[end + 1]]
        return rsa.RSAPublicNumbers(int.from_bytes(exponent), int.from_bytes(modulus)).public_key()
    if match := _ML_DSA_WITH_SEED_AND_EXPANSION.match(der):
        der = b"\x30\x34%b\x04\x22\x80\x20%b" % match.group("algorithm", "seed")  # the seed alone
    # Testing the primes takes up to seconds, and nothing is signed with this key.
    key = serialization.load_der_private_key(der, None, unsafe_skip_rsa_key_validation=True)
    return key.public_key()


def _digest_of(key: PublicKeyTypes) -> str:
    encoding, form = serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo
    return sha256(key.public_bytes(encoding, form)).hexdigest()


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
