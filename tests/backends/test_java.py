"""Java loads a task's PKCS#8 key and keystore, and completes a TLS handshake with them."""

import base64
import subprocess
from pathlib import Path

import pytest
from cryptography import x509

from tests.integration.pki_engine import new_issuer, pki  # noqa: F401
from tests.support.granted import grant

pytestmark = pytest.mark.backends

PROGRAM = Path(__file__).with_name("Handshake.java")
URI = "spiffe://shop.test/web"
FILES = {
    "certificate": {"field": "certificate"},
    "key": {"field": "private_key"},
    "root": {"field": "issuing_ca"},
    "store": {"format": "pkcs12", "password_file": "password"},
}


def _java(lab):
    for file in FILES:
        (text,) = lab.swarm.run(lab.name("web"), "base64", f"/run/secrets/{lab.name('tls')}_{file}")
        (lab.folder / file).write_bytes(base64.b64decode(text))
    lab.canaries.append((lab.folder / "key").read_text().splitlines()[1])
    command = ["java", str(PROGRAM)]
    return subprocess.run(command, cwd=lab.folder, capture_output=True, text=True, check=False)


@pytest.mark.parametrize("key_type", ["rsa", "ec", "ed25519"])
def test_java_uses_the_key_and_the_keystore(lab, require, pki, key_type):  # noqa: F811
    require("javac")
    new_issuer(lab, pki, "second")
    role = {"key_type": key_type, "require_cn": False, "allowed_uri_sans": URI, "ttl": "10h"}
    lab.vault.put(f"{pki}/roles/web", **role)
    section = {"mount": pki, "role": "web", "ip_sans": ["127.0.0.1"], "uri_sans": [URI]}
    section |= {"private_key_format": "pkcs8", "issuer_ref": "first"}
    lab.service("web", replicas=1)
    lab.issued("tls", {"web": {}}, pki=section, files=FILES, trailing_newline="add")
    grant(lab)
    for command in ("check", "sync"):
        assert "password_file" in lab.cli(command, code=3)
    assert len(lab.vault.call("LIST", f"{pki}/certs")["data"]["keys"]) == 2  # the issuers
    (lab.folder / "password").write_text(f"{lab.canary()}\r\n")
    lab.cli("check")
    lab.cli("sync")
    result = _java(lab)
    assert result.stdout.split() == ["42", lab.name("tls")], result.stderr
    certificate = x509.load_pem_x509_certificate((lab.folder / "certificate").read_bytes())
    names = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    assert {str(name.value) for name in names} == {"127.0.0.1", URI}
    assert certificate.issuer.rfc4514_string() == "CN=first"

    if key_type == "ec":  # the control
        del section["private_key_format"]
        lab.cli("sync")
        assert "InvalidKeySpecException" in _java(lab).stderr
