"""The kind ``static``: how static roles are configured, checked, and rotated in turn."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from typing import Annotated, Any, ClassVar, cast

from pydantic import AfterValidator, Field

from bridge.decide.credentials.shared_user import hold_for_static_roles_of_one_user
from bridge.errors import Exit, VaultUnreachable
from bridge.keys.base import KeyErrors, Model
from bridge.keys.values import Role, VaultPath
from bridge.model.advice.sentences import format_steps
from bridge.model.configuration.desired import Desired, DesiredSecret
from bridge.model.configuration.settings import VaultSettings
from bridge.model.cycle.actions import MintGeneration
from bridge.model.reporting.findings import Finding, Level
from bridge.model.stored.leased import Leased
from bridge.model.text.statements import statements_close_connections
from bridge.model.text.times import parse_nanoseconds, timestamp
from bridge.model.vault.policy_rule import Rule
from bridge.model.versions.documents import NEVER_ROTATED, StaticDocument
from bridge.model.versions.labels import ROLE
from bridge.model.versions.source import Identity, Source
from bridge.sources.checks import (
    MIN_OUTAGE_TOLERANCE,
    TERMINATE_CONNECTIONS_SQL,
    check_capabilities,
    check_username_and_password,
    rounded_up_duration,
)
from bridge.sources.kind import InUse, Kind, NewCredential, PreparedCredential, config_keys_of
from bridge.sources.static.source import StaticRoles
lazy from bridge.servers.vault import Vault


def _validate_roles(roles: list[str]) -> list[str]:
    if len(set(roles)) < len(roles):
        raise ValueError("two different roles are needed, so that both are valid together")
    return roles


class StaticSection(Model):
    """Static roles of Vault's database engine, used alternately."""

    mount: VaultPath
    """Mount of the engine."""
    roles: Annotated[list[Role], Field(min_length=1, max_length=2), AfterValidator(_validate_roles)]
    """Two static roles, so that the old and the new credential are valid together; or one."""


class Static(Kind[StaticRoles, StaticSection, StaticDocument]):
    """A leased source without leases: each generation is the password of one of its roles.

    A password stays valid until the next rotation of its role. So the bridge revokes the former
    password by rotating its role, once nothing uses it.
    """

    describes: ClassVar[str] = "Static roles of the database engine, used alternately."
    source_type: ClassVar[type[Source]] = StaticRoles
    section: ClassVar[type[Model]] = StaticSection
    credential_fields: ClassVar[Sequence[str]] = ("username", "password")
    takes_precheck: ClassVar[bool] = True

    def source(self, section: StaticSection, namespace: str) -> StaticRoles:
        """Return the static roles that a section names."""
        return StaticRoles(namespace, section.mount, tuple(section.roles))

    def conflicts(self, secrets: Sequence[DesiredSecret], vault: VaultSettings) -> KeyErrors:
        """Yield an error for each role that two secrets use: one would rotate the other's."""
        owners: dict[tuple[str, str], str] = {}
        for secret in secrets:
            for role in cast("StaticRoles", secret.source).roles:
                owner = owners.setdefault((secret.source.mount, role), secret.name)
                if owner != secret.name:
                    message = (
                        f"`{owner}` has the role {role} too, and would rotate it while this uses it"
                    )
                    yield ("secrets", secret.name, "static", "roles"), message

    def read_metadata(
        self, vault: Vault, source: StaticRoles, *, with_retries: bool
    ) -> StaticDocument:
        """Return when each role was rotated, and when Vault rotates it next."""
        return vault.statics.roles(source, with_retries=with_retries)

    def prepare(
        self, vault: Vault, action: MintGeneration, meta: dict[str, str], in_use: InUse
    ) -> PreparedCredential | str:
        """Prepare rotating an unused role and reading its password, or return why it must wait.

        The password is mirrored only after ``last_vault_rotation`` has changed. After a lost answer
        or a 500, Vault may still rotate the role later.
        """
        source, role, statics = action.source, action.role, vault.statics
        assert isinstance(source, StaticRoles)  # noqa: S101 - narrows the type
        last_rotated = statics.role(source, role).rotated
        if action.rotate and in_use(role, last_rotated):
            return f"something uses the role {role}"

        def make() -> NewCredential:
            if action.rotate:
                statics.rotate(source, role)
            password = statics.password(source, role)
            if action.rotate and parse_nanoseconds(password.rotated) <= parse_nanoseconds(
                last_rotated
            ):
                raise VaultUnreachable(f"Vault has not rotated the role {role} yet")
            return NewCredential(password.fields, password.rotated, {ROLE: role})

        return PreparedCredential(make, lasting=action.rotate)

    def read_version(self, vault: Vault, version: Identity) -> Mapping[str, Any] | None:
        """Read a password again, for an alias; None if its role was rotated since."""
        source = version.source
        assert isinstance(source, StaticRoles)  # noqa: S101 - narrows the type
        for role in source.roles:
            if vault.statics.role(source, role).rotated == version.created:
                password = vault.statics.password(source, role)
                return password.fields if password.rotated == version.created else None
        return None

    def rotation(
        self, vault: Vault, source: StaticRoles, leased: Leased, created: str, in_use: InUse
    ) -> Callable[[], object] | str:
        """Return the rotation that revokes an unused role's password, or why to skip it."""
        if vault.statics.role(source, leased.role).rotated != created:
            return "it was rotated in the meantime"
        if in_use(leased.role, created):
            return "something uses it again"
        return partial(vault.statics.rotate, source, leased.role)

    def rules(self, source: StaticRoles) -> tuple[Rule, ...]:
        """Return the rules for the bridge's own token, for each role."""
        return tuple(
            Rule(f"{source.mount}/{endpoint}/{role}", capabilities, why)
            for role in source.roles
            for endpoint, capabilities, why in (
                ("static-roles", ("read",), "see when the role was last rotated"),
                ("rotate-role", ("update",), "rotate the role's password"),
                ("static-creds", ("read",), "read its password once, to mirror it"),
            )
        )

    def check(
        self,
        vault: Vault,
        source: StaticRoles,
        document: StaticDocument,
        desired: Desired,
        now: float,
    ) -> Iterator[Finding]:
        """Report whether the old and the new password can be valid together."""
        where = config_keys_of(source, desired)
        yield from check_static_roles(source, document, desired)
        yield from check_capabilities(vault, where, self.rules(source))
        if len(source.roles) > 1:
            yield from check_username_and_password(source, desired)
            yield from _check_rotation_closes_connections(vault, source, where)


