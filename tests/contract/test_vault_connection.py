"""Each way to reach a real Vault, with each login, by keys and by Vault's variables."""

import base64
import json
import select
import shutil
import socket
import socketserver
import ssl
import subprocess
import sys
import tempfile
import threading
from contextlib import closing, contextmanager
from pathlib import Path
from types import SimpleNamespace

import pytest

from bridge.config import load
from bridge.errors import ConfigError, VaultUnreachable
from bridge.servers.vault import Vault
from tests.support.certificates import Authority, Signer
from tests.support.processes import eventually, free_port
from tests.support.vault import VaultServer

VARIABLES = {
    "address": "VAULT_ADDR",
    "ca_file": "VAULT_CACERT",
    "cert_file": "VAULT_CLIENT_CERT",
    "key_file": "VAULT_CLIENT_KEY",
    "tls_server_name": "VAULT_TLS_SERVER_NAME",
    "proxy": "VAULT_PROXY_ADDR",
}
LISTENERS = """
listener "tcp" {{
  address = "127.0.0.1:{port}"
  cluster_address = "127.0.0.1:{cluster}"
  tls_cert_file = "{pair[0]}"
  tls_key_file = "{pair[1]}"
  tls_client_ca_file = "{ca}"
  tls_require_and_verify_client_cert = true
}}
listener "unix" {{ address = "{folder}/vault.sock" }}
"""


@pytest.fixture(scope="module")
def site(run_directory, vault):
    del vault  # it skips the tests where servers cannot run
    folder = Path(tempfile.mkdtemp(dir=run_directory))
    ca, signer, port = Authority(folder / "ca"), Signer(folder / "jwt"), free_port()
    pair, (cert, key) = ca.issue("vault", dns="vault.test"), ca.issue("bridge")
    more = LISTENERS.format(port=port, cluster=free_port(), pair=pair, ca=ca.file, folder=folder)

    def file(name, text):
        (folder / name).write_text(text, encoding="utf-8-sig", newline="\r\n")  # as on Windows
        return str(folder / name)

    with closing(VaultServer(folder / "vault", more=more)) as server:
        server.start()
        role_id, secret_id = server.make_approle("approle")
        for method in ("jwt", "cert"):
            server.put(f"sys/auth/{method}", type=method)
        server.put("auth/jwt/config", jwt_validation_pubkeys=[signer.public])
        server.put("auth/jwt/role/b", role_type="jwt", user_claim="sub", bound_audiences="vault")
        server.put("auth/cert/certs/b", certificate=ca.file.read_text())
        client = {"cert_file": file("c", cert.read_text()), "key_file": file("k", key.read_text())}
        logins = {
            "token": {"token_file": file("token", server.make_token("default"))},
            "approle": {"role_id_file": file("r", role_id), "secret_id_file": file("s", secret_id)},
            "jwt": {"role": "b", "jwt_file": file("j", signer.sign("b", 3600))},
            "cert": {"role": "b", **client},
        }
        keys = {
            "address": f"https://localhost:{port}",
            "tls_server_name": "vault.test",
            "ca_file": file("a", ca.file.read_text()),
            **client,
        }
        yield SimpleNamespace(
            server=server, folder=folder, port=port, pair=pair, logins=logins, keys=keys
        )


def connect(site, method, keys, environ=None):
    config = site.folder / "bridge.yaml"
    auth = {"method": method, **site.logins[method]}
    given = {key: value for key, value in keys.items() if value}
    config.write_text(json.dumps({"vault": {"auth": auth, **given}, "secrets": {}}))
    return closing(Vault(load(str(config), environ or {}).settings.vault))


