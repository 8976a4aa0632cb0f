"""Certificates and keys as PEM text, made for one test run."""

from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256

PEM = serialization.Encoding.PEM
PKCS8 = serialization.PrivateFormat.PKCS8


@dataclass(frozen=True)
class Pair:
    certificate: x509.Certificate
    private_key: Any

    @property
    def cert(self) -> str:
        return self.certificate.public_bytes(PEM).decode()

    @property
    def key(self) -> str:
        return self.private_key.private_bytes(PEM, PKCS8, serialization.NoEncryption()).decode()

    @property
    def ssh_key(self) -> str:
        form = serialization.PrivateFormat.OpenSSH
        return self.private_key.private_bytes(PEM, form, serialization.NoEncryption()).decode()

    @property
    def public_key(self) -> str:
        form = serialization.PublicFormat.SubjectPublicKeyInfo
        return self.private_key.public_key().public_bytes(PEM, form).decode()

    @property
    def encrypted_key(self) -> str:
        encryption = serialization.BestAvailableEncryption(b"passphrase")
        return self.private_key.private_bytes(PEM, PKCS8, encryption).decode()


def make_pair(
    name: str,
    issuer: Pair | None = None,
    *,
    ca: bool = False,
    days: float = 30,
    key: Any = None,
    also: tuple[str, ...] = (),
) -> Pair:
    """Return a certificate that expires in ``days``; without an issuer it is self-signed."""
    key, now = key or ec.generate_private_key(ec.SECP256R1()), datetime.now(UTC)
    subject = x509.Name.from_rfc4514_string(f"CN={name}")
    builder = x509.CertificateBuilder(
        issuer_name=issuer.certificate.subject if issuer else subject,
        subject_name=subject,
        public_key=key.public_key(),
        serial_number=x509.random_serial_number(),
        not_valid_before=now - timedelta(days=100),
        not_valid_after=now + timedelta(days=days),
    ).add_extension(x509.BasicConstraints(ca=ca, path_length=None), critical=True)
    signer = (issuer.private_key if issuer else key).public_key()
    for key_id in (
        x509.SubjectKeyIdentifier.from_public_key(key.public_key()),
        x509.AuthorityKeyIdentifier.from_issuer_public_key(signer),
    ):
        builder = builder.add_extension(key_id, critical=False)
    if not ca:
        names = x509.SubjectAlternativeName(list(map(x509.DNSName, (name, *also))))
        builder = builder.add_extension(names, critical=False)
    return Pair(builder.sign(issuer.private_key if issuer else key, SHA256()), key)


ROOT = make_pair("root", ca=True)
ISSUER = make_pair("issuer", ROOT, ca=True)
OLD, NEW, THIRD = (make_pair("www.example.net", ISSUER) for _ in range(3))
EXPIRED = make_pair("www.example.net", ISSUER, days=-1)
