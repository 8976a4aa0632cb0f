"""Checks a certificate request against the policy, the role, the issuer and the clocks.

No API shows a policy's ``allowed_parameters``, so ``check`` has to try the request. It does so if
the policy lacks the rule for issuers, which marks it as outdated. The request has a value that the
engine cannot parse, so nothing is issued, and a 403 can only come from the policy.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any

from bridge.errors import ContentRefused, Exit, VaultRefused
from bridge.model.configuration.desired import Content, Desired
from bridge.model.content.payload import render_files
from bridge.model.reporting.findings import Finding, Level
from bridge.model.text.times import parse_seconds, timestamp
from bridge.model.versions.documents import IssuerDocument, RoleDocument
from bridge.sources.checks import MIN_OUTAGE_TOLERANCE, rounded_up_duration
from bridge.sources.pki import keystore, names, requests
from bridge.sources.pki.source import DEFAULT_BACKDATE_SECONDS, FIELDS, PkiRole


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
        messages.append(f"no new certificate is valid now, since {clock_skew_message(vault_ahead)}")
    if parse_seconds(role.get("not_before") or "") > now:
        messages.append(f'no certificate is valid before {role["not_before"]}: set `not_before=""`')
    if 0 < parse_seconds(role.get("not_after_bound") or "") < now + lifetime:
        messages.append(
            f"the role allows no certificate beyond {role['not_after_bound']}: raise its"
            " `not_after_bound`, or lower `ttl`"
        )
    yield from (Finding(Level.ERROR, where, message, Exit.HELD) for message in messages)


def clock_skew_message(vault_ahead: float) -> str:
    """Return how the clocks differ, with the remedy."""
    direction = "ahead of" if vault_ahead > 0 else "behind"
    return (
        f"Vault's clock is {rounded_up_duration(abs(vault_ahead))} {direction} the bridge's: "
        "set the wrong one"
    )


def check_keystore_passwords(source: PkiRole, desired: Desired) -> Iterator[Finding]:
    """Report the keystores whose password cannot be used."""
    for secret in (secret for secret in desired.secrets if secret.source == source):
        try:
            keystore.read_keystore_passwords(secret.content)
        except VaultRefused as error:
            yield Finding(Level.ERROR, f"secrets.{secret.name}", str(error), Exit.HELD)


def check_private_key_has_certificate(source: PkiRole, desired: Desired) -> Iterator[Finding]:
    """Report a secret with a private key but no certificate; each secret gets its own pair."""
    for secret in (secret for secret in desired.secrets if secret.source == source):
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


def certificate_lifetime(source: PkiRole, limits: RoleDocument) -> float:
    """Return a certificate's lifetime in seconds, unless its issuer expires earlier."""
    return min(source.ttl or limits.default_ttl, limits.max_ttl)


def check_certificate_lifetime(
    source: PkiRole,
    limits: RoleDocument,
    issuer: IssuerDocument,
    desired: Desired,
    now: float,
    *,
    is_known: bool = True,
) -> Iterator[Finding]:
    """Report whether the time from a renewal to the expiry outlasts two rolls and an outage."""
    lifetime = certificate_lifetime(source, limits)
    needed = 2 * desired.rollout.timeout + MIN_OUTAGE_TOLERANCE
    for secret in (secret for secret in desired.secrets if secret.source == source):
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
