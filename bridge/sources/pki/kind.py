"""The kind ``pki``: how a certificate is configured, checked, issued and revoked."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress
from functools import partial
from ipaddress import ip_address
from math import ceil
from typing import TYPE_CHECKING, Annotated, Any, ClassVar

from pydantic import AfterValidator, Field

from bridge.errors import ContentRefused, Exit, VaultError
from bridge.keys.base import Model, Text
from bridge.keys.values import Interval, Role, VaultPath
from bridge.model.configuration.desired import Content, Desired
from bridge.model.content.payload import render_files
from bridge.model.cycle.actions import MintGeneration
from bridge.model.reporting.findings import Finding, Level
from bridge.model.stored.leased import Leased
from bridge.model.text.times import timestamp
from bridge.model.vault.policy_rule import Rule
from bridge.model.versions.documents import Document, IssuerDocument, RoleDocument
from bridge.model.versions.source import Source
from bridge.sources.checks import OUTAGE, check_rules, span
from bridge.sources.kind import InUse, Kind, Prepared, keys_of
from bridge.sources.pki import requests
from bridge.sources.pki.source import FIELDS, PkiRole
from bridge.sources.validation import Mistakes, of_credential, of_precheck

if TYPE_CHECKING:
    from bridge.servers.vault import Vault


def _one_name(value: str) -> str:
    if "," in value or value.split() != [value]:
        raise ValueError("one name is needed, without commas or spaces; list the others after it")
    return value


def _address(value: str) -> str:
    try:
        return str(ip_address(value))
    except ValueError:
        raise ValueError("an IP address is needed, as in 10.0.0.7") from None


class PkiSection(Model):
    """A certificate from a role of Vault's PKI engine."""

    mount: VaultPath
    """Mount of the engine."""
    role: Role
    """Name of the role."""
    common_name: Text
    """The certificate's common name."""
    alt_names: list[Annotated[Text, AfterValidator(_one_name)]] = Field(default=[])
    """Further host names or email addresses."""
    ip_sans: list[Annotated[Text, AfterValidator(_address)]] = Field(default=[])
    """IP addresses."""
    ttl: Interval | None = None
    """How long each certificate is valid. Absent: as the role says."""
    revoke: bool = False
    """Whether a former certificate is revoked once no task has it; else it is left to expire."""


class Pki(Kind[PkiRole, PkiSection]):
    """A leased source without leases: each generation is a certificate with its private key."""

    describes: ClassVar[str] = "A certificate from the PKI engine, renewed before it expires."
    noun: ClassVar[type[Source]] = PkiRole
    section: ClassVar[type[Model]] = PkiSection

    def source(self, section: PkiSection, namespace: str) -> PkiRole:
        """Return the role with the request; the order of names makes no difference."""
        return PkiRole(
            namespace=namespace,
            mount=section.mount,
            role=section.role,
            common_name=section.common_name,
            alt_names=tuple(sorted(set(section.alt_names))),
            ip_sans=tuple(sorted(set(section.ip_sans))),
            ttl=ceil(section.ttl or 0),
            revoke=section.revoke,
        )

    def mistakes(
        self, name: str, secret: Mapping[str, Any], document: Mapping[str, Any]
    ) -> Mistakes:
        """Yield mistakes about the content."""
        del document
        yield from of_credential(name, secret, FIELDS)
        yield from of_precheck(name, secret)

    def look(self, vault: Vault, source: PkiRole, *, patient: bool) -> Document:
        """Return the role's issuer."""
        return requests.issuer_of(vault, source, patient=patient)

    def prepare(
        self, vault: Vault, action: MintGeneration, meta: dict[str, str], in_use: InUse
    ) -> Prepared | str:
        """Return how to issue the next certificate.

        Its issuer is noted as ``look`` sees it: two ways to tell could disagree for ever.
        """
        del meta, in_use
        source = action.source
        assert isinstance(source, PkiRole)  # noqa: S101 - it is of this kind
        issuer = requests.issuer_of(vault, source).issuer
        return Prepared(partial(requests.issue, vault, source, issuer, requests.vaults_time(vault)))

    def is_revoked(self, vault: Vault, source: PkiRole, leased: Leased) -> bool:
        """Look up its serial number."""
        return requests.is_revoked(vault, source, leased.serial)

    def revoke(self, vault: Vault, source: PkiRole, leased: Leased) -> None:
        """Revoke its serial number."""
        requests.revoke(vault, source, leased.serial)

    def rules(self, source: PkiRole) -> tuple[Rule, ...]:
        """Return the rules for the bridge's own token, with only the parameters that it sends."""
        mount, asked = source.mount, tuple(sorted(source.request[1]))
        revoke = Rule(f"{mount}/revoke", ("update",), "revoke a certificate", ("serial_number",))
        return (
            Rule(f"{mount}/roles/{source.role}", ("read",), "see which issuer signs"),
            Rule(f"{mount}/{source.place}", ("update",), "issue a certificate", asked),
            *((revoke,) if source.revoke else ()),
        )

    def check(
        self, vault: Vault, source: PkiRole, seen: Document, desired: Desired, now: float
    ) -> Iterator[Finding]:
        """Report on the rights, on the role, and on how long certificates and their issuer last."""
        if not isinstance(seen, IssuerDocument):
            return
        where = keys_of(source, desired)
        yield from check_rules(vault, where, self.rules(source))
        yield from check_key_pairs(source, desired)
        try:
            role = requests.role_of(vault, source)
            ttls = {"default_ttl": role.get("ttl"), "max_ttl": role.get("max_ttl")}
            place = f"{source.mount}/roles/{source.role}"
            limits = vault.leases.roles.capped(source, place, ttls, patient=True)
        except VaultError as error:
            yield Finding(Level.ERROR, "vault", str(error), Exit.UNREACHABLE)
            return
        yield from check_abilities(source, role, where)
        yield from check_lifetime(source, limits, seen, desired, now)


