"""Requests to the PKI engine. Each raises ``VaultError`` as ``Vault`` does."""

import re
import time
from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from bridge.errors import PARSE_ERRORS, VaultError, VaultRefused
from bridge.model.content.ca_chain import CaChain
from bridge.model.reasons import Reason
from bridge.model.stored.leased import certificate_labels
from bridge.model.text.times import exact_timestamp, parse_seconds
from bridge.model.versions.documents import IssuerDocument
from bridge.model.versions.labels import EXPIRES
from bridge.sources.checks import rounded_up_duration
from bridge.sources.kind import NewCredential
from bridge.sources.pki.source import FIELDS, PkiRole
lazy from bridge.servers.vault import Vault
lazy from bridge.servers.vault.roles import VAULT_DEFAULT_MAX_TTL
lazy from bridge.sources.pki import issuer

REWRITE_POLICY_HINT = "write the policy again, as `vault-bridge policy --commands` prints it"

_NOT_STORED = re.compile(r"certificate with serial \S+ not found")


def read_pki_role(vault: Vault, source: PkiRole, *, with_retries: bool = True) -> Mapping[str, Any]:
    """Read the role; refuse one whose certificates cannot be kept valid."""
    role = vault.leases.roles.definition(source, with_retries=with_retries)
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


def certificate_lifetime(
    vault: Vault, source: PkiRole, role: Mapping[str, Any]
) -> tuple[float, bool]:
    """Return a certificate's lifetime in seconds, unless its issuer expires earlier.

    The second result is False if the lifetime rests on a guess about the server's TTLs.
    """
    # Unlike in other engines, the role's TTLs replace the mount's.
    mount = vault.leases.roles.effective_ttls(source.mount, f"roles/{source.role}")
    ttl = source.ttl or role.get("ttl") or mount.default_ttl
    max_ttl = role.get("max_ttl") or mount.max_ttl
    lifetime = min(ttl or VAULT_DEFAULT_MAX_TTL, max_ttl or VAULT_DEFAULT_MAX_TTL)
    return lifetime, bool(ttl and max_ttl)


def read_signing_issuer(
    vault: Vault, source: PkiRole, *, with_retries: bool = True
) -> IssuerDocument:
    """Read the issuer that signs: the configured one, or else the role's."""
    role = read_pki_role(vault, source, with_retries=with_retries)
    reference = source.issuer_ref or role["issuer_ref"] or "default"
    return issuer.read_issuer_with_chain(vault, source, reference, with_retries=with_retries)


def current_vault_time(vault: Vault) -> str:
    """Return the current time by Vault's clock, never a later one.

    A certificate is backdated, so its own dates do not give its creation time. Vault reports whole
    seconds; the local clock supplies the fraction if it agrees on the second.
    """
    now = time.time()
    with suppress(VaultError, *PARSE_ERRORS):  # a gateway may block this path alone
        second = int(vault.health()["server_time_utc"])
        now = now if int(now) == second else second
    return exact_timestamp(now)


def vault_clock_ahead_by(vault: Vault) -> float:
    """Return by how many whole seconds Vault's clock is ahead of ours; 0 if unknown."""
    return round(parse_seconds(current_vault_time(vault)) - time.time())


def issue(vault: Vault, source: PkiRole, issuer: str, created: str) -> NewCredential:
    """Issue a certificate, with one request that is never repeated."""
    path = f"{source.mount}/{source.vault_path}"
    try:
        data = vault.write(source, path, dict(source.request[1]))
    except VaultRefused as error:
        if error.reason != Reason.PERMISSION_DENIED:
            raise
        # Vault does not say whether the path or a parameter was denied.
        parameters = ", ".join(f"`{name}`" for name in source.request[1])
        message = f"the bridge's policy does not allow {path} with {parameters}"
        raise VaultRefused(error.reason, message, hint=REWRITE_POLICY_HINT) from None
    serial = str(data["serial_number"])
    data["ca_chain"] = CaChain("\n".join(data.get("ca_chain") or [data["issuing_ca"]]))

    def let_go() -> None:
        if source.revoke:
            with suppress(VaultError):  # its key was never stored, so it is of no use anyway
                revoke(vault, source, serial, valid_until=labels[EXPIRES])

    labels = certificate_labels(source.role, serial, float(data["expiration"]), issuer)
    return NewCredential({name: data[name] for name in FIELDS}, created, labels, let_go)


def revoke(vault: Vault, source: PkiRole, serial: str, *, valid_until: str) -> None:
    """Revoke a certificate; ``RevocationFailed`` means that no later try can succeed."""
    try:
        response = vault.write(source, f"{source.mount}/revoke", {"serial_number": serial})
    except VaultRefused as error:
        if _NOT_STORED.search(error.message):
            raise VaultRefused(
                Reason.REVOCATION_FAILED,
                f"Vault has not stored {serial}, so it cannot be revoked and is valid until"
                f" {valid_until}",
            ) from None
        raise
    if not response.get("revocation_time"):  # Vault also answers with a success if it declines
        message = f"Vault has not revoked {serial}"
        raise VaultRefused(Reason.VAULT_REFUSED, message, hint="has it expired by Vault's clock?")


def clock_skew_message(vault_ahead: float) -> str:
    """Return how the clocks differ, with the remedy."""
    direction = "ahead of" if vault_ahead > 0 else "behind"
    return (
        f"Vault's clock is {rounded_up_duration(abs(vault_ahead))} {direction} the bridge's: "
        "set the wrong one"
    )
