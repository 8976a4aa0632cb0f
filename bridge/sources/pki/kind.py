"""The kind ``pki``: how a certificate is configured, checked, issued and revoked."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from ipaddress import ip_address
from math import ceil
from typing import TYPE_CHECKING, Annotated, Any, ClassVar, Literal
from urllib.parse import urlsplit

from pydantic import AfterValidator, Field

from bridge.errors import Exit, VaultError, VaultRefused
from bridge.keys.base import Model, Text
from bridge.keys.values import Interval, Role, VaultPath
from bridge.model.configuration.desired import Content, Desired
from bridge.model.cycle.actions import MintGeneration
from bridge.model.reasons import Reason
from bridge.model.reporting.findings import Finding, Level
from bridge.model.stored.leased import Leased
from bridge.model.vault.policy_rule import Rule
from bridge.model.versions.documents import Document, IssuerDocument
from bridge.model.versions.source import Source
from bridge.sources.checks import check_capabilities
from bridge.sources.kind import InUse, Kind, PreparedCredential, config_keys_of
from bridge.sources.lease_limits import policy_rule_to_read_mount_ttls
from bridge.sources.pki import requests
from bridge.sources.pki.checks import (
    certificate_lifetime,
    check_certificate_lifetime,
    check_keystore_passwords,
    check_new_certificate_would_be_valid,
    check_private_key_has_certificate,
    check_role_supports_request,
)
from bridge.sources.pki.source import FIELDS, PARAMETERS, PkiRole
from bridge.sources.validation import (
    ValidationErrors,
    as_mapping,
    credential_content_config_errors,
    misplaced_precheck_errors,
)

if TYPE_CHECKING:
    from bridge.servers.vault import Vault


def _validate_certificate_name(value: str) -> str:
    if "," in value or value.split() != [value]:
        raise ValueError("one name is needed, without commas or spaces; list the others after it")
    return value


def _validate_uri(value: str) -> str:
    if not urlsplit(_validate_certificate_name(value)).scheme:
        raise ValueError("a URI with its scheme is needed, as in spiffe://example.net/shop")
    return value


def _validate_ip_address(value: str) -> str:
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
    common_name: Text | None = None
    """The certificate's common name. It may be absent if the role has `require_cn=false`."""
    alt_names: list[Annotated[Text, AfterValidator(_validate_certificate_name)]] = Field(default=[])
    """Further host names or email addresses."""
    ip_sans: list[Annotated[Text, AfterValidator(_validate_ip_address)]] = Field(default=[])
    """IP addresses."""
    ttl: Interval | None = None
    """How long each certificate is valid. Default: the role's TTL."""
    revoke: bool = False
    """Whether a former certificate is revoked once no task has it. Otherwise it is left to expire.
    """
    uri_sans: list[Annotated[Text, AfterValidator(_validate_uri)]] = Field(default=[])
    """URIs, as in `spiffe://example.net/shop`."""
    exclude_cn_from_sans: bool = False
    """Whether the common name is left out of the alternative names."""
    private_key_format: Literal["der", "pem", "pkcs8"] = "der"
    """`pkcs8` for `BEGIN PRIVATE KEY`, which Java needs. Vault's other two values both give PEM in
    the key's own format, such as `BEGIN RSA PRIVATE KEY`."""
    issuer_ref: Role | None = None
    """Name or id of the issuer. Default: the role's issuer."""