def check_abilities(source: PkiRole, role: Mapping[str, Any], where: str) -> Iterator[Finding]:
    """Report what is configured and the role does not do."""
    if source.revoke and role.get("no_store"):
        message = f"Vault cannot revoke what {source} does not store: set `no_store=false` on it"
        yield Finding(Level.ERROR, where, message, Exit.HELD)
    if source.ip_sans and not role.get("allow_ip_sans"):
        message = f"{source} allows no `ip_sans`: set `allow_ip_sans=true` on it"
        yield Finding(Level.ERROR, where, message, Exit.HELD)


def check_key_pairs(source: PkiRole, desired: Desired) -> Iterator[Finding]:
    """Report a secret with a key and without its certificate, which no other secret can have."""
    for secret in (secret for secret in desired.secrets if secret.source == source):
        with suppress(ContentRefused):  # reported with the configuration
            whole, no_key, no_certificate = (
                _rendered(secret.content, changed) for changed in ("", "private_key", "certificate")
            )
            if no_key != whole == no_certificate:
                message = (
                    "it has `private_key` without `certificate`, and each secret gets another key:"
                    " put both into its `files`, or into one template"
                )
                yield Finding(Level.ERROR, f"secrets.{secret.name}", message, Exit.HELD)


def _rendered(content: Content, changed: str) -> list[bytes]:
    fields = {name: "other" if name == changed else "same" for name in FIELDS}
    return [file.reveal() for file in render_files(fields, content).values()]


def check_lifetime(
    source: PkiRole, limits: RoleDocument, issuer: IssuerDocument, desired: Desired, now: float
) -> Iterator[Finding]:
    """Report whether the time from a renewal to the expiry outlasts two rolls and an outage."""
    life = min(source.ttl or limits.default_ttl, limits.max_ttl)
    least = 2 * desired.rollout.timeout + OUTAGE
    for secret in (secret for secret in desired.secrets if secret.source == source):
        where, left = f"secrets.{secret.name}", secret.lease.rotate_before * life
        if source.ttl > life:
            message = f"the role or its mount cuts `ttl` to {span(life)}: raise its `max_ttl`"
            yield Finding(Level.WARNING, where, message)
        if issuer.expires < now + life:
            message = (
                f"the issuer of {source} expires at {timestamp(issuer.expires)}, before a"
                f" certificate of {span(life)} would: give the role a new issuer, or lower `ttl`"
            )
            yield Finding(Level.ERROR, where, message, Exit.HELD)
        elif left < least:
            message = (
                f"a certificate is renewed when {span(left)} of {span(life)} are left, and two"
                f" rolls and an outage take {span(least)}: raise `ttl`, or `lease.rotate_before`"
            )
            yield Finding(Level.ERROR, where, message, Exit.HELD)
        else:
            message = (
                f"certificates of {source} last {span(life)}; only the first one shows whether the"
                " role allows the names"
            )
            yield Finding(Level.OK, where, message)
