"""The kind ``pki``: how a certificate is configured, checked, issued and revoked."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from ipaddress import ip_address
from math import ceil
from typing import Annotated, Any, ClassVar, Literal
from urllib.parse import urlsplit

from pydantic import AfterValidator, Field

from bridge.errors import ContentRefused, Exit, VaultRefused
from bridge.keys.base import KeyErrors, Model, ModelWithRules, Text, default_of
from bridge.keys.values import Interval, Role, VaultPath
from bridge.model.configuration.desired import Content, Desired
from bridge.model.content.payload import render_files
from bridge.model.cycle.actions import MintGeneration
from bridge.model.reasons import Reason
from bridge.model.reporting.findings import Finding, Level
from bridge.model.stored.leased import Leased
from bridge.model.text.times import parse_seconds, timestamp
from bridge.model.vault.policy_rule import Rule
from bridge.model.versions.documents import IssuerDocument
from bridge.model.versions.source import Source
from bridge.sources.checks import MIN_OUTAGE_TOLERANCE, check_capabilities, rounded_up_duration
from bridge.sources.kind import InUse, Kind, PreparedCredential, config_keys_of
from bridge.sources.leasing import policy_rule_to_read_mount_ttls
from bridge.sources.pki import names, requests
from bridge.sources.pki.source import DEFAULT_BACKDATE_SECONDS, FIELDS, PARAMETERS, PkiRole
lazy from bridge.servers.vault import Vault
lazy from bridge.sources.pki import issuer, issuing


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


class PkiSection(ModelWithRules):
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
    revoke: bool = default_of(PkiRole, "revoke")
    """Whether a former certificate is revoked once no task has it. Otherwise it is left to expire.
    """
    uri_sans: list[Annotated[Text, AfterValidator(_validate_uri)]] = Field(default=[])
    """URIs, as in `spiffe://example.net/shop`."""
    exclude_cn_from_sans: bool = default_of(PkiRole, "exclude_cn_from_sans")
    """Whether the common name is left out of the alternative names."""
    private_key_format: Literal["der", "pem", "pkcs8"] = "der"
    """`pkcs8` for `BEGIN PRIVATE KEY`, which Java needs. Vault's other two values both give PEM in
    the key's own format, such as `BEGIN RSA PRIVATE KEY`."""
    issuer_ref: Role | None = None
    """Name or id of the issuer. Default: the role's issuer."""

    @classmethod
    def key_errors(cls, given: Mapping[str, Any]) -> KeyErrors:
        """Yield an error for a certificate without any name."""
        if not any(given.get(key) for key in ("common_name", "alt_names", "ip_sans", "uri_sans")):
            message = "a name is needed: this, or one in `alt_names`, `ip_sans` or `uri_sans`"
            yield ("common_name",), message


class Pki(Kind[PkiRole, PkiSection, IssuerDocument]):
    """A leased source without leases: each generation is a certificate with its private key."""

    describes: ClassVar[str] = "A certificate from the PKI engine, renewed before it expires."
    source_type: ClassVar[type[Source]] = PkiRole
    section: ClassVar[type[Model]] = PkiSection
    credential_fields: ClassVar[Sequence[str]] = FIELDS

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

    def read_metadata(self, vault: Vault, source: PkiRole, *, with_retries: bool) -> IssuerDocument:
        """Return the role's issuer."""
        return requests.read_signing_issuer(vault, source, with_retries=with_retries)

    def prepare(
        self, vault: Vault, action: MintGeneration, meta: dict[str, str], in_use: InUse
    ) -> PreparedCredential | str:
        """Prepare issuing the next certificate."""
        assert isinstance(action.source, PkiRole)  # noqa: S101 - narrows the type
        return PreparedCredential(issuing.prepare_certificate_issuing(vault, action, action.source))

    def template_fault(self, vault: Vault, source: PkiRole, content: Content) -> str | None:
        """Try the templates on a made-up certificate, whose chain is as long as the role's."""
        if all(rules.template is None for rules in content.by_file.values()):
            return None
        issuer = requests.read_signing_issuer(vault, source)
        return issuing.fault_with_sample_certificate(content, issuer.chain_length)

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
        return issuer.revoked_subject_in_issuer_chain(vault, source, leased.issuer)

    def revoke(self, vault: Vault, source: PkiRole, leased: Leased) -> None:
        """Revoke the certificate by its serial number."""
        requests.revoke(vault, source, leased.serial, valid_until=leased.expires)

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
        self, vault: Vault, source: PkiRole, document: IssuerDocument, desired: Desired, now: float
    ) -> Iterator[Finding]:
        """Report whatever would keep a certificate from being issued, accepted or renewed."""
        where = config_keys_of(source, desired)
        optional = policy_rule_to_read_mount_ttls(source)  # a role may set both TTLs itself
        needed = tuple(rule for rule in self.rules(source) if rule != optional)
        yield from check_capabilities(vault, where, needed)
        yield from check_private_key_has_certificate(source, desired)
        yield from check_keystore_passwords(source, desired)
        role = requests.read_pki_role(vault, source)
        lifetime, is_known = requests.certificate_lifetime(vault, source, role)
        vault_ahead = requests.vault_clock_ahead_by(vault)
        yield from check_role_supports_request(source, role, where)
        yield from check_new_certificate_would_be_valid(role, lifetime, vault_ahead, where, now)
        yield from check_certificate_lifetime(
            source, lifetime, document, desired, now, is_known=is_known
        )


