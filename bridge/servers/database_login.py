"""Logs in to a database once with a new credential. Only this module imports the drivers.

The server's error is quoted, since nothing else shows what is wrong with a creation statement. It
should contain only the user name, but the password is masked to be safe.
"""

import re
import socket
import ssl
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from importlib.util import find_spec
from typing import Any

lazy import pg8000.native
lazy import pymysql
lazy import redis

from bridge.errors import VaultRefused
from bridge.model.configuration.probe import Engine, Precheck, Tls
from bridge.model.reasons import Reason
from bridge.model.text.masking import mask_values
from bridge.servers.tls import client_context

TIMEOUT = 5.0
"""Timeout in seconds for connecting, and for each answer."""

MASK = "..."


@dataclass(frozen=True, slots=True)
class _DatabaseLoginError(Exception):
    """A login error from the server; ``of_credential`` if the credential is at fault."""

    text: str
    of_credential: bool
    hint: str = ""
    maybe_of_host: bool = False


def log_in(precheck: Precheck, fields: Mapping[str, Any], *, worked_before: bool = False) -> str:
    """Log in with a credential, and disconnect.

    Args:
        fields: Those that ``precheck`` names, as Vault returned them.
        worked_before: Whether the server is known to let the user in from this host.

    Returns:
        The server's reason for refusing the credential; empty if it accepts it.

    Raises:
        VaultRefused: ``PrecheckFailed``: the check was inconclusive. The server cannot be reached,
            is busy, or may not allow the bridge's host; or there is no password.
    """
    user = str(fields.get(precheck.user_field, "")) if precheck.user_field else precheck.user
    password = str(fields.get(precheck.password_field, ""))
    if not password:
        hint = "take `precheck` out of its entry: it is for users with a password"
        raise _inconclusive_precheck_error(precheck, "the role makes no password", hint)
    try:
        _LOGINS[precheck.engine](precheck, user, password)
    except _DatabaseLoginError as refusal:
        message = " ".join(mask_values(refusal.text, [password]).split())
        message = message.replace(user, MASK) if user else message
        if worked_before and (refusal.of_credential or refusal.maybe_of_host):
            return f"{precheck.engine} refuses it: {message}"
        if refusal.maybe_of_host:
            message += ": either the user is not for the bridge's host, or its password is wrong"
        if refusal.of_credential:
            return f"{precheck.engine} refuses the new credential: {message}"
        raise _inconclusive_precheck_error(precheck, message, refusal.hint) from None
    except ImportError:
        extra = f"vault-swarm-bridge[{precheck.engine}]"
        raise _inconclusive_precheck_error(
            precheck, "its driver is missing", f"install {extra}"
        ) from None
    except Exception as error:  # noqa: BLE001 - a driver's error, whose text may hold anything
        raise _inconclusive_precheck_error(
            precheck, _describe_connection_error(error.__cause__ or error)
        ) from None
    return ""


def why_database_is_unreachable(host: str, port: int) -> str | None:
    """Connect to a database without a login; return why that fails, or None."""
    try:
        socket.create_connection((host, port), TIMEOUT).close()
    except (OSError, UnicodeError) as error:
        return _describe_connection_error(error)
    return None


def _describe_connection_error(error: BaseException) -> str:
    if isinstance(error, socket.gaierror | UnicodeError):
        return "its name is not known on the bridge's networks"
    return f"it cannot be reached ({type(error).__name__})"


def has_driver(engine: Engine) -> bool:
    """Return whether the driver of a server is installed, or none is needed."""
    return engine not in _DRIVERS or find_spec(_DRIVERS[engine]) is not None


_DRIVERS = {Engine.POSTGRESQL: "pg8000", Engine.MYSQL: "pymysql", Engine.REDIS: "redis"}


def _inconclusive_precheck_error(precheck: Precheck, cause: str, hint: str = "") -> VaultRefused:
    message = f"the new credential could not be tried at {precheck}: {cause}"
    return VaultRefused(Reason.PRECHECK_FAILED, message, hint=hint)


def _log_in_to_postgresql(precheck: Precheck, user: str, password: str) -> None:
    """Log in to PostgreSQL; raise ``_DatabaseLoginError`` with its error if that fails."""
    context: Any = {Tls.DISABLE: False, Tls.PREFER: None, Tls.REQUIRE: True}.get(precheck.tls)
    if precheck.tls == Tls.VERIFY_FULL:
        context = client_context(precheck.ca_file)
    try:
        connection = pg8000.native.Connection(
            user,
            password=password,
            host=precheck.host,
            port=precheck.port,
            database=precheck.database or None,
            ssl_context=context,
            timeout=TIMEOUT,
            application_name="vault-bridge precheck",
        )
        _run_test_query(connection)
    except pg8000.native.DatabaseError as error:
        details = error.args[0] if error.args and isinstance(error.args[0], dict) else {}
        text = ": ".join(str(details[key]) for key in "MD" if key in details)
        if details.get("C") == _PGBOUNCER and details.get("M") in _PGBOUNCER_REFUSALS:
            text += " (PgBouncer: a wrong credential, or a database in `precheck` that it lacks)"
        raise _DatabaseLoginError(
            text or "it gives no reason", means_credential_is_refused(details, user)
        ) from None


def _run_test_query(connection: Any) -> None:
    """Run a query and disconnect: a pooler may log in to the server only for the first query."""
    read_error = connection.message_types[b"E"]

    def raise_error(data: bytes, context: Any) -> None:
        read_error(data, context)
        raise context.error

    # After a fatal error the driver would read on, and report only the closed connection.
    connection.message_types[b"E"] = raise_error
    try:
        connection.run("SELECT 1")
    finally:
        with suppress(Exception):
            connection.close()


