"""Reads from a database role's statements what they do, since only the database could say."""

import base64
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from enum import StrEnum
from typing import Any


class Dialect(StrEnum):
    """The SQL server of a role. The bridge may not read the plugin, so the statements must tell."""

    POSTGRESQL = "postgresql"
    MYSQL = "mysql"
    SQL_SERVER = "mssql"


_CREATES_USER = {
    Dialect.SQL_SERVER: r"CREATE\s+LOGIN\b",
    Dialect.MYSQL: r"""\}\}['"`]?@|'\{\{\w+\}\}'\s+IDENTIFIED""",
    Dialect.POSTGRESQL: r"""CREATE\s+(ROLE|USER)\s+"?\{\{[^;]*(PASSWORD\s+'|\sLOGIN\s*;)""",
}

_COMMENT = re.compile(r"--[^\n]*|/\*.*?\*/", re.DOTALL)
_MYSQL_COMMENT = re.compile(r"(^|;)\s*#[^\n]*", re.MULTILINE)

_DISABLES_USER = re.compile(
    r"""
      \bDROP \s+ (USER|ROLE|LOGIN) \b (?!\s+(MAPPING|ON)\b|\s*,)
    | \bALTER \s+ (USER|ROLE|LOGIN) \b [^;]*
      \b (NOLOGIN | LOGIN\s*=\s*false | ACCOUNT\s+LOCK | PASSWORD\s+NULL | CONNECTION\s+LIMIT\s+0
        | VALID\s+UNTIL\s+'(-infinity|epoch|now|yesterday|19\d\d|20[01]\d)
        | (?<![-'"]) (DISABLED?|DEACTIVATE)) \b
    """,
    re.IGNORECASE | re.VERBOSE,
)
_DISABLES_LOGIN = re.compile(
    r"\bDROP\s+LOGIN\b|\bALTER\s+LOGIN\b[^;]*\sDISABLE\b|\bDENY\s+CONNECT\s+SQL\b", re.IGNORECASE
)
_CALLS_TO_DISABLE_USER = re.compile(
    r"""
    # A procedure's body is in the database, so its name has to tell.
    \b(CALL|SELECT|PERFORM|EXEC|EXECUTE) \s+ (\S+\.)? [`"]? (?!pg_) (\w*_)?
    (drop|delete|remove|lock|disable|retire)
    # What it removes may be only something that the user has.
    (?! _?((user|role|all)_?)? (session|connection|grant|priv|permission|right|owned|object))
    \w* [`"]?
    \s* [('@] [^;)]* \{\{
    """,
    re.IGNORECASE | re.VERBOSE,
)
_CALLS_PROCEDURE = re.compile(
    r"""
      \bCALL \s
    | \bEXEC(UTE)? \s+ (?!(ON|IMMEDIATE|format|concat)\b) [\w\[]
    | \b(SELECT|PERFORM) \s+ (\*\s+FROM\s+)? (?!pg_|(format|concat|count)\b) [\w.`"]+ \s* \(
    """,
    re.IGNORECASE | re.VERBOSE,
)
_MAY_CHANGE_LOGIN = re.compile(
    r"""
      \b(ALTER|SET|RENAME) \b [^;]* \b(PASSWORD|IDENTIFIED|RENAME|VALID) \b (?!\s+UNTIL\s+'infinity)
    | \bRENAME \s+ USER \b
    | \b(UPDATE|DELETE\s+FROM) \s+ (mysql\.|pg_)
    """,
    re.IGNORECASE | re.VERBOSE,
)
_CLOSES_CONNECTIONS = re.compile(
    r"(\b|_)(kill(?!\s+((hard|soft)\s+)?query\b)|terminate|disconnect)", re.IGNORECASE
)
"""SQL that closes connections. ``KILL QUERY`` does not: it only aborts a statement."""

_CREATE_USER = re.compile(r"\bCREATE\s+(OR\s+REPLACE\s+)?USER\b", re.IGNORECASE)
_MYSQL_ACCOUNT = re.compile(r"""\{\{(?:user)?name\}\}['"`]*(?:\s*@\s*['"`]*([^'"`\s,]+))?""")
_ANY_HOST = "%"


