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
      \bDROP \s+ (USER|ROLE|LOGIN) \b (?!\s+MAPPING\b)
    | \bALTER \s+ (USER|ROLE|LOGIN) \b [^;]*
      \b (NOLOGIN | ACCOUNT\s+LOCK | PASSWORD\s+NULL | DISABLED? | DEACTIVATE) \b
    # A procedure's body is in the database, so its name has to tell.
    | \b(CALL|SELECT|PERFORM|EXEC|EXECUTE) \s+ (\S+\.)? [`"]? (?!pg_) (\w*_)?
      (drop|delete|remove|lock|disable|retire) (?!_?(session|connection)) \w* [`"]?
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
