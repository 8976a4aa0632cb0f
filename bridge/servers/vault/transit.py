"""Signs with Vault's transit engine. The private key never leaves Vault."""

import base64

from bridge.errors import VaultRefused, VaultUnreachable
from bridge.model.configuration.settings import TransitKey
from bridge.model.reasons import Reason
from bridge.servers.vault.answers import HttpError, data_of
from bridge.servers.vault.session import Session, translating_post_errors

_MALFORMED = r"invalid (base64 )?signature|supplied signature"
"""Vault's refusals of a signature that this key cannot have made."""


class Transit:
    """Signs and verifies with one key.

    Every method raises ``VaultUnreachable`` if Vault gives no usable answer, ``LoginRefused`` if it
    does not accept the bridge's credential, and ``VaultRefused`` if it refuses the key.
    """

    def __init__(self, session: Session) -> None:
        self._api = session.reads.transit

    def sign(self, key: TransitKey, text: str) -> str:
        """Return Vault's signature of a text, as in ``vault:v1:...``."""
        with translating_post_errors():
            answer = self._api.sign_data(key.key, _base64(text), mount_point=key.mount)
        signature = data_of(answer).get("signature")
        if not isinstance(signature, str):
            raise VaultUnreachable("Vault's answer to a request for a signature is not understood")
        return signature

    def is_valid(self, key: TransitKey, text: str, signature: str) -> bool:
        """Return whether a signature of a text was made with this key."""
        with translating_post_errors(ignore=_MALFORMED):
            try:
                answer = self._api.verify_signed_data(
                    key.key, _base64(text), signature, mount_point=key.mount
                )
            except HttpError as error:
                if "disallowed by policy (too old)" not in error.text:
                    raise
                raise VaultRefused(
                    Reason.VAULT_REFUSED,
                    f"the key version is below `min_decryption_version` of {key.mount}/{key.key}",
                    hint="give `--public-key` an export from before that was raised, or lower it",
                ) from None
            return bool(data_of(answer).get("valid"))
        return False


def _base64(text: str) -> str:
    return base64.b64encode(text.encode()).decode()
