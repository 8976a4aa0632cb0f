"""Verifies Vault's signatures with exported public keys, without Vault. Slow to import."""

import base64
import json
import re
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, padding, rsa
from cryptography.hazmat.primitives.asymmetric.types import PublicKeyTypes
from cryptography.hazmat.primitives.serialization import load_pem_public_key

from bridge.errors import BridgeError, Exit
from bridge.evidence.chain import UnverifiableSignature

_RAW = 32
_END = b"-----END PUBLIC KEY-----"


class BadPublicKey(BridgeError):
    """The file contains no usable public key."""

    exit_code = Exit.USAGE


def signature_check_from_keys(content: bytes, name: str) -> Callable[[str, str], str]:
    """Return a function that verifies a signature with public keys.

    Args:
        content: The output of `vault read -format=json transit/keys/NAME`; PEM with one or several
            keys; or Ed25519 keys in base64.
        name: Name of the file.

    Raises:
        BadPublicKey: There is no key.
    """
    keys = _parse_public_keys(content, name)
    versions: list[int] = []
    with suppress(ValueError, KeyError, TypeError):  # only an answer of Vault has key versions
        versions = [int(version) for version in json.loads(content)["data"]["keys"]]

    def check(text: str, signature: str) -> str:
        try:
            raw = base64.b64decode(signature.rsplit(":", 1)[-1], validate=True)
        except ValueError:
            return "it is no signature of Vault"
        if any(_is_valid_signature(key, raw, text.encode()) for key in keys):
            return ""
        match = re.match(r"\w+:v([1-9]\d{0,8}):", signature)
        if match is None or not versions or int(match[1]) in versions:
            return "it is not one of this key for this chain"
        missing = f"{name} lacks version {match[1]} of the key"
        if int(match[1]) > max(versions):
            raise UnverifiableSignature(f"{missing}, which is newer", hint="export the key again")
        raise UnverifiableSignature(
            f"{missing}, since Vault exports none below `min_decryption_version`",
            hint="use an export from before that was raised",
        )

    return check


def _parse_public_keys(content: bytes, name: str) -> list[PublicKeyTypes]:
    with suppress(ValueError, KeyError, TypeError, AttributeError):  # it is no answer of Vault
        keys = json.loads(content)["data"]["keys"].values()
        content = "\n".join(str(key["public_key"]) for key in keys).encode()
    with suppress(ValueError):
        if _END in content:
            parts = content.split(_END)[:-1]
            return [load_pem_public_key(part + _END + b"\n") for part in parts]
        raws = [base64.b64decode(line, validate=True) for line in content.split()]
        if raws and all(len(raw) == _RAW for raw in raws):
            return [ed25519.Ed25519PublicKey.from_public_bytes(raw) for raw in raws]
    raise BadPublicKey(
        f"{name} holds no public key",
        hint="`vault read -format=json transit/keys/NAME` prints what is needed; PEM is read too",
    )


def _is_valid_signature(key: Any, signature: bytes, text: bytes) -> bool:
    try:
        match key:
            case ed25519.Ed25519PublicKey():
                key.verify(signature, text)
            case ec.EllipticCurvePublicKey():
                key.verify(signature, text, ec.ECDSA(hashes.SHA256()))
            case rsa.RSAPublicKey():
                pss = padding.PSS(padding.MGF1(hashes.SHA256()), padding.PSS.AUTO)
                key.verify(signature, text, pss, hashes.SHA256())
            case _:
                return False
    except InvalidSignature:
        return False
    return True
