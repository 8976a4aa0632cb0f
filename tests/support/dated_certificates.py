"""Client certificates with any dates, which `openssl x509` cannot set."""

from datetime import UTC, datetime, timedelta
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec


def issue_between(file: Path, start: float, end: float, ca_file: Path | None = None) -> None:
    """Write a certificate and its key; ``start`` and ``end`` are seconds from now.

    Args:
        ca_file: That of an ``Authority``; without it, the certificate signs itself.
    """
    key = signer = ec.generate_private_key(ec.SECP256R1())
    name = issuer = x509.Name.from_rfc4514_string("CN=bridge")
    if ca_file:
        issuer = x509.load_pem_x509_certificate(ca_file.read_bytes()).subject
        signer = serialization.load_pem_private_key(ca_file.with_suffix(".key").read_bytes(), None)
    now = datetime.now(UTC)
    dates = now + timedelta(seconds=start), now + timedelta(seconds=end)
    builder = x509.CertificateBuilder(issuer, name, key.public_key(), 1, *dates)
    pem = serialization.Encoding.PEM
    file.write_bytes(
        builder.sign(signer, hashes.SHA256()).public_bytes(pem)
        + key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    )
