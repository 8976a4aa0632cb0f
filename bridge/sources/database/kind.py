"""The kind ``database``: a dynamic role's configuration, policy rules and preflight checks."""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, ClassVar

from bridge.decide.credentials.renew import RENEW_AT_TTL_SHARE
from bridge.errors import Exit
from bridge.keys.base import Model
from bridge.keys.values import Role, VaultPath
from bridge.model.configuration.desired import Desired, DesiredSecret
from bridge.model.reporting.findings import Finding, Level
from bridge.model.stored.leased import UserLocation
from bridge.model.text.statements import (
    Dialect,
    Revocation,
    revocation_of,
    statements_as_sql_text,
    statements_close_connections,
)
from bridge.model.vault.policy_rule import Rule
from bridge.model.versions.documents import RoleDocument
from bridge.model.versions.source import Source
from bridge.sources.checks import (
    MIN_OUTAGE_TOLERANCE,
    TERMINATE_CONNECTIONS_SQL,
    check_username_and_password,
    rounded_up_duration,
)
from bridge.sources.database.source import DatabaseRole
from bridge.sources.kind import config_keys_of
from bridge.sources.leasing import (
    LeasingKind,
    custody_token_ttl_limits,
    max_ttl_of_role_mount,
    policy_rule_to_read_mount_ttls,
)
lazy from bridge.servers.vault import Vault


class DatabaseSection(Model):
    """A dynamic role of Vault's database engine."""

    mount: VaultPath
    """Mount of the engine."""
    role: Role
    """Name of the role."""


class Database(LeasingKind[DatabaseRole, DatabaseSection]):
    """A leased source: each generation is a credential of its own, with a lease."""

    describes: ClassVar[str] = "A dynamic role of the database engine: the bridge owns the leases."
    source_type: ClassVar[type[Source]] = DatabaseRole
    section: ClassVar[type[Model]] = DatabaseSection
    credential_fields: ClassVar[Sequence[str]] = ("username", "password")
    takes_precheck: ClassVar[bool] = True

    def source(self, section: DatabaseSection, namespace: str) -> DatabaseRole:
        """Return the role."""
        return DatabaseRole(namespace, section.mount, section.role)

    def read_metadata(
        self, vault: Vault, source: DatabaseRole, *, with_retries: bool
    ) -> RoleDocument:
        """Return the role's lease durations."""
        return vault.leases.role(source, with_retries=with_retries)

    def rules(self, source: DatabaseRole) -> tuple[Rule, ...]:
        """Return the rules for the bridge's own token, which creates no credential itself."""
        return (
            Rule(f"{source.mount}/roles/{source.role}", ("read",), "read the role's TTLs"),
            policy_rule_to_read_mount_ttls(source),
        )

    def check(
        self,
        vault: Vault,
        source: DatabaseRole,
        document: RoleDocument,
        desired: Desired,
        now: float,
    ) -> Iterator[Finding]:
        """Report on the lifetime and revocation of leases, and on incomplete logins."""
        yield from check_username_and_password(source, desired)
        limits = [max_ttl_of_role_mount(vault, source), *custody_token_ttl_limits(vault)]

        where = config_keys_of(source, desired) or str(source)
        role = document
        cap = ""
        # Of equal limits the message names the last one here, which is the mount's.
        for limit in reversed(limits):
            if not limit.seconds:
                message = f"leases may be shorter, since the bridge may not read {limit.setting}"
                yield Finding(Level.WARNING, where, f"{message}: write the policy again")
            elif limit.seconds <= role.max_ttl:
                role = RoleDocument(min(role.default_ttl, limit.seconds), limit.seconds)
                cap = (
                    f"; {limit.setting} limits leases to {rounded_up_duration(limit.seconds)}, "
                    "whatever the role"
                    " says"
                )
        yield from check_role_ttls(source, role, desired, cap)
        yield from check_mongodb_revocation_database(
            source, UserLocation.read(document.user_location), where
        )
        yield from check_revocation_statements(source, vault.leases.roles.definition(source), where)


_ACL_RULE = re.compile(r'(^|")(\+@?[a-z][\w|.-]*|allcommands)("|$)', re.IGNORECASE | re.MULTILINE)
"""An ACL rule of Redis or Valkey."""