class Pki(Kind[PkiRole, PkiSection]):
    """A leased source without leases: each generation is a certificate with its private key."""

    describes: ClassVar[str] = "A certificate from the PKI engine, renewed before it expires."
    source_type: ClassVar[type[Source]] = PkiRole
    section: ClassVar[type[Model]] = PkiSection

    def source(self, section: PkiSection, namespace: str) -> PkiRole:
        """Return the role with the request; the order of names makes no difference."""
        return PkiRole(
            namespace=namespace,
            mount=section.mount,
            role=section.role,
            common_name=section.common_name or "",
            alt_names=tuple(sorted(set(section.alt_names))),
            ip_sans=tuple(sorted(set(section.ip_sans))),
            ttl=ceil(section.ttl or 0),
            revoke=section.revoke,
            uri_sans=tuple(sorted(set(section.uri_sans))),
            exclude_cn_from_sans=section.exclude_cn_from_sans,
            private_key_format="pkcs8" if section.private_key_format == "pkcs8" else "",
            issuer_ref=section.issuer_ref or "",
        )

    def config_errors(
        self, name: str, secret: Mapping[str, Any], document: Mapping[str, Any]
    ) -> ValidationErrors:
        """Yield errors in the content keys, and for a certificate without any name."""
        section = as_mapping(secret.get(self.key))
        if not any(section.get(key) for key in ("common_name", "alt_names", "ip_sans", "uri_sans")):
            message = "a name is needed: this, or one in `alt_names`, `ip_sans` or `uri_sans`"
            yield ("secrets", name, self.key, "common_name"), message
        yield from credential_content_config_errors(name, secret, FIELDS)
        yield from misplaced_precheck_errors(name, secret)

    def read_metadata(self, vault: Vault, source: PkiRole, *, with_retries: bool) -> Document:
        """Return the role's issuer."""
        return requests.read_signing_issuer(vault, source, with_retries=with_retries)

    def prepare(
        self, vault: Vault, action: MintGeneration, meta: dict[str, str], in_use: InUse
    ) -> PreparedCredential | str:
        """Prepare issuing the next certificate."""
        from bridge.sources.pki import issuing  # noqa: PLC0415 - it imports cryptography

        assert isinstance(action.source, PkiRole)  # noqa: S101 - narrows the type
        return PreparedCredential(issuing.prepare_certificate_issuing(vault, action, action.source))

    def template_fault(self, vault: Vault, source: PkiRole, content: Content) -> str | None:
        """Try the templates on a made-up certificate, whose chain is as long as the role's."""
        if all(rules.template is None for rules in content.by_file.values()):
            return None
        from bridge.sources.pki import templates  # noqa: PLC0415 - it imports cryptography

        issuer = requests.read_signing_issuer(vault, source)
        return templates.fault_with_sample_certificate(content, issuer.chain_length)

    def is_revoked(self, vault: Vault, source: PkiRole, leased: Leased) -> bool:
        """Look up a certificate, which needs no rule. An unstored one is not revoked."""
        try:
            stored = vault.read(source, f"{source.mount}/cert/{leased.serial}")
        except VaultRefused as error:
            if error.reason == Reason.PATH_MISSING:
                return False
            raise
        return bool(stored["revocation_time"])

    def revoked_issuer(self, vault: Vault, source: PkiRole, leased: Leased) -> str | None:
        """Look up the issuer that signed the certificate, which the role may have left since."""
        from bridge.sources.pki import issuer  # noqa: PLC0415 - it imports cryptography

        return issuer.revoked_subject_in_issuer_chain(vault, source, leased.issuer)

    def revoke(self, vault: Vault, source: PkiRole, leased: Leased) -> None:
        """Revoke the certificate by its serial number."""
        try:
            requests.revoke(vault, source, leased.serial)
        except VaultRefused as error:
            if error.reason != Reason.REVOCATION_FAILED:
                raise
            message = f"{error}, so it cannot be revoked and is valid until {leased.expires}"
            raise VaultRefused(error.reason, message) from None

    def rules(self, source: PkiRole) -> tuple[Rule, ...]:
        """Return the rules for the bridge's own token, with the parameters that it can send."""
        mount = source.mount
        revoke = Rule(f"{mount}/revoke", ("update",), "revoke a certificate", ("serial_number",))
        return (
            Rule(f"{mount}/roles/{source.role}", ("read",), "see which issuer signs"),
            # All issuers, since a certificate in use may be that of a former one.
            Rule(f"{mount}/issuer/*", ("read",), "see whether the issuer is revoked", glob=True),
            Rule(f"{mount}/{source.vault_path}", ("update",), "issue a certificate", PARAMETERS),
            *((revoke,) if source.revoke else ()),
            policy_rule_to_read_mount_ttls(source),
        )

    def check(
        self, vault: Vault, source: PkiRole, document: Document, desired: Desired, now: float
    ) -> Iterator[Finding]:
        """Report whatever would keep a certificate from being issued, accepted or renewed."""
        if not isinstance(document, IssuerDocument):
            return
        where = config_keys_of(source, desired)
        optional = policy_rule_to_read_mount_ttls(source)  # a role may set both TTLs itself
        needed = tuple(rule for rule in self.rules(source) if rule != optional)
        yield from check_capabilities(vault, where, needed)
        yield from check_private_key_has_certificate(source, desired)
        yield from check_keystore_passwords(source, desired)
        try:
            role = requests.read_pki_role(vault, source)
            limits = requests.effective_certificate_ttls(vault, source, role)
            is_known = requests.is_certificate_lifetime_known(vault, source, role)
            vault_ahead = requests.vault_clock_ahead_by(vault)
        except VaultError as error:
            yield Finding(Level.ERROR, "vault", str(error), Exit.UNREACHABLE)
            return
        yield from check_role_supports_request(source, role, where)
        yield from check_new_certificate_would_be_valid(
            role, certificate_lifetime(source, limits), vault_ahead, where, now
        )
        yield from check_certificate_lifetime(
            source, limits, document, desired, now, is_known=is_known
        )
