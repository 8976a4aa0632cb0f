"""Logs in to a database once. Only this module imports the drivers.

Where a driver differs from the server's own client, the login follows the client. The server's
error is quoted, since nothing else shows what is wrong with a creation statement. It should contain
only the user name, but the password is masked to be safe.
"""

import re
import socket
import ssl
from collections.abc import Mapping
from contextlib import closing, suppress
from dataclasses import dataclass, replace
from enum import Enum, auto
from importlib.util import find_spec
from typing import Any, NoReturn

lazy import pg8000.native
lazy import pymysql
lazy import redis
lazy import scramp.utils  # type: ignore[import-untyped]

from bridge.errors import VaultRefused
from bridge.model.configuration.probe import Engine, Precheck, Tls
from bridge.model.logins import Login
from bridge.model.reasons import Reason
from bridge.model.text.masking import mask_values
from bridge.servers.tls import cause_chain, client_context, tls_failure_reason

TIMEOUT = 5.0
"""Timeout in seconds for connecting, and for each answer."""

MASK = "..."


class LoginResult(Enum):
    """What a failed login says about its credential."""

    REFUSED = auto()
    """The credential is at fault."""
    DENIED = auto()
    """Either the password is wrong, or the user exists only for other hosts."""
    ANSWERED = auto()
    """The server gives another error, and is not busy."""
    UNASKED = auto()
    """The server is busy or cannot be reached, or the bridge cannot make this login."""


@dataclass(slots=True)
class LoginError(Exception):
    """A failed login."""

    text: str
    result: LoginResult


def try_login(precheck: Precheck, login: Login) -> LoginError | None:
    """Log in and disconnect; return why that has failed, in words without the credential."""
    try:
        _LOGINS[precheck.engine](precheck, login)
    except LoginError as error:
        text = mask_values(error.text, [login.password])
        if login.user not in ("", precheck.user):
            text = text.replace(login.user, MASK)
        return replace(error, text=" ".join(text.split()))
    except ImportError:
        return LoginError(why_driver_is_missing(precheck.engine), LoginResult.UNASKED)
    except Exception as error:  # noqa: BLE001 - a driver's error, whose text may hold anything
        return LoginError(_describe_error_without_answer(error), LoginResult.UNASKED)
    return None


def log_in(precheck: Precheck, fields: Mapping[str, Any], *, worked_before: bool = False) -> str:
    """Try a credential that Vault has issued. It has no control, so only a clear refusal counts.

    Args:
        fields: Those that ``precheck`` names, as Vault returned them.
        worked_before: Whether the server is known to let the user in from this host.

    Returns:
        The server's reason for refusing the credential; empty if it accepts it.

    Raises:
        VaultRefused: ``PrecheckFailed``: the check was inconclusive. The server cannot be reached,
            is busy, or may not allow the bridge's host; or there is no password.
    """
    user = str(fields.get(precheck.user_field, precheck.user))
    password = str(fields.get(precheck.password_field, ""))
    if not password:
        hint = "take `precheck` out of its entry: it is for users with a password"
        raise _inconclusive_precheck_error(precheck, "the role makes no password", hint)
    error = try_login(precheck, Login(user, password))
    if error is None:
        return ""
    if worked_before and error.result in (LoginResult.REFUSED, LoginResult.DENIED):
        return f"{precheck.engine} refuses it: {error.text}"
    if error.result == LoginResult.REFUSED:
        return f"{precheck.engine} refuses the new credential: {error.text}"
    if error.result == LoginResult.DENIED:
        cause = "either the user is not for the bridge's host, or its password is wrong"
        hint = "let the role create users for that host too, or take `precheck` out"
        raise _inconclusive_precheck_error(precheck, f"{error.text}: {cause}", hint)
    raise _inconclusive_precheck_error(precheck, error.text)


def _inconclusive_precheck_error(precheck: Precheck, cause: str, hint: str = "") -> VaultRefused:
    message = f"the new credential could not be tried at {precheck}: {cause}"
    return VaultRefused(Reason.PRECHECK_FAILED, message, hint=hint)


def why_database_is_unreachable(host: str, port: int) -> str | None:
    """Connect to a database without a login; return why that fails, or None."""
    try:
        socket.create_connection((host, port), TIMEOUT).close()
    except (OSError, UnicodeError) as error:
        return _describe_error_without_answer(error)
    return None


def _describe_error_without_answer(error: BaseException) -> str:
    """Say that a server cannot be reached only if the network has failed."""
    if reason := tls_failure_reason(error):
        return f"TLS has failed ({reason})"
    cause = next((each for each in cause_chain(error) if isinstance(each, OSError)), error)
    if isinstance(cause, socket.gaierror | UnicodeEncodeError):
        return "its name is not known on the bridge's networks"
    if isinstance(cause, OSError):
        return f"it cannot be reached ({type(cause).__name__})"
    return f"the login has ended without an answer that the driver knows ({type(error).__name__})"


