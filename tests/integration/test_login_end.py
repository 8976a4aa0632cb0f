"""The end of a certificate, JWT, secret id or token is announced, and named once it has come."""

import time
from contextlib import closing

import pytest

from bridge.errors import LoginRefused, VaultUnreachable
from bridge.model.configuration.auth.approle import AppRole
from bridge.model.configuration.auth.cert import CertLogin
from bridge.model.configuration.auth.token_file import TokenFile
from bridge.model.configuration.settings import VaultSettings
from bridge.servers.vault import Vault
from tests.integration.own_login import metrics_at, vault_findings
from tests.support.certificates import Authority, Signer
from tests.support.dated_certificates import issue_between
from tests.support.pem import make_pair
from tests.support.processes import eventually, free_port
from tests.support.vault import VaultServer

HOUR, YEAR = 3600, 365 * 86400
METRIC = "\nvault_bridge_credential_expires_timestamp_seconds "


def policy_on(server, lab):
    server.policy(lab.name("read"), f'path "{lab.mount}/*" {{ capabilities = ["read"] }}')
    return lab.name("read")


def test_a_certificate(lab, tmp_path):
    authority = Authority(tmp_path / "ca")
    server = VaultServer(tmp_path / "tls", (*authority.issue("vault"), authority.file))
    server.start()
    try:
        server.mount_kv(lab.mount)
        server.write(lab.mount, "db", password=lab.canary())
        server.put("sys/auth/cert", type="cert")
        role = {"certificate": authority.file.read_text()}
        server.put("auth/cert/certs/bridge", **role, token_policies=[policy_on(server, lab)])
        file = tmp_path / "bridge.pem"
        auth = {"method": "cert", "role": "bridge", "cert_file": str(file), "key_file": str(file)}
        lab.settings(
            vault={"address": server.address, "auth": auth, "ca_file": str(authority.file)}
        )
        lab.secret("db", {})

        issue_between(file, -30, 20 * HOUR, authority.file)
        (warning,) = (f for f in vault_findings(lab) if f["level"] == "warning")
        assert "login certificate expires at" in warning["message"]
        assert str(file) in warning["message"]

        # Vault trusts the root, so it needs no cross-certificate.
        issue_between(file, -30, YEAR, authority.file)
        file.write_text(file.read_text() + make_pair("cross", ca=True, days=-1).cert)
        assert not [f for f in vault_findings(lab) if f["level"] in ("warning", "error")]

        issue_between(file, -YEAR, -HOUR, authority.file)
        settings = VaultSettings(
            address=server.address,
            auth=CertLogin("bridge", str(file), str(file)),
            ca_file=str(authority.file),
        )
        with closing(Vault(settings)) as vault, pytest.raises(LoginRefused) as refused:
            vault.login()
        assert "login certificate expired at" in refused.value.message
    finally:
        server.close()
    # An outage stays an outage.
    with closing(Vault(settings)) as vault, pytest.raises(VaultUnreachable, match="refused"):
        vault.login()


def test_a_jwt(lab, tmp_path):
    signer, mount = Signer(tmp_path / "jwt"), lab.name("jwt")
    lab.vault.put(f"sys/auth/{mount}", type="jwt")
    lab.vault.put(f"auth/{mount}/config", jwt_validation_pubkeys=[signer.public])
    role = {"role_type": "jwt", "user_claim": "sub", "bound_audiences": ["vault"]}
    lab.vault.put(f"auth/{mount}/role/bridge", **role, token_policies=[policy_on(lab.vault, lab)])
    file, port = tmp_path / "token.jwt", free_port()
    auth = {"method": "jwt", "mount": mount, "role": "bridge", "jwt_file": str(file)}
    lab.settings(vault={"address": lab.vault_address, "auth": auth})
    lab.settings(http={"listen": f"127.0.0.1:{port}"})
    lab.secret("db", {})
    lab.rotate("db")

    def sign(seconds):
        lab.canaries.append(signer.sign("bridge", seconds))  # issued two hours ago
        file.write_text(lab.canaries[-1])

    sign(300)
    assert "warning" in {finding["level"] for finding in vault_findings(lab)}
    lab.start().wait_for("mirrored")
    eventually(lambda: METRIC in metrics_at(port))

    sign(2 * HOUR)
    assert {finding["level"] for finding in vault_findings(lab)} == {"ok", "note"}
    eventually(lambda: METRIC not in metrics_at(port))

    sign(-HOUR)
    (error,) = (f for f in vault_findings(lab, code=4) if f["level"] == "error")
    assert "the bridge's JWT expired at" in error["message"]
    lab.vault.call("DELETE", f"sys/auth/{mount}")


def test_a_secret_id_that_has_expired_is_named(lab):
    mount, policy = lab.name("approle"), lab.name("lookup")
    lab.vault.policy(policy, f'path "auth/{mount}/*" {{ capabilities = ["update"] }}')
    files = lab.folder / "role_id", lab.folder / "secret_id"
    ids = lab.vault.make_approle(mount, policy, secret_id_ttl="8s")
    for file, text in zip(files, ids, strict=True):
        file.write_text(text)
    auth = AppRole(*map(str, files), mount=mount)
    with closing(Vault(VaultSettings(address=lab.vault.address, auth=auth))) as vault:
        end = vault.credential_expiry()
        eventually(lambda: time.time() > end)
        # Vault itself removes an expired secret id only once a minute.
        lab.vault.put(f"auth/{mount}/role/bridge/secret-id/destroy", secret_id=ids[1])
        vault.session.login.revoke()
        for _ in range(2):
            with pytest.raises(LoginRefused, match="the bridge's secret id expired at"):
                vault.login()


def test_a_token_that_has_expired_is_named(lab):
    lab.rotate("db")
    lab.token_file.write_text(lab.vault.make_token(policy_on(lab.vault, lab), ttl="5s"))
    settings = VaultSettings(address=lab.vault.address, auth=TokenFile(str(lab.token_file)))
    with closing(Vault(settings)) as vault:

        def is_named():
            try:
                vault.session.read(f"{lab.mount}/metadata/db")
            except LoginRefused as error:
                assert "the bridge's token expired at" in error.message  # noqa: PT017
                return True
            return False

        eventually(is_named)
