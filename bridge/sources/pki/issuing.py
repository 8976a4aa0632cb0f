"""Issues a certificate, and accepts it only if it is valid for clients right now.

Whatever can fail without a certificate is tried first, so that a broken template or an unusable
password of a keystore issues nothing. Import lazily: ``cryptography`` is slow.
"""

import time
from collections.abc import Callable, Mapping
from dataclasses import replace
from datetime import UTC, datetime
from functools import cache, partial
from itertools import pairwise
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import (
    BestAvailableEncryption,
    Encoding,
    NoEncryption,
    PrivateFormat,
    load_pem_private_key,
    pkcs12,
)

from bridge.errors import ContentRefused, VaultRefused
from bridge.model.configuration.desired import Content, Format
from bridge.model.content.ca_chain import CaChain
from bridge.model.content.certificates import certificate_flaws
from bridge.model.content.flaws import BROKEN_PEM, describe_flaws
from bridge.model.content.payload import Concealed, render_files
from bridge.model.cycle.actions import MintGeneration
from bridge.model.reasons import Reason
from bridge.model.text.times import parse_seconds, timestamp
from bridge.model.versions.labels import CHAIN, CHAIN_EXPIRES, EXPIRES
from bridge.runtime.text_files import MIB, read_text
from bridge.servers.vault import Vault
from bridge.sources.kind import NewCredential
from bridge.sources.pki import chain, requests
from bridge.sources.pki.source import PkiRole


def prepare_certificate_issuing(
    vault: Vault, action: MintGeneration, source: PkiRole
) -> Callable[[], NewCredential]:
    """Return the call that issues a certificate, after all checks that need none.

    The recorded issuer and chain are read in the same way as by a poll. Two different ways to
    identify them could disagree forever.
    """
    passwords = read_keystore_passwords(action.content)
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
        hint = requests.clock_skew_message(vault_ahead)
    raise VaultRefused(Reason.CERTIFICATE_INVALID, message, hint=hint)


# --- keystores ------------------------------------------------------------------------------------


def pack_keystore(fields: Mapping[str, Any], alias: str, password: Concealed) -> Concealed:
    """Return a PKCS#12 keystore with one entry: a certificate, its chain and its key."""
    key: Any = load_pem_private_key(fields["private_key"].encode(), None)
    certificate = chain.parse_certificate(fields["certificate"])
    issuers = chain.parse_certificate_bundle(fields["ca_chain"])
    encryption = BestAvailableEncryption(password.reveal())
    try:
        keystore = pkcs12.serialize_key_and_certificates(
            alias.encode(), key, certificate, issuers, encryption
        )
    except TypeError:  # as for ML-DSA
        message = "`format: pkcs12` cannot hold the type of key that the role issues"
        hint = "set the role's `key_type` to rsa, ec or ed25519, or use PEM files"
        raise VaultRefused(Reason.FORMAT_CANNOT_HOLD, message, hint=hint) from None
    return Concealed(keystore)


def read_keystore_passwords(content: Content) -> dict[str, Concealed]:
    """Return the password of each file that is a keystore; raises as ``read_password`` does."""
    files = content.by_file.items()
    return {file: read_password(c.password_file) for file, c in files if c.format == Format.PKCS12}


def read_password(path: str) -> Concealed:
    """Return a file's one line, without the white space around it. Raises ``VaultRefused``."""
    try:
        password = read_text(path, limit=MIB).strip()
    except OSError as error:
        raise _unusable_password_file_error(path, f"cannot be read ({error.strerror})") from None
    if not password:
        raise _unusable_password_file_error(path, "is empty")
    if "\n" in password:
        raise _unusable_password_file_error(path, "has several lines")
    if not (password.isascii() and password.isprintable()):
        raise _unusable_password_file_error(
            path, "has characters besides printable ASCII, which Java refuses"
        )
    return Concealed(password.encode())


def _unusable_password_file_error(path: str, problem: str) -> VaultRefused:
    message = f"the `password_file` {path} {problem}"
    return VaultRefused(Reason.FORMAT_CANNOT_HOLD, message, hint="put the password there, alone")


# --- a trial of the templates on a made-up certificate --------------------------------------------


_VALID_FROM = datetime(2000, 1, 1, tzinfo=UTC)
_VALID_UNTIL = datetime(9999, 1, 1, tzinfo=UTC)


def fault_with_sample_certificate(content: Content, chain_length: int) -> str | None:
    """Return why a secret's templates fail or break a PEM block; None if they do not."""
    templates = tuple((file, c) for file, c in content.by_file.items() if c.template is not None)
    fields = _sample_fields(chain_length)
    try:
        files = render_files(fields, Content(format=Format.FILES, files=templates))
    except ContentRefused as error:
        return error.message
    flaws = certificate_flaws(files, _VALID_FROM.timestamp())
    broken = [flaw for flaw in flaws if flaw.sign in BROKEN_PEM]
    return describe_flaws(broken) if broken else None


@cache
def _sample_fields(chain_length: int) -> dict[str, str]:
    """Return fields as Vault gives them: without a final newline, and with the root last."""
    names = ["leaf", *(f"ca{number}" for number in range(chain_length))]
    keys = {name: ec.generate_private_key(ec.SECP256R1()) for name in names}
    certificate, *chain = (
        _sign(name, keys[name], issuer, keys[issuer])
        for name, issuer in pairwise([*names, names[-1]])
    )
    key_pem = keys["leaf"].private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    return {
        "certificate": certificate,
        "private_key": key_pem.decode().strip(),
        "issuing_ca": chain[0],
        "ca_chain": CaChain("\n".join(chain)),
    }


def _sign(
    subject: str,
    key: ec.EllipticCurvePrivateKey,
    issuer: str,
    issuer_key: ec.EllipticCurvePrivateKey,
) -> str:
    builder = x509.CertificateBuilder(
        issuer_name=x509.Name.from_rfc4514_string(f"CN={issuer}"),
        subject_name=x509.Name.from_rfc4514_string(f"CN={subject}"),
        public_key=key.public_key(),
        serial_number=1,
        not_valid_before=_VALID_FROM,
        not_valid_after=_VALID_UNTIL,
    ).add_extension(x509.BasicConstraints(ca=subject != "leaf", path_length=None), critical=True)
    return builder.sign(issuer_key, SHA256()).public_bytes(Encoding.PEM).decode().strip()
