"""Checks a dynamic role: how long its leases last, and what their revocation leaves behind."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Any

from bridge.decide.credentials.renew import RENEW_AT
from bridge.errors import Exit
from bridge.model.configuration.desired import Desired
from bridge.model.reporting.findings import Finding, Level
from bridge.model.versions.documents import RoleDocument
from bridge.model.versions.source import Source
from bridge.sources.lives import OUTAGE, span
from bridge.sources.logins import TERMINATE, closes_connections, sql_of

_MYSQL = re.compile(r"\}\}['\"`]?@|'\{\{\w+\}\}'\s+IDENTIFIED", re.IGNORECASE)
_POSTGRESQL = re.compile(
    r'CREATE\s+(ROLE|USER)\s+"?\{\{[^;]*(PASSWORD\s+\'|\sLOGIN\s*;)', re.IGNORECASE
)
_ENDS_USER = re.compile(r"\b(DROP\s+USER|ACCOUNT\s+LOCK|CALL|EXECUTE)\b", re.IGNORECASE)
_ACL_RULE = re.compile(r'(^|")(\+@?[a-z][\w|.-]*|allcommands)("|$)', re.IGNORECASE | re.MULTILINE)
"""Allows commands in Redis or Valkey, which close the connections of a user that is deleted."""


def check_revocation(source: Source, role: Mapping[str, Any], where: str) -> Iterator[Finding]:
    """Report a role whose revocation leaves the user, or leaves its connections open.

    The bridge may not read which plugin a role uses, so the creation statements tell the database.
    """
    creation = sql_of(role.get("creation_statements"))
    revocation = sql_of(role.get("revocation_statements")).strip()
    # Statements replace Vault's own, and MySQL's users have no expiry to fall back on.
    if _MYSQL.search(creation) and revocation and not _ENDS_USER.search(revocation):
        message = (
            f"revoking a lease of {source} does not drop its user, which may still log in: begin"
            " the role's `revocation_statements` with `DROP USER`"
        )
        yield Finding(Level.WARNING, where, message)
    if closes_connections(role.get("revocation_statements")):
        return
    if "{{" not in creation and _ACL_RULE.search(creation):
        return
    if _MYSQL.search(creation):
        remedy = (
            "let the role's `revocation_statements` drop the user and then run"
            " `KILL USER '{{name}}'` (MariaDB), or a procedure that runs `KILL` for them (MySQL)"
        )
    elif _POSTGRESQL.search(creation):
        remedy = f"let the role's `revocation_statements` run `{TERMINATE}` and then drop the user"
    else:
        message = f"not checked: whether revoking a lease of {source} closes its open connections"
        yield Finding(Level.NOTE, where, message)
        return
    message = (
        f"revoking a lease of {source} leaves its connections open, and they may still read and"
        f" write: {remedy}"
    )
    yield Finding(Level.WARNING, where, message)


def check_role(
    source: Source, role: RoleDocument, desired: Desired, cap: str = ""
) -> Iterator[Finding]:
    """Report whether a role's leases last long enough for a roll and an outage.

    A lease is renewed when two thirds of it are left, so at least that much is always left. It is
    not known when a pipeline creates a new one, so there only the whole duration is judged.

    Args:
        cap: What limits the leases besides the role, as the end of a message.
    """
    timeout = desired.rollout.timeout
    for secret in desired.secrets:
        lease = secret.content.lease
        pipeline = lease is not None and lease.role == source
        if secret.source != source and not pipeline:
            continue
        where = f"secrets.{secret.name}{'.kv.lease' if pipeline else ''}"
        least = (timeout + OUTAGE) / RENEW_AT
        left = secret.lease.rotate_before * role.max_ttl
        if role.default_ttl < least:
            message = (
                f"leases of {source} live {span(role.default_ttl)}, and two thirds must outlast"
                f" a roll (rollout.timeout, {span(timeout)}) and an outage ({span(OUTAGE)}): set"
                f" the role's `default_ttl` to {span(least)} or more"
            )
            yield Finding(Level.ERROR, where, message + cap, Exit.HELD)
        elif left < 2 * timeout and not pipeline:
            message = (
                f"a new generation is made when {span(left)} of {span(role.max_ttl)} are left"
                f" (lease.rotate_before), which is less than two rolls ({span(2 * timeout)}): set"
                " the role's `max_ttl` higher, or `rotate_before`"
            )
            yield Finding(Level.ERROR, where, message + cap, Exit.HELD)
        else:
            message = (
                f"{source} gives {span(role.default_ttl)} at a time, {span(role.max_ttl)} at most"
            )
            if pipeline:
                message += ": the pipeline must write a new version before that"
            yield Finding(Level.OK, where, message + cap)
