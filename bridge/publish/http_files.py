"""The HTTP server's certificate and token files, reloaded when they change."""

import hmac
import os
import ssl
from base64 import b64decode
from collections.abc import Callable
from pathlib import Path

from bridge.errors import BridgeError, Exit
from bridge.model.reporting.events import Event
from bridge.runtime.logs import Log
from bridge.runtime.text_files import read_text


class UnusableHttpServerFile(BridgeError):
    """A file of the HTTP server cannot be used."""

    exit_code = Exit.USAGE


class AutoReloadedValue[T]:
    """A value loaded from files, and reloaded when one of them changes.

    Args:
        files: Paths to watch.
        load: Reads the files. Raises ``UnusableHttpServerFile``.
        log: A structlog logger, which gets one line when the files become unusable.
    """

    def __init__(self, files: tuple[str, ...], load: Callable[[], T], log: Log) -> None:
        self._files = files
        self._load = load
        self._log = log
        self._last_stamps: object = tuple(map(_file_fingerprint, self._files))
        self._value = load()

    def __call__(self) -> T:
        """Return the current value, or the last good one while the files are unusable."""
        stamps = tuple(map(_file_fingerprint, self._files))
        if stamps != self._last_stamps:
            self._last_stamps = stamps
            try:
                self._value = self._load()
            except UnusableHttpServerFile as error:
                self._log.warning(Event.HTTP_FILE_REJECTED, message=str(error))
        return self._value


def _file_fingerprint(path: str) -> object:
    """Return a file's inode, modification time and size; a symlink may get a new target."""
    try:
        stat = Path(path).stat()
    except OSError:
        return None
    return stat.st_ino, stat.st_mtime_ns, stat.st_size


def server_context(cert_file: str, key_file: str) -> ssl.SSLContext:
    """Return the server's TLS context, which requires TLS 1.2 or newer.

    Raises:
        UnusableHttpServerFile: One of the files cannot be used, or they do not belong together.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    try:
        # Without a password, OpenSSL would prompt for that of an encrypted key on the terminal.
        context.load_cert_chain(cert_file, key_file, password="")
    except (FileNotFoundError, PermissionError) as error:
        file = key_file if os.access(cert_file, os.R_OK) else cert_file
        raise UnusableHttpServerFile(
            f"cannot read {file} ({error.strerror})", hint=_TLS_HINT
        ) from None
    except (OSError, ValueError) as error:
        reason = getattr(error, "reason", None) or type(error).__name__
        raise UnusableHttpServerFile(
            f"{cert_file} and {key_file} cannot be used together ({reason})", hint=_TLS_HINT
        ) from None
    return context


_TLS_HINT = (
    "see `http.cert_file` and `http.key_file`: PEM files of one pair in UTF-8, the key without a"
    " password"
)


class Token:
    """The token that requests must contain; it is compared in constant time.

    Raises:
        UnusableHttpServerFile: The file cannot be read, or is empty.
    """

    def __init__(self, file: str) -> None:
        try:
            self._content = read_text(file).strip().encode()
        except OSError as error:
            raise UnusableHttpServerFile(
                f"cannot read {file} ({error.strerror})", hint=_TOKEN_HINT
            ) from None
        if not self._content:
            raise UnusableHttpServerFile(f"{file} is empty", hint=_TOKEN_HINT)

    def accepts(self, authorization: str) -> bool:
        """Return whether a request's ``Authorization`` contains the token.

        The token follows ``Bearer``, or is the password of ``Basic`` with any user name, which
        browsers can send.
        """
        scheme, _, encoded = authorization.partition(" ")
        credential = encoded.strip().encode("latin-1", "replace")
        if scheme.lower() == "basic":
            try:
                credential = b64decode(credential, validate=True).partition(b":")[2]
            except ValueError:
                return False
        elif scheme.lower() != "bearer":
            return False
        return hmac.compare_digest(credential, self._content)


_TOKEN_HINT = "it holds the token that each request must bring, see `http.token_file`"  # noqa: S105
