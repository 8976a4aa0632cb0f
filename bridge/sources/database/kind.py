"""The kind ``database``: how a dynamic role is configured, and how its credentials are created."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import TYPE_CHECKING, Any, ClassVar

from bridge.errors import Exit, VaultError, VaultRefused
from bridge.keys.base import Model
from bridge.keys.values import Role, VaultPath
from bridge.model.configuration.desired import Desired
from bridge.model.reporting.findings import Finding, Level, to_grant
from bridge.model.vault.policy_rule import Rule
from bridge.model.versions.documents import Document, RoleDocument
from bridge.model.versions.source import Source
from bridge.sources.database.checks import check_revocation, check_role
from bridge.sources.database.source import DatabaseRole
from bridge.sources.kind import keys_of
from bridge.sources.leasing import LeasingKind
from bridge.sources.lives import span
from bridge.sources.logins import check_whole_login
from bridge.sources.validation import Mistakes, of_credential

if TYPE_CHECKING:
    from bridge.servers.vault import Vault


class DatabaseSection(Model):
    """A dynamic role of Vault's database engine."""

    mount: VaultPath
    """Mount of the engine."""
    role: Role
    """Name of the role."""


class Database(LeasingKind[DatabaseRole, DatabaseSection]):
    """A leased source: each generation is a credential of its own, with a lease."""

    describes: ClassVar[str] = "A dynamic role of the database engine: the bridge owns the leases."
    noun: ClassVar[type[Source]] = DatabaseRole
    section: ClassVar[type[Model]] = DatabaseSection

    def source(self, section: DatabaseSection, namespace: str) -> DatabaseRole:
        """Return the role."""
        return DatabaseRole(namespace, section.mount, section.role)

    def mistakes(
        self, name: str, secret: Mapping[str, Any], document: Mapping[str, Any]
    ) -> Mistakes:
        """Yield mistakes about the content, and about a login that cannot create custody tokens."""
        yield from of_credential(name, secret)
        yield from super().mistakes(name, secret, document)

    def look(self, vault: Vault, source: DatabaseRole, *, patient: bool) -> Document:
        """Return the role's lease durations."""
        return vault.leases.role(source, patient=patient)

    def rules(self, source: DatabaseRole) -> tuple[Rule, ...]:
        """Return the rules for the bridge's own token, which creates no credential itself."""
        place = f"{source.mount}/roles/{source.role}"
        return (Rule(place, ("read",), "see how long its credentials live"), _tune_rule(source))

    def check(
        self, vault: Vault, source: DatabaseRole, seen: Document, desired: Desired, now: float
    ) -> Iterator[Finding]:
        """Report on the lifetime and revocation of its leases, and on secrets with half a login."""
        del now
        if not isinstance(seen, RoleDocument):
            return
        yield from check_whole_login(source, desired)
        try:
            definition = vault.leases.roles.definition(source)
            limits = _limits(vault, source)
        except VaultError as error:
            yield Finding(Level.ERROR, "vault", str(error), Exit.UNREACHABLE)
            return
        where, cap = keys_of(source, desired) or str(source), ""
        for limit, setting in reversed(limits):
            if not limit:
                message = f"leases may be shorter, since the bridge may not read {setting}"
                yield Finding(Level.WARNING, where, message + to_grant(_tune_rule(source)))
            elif limit <= seen.max_ttl:
                seen = RoleDocument(min(seen.default_ttl, limit), limit)
                cap = f"; {setting} limits leases to {span(limit)}, whatever the role says"
        yield from check_role(source, seen, desired, cap)
        yield from check_revocation(source, definition, where)


def _tune_rule(source: DatabaseRole) -> Rule:
    return Rule(f"sys/mounts/{source.mount}/tune", ("read",), "see the mount's limit for leases")


def _limits(vault: Vault, source: DatabaseRole) -> list[tuple[float, str]]:
    """Return the seconds to which other settings limit a role's leases (0: unknown), and which.

    A lease is revoked with its custody token, so the limits of that token count too.
    """
    roles, tuned = vault.leases.roles, "`max_lease_ttl` of the mount {}/ (or of the server)"
    mount = roles.max_lease_ttl(source.mount, f"roles/{source.role}")
    limits = [(mount, tuned.format(source.mount))]
    with suppress(VaultRefused):  # reported with the token role
        token = (vault.leases.token_role() if vault.leases.has_token_role else None) or {}
        if explicit := token.get("token_explicit_max_ttl"):
            limits.append((explicit, "`token_explicit_max_ttl` of the custody's token role"))
        capped = token and not token.get("token_period")
        if capped and (longest := roles.mount("auth/token/create").max_ttl):
            limits.append((longest, tuned.format("auth/token")))
    return limits