def has_driver(engine: Engine) -> bool:
    """Return whether the driver of a server is installed, or none is needed."""
    return engine not in _DRIVERS or find_spec(_DRIVERS[engine]) is not None


def why_driver_is_missing(engine: Engine) -> str:
    """Return the message for a driver that is not installed."""
    return f"its driver is missing: install vault-swarm-bridge[{engine}]"


_DRIVERS = {Engine.POSTGRESQL: "pg8000", Engine.MYSQL: "pymysql", Engine.REDIS: "redis"}


def _required_tls(precheck: Precheck) -> ssl.SSLContext | None:
    """Return the context for a login that must have TLS; None for any other."""
    if precheck.tls in (Tls.DISABLE, Tls.PREFER):
        return None
    context = client_context(precheck.ca_file)
    context.check_hostname = precheck.tls == Tls.VERIFY_FULL
    if precheck.tls == Tls.REQUIRE and not precheck.ca_file:
        context.verify_mode = ssl.CERT_NONE
    return context


def _refuse_clear_text() -> NoReturn:
    text = (
        "it offers no TLS, and asks for the password in clear text."
        " Turn on its TLS, or allow that with `sslmode: disable`"
    )
    raise LoginError(text, LoginResult.UNASKED)


# --- PostgreSQL -----------------------------------------------------------------------------------


_CLEAR_TEXT, _SCRAM = 3, 10
"""The codes with which PostgreSQL asks for a method."""


class _LikeLibpq:
    """Mixed into the driver's connection, which is imported only for a login."""

    precheck: Precheck
    login: Login

    def handle_AUTHENTICATION_REQUEST(self: Any, data: bytes, context: Any) -> None:  # noqa: N802
        method = int.from_bytes(data[:4])
        if method == _CLEAR_TEXT and self.precheck.tls != Tls.DISABLE and not self.channel_binding:
            _refuse_clear_text()
        if method == _SCRAM:
            # The driver would fail on a line break. The server ignores SCRAM's user.
            self.user = self.password = b"-"
        pg8000.native.Connection.handle_AUTHENTICATION_REQUEST(self, data, context)
        if method == _SCRAM:
            self.auth.password = _prepared_for_scram(self.login.password)

    def handle_ERROR_RESPONSE(self, data: bytes, context: Any) -> None:  # noqa: N802
        # After a fatal error the driver would read on, and report only the closed connection.
        pg8000.native.Connection.handle_ERROR_RESPONSE(self, data, context)
        raise _error_of_postgresql(context.error.args[0], self.login.user)


def _log_in_to_postgresql(precheck: Precheck, login: Login) -> None:
    """Log in to PostgreSQL; raise ``LoginError`` with its error if that fails."""
    bases = _LikeLibpq, pg8000.native.Connection
    connect = type("Connection", bases, {"precheck": precheck, "login": login})
    try:
        connection = connect(
            login.user,
            password=login.password,
            host=precheck.host,
            port=precheck.port,
            database=precheck.database or None,
            ssl_context=False if precheck.tls == Tls.DISABLE else _required_tls(precheck),
            timeout=TIMEOUT,
            application_name="vault-bridge precheck",
        )
    except pg8000.native.InterfaceError as error:
        if error.__cause__ or error.args == ("network error",):
            raise
        raise LoginError(str(error), LoginResult.UNASKED) from None  # no TLS, or an unknown method
    try:
        connection.run("SELECT 1")  # a pooler may log in to the server only for the first query
    finally:
        with suppress(Exception):
            connection.close()


def _prepared_for_scram(password: str) -> bytes:
    """Apply SASLprep as libpq does: a password that it prohibits is used as it is."""
    with suppress(scramp.ScramException):
        # A zero-width space is in two tables of SASLprep. The driver drops it, and libpq does not.
        password = scramp.utils.saslprep(password.replace("\u200b", " ")) or password
    return password.encode()


_BUSY_CLASSES = ("08", "40", "53", "55", "57", "58", "XX")
"""Classes of SQLSTATE: a lost connection, a conflict, a limit, a start, a shutdown or a fault."""


def _error_of_postgresql(details: Mapping[str, str], user: str) -> LoginError:
    text = ": ".join(details[key] for key in "MD" if key in details) or "it gives no reason"
    code = details.get("C", "")
    if code == _PGBOUNCER and text in _PGBOUNCER_REFUSALS:
        text += " (PgBouncer: a wrong credential, or a database in `precheck` that it lacks)"
    if means_credential_is_refused(details, user):
        return LoginError(text, LoginResult.REFUSED)
    is_busy = code.startswith(_BUSY_CLASSES) and not _PGBOUNCER_ANSWER.search(text)
    return LoginError(text, LoginResult.UNASKED if is_busy else LoginResult.ANSWERED)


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

