"""Reads the expiry of a certificate or a JWT from its file, and decides when to warn of it.

A certificate that lasts a year gets a warning in its last week. A JWT that lasts ten minutes is in
its last week all its life, so some program must be replacing it. It gets a warning only once that
program is late. A certificate for a day may be either, so it gets a warning until the bridge has
seen it replaced.
"""

import base64
import json
import time
from dataclasses import dataclass
from pathlib import Path

lazy from cryptography import x509

from bridge.errors import PARSE_ERRORS
from bridge.model.configuration.auth import Auth
from bridge.model.text.times import timestamp
from bridge.runtime.text_files import read_text

SHORT_LIFETIME = 7 * 86400.0
"""Seconds; a credential with a shorter lifetime would be about to expire all its life."""

_SHORTEST_BY_HAND = 16 * 3600.0
"""Seconds; nobody replaces a credential by hand that does not last from evening to morning."""

_LATE_SHARE = 1 / 6
"""The last part of a short lifetime. Most programs replace a credential after 50 to 80 % of it."""

_LATE_SHARE_ONCE_REPLACED = 1 / 20
"""That part once a replacement was seen. Vault Agent may wait for 95 % of the lifetime."""

_LAST_DATE = 253402300799.0
"""The end of the year 9999, which stands for no expiry, and beyond which no date can be printed."""


@dataclass(frozen=True, kw_only=True, slots=True)
class LoginEnd:
    """The expiry of a credential with which the bridge logs in.

    Attributes:
        name: What it is, for messages: "JWT", for example.
        at: Seconds since the epoch.
        lifetime: Seconds from its issue until ``at``.
    """

    name: str
    file: str
    at: float
    lifetime: float = SHORT_LIFETIME

    @property
    def is_short_lived(self) -> bool:
        """Whether the credential is too short-lived for a warning in its last week."""
        return self.lifetime < SHORT_LIFETIME

    @property
    def needs_program(self) -> bool:
        """Whether the credential is too short-lived to be replaced by hand."""
        return self.lifetime < _SHORTEST_BY_HAND

    def is_left_to_program(self, now: float, *, was_replaced: bool = False) -> bool:
        """Return whether the credential is short-lived, and a program replaces it in time."""
        left = self.at - now
        if was_replaced:
            return self.is_short_lived and left > self.lifetime * _LATE_SHARE_ONCE_REPLACED
        return self.needs_program and left > self.lifetime * _LATE_SHARE

    def text(self, now: float) -> str:
        """Return "the bridge's JWT expires at ...", or "expired at"."""
        verb = "expires" if self.at > now else "expired"
        return f"the bridge's {self.name} {verb} at {timestamp(self.at)}"

    @property
    def remedy(self) -> str:
        """The step that keeps the login working."""
        if self.is_short_lived:
            return f"see that a program keeps {self.file} fresh"
        return f"put a fresh one into {self.file}"


class ReplacementWatch:
    """Notices whether the credential in one file gets replaced."""

    def __init__(self) -> None:
        self._first_end: float | None = None

    def expiry_to_report(self, end: LoginEnd | None, now: float) -> float | None:
        """Return the expiry of the file's credential; None if a program replaces it in time."""
        if end is None:
            return None
        self._first_end = self._first_end or end.at
        was_replaced = end.at > self._first_end
        return None if end.is_left_to_program(now, was_replaced=was_replaced) else end.at


def read_login_end(auth: Auth, *, has_failed: bool = False) -> LoginEnd | None:
    """Return the expiry that the login's file states; None if it states none."""
    if auth.client_certificate:
        file = auth.client_certificate[0]
        return read_certificate_end(file, "login certificate", has_failed=has_failed)
    return _read_jwt_end(auth.signed_claims_file) if auth.signed_claims_file else None


def read_certificate_end(
    file: str, name: str = "client certificate", *, has_failed: bool = False
) -> LoginEnd | None:
    """Return the first expiry in a PEM file with a certificate and its chain; None if unknown.

    Args:
        has_failed: Whether Vault has refused the certificate. Only then does an expired CA count,
            since it may be a cross-certificate that Vault does not need.
    """
    try:
        chain = x509.load_pem_x509_certificates(read_text(file).encode())
    except OSError, ValueError, x509.InvalidVersion:
        return None  # the login says what is wrong with the file
    now = time.time()
    issuers = [ca for ca in chain[1:] if has_failed or ca.not_valid_after_utc.timestamp() > now]
    first = min([chain[0], *issuers], key=lambda certificate: certificate.not_valid_after_utc)
    at = first.not_valid_after_utc.timestamp()
    lifetime = at - first.not_valid_before_utc.timestamp()
    if first is not chain[0]:
        name = f"{name}'s CA"
    return LoginEnd(name=name, file=file, at=at, lifetime=lifetime)


def _read_jwt_end(file: str) -> LoginEnd | None:
    # Vault checks the signature. A wrong claim can only cause a wrong warning.
    try:
        _, payload, _ = read_text(file).strip().split(".")
        claims = json.loads(base64.urlsafe_b64decode(payload + "=="))
        at = float(claims["exp"])
        issued = float(claims.get("iat") or claims.get("nbf") or Path(file).stat().st_mtime)
    except (OSError, *PARSE_ERRORS):
        return None
    if not 0 < at < _LAST_DATE:
        return None
    return LoginEnd(name="JWT", file=file, at=at, lifetime=max(at - issued, 0.0))
