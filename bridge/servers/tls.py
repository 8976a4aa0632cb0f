"""Client TLS for every server that the bridge connects to, alike on all Python versions."""

import errno
import re
import ssl
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from enum import Enum
from pathlib import Path
from typing import Any, NoReturn

from requests.adapters import HTTPAdapter
from requests.utils import DEFAULT_CA_BUNDLE_PATH


class UnusablePem(OSError):
    """A CA, certificate or key cannot be loaded; ``strerror`` names the file and the cause."""


def client_context(ca_file: str = "", cert_file: str = "", key_file: str = "") -> ssl.SSLContext:
    """Return a context that verifies chain and name. Raises ``UnusablePem``.

    Args:
        ca_file: The only CAs to trust, as a file or a folder. If empty, the system's CAs and those
            bundled with ``requests``.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    # As Go's clients do, trust an intermediate CA that is given. Python's default context also
    # sets VERIFY_X509_STRICT, which refuses CAs that `vault` and `docker` accept.
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    with _translating_pem_errors(ca_file):
        if not ca_file:
            context.load_default_certs()
            context.load_verify_locations(DEFAULT_CA_BUNDLE_PATH)
        elif Path(ca_file).is_dir():
            for file in filter(Path.is_file, Path(ca_file).rglob("*")):
                with suppress(OSError):  # not every file there is a certificate
                    context.load_verify_locations(file)
        else:
            context.load_verify_locations(ca_file)
    if cert_file:
        with _translating_pem_errors(f"{cert_file} with the key {key_file or cert_file}"):
            context.load_cert_chain(cert_file, key_file or None, _refuse_encrypted_key)
    return context


@contextmanager
def _translating_pem_errors(files: str) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        cause = tls_failure_reason(error) or error.strerror
        raise UnusablePem(
            errno.EINVAL, f"{files} cannot be loaded as PEM in UTF-8: {cause}"
        ) from None


def _refuse_encrypted_key() -> NoReturn:
    """Refuse an encrypted key, for whose password OpenSSL would prompt on the terminal."""
    raise OSError(errno.EINVAL, "the key has a password; store it without one")


class TlsAdapter(HTTPAdapter):
    """Makes ``requests`` use one context, in place of a session's ``verify`` and ``cert``.

    Args:
        server_name: Sent and verified instead of the URL's host.
    """

    def __init__(self, context: ssl.SSLContext, server_name: str = "", **options: Any) -> None:
        context.hostname_checks_common_name = False  # as urllib3 and Go
        self._tls = {"ssl_context": context, "server_hostname": server_name or None}
        super().__init__(**options)

    def build_connection_pool_key_attributes(self, request: Any, *_: Any, **__: Any) -> Any:
        """Give each connection the context, also through a proxy."""
        host, pool = super().build_connection_pool_key_attributes(request, verify=True)
        return host, {**pool, **self._tls}

    def cert_verify(self, *_: Any, **__: Any) -> None:
        """Do nothing: ``requests`` would add the public CAs to the context."""


def cause_chain(error: BaseException | None) -> Iterator[BaseException]:
    """Yield an error and the chain of its causes."""
    while error is not None:
        yield error
        # urllib3 keeps a TLS alert that follows the handshake only in its error's arguments.
        wrapped = next((arg for arg in error.args if isinstance(arg, BaseException)), None)
        error = error.__cause__ or error.__context__ or wrapped


def tls_failure_reason(error: BaseException) -> str:
    """Return OpenSSL's reason for a TLS failure; empty for any other error."""
    for cause in cause_chain(error):
        if isinstance(cause, UnusablePem):
            return str(cause.strerror)
        if isinstance(cause, ssl.SSLError):
            return re.sub(r"^\[[^]]*\] | ?\(_ssl\.c:\d+\)$", "", cause.strerror or str(cause))
    return ""


class TlsProblem(Enum):
    """The kinds of TLS failure that have a remedy of their own, with OpenSSL's words for each."""

    UNUSABLE_FILE = "cannot be loaded"
    WRONG_NAME = "mismatch"
    WRONG_DATE = "has expired|not yet valid"
    UNTRUSTED = "verify failed"
    NO_TLS = "wrong version|record layer"


def tls_problem(reason: str) -> TlsProblem | None:
    """Return the kind of a ``tls_failure_reason``; None if it is unknown."""
    return next((problem for problem in TlsProblem if re.search(problem.value, reason)), None)


def tls_hint(reason: str, section: str) -> str:
    """Return the remedy for a ``tls_failure_reason``, naming keys of a configuration section."""
    problem = tls_problem(reason)
    return (_HINTS[problem] if problem else _DEFAULT_HINT).format(section)


_HINTS = {
    TlsProblem.UNUSABLE_FILE: "save that file as PEM in UTF-8, or correct its name under `{0}`",
    TlsProblem.WRONG_NAME: "connect by a name that the server's certificate lists",
    TlsProblem.WRONG_DATE: "renew the server's certificate or CA, or correct this clock",
    TlsProblem.UNTRUSTED: "`{0}.ca_file` must hold the CA that issued the server's certificate",
    TlsProblem.NO_TLS: "this port does not seem to serve TLS: correct the address",
}
_DEFAULT_HINT = (
    "the server may require a client certificate of its CA: `{0}.cert_file`, `{0}.key_file`"
)
