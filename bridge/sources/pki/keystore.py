"""Packs a certificate, its chain and its key into a PKCS#12 keystore."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from bridge.errors import VaultRefused
from bridge.model.configuration.desired import Content, Format
from bridge.model.content.payload import Concealed
from bridge.model.reasons import Reason
from bridge.runtime.text_files import MIB, read_text


def read_keystore_passwords(content: Content) -> dict[str, Concealed]:
    """Return the password of each file that is a keystore; raises as ``read_password`` does."""
    files = content.by_file.items()
    return {file: read_password(c.password_file) for file, c in files if c.format == Format.PKCS12}


def read_password(path: str) -> Concealed:
    """Return a file's one line, without the white space around it. Raises ``VaultRefused``."""
    try:
        password = read_text(path, limit=MIB).strip()
    except OSError as error:
        raise _unusable_password_file_error(path, f"cannot be read ({error.strerror})") from None
    if not password:
        raise _unusable_password_file_error(path, "is empty")
    if "\n" in password:
        raise _unusable_password_file_error(path, "has several lines")
    if not (password.isascii() and password.isprintable()):
        raise _unusable_password_file_error(
            path, "has characters besides printable ASCII, which Java refuses"
        )
    return Concealed(password.encode())


def _unusable_password_file_error(path: str, problem: str) -> VaultRefused:
    message = f"the `password_file` {path} {problem}"
    return VaultRefused(Reason.FORMAT_CANNOT_HOLD, message, hint="put the password there, alone")


def pack_keystore(fields: Mapping[str, Any], alias: str, password: Concealed) -> Concealed:
    """Return a keystore with one entry."""
    # Few secrets are keystores, and cryptography takes longer to import than most commands to run.
    from cryptography import x509  # noqa: PLC0415
    from cryptography.hazmat.primitives import serialization  # noqa: PLC0415
    from cryptography.hazmat.primitives.serialization import pkcs12  # noqa: PLC0415

    key: Any = serialization.load_pem_private_key(fields["private_key"].encode(), None)
    certificate = x509.load_pem_x509_certificate(fields["certificate"].encode())
    issuers = x509.load_pem_x509_certificates(fields["ca_chain"].encode())
    encryption = serialization.BestAvailableEncryption(password.reveal())
    return Concealed(
        pkcs12.serialize_key_and_certificates(alias.encode(), key, certificate, issuers, encryption)
    )
