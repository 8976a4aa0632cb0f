"""Decides whether a login error of PostgreSQL, or of PgBouncer before it, blames the credential."""

from __future__ import annotations

import re
from collections.abc import Mapping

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


def may_mean_unknown_database(error: Mapping[str, str]) -> bool:
    """Return whether an error is also PgBouncer's answer for a database that it does not have."""
    return error.get("C") == _PGBOUNCER and error.get("M") in _PGBOUNCER_REFUSALS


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
