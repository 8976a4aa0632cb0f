"""Checks that a role's revocation drops the user that it has created, and breaks nothing else."""

from __future__ import annotations

import re
from collections.abc import Iterator

from bridge.model.reporting.findings import Finding, Level
from bridge.model.stored.leased import UserLocation
from bridge.model.text.statements import Dialect, Revocation
from bridge.model.versions.source import Source

_GRANT = re.compile(r"\bGRANT\s+([^;]*?)\s+(ON|TO)\b", re.IGNORECASE)
_RIGHT_TO_DEFINE_OBJECTS = re.compile(
    r"(^|,)\s*(ALL(\s+PRIVILEGES)?|CREATE\s+(VIEW|ROUTINE)|TRIGGER|EVENT)\s*(,|$)", re.IGNORECASE
)
_DROP_USER = re.compile(r"\bDROP\s+USER\b", re.IGNORECASE)


def check_mongodb_revocation_database(
    source: Source, location: UserLocation | None, where: str
) -> Iterator[Finding]:
    """Report a role of MongoDB whose revocation looks for its users in the wrong database."""
    if location and location.drops_in_wrong_database:
        message = (
            f"{source} creates its users in the database {location.created_in}, but drops them in"
            f" {location.dropped_in}, so every former user can still log in: set the role's"
            f" `revocation_statements` to {location.correct_revocation_statement}, "
            "and drop the users of earlier"
            " leases by hand"
        )
        yield Finding(Level.WARNING, where, message)


def finding_for_revocation_that_keeps_users(
    source: Source, revocation: Revocation, where: str
) -> Finding:
    """Return the warning about a role whose revocation neither drops nor locks its users."""
    if revocation.dialect == Dialect.POSTGRESQL:
        # PostgreSQL refuses to drop a user who has rights.
        remedy = 'begin the role\'s `revocation_statements` with `ALTER ROLE "{{name}}" NOLOGIN;`'
    elif revocation.dialect == Dialect.MYSQL:
        accounts = ", ".join(f"'{{{{name}}}}'@'{host}'" for host in revocation.kept_hosts)
        drop = f"`DROP USER IF EXISTS {accounts};`" if accounts else "`DROP USER` for each host"
        remedy = f"let the role's `revocation_statements` run {drop}"
    elif revocation.dialect == Dialect.SQL_SERVER:
        remedy = "empty the role's `revocation_statements`, since Vault's own drop the login too"
    else:
        remedy = "let the role's `revocation_statements` drop or lock what it logs in with"
    message = (
        f"revoking a lease of {source} does not drop its user or lock it, so it may still log in:"
        f" {remedy}, and lock the users of earlier leases by hand"
    )
    return Finding(Level.WARNING, where, message)


def check_mysql_role_keeps_definers(
    source: Source, creation: str, revocation: str, where: str
) -> Iterator[Finding]:
    """Report a role of MariaDB or MySQL that drops users on whom objects may depend."""
    drops_user = not revocation or _DROP_USER.search(revocation)  # so does Vault's default
    if not drops_user or "definer" in revocation.lower():
        return
    danger = (
        "may define views, triggers, routines or events, which fail once a rotation has dropped"
        " their definer"
    )
    remedy = "take the role of `vault-bridge database setup`, which locks such a user instead"
    grants = [(granted, word.upper()) for granted, word in _GRANT.findall(creation)]
    if any(word == "ON" and _RIGHT_TO_DEFINE_OBJECTS.search(granted) for granted, word in grants):
        yield Finding(Level.WARNING, where, f"users of {source} {danger}: {remedy}")
    elif any(word == "TO" for _, word in grants):
        # Only the database knows the rights of its own roles.
        message = f"not checked: whether users of {source} {danger}; if so, {remedy}"
        yield Finding(Level.NOTE, where, message)
