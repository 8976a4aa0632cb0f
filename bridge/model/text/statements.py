"""Reads from a database role's statements what they do, since only the database could say."""

from __future__ import annotations

import base64
import re
from collections.abc import Iterable, Mapping
from typing import Any

_COMMENT = re.compile(r"--[^\n]*|/\*.*?\*/", re.DOTALL)
_MYSQL_COMMENT = re.compile(r"(^|;)\s*#[^\n]*", re.MULTILINE)

_DISABLES_USER = re.compile(
    r"""
      \bDROP \s+ (USER|ROLE|LOGIN) \b (?!\s+(MAPPING|ON)\b|\s*,)
    | \bALTER \s+ (USER|ROLE|LOGIN) \b [^;]*
      \b (NOLOGIN | LOGIN\s*=\s*false | ACCOUNT\s+LOCK | PASSWORD\s+NULL | CONNECTION\s+LIMIT\s+0
        | VALID\s+UNTIL\s+'(-infinity|epoch|now|yesterday|19\d\d|20[01]\d)
        | (?<![-'"]) (DISABLED?|DEACTIVATE)) \b
    # A procedure's body is in the database, so its name has to tell.
    | \b(CALL|SELECT|PERFORM|EXEC|EXECUTE) \s+ (\S+\.)? [`"]? (?!pg_) (\w*_)?
      (drop|delete|remove|lock|disable|retire)
      # What it removes may be only something that the user has.
      (?! _?((user|role|all)_?)? (session|connection|grant|priv|permission|right|owned|object))
      \w* [`"]?
      \s* [('@] [^;)]* \{\{
    """,
    re.IGNORECASE | re.VERBOSE,
)


def statements_as_sql_text(statements: Iterable[str] | None) -> str:
    """Return a role's statements as one text without comments; Vault accepts them in base64 too."""
    return _COMMENT.sub("", "\n".join(map(_decode_if_base64, statements or ())))


def _decode_if_base64(statement: str) -> str:
    try:
        return base64.b64decode(statement.strip(), validate=True).decode()
    except ValueError:
        return statement


def may_revocation_leave_user(role: Mapping[str, Any]) -> bool:
    """Return whether a dynamic role's revocation appears to neither drop nor lock its user.

    A role's own statements replace Vault's default ones, which drop the user. Plugins that take
    JSON instead of SQL, such as MongoDB's and Redis's, always delete it.
    """
    creation = statements_as_sql_text(role.get("creation_statements")).lstrip()
    is_sql = "{{" in creation and not creation.startswith("{")
    statements = role.get("revocation_statements") or ()
    if not is_sql or not any(statement.strip() for statement in statements):
        return False
    revocation = _MYSQL_COMMENT.sub(r"\1", statements_as_sql_text(statements))
    return not _DISABLES_USER.search(revocation)