# --- checks of a request against the role, the issuer and the clocks ------------------------------


def check_role_supports_request(
    source: PkiRole, role: Mapping[str, Any], where: str
) -> Iterator[Finding]:
    """Report configured names and options that the role does not support."""
    messages = list(dict.fromkeys(names.messages_for_refused_names(source, role)))
    if source.revoke and role.get("no_store"):
        message = f"Vault cannot revoke what {source} does not store: set `no_store=false` on it"
        messages.append(message)
    if role.get("key_type") == "any":
        messages.append(f"{source} makes no keys: set its `key_type` to `rsa`, `ec` or `ed25519`")
    yield from (Finding(Level.ERROR, where, message, Exit.HELD) for message in messages)
    if names.allowed_names_depend_on_requester(role):
        message = f"{source} allows names by who asks: only a certificate shows whether these fit"
        yield Finding(Level.NOTE, where, message)


def check_new_certificate_would_be_valid(
    role: Mapping[str, Any], lifetime: float, vault_ahead: float, where: str, now: float
) -> Iterator[Finding]:
    """Report settings and clock skew that make a new certificate invalid, or Vault refuse it."""
    messages = []
    if (
        vault_ahead > (role.get("not_before_duration") or DEFAULT_BACKDATE_SECONDS)
        or -vault_ahead >= lifetime
    ):
        messages.append(
            f"no new certificate is valid now, since {requests.clock_skew_message(vault_ahead)}"
        )
    if parse_seconds(role.get("not_before") or "") > now:
        messages.append(f'no certificate is valid before {role["not_before"]}: set `not_before=""`')
    if 0 < parse_seconds(role.get("not_after_bound") or "") < now + lifetime:
        messages.append(
            f"the role allows no certificate beyond {role['not_after_bound']}: raise its"
            " `not_after_bound`, or lower `ttl`"
        )
    yield from (Finding(Level.ERROR, where, message, Exit.HELD) for message in messages)


def check_keystore_passwords(source: PkiRole, desired: Desired) -> Iterator[Finding]:
    """Report the keystores whose password cannot be used."""
    for secret in desired.secrets_by_source.get(source, ()):
        try:
            issuing.read_keystore_passwords(secret.content)
        except VaultRefused as error:
            yield Finding(Level.ERROR, f"secrets.{secret.name}", str(error), Exit.HELD)


def check_private_key_has_certificate(source: PkiRole, desired: Desired) -> Iterator[Finding]:
    """Report a secret with a private key but no certificate; each secret gets its own pair."""
    for secret in desired.secrets_by_source.get(source, ()):
        with suppress(ContentRefused):  # reported with the configuration
            baseline, other_key, other_certificate = (
                _render_with_one_field_changed(secret.content, changed)
                for changed in ("", "private_key", "certificate")
            )
            if other_key != baseline == other_certificate:
                message = (
                    "it has `private_key` without `certificate`, and each secret gets another key:"
                    " put both into its `files`, or into one template"
                )
                yield Finding(Level.ERROR, f"secrets.{secret.name}", message, Exit.HELD)


def _render_with_one_field_changed(content: Content, changed: str) -> list[bytes]:
    fields = {name: "other" if name == changed else "same" for name in FIELDS}
    return [file.reveal() for file in render_files(fields, content).values()]


def check_certificate_lifetime(
    source: PkiRole,
    lifetime: float,
    issuer: IssuerDocument,
    desired: Desired,
    now: float,
    *,
    is_known: bool = True,
) -> Iterator[Finding]:
    """Report whether the time from a renewal to the expiry outlasts two rolls and an outage."""
    needed = 2 * desired.rollout.timeout + MIN_OUTAGE_TOLERANCE
    for secret in desired.secrets_by_source.get(source, ()):
        where, remaining = f"secrets.{secret.name}", secret.lease.rotate_before * lifetime
        if source.ttl > lifetime:
            message = (
                f"the role or its mount cuts `ttl` to {rounded_up_duration(lifetime)}: "
                "raise its `max_ttl`"
            )
            yield Finding(Level.WARNING, where, message)
        if problem := source.why_no_certificate(issuer, now):
            yield Finding(Level.ERROR, where, problem, Exit.HELD)
        elif not is_known and remaining >= needed:
            message = (
                f"how long certificates of {source} last is not known, since the bridge may not"
                f" read the server's TTLs: {requests.REWRITE_POLICY_HINT}"
            )
            yield Finding(Level.NOTE, where, message)
        elif remaining < needed:
            message = (
                f"a certificate is renewed when {rounded_up_duration(remaining)} of "
                f"{rounded_up_duration(lifetime)} are left,"
                f" and two rolls and an outage take {rounded_up_duration(needed)}:"
                " raise `ttl`, or `lease.rotate_before`"
            )
            yield Finding(Level.ERROR, where, message, Exit.HELD)
        elif issuer.expires < now + lifetime:
            message = (
                f"the issuer {issuer.name} expires at {timestamp(issuer.expires)}, before a"
                f" certificate of {rounded_up_duration(lifetime)} would: "
                f"{source.replace_issuer_remedy}, or lower `ttl`"
            )
            if issuer.truncates and issuer.expires > now + needed:
                yield Finding(Level.WARNING, where, message)  # Vault issues a shorter one
            else:
                yield Finding(Level.ERROR, where, message, Exit.HELD)
        else:
            yield Finding(
                Level.OK, where, f"certificates of {source} last {rounded_up_duration(lifetime)}"
            )
