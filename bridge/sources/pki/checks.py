"""Checks a role of the PKI engine: how long its certificates last, and what it cannot do."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any

from bridge.errors import ContentRefused, Exit
from bridge.model.configuration.desired import Content, Desired
from bridge.model.content.payload import render_files
from bridge.model.reporting.findings import Finding, Level
from bridge.model.text.times import timestamp
from bridge.model.versions.documents import IssuerDocument, RoleDocument
from bridge.sources.lives import OUTAGE, span
from bridge.sources.pki.source import FIELDS, PkiRole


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
