"""The kind `pki`: issuers, revocation, clocks and keystore passwords."""

import time
from datetime import UTC, datetime
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, mldsa

from bridge.errors import NotVault, VaultRefused
from bridge.model.content.payload import Concealed
from bridge.model.reasons import Reason
from bridge.model.text.times import parse_seconds
from bridge.sources.pki import chain, issuing, requests
from bridge.sources.pki.kind import Pki
from tests.support.pem import ISSUER, make_pair
from tests.unit.decide.credentials.certificate_scenes import KEEPS, REVOKES


@pytest.mark.parametrize("year", [1999, 2049, 2050, 9999])
def test_the_expiry_of_an_issuer_is_read_in_both_notations(year: int) -> None:
    key, expiry = ec.generate_private_key(ec.SECP256R1()), datetime(year, 2, 3, 4, 5, 6, tzinfo=UTC)
    name = x509.Name.from_rfc4514_string(f"CN=root,O={'long' * 50}")
    builder = x509.CertificateBuilder(name, name, key.public_key(), 7)
    builder = builder.not_valid_before(expiry.replace(year=1990)).not_valid_after(expiry)
    certificate = builder.sign(key, hashes.SHA256())
    issuer = chain.parse_certificate(certificate.public_bytes(serialization.Encoding.PEM).decode())
    assert chain.not_after(issuer) == expiry.timestamp()
    assert chain.fingerprint(issuer) == certificate.fingerprint(hashes.SHA256()).hex()


def test_a_revocation_that_vault_declines_with_a_success_is_a_failure() -> None:
    with pytest.raises(VaultRefused, match="has not revoked 01"):
        requests.revoke(Mock(write=Mock(return_value={})), REVOKES, "01", valid_until="")


def test_a_refused_lookup_does_not_count_as_valid() -> None:
    vault = Mock(read=Mock(side_effect=VaultRefused(Reason.PERMISSION_DENIED, "no")))
    with pytest.raises(VaultRefused):
        Pki().is_revoked(vault, REVOKES, Mock(serial="01"))


@pytest.mark.parametrize(("source", "writes"), [(REVOKES, 2), (KEEPS, 1)])
def test_a_certificate_that_was_not_stored_is_revoked_if_allowed(source: Any, writes: int) -> None:
    data = dict.fromkeys(("certificate", "private_key", "issuing_ca", "serial_number"), "x")
    vault = Mock(write=Mock(return_value=data | {"expiration": 1, "revocation_time": 1}))
    credential = requests.issue(vault, source, "issuer", "now")
    credential.let_go()
    assert credential.fields["ca_chain"] == "x"
    assert vault.write.call_count == writes


@pytest.mark.parametrize(
    ("health", "expected"),
    [({"server_time_utc": 100}, 100.5), ({"server_time_utc": 40}, 40), (NotVault("no"), 100.5)],
)
def test_a_certificate_is_dated_by_vaults_clock(
    monkeypatch: pytest.MonkeyPatch, health: object, expected: float
) -> None:
    monkeypatch.setattr(time, "time", lambda: 100.5)
    assert (
        parse_seconds(requests.current_vault_time(Mock(health=Mock(side_effect=[health]))))
        == expected
    )


def _authority(name: str, parent: str, year: int) -> x509.Certificate:
    key = ec.generate_private_key(ec.SECP256R1())
    issuer, subject = (
        x509.Name.from_rfc4514_string(f"CN={common_name}") for common_name in (parent, name)
    )
    builder = x509.CertificateBuilder(issuer, subject, key.public_key(), 7)
    builder = builder.not_valid_before(datetime(2000, 1, 1, tzinfo=UTC))
    return builder.not_valid_after(datetime(year, 1, 1, tzinfo=UTC)).sign(key, hashes.SHA256())


def test_an_expired_root_is_ignored_if_it_was_reissued() -> None:
    signer = _authority("signer", "root", 2040)
    old, new = _authority("root", "root", 2010), _authority("root", "root", 2030)
    for others in ([signer, old, new], [new, old]):
        assert chain.longest_lived_path_to_root(signer, others) == (signer, new)


def test_a_key_that_no_keystore_takes_is_refused_with_its_cure() -> None:
    pair = make_pair("www", ISSUER, key=mldsa.MLDSA44PrivateKey.generate())
    fields = {"certificate": pair.cert, "private_key": pair.key, "ca_chain": ISSUER.cert}
    with pytest.raises(VaultRefused) as raised:
        issuing.pack_keystore(fields, "www", Concealed(b"password"))
    assert raised.value.reason == Reason.FORMAT_CANNOT_HOLD
    assert "key_type" in raised.value.hint


@pytest.mark.parametrize("content", [b"a b", b"a b\r\n", "a b\n".encode("utf-8-sig"), b" a b \n\n"])
def test_a_password_is_read_as_editors_save_it(tmp_path: Path, content: bytes) -> None:
    (tmp_path / "p").write_bytes(content)
    assert issuing.read_password(str(tmp_path / "p")).reveal() == b"a b"


@pytest.mark.parametrize(
    "content", [b"\n", b"c4n4ry\nmore", "c4n4ry\u00e4".encode(), b"c4n4ry\xe4"]
)
def test_an_unusable_password_is_refused_and_not_shown(tmp_path: Path, content: bytes) -> None:
    (tmp_path / "p").write_bytes(content)
    with pytest.raises(VaultRefused, match="password_file") as raised:
        issuing.read_password(str(tmp_path / "p"))
    assert "c4n4ry" not in str(raised.value)