_CREDENTIAL_ERRORS = frozenset((1044, 1524, 1820, 1862, 3118, 3955, 4151))
"""Error numbers with which MySQL and MariaDB refuse a credential.

They mean: no access to the database, an unknown login method, an expired password, a locked
account. Other errors, including a proxy's, say nothing about the credential: too many connections,
a shutdown, a host that is not permitted, a server that requires TLS.
"""

_ACCESS_DENIED = frozenset((1045, 1698))
"""Ambiguous error numbers: a wrong password, or a user that exists only for other hosts.

An account is a user and a host. The server answers both cases alike, to hide which accounts exist.
"""


def _log_in_to_mysql(precheck: Precheck, user: str, password: str) -> None:
    """Log in to MySQL or MariaDB; raise ``_DatabaseLoginError`` with its error if that fails."""
    context: ssl.SSLContext | None = None
    if precheck.tls in (Tls.REQUIRE, Tls.VERIFY_FULL):
        context = client_context(precheck.ca_file)
    if context and precheck.tls == Tls.REQUIRE:
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    try:
        connection = pymysql.connect(
            user=user,
            password=password.encode(),  # the driver would encode a string as Latin-1
            host=precheck.host,
            port=precheck.port,
            database=precheck.database or None,
            ssl=context,
            ssl_disabled=precheck.tls == Tls.DISABLE,
            connect_timeout=int(TIMEOUT),
            read_timeout=int(TIMEOUT),
            write_timeout=int(TIMEOUT),
        )
    except pymysql.err.MySQLError as error:
        number, text = error.args[:2] if len(error.args) > 1 else (0, str(error))
        if isinstance(error.__context__, socket.gaierror):
            text = _describe_connection_error(error.__context__)
        if number in _ACCESS_DENIED:
            hint = "let the role create users for that host too, or take `precheck` out"
            raise _DatabaseLoginError(
                str(text), of_credential=False, hint=hint, maybe_of_host=True
            ) from None
        raise _DatabaseLoginError(
            str(text) or type(error).__name__, number in _CREDENTIAL_ERRORS
        ) from None
    except RuntimeError:  # without TLS the driver needs another package to encrypt the password
        text = "it takes this password over TLS only, or with the package `cryptography` installed"
        raise _DatabaseLoginError(text, of_credential=False) from None
    connection.close()


_REDIS_REFUSALS = ("invalid username-password pair", "invalid password")
"""The answers to a wrong login, since Redis 6 and before. A server may also have no password."""


def _log_in_to_redis(precheck: Precheck, user: str, password: str) -> None:
    """Log in to Redis or Valkey. No command follows, since the user may be allowed only a few."""
    verifies = precheck.tls == Tls.VERIFY_FULL
    options: dict[str, Any] = {"ssl_ca_certs": precheck.ca_file or None} if verifies else {}
    connection: Any = (redis.SSLConnection if verifies else redis.Connection)(
        host=precheck.host,
        port=precheck.port,
        db=int(precheck.database or 0),
        username=user or None,
        password=password,
        socket_timeout=TIMEOUT,
        protocol=2,
        driver_info=None,
        **options,
    )
    try:
        connection.connect()
    except (redis.AuthenticationError, redis.ResponseError) as error:
        text = str(error)
        raise _DatabaseLoginError(text, any(each in text for each in _REDIS_REFUSALS)) from None
    except redis.RedisError as error:
        raise error from error.__context__  # the driver's own type does not show the cause
    finally:
        connection.disconnect()


_LOGINS = {
    Engine.POSTGRESQL: _log_in_to_postgresql,
    Engine.MYSQL: _log_in_to_mysql,
    Engine.REDIS: _log_in_to_redis,
}


# --- whose fault an error of PostgreSQL, or of PgBouncer before it, is ----------------------------


_REFUSING_CLASSES = ("28", "42")
"""Classes of SQLSTATE: the login is refused, or a privilege such as ``CONNECT`` is missing."""

_PGBOUNCER = "08P01"
"""PgBouncer's code for all of its own errors, such as a full pool, so only the text can tell."""

_PGBOUNCER_REFUSALS = (
    "SASL authentication failed",
    "password authentication failed",
    '"trust" authentication failed',
    "no such user",
)
"""Its failures of LDAP and PAM are left out: an outage of the directory has the same text."""

_SERVER_REFUSAL = re.compile(
    r'password authentication failed for user "'
    r'|role ".*" (does not exist|is not permitted to log in)'
    r'|permission denied for database "'
)
"""The server's refusals, which PgBouncer may quote under its own code."""

_NAMED_USER = re.compile(r'\b(?:user|role) "([^"]+)"')


def means_credential_is_refused(error: Mapping[str, str], user: str) -> bool:
    """Return whether an error, given by its fields in the protocol, is the credential's fault."""
    code, message = error.get("C", ""), error.get("M", "")
    if error.get("R") == "ClientAuthentication" or "pg_hba.conf" in message:
        return False  # the server does not let this machine in, or the pooler's
    named = _NAMED_USER.search(message)
    is_from_pooler = "R" not in error  # the server names the routine that has raised an error
    if is_from_pooler and named and named[1] != user:
        return False  # the pooler's own login has failed, such as that of its `auth_user`
    if code == _PGBOUNCER:
        return message in _PGBOUNCER_REFUSALS or bool(_SERVER_REFUSAL.search(message))
    return code.startswith(_REFUSING_CLASSES)
