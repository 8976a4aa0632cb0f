"""Requests to the PKI engine. Each raises ``VaultError`` as ``Vault`` does."""

from __future__ import annotations

import base64
import hashlib
import time
from collections.abc import Iterator, Mapping
from contextlib import suppress
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any

from bridge.errors import NOT_UNDERSTOOD, VaultError, VaultRefused
from bridge.model.reasons import Reason
from bridge.model.stored.leased import certificate_labels
from bridge.model.versions.documents import IssuerDocument
from bridge.sources.kind import NewCredential
from bridge.sources.pki.source import FIELDS, PkiRole

if TYPE_CHECKING:
    from bridge.servers.vault import Vault


def role_of(vault: Vault, source: PkiRole, *, patient: bool = True) -> Mapping[str, Any]:
    """Read the role; refuse one whose certificates cannot be kept valid."""
    role = vault.leases.roles.definition(source, patient=patient)
    if "issuer_ref" not in role:
        message = f"{source.mount}/ is not a PKI engine"
        raise VaultRefused(Reason.MOUNT_MISSING, message, hint="correct `pki.mount`")
    if role.get("generate_lease"):
        raise VaultRefused(
            Reason.VAULT_REFUSED,
            f"the certificates of {source} have leases, which would end with the bridge's login",
            hint="set `generate_lease=false` on the role, or use `leased`",
        )
    if role.get("not_after"):
        raise VaultRefused(
            Reason.VAULT_REFUSED,
            f"certificates of {source} expire at {role['not_after']}: a new one gains nothing",
            hint='set `not_after=""` on the role, and use `ttl`',
        )
    return role


def issuer_of(vault: Vault, source: PkiRole, *, patient: bool = True) -> IssuerDocument:
    """Read the issuer that the role signs with, which needs no rule in the policy."""
    reference = role_of(vault, source, patient=patient)["issuer_ref"] or "default"
    issuer = vault.read(source, f"{source.mount}/issuer/{reference}/json", patient=patient)
    return read_issuer(issuer["certificate"])


def vaults_time(vault: Vault) -> str:
    """Return the present by Vault's clock, never a later time. A certificate is backdated.

    Vault tells whole seconds, so the local clock gives the fraction if it agrees.
    """
    now = time.time()
    with suppress(VaultError, *NOT_UNDERSTOOD):  # a gateway may block this path alone
        second = int(vault.health()["server_time_utc"])
        now = now if int(now) == second else second
    exact = datetime.fromtimestamp(now, UTC).isoformat(timespec="microseconds")
    return exact.replace("+00:00", "Z")


def issue(vault: Vault, source: PkiRole, issuer: str, created: str) -> NewCredential:
    """Have a certificate issued, with one request that is never repeated."""
    data = vault.write(source, f"{source.mount}/{source.place}", dict(source.request[1]))
    serial = str(data["serial_number"])
    data["ca_chain"] = "\n".join(data.get("ca_chain") or [data["issuing_ca"]])

    def let_go() -> None:
        if source.revoke:
            with suppress(VaultError):  # its key was never stored, so it is of no use anyway
                revoke(vault, source, serial)

    labels = certificate_labels(source.role, serial, float(data["expiration"]), issuer)
    return NewCredential({name: data[name] for name in FIELDS}, created, labels, let_go)


def is_revoked(vault: Vault, source: PkiRole, serial: str) -> bool:
    """Look a certificate up, which needs no rule. One that Vault has not stored is still valid."""
    try:
        return bool(vault.read(source, f"{source.mount}/cert/{serial}")["revocation_time"])
    except VaultRefused as error:
        if error.reason == Reason.PATH_MISSING:
            return False
        raise


def revoke(vault: Vault, source: PkiRole, serial: str) -> None:
    """Revoke a certificate. Vault also answers with a success if it declines."""
    answer = vault.write(source, f"{source.mount}/revoke", {"serial_number": serial})
    if not answer.get("revocation_time"):
        message = f"Vault has not revoked {serial}"
        raise VaultRefused(Reason.VAULT_REFUSED, message, hint="has it expired by Vault's clock?")


_SEQUENCE, _UTC_TIME, _LONG_FORM = 0x30, 0x17, 0x80


def read_issuer(pem: str) -> IssuerDocument:
    """Raises ``ValueError`` if it is no certificate."""
    _, _begin, body, _end, _ = pem.strip().split("-----")
    der = base64.b64decode(body)
    (certificate,) = _sequences(der)
    signed, *_ = _sequences(certificate)
    _algorithm, _issuer, validity, *_ = _sequences(signed)
    _, (tag, end) = _elements(validity)
    text = end.decode()
    if tag == _UTC_TIME:  # two digits stand for 1950 to 2049
        text = ("20" if text < "50" else "19") + text
    expires = datetime.strptime(text, "%Y%m%d%H%M%SZ").replace(tzinfo=UTC)
    return IssuerDocument(hashlib.sha256(der).hexdigest(), expires.timestamp())


def _sequences(der: bytes) -> list[bytes]:
    return [content for tag, content in _elements(der) if tag == _SEQUENCE]


def _elements(der: bytes) -> Iterator[tuple[int, bytes]]:
    """Yield tag and content of each DER element on one level."""
    while der:
        tag, length = der[:2]
        start = 2
        if length >= _LONG_FORM:
            start += length - _LONG_FORM
            length = int.from_bytes(der[2:start])
        yield tag, der[start : start + length]
        der = der[start + length :]