_PGBOUNCER_ANSWER = re.compile(r"authentication failed|login rejected|no such database")
"""Its other errors that do not mean that it is busy."""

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


# --- MySQL and MariaDB ----------------------------------------------------------------------------


_MYSQL_RESULTS = {
    # No access to the database, an unknown login method, an expired password, a locked account.
    **dict.fromkeys((1044, 1524, 1820, 1862, 3118, 3955, 4151), LoginResult.REFUSED),
    # An account is a user and a host. The server hides which accounts exist.
    **dict.fromkeys((1045, 1698), LoginResult.DENIED),
    # Too many connections, or too little memory.
    **dict.fromkeys((1037, 1040, 1041, 1135, 1203, 1226), LoginResult.UNASKED),
    # A node that is not ready or shuts down, or a connection that is lost or killed.
    **dict.fromkeys((1047, 1053, *range(1158, 1162), 1317, 1927, 3032, 3169), LoginResult.UNASKED),
    # The driver's own errors, and those of ProxySQL without a server.
    **dict.fromkeys((0, *range(2000, 2100), 9001, 9002), LoginResult.UNASKED),
}


def _log_in_to_mysql(precheck: Precheck, login: Login) -> None:
    """Log in to MySQL or MariaDB; raise ``LoginError`` with its error if that fails."""

    def allow_clear_text(connection: Any) -> None:
        has_tls = connection.server_capabilities & pymysql.constants.CLIENT.SSL
        if precheck.tls != Tls.DISABLE and not has_tls:
            _refuse_clear_text()

    try:
        connection = pymysql.connect(
            user=login.user,
            password=login.password.encode(),  # the driver would encode a string as Latin-1
            host=precheck.host,
            port=precheck.port,
            database=precheck.database or None,
            ssl=_required_tls(precheck),
            ssl_disabled=precheck.tls == Tls.DISABLE,
            auth_plugin_map=dict.fromkeys(("mysql_clear_password", "dialog"), allow_clear_text),
            connect_timeout=int(TIMEOUT),
            read_timeout=int(TIMEOUT),
            write_timeout=int(TIMEOUT),
        )
        with closing(connection):
            # MariaDB lets an expired password in, and a proxy may ask the server only now.
            connection.query("SELECT 1")
    except pymysql.err.MySQLError as error:
        if isinstance(error.__context__, OSError):
            raise
        number, text = error.args[:2] if len(error.args) > 1 else (0, str(error))
        result = _MYSQL_RESULTS.get(number, LoginResult.ANSWERED)
        raise LoginError(str(text) or type(error).__name__, result) from None
    except RuntimeError as error:  # it names the package that the user's login method needs
        raise LoginError(f"a package is missing: {error}", LoginResult.UNASKED) from None


# --- Redis and Valkey -----------------------------------------------------------------------------


_REDIS_REFUSAL = re.compile(r"invalid username-password pair|invalid password")
"""The answers to a wrong login, since Redis 6 and before. A server may also have no password."""

_REDIS_BUSY = ("BUSY", "CLUSTERDOWN", "LOADING", "MASTERDOWN", "OOM", "TRYAGAIN")


def _log_in_to_redis(precheck: Precheck, login: Login) -> None:
    """Log in to Redis or Valkey. No command follows, since the user may be allowed only a few."""
    connection: Any = redis.Connection(  # type: ignore[no-untyped-call]
        host=precheck.host,
        port=precheck.port,
        db=int(precheck.database or 0),
        username=login.user or None,
        password=login.password,
        socket_timeout=TIMEOUT,
        protocol=2,
        driver_info=None,
    )
    if context := _required_tls(precheck):
        # The driver's own context refuses some CAs, and trusts the system's beside `ca_file`.
        plain = connection._connect  # noqa: SLF001
        connection._connect = lambda: context.wrap_socket(plain(), server_hostname=precheck.host)  # noqa: SLF001
    try:
        connection.connect()
    except redis.RedisError as error:
        if not error.status_code:
            raise  # it is the driver's own
        text = str(error)
        if _REDIS_REFUSAL.search(text):
            raise LoginError(text, LoginResult.REFUSED) from None
        is_busy = error.status_code in _REDIS_BUSY or "max number of clients" in text
        raise LoginError(text, LoginResult.UNASKED if is_busy else LoginResult.ANSWERED) from None
    finally:
        connection.disconnect()


_LOGINS = {
    Engine.POSTGRESQL: _log_in_to_postgresql,
    Engine.MYSQL: _log_in_to_mysql,
    Engine.REDIS: _log_in_to_redis,
}