@dataclass(frozen=True, kw_only=True, slots=True)
class Revocation:
    """What the revocation of a dynamic role's lease leaves in the database.

    Attributes:
        dialect: None if the creation statements do not show it.
        may_keep_user: Whether no statement appears to drop or lock the user.
        keeps_user: Whether that is known, since nothing else in them could lock the user out.
        kept_hosts: For MySQL: the hosts of the accounts that it neither drops nor locks.
        keeps_sessions: Whether it is known to leave the user's open sessions.
    """

    dialect: Dialect | None = None
    may_keep_user: bool = False
    keeps_user: bool = False
    kept_hosts: tuple[str, ...] = ()
    keeps_sessions: bool = False


def revocation_of(role: Mapping[str, Any]) -> Revocation:
    """Return what a dynamic role's revocation leaves, as far as its statements show.

    A role's own statements replace Vault's default ones, which drop the user. Plugins that take
    JSON instead of SQL, such as MongoDB's and Redis's, always delete it.
    """
    creation = statements_as_sql_text(role.get("creation_statements")).lstrip()
    if "{{" not in creation or creation.startswith("{"):
        return Revocation()
    dialect = _dialect_of(creation)
    statements = role.get("revocation_statements") or ()
    is_default = not any(statement.strip() for statement in statements)
    revocation = _MYSQL_COMMENT.sub(r"\1", statements_as_sql_text(statements))

    kept_hosts: set[str] = set()
    if dialect == Dialect.MYSQL:
        kept_hosts = _mysql_hosts_left(creation, revocation, is_default=is_default)
    # On SQL Server, a login still connects after its user in a database was dropped.
    disables = _DISABLES_LOGIN if dialect == Dialect.SQL_SERVER else _DISABLES_USER
    is_disabled = (is_default or disables.search(revocation)) and not kept_hosts
    may_keep_user = not (is_disabled or _CALLS_TO_DISABLE_USER.search(revocation))

    is_readable = not _CALLS_PROCEDURE.search(revocation)
    outlive_user = dialect in (Dialect.POSTGRESQL, Dialect.MYSQL)
    return Revocation(
        dialect=dialect,
        may_keep_user=may_keep_user,
        keeps_user=may_keep_user and is_readable and not _MAY_CHANGE_LOGIN.search(revocation),
        kept_hosts=tuple(sorted(kept_hosts)),
        keeps_sessions=outlive_user and is_readable and not _CLOSES_CONNECTIONS.search(revocation),
    )


def _dialect_of(creation: str) -> Dialect | None:
    found = (d for d, sign in _CREATES_USER.items() if re.search(sign, creation, re.IGNORECASE))
    return next(found, None)


def _mysql_hosts_left(creation: str, revocation: str, *, is_default: bool) -> set[str]:
    """Return the hosts whose account stays; empty if the revocation names no account at all."""
    # An account is a name and a host, and Vault's default drops only that for any host.
    removed = {_ANY_HOST} if is_default else _hosts_in(revocation, _DISABLES_USER)
    return _hosts_in(creation, _CREATE_USER) - removed if removed else set()


def _hosts_in(sql: str, kind: re.Pattern[str]) -> set[str]:
    """Return the hosts of the MySQL accounts that the statements of one kind name."""
    statements = filter(kind.search, sql.split(";"))
    hosts = (host for statement in statements for host in _MYSQL_ACCOUNT.findall(statement))
    return {host.lower() or _ANY_HOST for host in hosts}


def statements_close_connections(statements: Iterable[str] | None) -> bool:
    """Return whether statements, or a procedure that they name, appear to close connections."""
    return bool(_CLOSES_CONNECTIONS.search(statements_as_sql_text(statements)))


def statements_as_sql_text(statements: Iterable[str] | None) -> str:
    """Return a role's statements as one text without comments; Vault accepts them in base64 too."""
    return _COMMENT.sub("", "\n;\n".join(map(_decode_if_base64, statements or ())))


def _decode_if_base64(statement: str) -> str:
    try:
        return base64.b64decode(statement.strip(), validate=True).decode()
    except ValueError:
        return statement
