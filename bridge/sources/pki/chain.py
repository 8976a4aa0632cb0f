"""Evaluates certificate chains as a client does. Import lazily: ``cryptography`` is slow."""

import hashlib
import re
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from ipaddress import ip_address
from itertools import product
from urllib.parse import urlsplit

from cryptography import x509
from cryptography.hazmat.primitives.hashes import SHA256

Certificate = x509.Certificate

_REVOCATION_URL_PATH = re.compile(
    r"(?=/v1/(.+?)/(?:issuer/[^/]+/)?(?:unified-)?(?:crl|ocsp)(?:/pem|/der)?$)"
)
"""Matches at each ``/v1/``: a proxy's path prefix may precede Vault's, and may contain another."""


def parse_certificate(pem: str) -> Certificate:
    """Parse a PEM certificate. Raises ``ValueError`` if it is invalid."""
    return x509.load_pem_x509_certificate(pem.encode())


def parse_certificate_bundle(pem: str) -> list[Certificate]:
    """Parse all certificates of a PEM bundle. Raises ``ValueError`` if there is none."""
    return x509.load_pem_x509_certificates(pem.encode())


def fingerprint(certificate: Certificate) -> str:
    """Return the SHA-256 fingerprint, as labels keep it."""
    return certificate.fingerprint(SHA256()).hex()


def digest_of_chain(certificates: Iterable[Certificate]) -> str:
    """Return a digest of a chain, in its order, as labels keep it."""
    return hashlib.sha256(" ".join(map(fingerprint, certificates)).encode()).hexdigest()


def serial(certificate: Certificate) -> str:
    """Return the serial number as Vault writes it."""
    number = abs(certificate.serial_number)
    return number.to_bytes((number.bit_length() + 7) // 8 or 1).hex(":")


def subject_name(certificate: Certificate) -> str:
    """Return the subject, for messages."""
    with suppress(ValueError):  # names are parsed late, and more strictly than by Vault
        return certificate.subject.rfc4514_string()
    return serial(certificate)


def not_before(certificate: Certificate) -> float:
    """Return a certificate's ``notBefore``, in seconds since the epoch."""
    return certificate.not_valid_before_utc.timestamp()


def not_after(certificate: Certificate) -> float:
    """Return a certificate's ``notAfter``, in seconds since the epoch."""
    return certificate.not_valid_after_utc.timestamp()


def longest_lived_path_to_root(
    certificate: Certificate, others: Sequence[Certificate]
) -> tuple[Certificate, ...]:
    """Return the path from a certificate up to a root that stays valid longest.

    A root that was reissued or cross-signed is in Vault's chain several times, and a client needs
    only one valid path.
    """
    if certificate.subject == certificate.issuer:
        return (certificate,)
    rest = [other for other in others if other != certificate]
    parents = (other for other in rest if other.subject == certificate.issuer)
    paths = [longest_lived_path_to_root(parent, rest) for parent in parents]
    best = max(paths, key=lambda path: min(map(not_after, path)), default=())
    return (certificate, *best)


def mounts_in_crl_and_ocsp_urls(path: Iterable[Certificate]) -> Iterator[str]:
    """Yield the Vault mounts named in the certificates' CRL and OCSP URLs."""
    urls: list[str] = []
    for certificate in path:
        for extension in _extensions(certificate):
            if isinstance(extension, x509.CRLDistributionPoints):
                urls += (str(url.value) for point in extension for url in point.full_name or ())
            elif isinstance(extension, x509.AuthorityInformationAccess):
                urls += (str(access.access_location.value) for access in extension)
    for url in urls:
        yield from _REVOCATION_URL_PATH.findall(urlsplit(url).path)


def _extensions(certificate: Certificate) -> list[x509.ExtensionType]:
    with suppress(ValueError, x509.DuplicateExtension, x509.UnsupportedGeneralNameType):
        return [extension.value for extension in certificate.extensions]
    return []


def name_forbidden_by_constraints(
    issuer: Certificate, hosts: Iterable[str], addresses: Iterable[str]
) -> str | None:
    """Return a host name or an IP address that an issuer's name constraints rule out."""
    names = [(x509.DNSName, host) for host in hosts] + [(x509.IPAddress, ip) for ip in addresses]
    constraints = (each for each in _extensions(issuer) if isinstance(each, x509.NameConstraints))
    for constraint, (name_type, text) in product(constraints, names):
        if _constraints_forbid_name(constraint, name_type, text):
            return text
    return None


def _constraints_forbid_name(
    constraints: x509.NameConstraints, name_type: type[x509.GeneralName], text: str
) -> bool:
    permitted = [
        tree for tree in constraints.permitted_subtrees or () if isinstance(tree, name_type)
    ]
    excluded = [tree for tree in constraints.excluded_subtrees or () if isinstance(tree, name_type)]
    if permitted and not any(_matches_name_constraint(text, tree) for tree in permitted):
        return True
    return any(_matches_name_constraint(text, tree) for tree in excluded)


def _matches_name_constraint(text: str, tree: x509.GeneralName) -> bool:
    if not isinstance(tree, x509.DNSName):
        return ip_address(text) in tree.value
    host, domain = text.lower(), tree.value.lower()
    if not domain or domain.startswith("."):
        return host.endswith(domain)
    return host == domain or host.endswith(f".{domain}")
