"""Issues a certificate, and accepts it only if it is valid for clients right now."""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import partial
from typing import Any

from cryptography.hazmat.primitives.serialization import (
    BestAvailableEncryption,
    load_pem_private_key,
    pkcs12,
)

from bridge.errors import VaultRefused
from bridge.model.content.payload import Concealed
from bridge.model.cycle.actions import MintGeneration
from bridge.model.reasons import Reason
from bridge.model.text.times import parse_seconds, timestamp
from bridge.model.versions.labels import CHAIN, CHAIN_EXPIRES, EXPIRES
from bridge.servers.vault import Vault
from bridge.sources.kind import NewCredential
from bridge.sources.pki import chain, keystore, requests
from bridge.sources.pki.checks import clock_skew_message
from bridge.sources.pki.source import PkiRole


def prepare_certificate_issuing(
    vault: Vault, action: MintGeneration, source: PkiRole
) -> Callable[[], NewCredential]:
    """Return the call that issues a certificate, after all checks that need none.

    The recorded issuer and chain are read in the same way as by a poll. Two different ways to
    identify them could disagree forever.
    """
    passwords = keystore.read_keystore_passwords(action.content)
    issuer = requests.read_signing_issuer(vault, source)
    if problem := source.why_no_certificate(issuer, time.time()):
        raise VaultRefused(Reason.CERTIFICATE_INVALID, problem)
    issue = partial(
        requests.issue, vault, source, issuer.issuer, requests.current_vault_time(vault)
    )
    vault_ahead = requests.vault_clock_ahead_by(vault)

    def make() -> NewCredential:
        credential = issue()
        try:
            _raise_if_certificate_is_not_valid_now(credential, vault_ahead)
            labels = {**credential.labels, CHAIN: issuer.chain}
            if issuer.expires < parse_seconds(labels[EXPIRES]):
                labels[CHAIN_EXPIRES] = timestamp(issuer.expires)
            files = {
                file: pack_keystore(credential.fields, action.secret, password)
                for file, password in passwords.items()
            }
            return replace(credential, labels=labels, files=files)
        except Exception:
            credential.let_go()
            raise

    return make


def pack_keystore(fields: Mapping[str, Any], alias: str, password: Concealed) -> Concealed:
    """Return a PKCS#12 keystore with one entry: a certificate, its chain and its key."""
    key: Any = load_pem_private_key(fields["private_key"].encode(), None)
    certificate = chain.parse_certificate(fields["certificate"])
    issuers = chain.parse_certificate_bundle(fields["ca_chain"])
    encryption = BestAvailableEncryption(password.reveal())
    return Concealed(
        pkcs12.serialize_key_and_certificates(alias.encode(), key, certificate, issuers, encryption)
    )


def _raise_if_certificate_is_not_valid_now(credential: NewCredential, vault_ahead: float) -> None:
    certificate = chain.parse_certificate(credential.fields["certificate"])
    path = chain.longest_lived_path_to_root(
        certificate, chain.parse_certificate_bundle(credential.fields["ca_chain"])
    )
    not_before, not_after = max(map(chain.not_before, path)), min(map(chain.not_after, path))
    now = time.time()
    if not_before <= now < not_after:
        return
    issuer = chain.subject_name(chain.parse_certificate(credential.fields["issuing_ca"]))
    message = (
        f"the new certificate from {issuer} is not valid now, but from"
        f" {timestamp(not_before)} to {timestamp(not_after)}"
    )
    hint = "correct the role's `not_before` or `ttl`, or give it another issuer"
    if not_before <= now + vault_ahead < not_after:
        hint = clock_skew_message(vault_ahead)
    raise VaultRefused(Reason.CERTIFICATE_INVALID, message, hint=hint)
