"""Tries a secret's templates on a made-up certificate, so that a broken one issues nothing."""

from __future__ import annotations

from datetime import UTC, datetime
from functools import cache
from itertools import pairwise

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from bridge.errors import ContentRefused
from bridge.model.configuration.desired import Content, Format
from bridge.model.content.ca_chain import CaChain
from bridge.model.content.certificates import certificate_flaws
from bridge.model.content.flaws import BROKEN_PEM, describe_flaws
from bridge.model.content.payload import render_files

_VALID_FROM = datetime(2000, 1, 1, tzinfo=UTC)
_VALID_UNTIL = datetime(9999, 1, 1, tzinfo=UTC)


def fault_with_sample_certificate(content: Content, chain_length: int) -> str | None:
    """Return why a secret's templates fail or break a PEM block; None if they do not."""
    templates = tuple((file, c) for file, c in content.by_file.items() if c.template is not None)
    fields = _sample_fields(chain_length)
    try:
        files = render_files(fields, Content(format=Format.FILES, files=templates))
    except ContentRefused as error:
        return error.message
    flaws = certificate_flaws(files, _VALID_FROM.timestamp())
    broken = [flaw for flaw in flaws if flaw.sign in BROKEN_PEM]
    return describe_flaws(broken) if broken else None


@cache
def _sample_fields(chain_length: int) -> dict[str, str]:
    """Return fields as Vault gives them: without a final newline, and with the root last."""
    names = ["leaf", *(f"ca{number}" for number in range(chain_length))]
    keys = {name: ec.generate_private_key(ec.SECP256R1()) for name in names}
    certificate, *chain = (
        _sign(name, keys[name], issuer, keys[issuer])
        for name, issuer in pairwise([*names, names[-1]])
    )
    key_pem = keys["leaf"].private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    return {
        "certificate": certificate,
        "private_key": key_pem.decode().strip(),
        "issuing_ca": chain[0],
        "ca_chain": CaChain("\n".join(chain)),
    }


def _sign(
    subject: str,
    key: ec.EllipticCurvePrivateKey,
    issuer: str,
    issuer_key: ec.EllipticCurvePrivateKey,
) -> str:
    builder = x509.CertificateBuilder(
        issuer_name=x509.Name.from_rfc4514_string(f"CN={issuer}"),
        subject_name=x509.Name.from_rfc4514_string(f"CN={subject}"),
        public_key=key.public_key(),
        serial_number=1,
        not_valid_before=_VALID_FROM,
        not_valid_after=_VALID_UNTIL,
    ).add_extension(x509.BasicConstraints(ca=subject != "leaf", path_length=None), critical=True)
    return builder.sign(issuer_key, SHA256()).public_bytes(Encoding.PEM).decode().strip()