@contextmanager
def tunnel(site, scheme="http"):
    """Yield an outbound proxy with a password, which forwards any port to the site."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*site.pair)

    def handle(client, *_):
        if scheme == "https":
            client = context.wrap_socket(client, server_side=True)
        with client, socket.create_connection(("127.0.0.1", site.port)) as server:
            if base64.b64encode(b"me:c4n4ry") not in client.recv(65536):
                client.sendall(b"HTTP/1.1 407 No\r\n\r\n")
                return
            used.set()
            client.sendall(b"HTTP/1.1 200 OK\r\n\r\n")
            while data := (ready := select.select([client, server], [], [])[0][0]).recv(65536):
                (server if ready is client else client).sendall(data)

    used = threading.Event()
    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), handle) as proxy:
        proxy.daemon_threads = True
        threading.Thread(target=proxy.serve_forever, args=(0.02,), daemon=True).start()
        yield f"{scheme}://me:c4n4ry@127.0.0.1:{proxy.server_address[1]}", used
        proxy.shutdown()


@pytest.mark.parametrize("method", ["token", "approle", "jwt", "cert"])
@pytest.mark.parametrize(("by", "scheme"), [("keys", "https"), ("variables", "http")])
def test_client_certificate_server_name_and_proxy(site, method, by, scheme):
    with tunnel(site, scheme) as (url, used):
        keys = site.keys | {"proxy": url}
        given = (keys, {}) if by == "keys" else ({}, {VARIABLES[k]: v for k, v in keys.items()})
        with connect(site, method, *given) as vault:
            assert vault.is_up()
            assert vault.own_token()["policies"] == ["default"]
        assert used.is_set()


@pytest.mark.parametrize("method", ["token", "approle", "jwt"])
def test_unix_socket(site, method):
    with connect(site, method, {}, {"VAULT_ADDR": f"unix://{site.folder}/vault.sock"}) as vault:
        assert vault.is_up()
        assert vault.own_token()["policies"] == ["default"]


def test_a_folder_of_cas(site, tmp_path):
    shutil.copy(site.keys["ca_file"], tmp_path)
    keys = site.keys | {"ca_file": None}
    with connect(site, "token", keys, {"VAULT_CAPATH": str(tmp_path)}) as vault:
        assert vault.own_token()


@pytest.mark.parametrize(
    ("wrong", "words"),
    [
        ({"cert_file": None, "key_file": None}, "vault.cert_file"),
        ({"tls_server_name": None}, "Hostname mismatch.*vault.tls_server_name"),
        ({"tls_server_name": "other.test"}, "not valid for 'other.test'"),
        ({"ca_file": None}, "unable to get local issuer.*vault.ca_file"),
        ({"key_file": "{0.folder}/absent"}, "absent cannot be loaded"),
        ({"address": "http://127.0.0.1:{0.port}"}, "write `https://`"),
        ({"address": "unix://{0.folder}/absent"}, "No such file"),
    ],
)
def test_wrong_connection_setting_is_named(site, wrong, words):
    keys = site.keys | {key: text and text.format(site) for key, text in wrong.items()}
    with connect(site, "token", keys) as vault, pytest.raises(VaultUnreachable, match=words):
        vault.login()


def test_the_password_of_a_proxy_is_never_shown(site):
    with (
        tunnel(site) as (url, _),
        connect(site, "token", site.keys | {"proxy": url.replace("me:", "you:")}) as vault,
        pytest.raises(VaultUnreachable, match=r"407.*vault\.proxy") as refused,
    ):
        vault.login()
    command = ["-m", "bridge", "-c", site.folder / "bridge.yaml", "config", "show"]
    output = subprocess.check_output([sys.executable, *command], text=True)
    with pytest.raises(ConfigError) as wrong:
        connect(site, "token", site.keys | {"proxy": f"{url}/path"})
    assert "c4n4ry" not in f"{refused.value} {wrong.value} {output}"


@pytest.mark.parametrize("method", ["token", "approle", "jwt", "cert"])
def test_a_login_is_revoked_and_a_given_token_is_not(site, method):
    def is_alive():
        return accessor in site.server.call("LIST", "auth/token/accessors")["data"]["keys"]

    with connect(site, method, site.keys) as vault:
        accessor = vault.own_token()["accessor"]
        assert is_alive()
    eventually(lambda: is_alive() == (method == "token"), 30)