def _check_rotation_closes_connections(
    vault: Vault, source: StaticRoles, where: str
) -> Iterator[Finding]:
    """Report roles of a pair whose rotation, which revokes a password, closes no connection."""
    roles = {role: vault.statics.definition(source, role) for role in source.roles}
    names = [
        n
        for n, role in roles.items()
        if not statements_close_connections(role.get("rotation_statements"))
    ]
    if names:
        message = (
            f"rotating {' or '.join(names)} leaves its connections open, and they may still read"
            " and write: let `rotation_statements` set the password and then close them, in"
            f" PostgreSQL with `{TERMINATE_CONNECTIONS_SQL}`"
        )
        yield Finding(Level.WARNING, where, message)


def check_static_roles(
    source: StaticRoles, document: StaticDocument, desired: Desired
) -> Iterator[Finding]:
    """Report whether the old and the new password can be valid together."""
    timeout = desired.rollout.timeout
    for secret in desired.secrets_by_source.get(source, ()):
        where, rules = f"secrets.{secret.name}", secret.lease
        yield from _check_never_rotated_roles(source, document, where)
        if len(source.roles) == 1:
            message = (
                f"{source.roles[0]} is alone, so each rotation invalidates the password in use: new"
                " logins fail until each task is replaced; name a second static role"
            )
            yield Finding(Level.WARNING, where, message)
            continue
        if hold := hold_for_static_roles_of_one_user(secret.name, source, document):
            message = f"{hold.message}. To do: {format_steps(hold.steps, secret.name)}"
            yield Finding(Level.ERROR, where, message, Exit.HELD)
            continue
        yield from _check_rotation_schedules(document, where, timeout)
        for name, role in document.roles.items():
            if not role.period:
                continue
            remaining = rules.rotate_before * role.period
            if role.period < (rules.rotate_every or 0):
                message = (
                    f"Vault rotates {name} each {rounded_up_duration(role.period)} by itself, "
                    "before"
                    f" lease.rotate_every ({rounded_up_duration(rules.rotate_every or 0)}): "
                    "the password in use"
                    " would change in between; set its `rotation_period` much higher"
                )
            elif remaining < 2 * timeout + MIN_OUTAGE_TOLERANCE:
                message = (
                    f"Vault rotates {name} each {rounded_up_duration(role.period)} by itself, and"
                    f" {rounded_up_duration(remaining)} of that (lease.rotate_before) are "
                    "too little for two rolls"
                    " and an outage: set its `rotation_period` much higher"
                )
            else:
                period = f"each {rounded_up_duration(role.period)}"
                message = f"{name}: Vault rotates it {period} by itself, the bridge before that"
                yield Finding(Level.OK, where, message)
                continue
            yield Finding(Level.ERROR, where, message, Exit.HELD)


def _check_never_rotated_roles(
    source: StaticRoles, document: StaticDocument, where: str
) -> Iterator[Finding]:
    """Report roles that Vault has never rotated."""
    first = source.roles[0]
    for name in (name for name, role in document.roles.items() if role.rotated == NEVER_ROTATED):
        if len(source.roles) == 1:
            yield Finding(Level.ERROR, where, source.never_rotated(name), Exit.HELD)
        else:
            message = (
                f"Vault has never rotated {name}: its present password is valid until the bridge"
                " first takes that role"
            )
            message += f"; the bridge begins with {source.roles[1]}" if name == first else ""
            yield Finding(Level.WARNING, where, message)


def _check_rotation_schedules(
    document: StaticDocument, where: str, timeout: float
) -> Iterator[Finding]:
    """Report on roles with a ``rotation_schedule``. Vault reports only each next rotation."""
    times = {name: role.scheduled for name, role in document.roles.items() if role.scheduled}
    if not times:
        return
    schedule = " and ".join(
        f"{name} at {timestamp(round(at / 60) * 60)}" for name, at in times.items()
    )
    schedule, needed = f"by `rotation_schedule` Vault rotates {schedule}", 2 * timeout
    gap = round((max(times.values()) - min(times.values())) / 60) * 60
    if len(times) > 1 and gap < needed:
        message = (
            f"{schedule}: too close together to move services from one to the other, so logins can"
            " fail; give both roles a long `rotation_period`, "
            f"or schedules {rounded_up_duration(needed)} or more"
            " apart"
        )
        yield Finding(Level.ERROR, where, message, Exit.HELD)
    else:
        message = (
            f"{schedule}: the bridge switches roles before that, but cannot check that later"
            f" rotations are {rounded_up_duration(needed)} or more apart; "
            "a long `rotation_period` is safer"
        )
        yield Finding(Level.WARNING, where, message)
