"""Reads the passwords of PKCS#12 keystores."""

from __future__ import annotations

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