_HOW_TO_CLOSE_CONNECTIONS: Mapping[Dialect | None, str] = {
    Dialect.MYSQL: "drop the user and then run `KILL USER '{{name}}'` (MariaDB), or a procedure"
    " that runs `KILL` for them (MySQL)",
    Dialect.POSTGRESQL: f"run `{TERMINATE_CONNECTIONS_SQL}` and then drop the user",
}


def check_revocation_statements(
    source: Source, role: Mapping[str, Any], where: str
) -> Iterator[Finding]:
    """Report a role whose revocation leaves the user, or leaves its connections open."""
    creation = statements_as_sql_text(role.get("creation_statements"))
    statements = statements_as_sql_text(role.get("revocation_statements")).strip("; \n")
    revocation = revocation_of(role)
    if revocation.dialect == Dialect.MYSQL:
        yield from check_mysql_role_keeps_definers(source, creation, statements, where)
    if revocation.may_keep_user:
        yield finding_for_revocation_that_keeps_users(source, revocation, where)

    if statements_close_connections(role.get("revocation_statements")):
        return
    if "{{" not in creation and _ACL_RULE.search(creation):
        return  # Redis and Valkey close the connections of a deleted user
    if remedy := _HOW_TO_CLOSE_CONNECTIONS.get(revocation.dialect):
        message = (
            f"revoking a lease of {source} leaves its connections open, and they may still read and"
            f" write: let the role's `revocation_statements` {remedy}"
        )
        yield Finding(Level.WARNING, where, message)
    else:
        message = f"not checked: whether revoking a lease of {source} closes its open connections"
        yield Finding(Level.NOTE, where, message)


def check_role_ttls(
    source: Source, role: RoleDocument, desired: Desired, cap: str = ""
) -> Iterator[Finding]:
    """Report for each secret of a role whether its leases outlast a rollout and an outage.

    Args:
        cap: A suffix for the message, naming a setting that limits leases besides the role.
    """
    timeout = desired.rollout.timeout
    for secret in desired.secrets:
        lease = secret.content.lease
        is_from_pipeline = lease is not None and lease.role == source  # it writes them to a KV path
        if secret.source != source and not is_from_pipeline:
            continue
        where = f"secrets.{secret.name}{'.kv.lease' if is_from_pipeline else ''}"

        if error := _why_role_ttls_are_too_short(source, role, secret, timeout):
            yield Finding(Level.ERROR, where, error + cap, Exit.HELD)
            continue
        ttl, most = rounded_up_duration(role.default_ttl), rounded_up_duration(role.max_ttl)
        message = f"{source} gives leases of {ttl}, renewable up to {most}"
        if is_from_pipeline:
            message += ": the pipeline must write a new version before that"
        yield Finding(Level.OK, where, message + cap)


def _why_role_ttls_are_too_short(
    source: Source, role: RoleDocument, secret: DesiredSecret, timeout: float
) -> str | None:
    """Return the message that a role's TTLs are too short for a secret; None if they suffice."""
    # A lease is renewed when two thirds of it are left, so an outage may begin with only that much.
    min_ttl = (timeout + MIN_OUTAGE_TOLERANCE) / RENEW_AT_TTL_SHARE
    if role.default_ttl < min_ttl:
        return (
            f"leases of {source} live {rounded_up_duration(role.default_ttl)}, "
            "and two thirds must outlast"
            f" a roll (rollout.timeout, {rounded_up_duration(timeout)}) and an outage "
            f"({rounded_up_duration(MIN_OUTAGE_TOLERANCE)}): set"
            f" the role's `default_ttl` to {rounded_up_duration(min_ttl)} or more"
        )
    if secret.source != source:
        return None  # the bridge does not know when a pipeline replaces its credential
    remaining = secret.lease.rotate_before * role.max_ttl
    if remaining < 2 * timeout:
        return (
            f"a new credential is issued when {rounded_up_duration(remaining)} of "
            f"{rounded_up_duration(role.max_ttl)} are left"
            " (lease.rotate_before), which is less than two rolls "
            f"({rounded_up_duration(2 * timeout)}): set"
            " the role's `max_ttl` higher, or `rotate_before`"
        )
    return None


# --- whether a revocation drops the user, and breaks nothing else ---------------------------------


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
