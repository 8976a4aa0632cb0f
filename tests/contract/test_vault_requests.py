"""The bridge's requests to Vault, and how much of them its errors repeat."""

from contextlib import closing

import pytest

from bridge.errors import LoginRefused, VaultRefused, VaultUnreachable
from bridge.model.configuration.auth.approle import AppRole
from bridge.model.configuration.auth.token_file import TokenFile
from bridge.model.configuration.settings import Custody, VaultSettings
from bridge.servers.vault import Vault
from bridge.servers.vault.documents import KvDocumentStore
from bridge.sources.kv.source import KvPath
from tests.contract.intermediaries import ROLE, first
from tests.contract.vault_sessions import PATH, approle, session
from tests.support.answers import Reply, answers


@pytest.fixture
def server():
    with answers() as stub:
        stub.reply = first("")
        yield stub


def test_a_cache_never_sees_the_same_request_twice(server, tmp_path):
    for _ in range(2):  # as after a restart
        with closing(session(server, tmp_path, custody=Custody("held", 60))) as vault:
            vault.leases.issue(ROLE, {})
            vault.leases.issue(ROLE, {})
    assert len(server.requests_to("token/create")) == 4
    assert len(set(map(repr, server.requests))) == len(server.requests)


def test_the_client_takes_nothing_from_the_environment(server, tmp_path, monkeypatch):
    (tmp_path / ".vault-token").write_text("stray")
    (tmp_path / ".netrc").write_text("default login stray password stray")
    monkeypatch.setenv("HOME", str(tmp_path))
    for name in ("VAULT_TOKEN", "VAULT_NAMESPACE", "VAULT_CLIENT_CERT"):
        monkeypatch.setenv(name, "stray")
    with answers() as other:
        for name in ("VAULT_ADDR", "http_proxy"):
            monkeypatch.setenv(name, other.address)
        monkeypatch.setenv("no_proxy", "")
        with closing(session(server, tmp_path, approle(tmp_path))) as vault:
            vault.login()
    assert other.requests == []
    [login] = server.requests_to("login")
    assert not login.headers.keys() & {"X-Vault-Token", "X-Vault-Namespace", "Authorization"}


def test_a_gateway_sees_quoted_paths_common_methods_and_its_cookie(server, tmp_path):
    body = {"data": {"ttl": 0, "data": {}, "metadata": {}}}
    server.reply = lambda _: Reply(200, body, {"Set-Cookie": "node=a; Path=/"})
    with closing(session(server, tmp_path)) as vault:
        vault.kv.read_version(KvPath("", "a/kv", "é ?#%41{x}"), 2)
        KvDocumentStore(vault.session, "kv").names("status/")
        vault.leases.renew("a/1")
    assert [(r.method, r.path, r.headers.get("Cookie")) for r in server.requests[1:]] == [
        ("GET", "/v1/a/kv/data/%C3%A9%20%3F%23%2541%7Bx%7D?version=2", None),
        ("GET", "/v1/kv/metadata/status/?list=true&limit=1000000", "node=a"),
        ("GET", "/v1/kv/metadata/status/?list=true", "node=a"),
        ("POST", "/v1/sys/leases/renew", "node=a"),
    ]


@pytest.mark.parametrize("secret", ["c4n4ry", "c4n4ry-of-the-usual-length"])
def test_a_secret_id_that_vault_quotes_is_not_shown(server, tmp_path, secret):
    file = tmp_path / "id"
    file.write_text(secret)
    (tmp_path / "role").write_text("invalid")
    server.reply = first("login", Reply(400, {"errors": [f'invalid secret_id "{secret}"']}))
    with (
        closing(session(server, tmp_path, AppRole(str(tmp_path / "role"), str(file)))) as vault,
        pytest.raises(LoginRefused, match="invalid secret_id") as refused,
    ):
        vault.login()
    assert secret not in str(refused.value)


@pytest.mark.parametrize(
    "target", ["//sso.invalid?c4n4ry", "https://u:c4n4ry@sso.invalid/", "/?c4n4ry=//", "http://["]
)
def test_only_the_host_of_a_redirect_is_shown(server, tmp_path, target):
    server.reply = lambda _: Reply(302, headers={"Location": target})
    with (
        closing(session(server, tmp_path)) as vault,
        pytest.raises(VaultUnreachable, match="redirects to") as refused,
    ):
        vault.kv.metadata(PATH, with_retries=False)
    assert "c4n4ry" not in str(refused.value)


def test_a_policy_may_allow_only_the_parameters_that_are_needed(lab):
    policy = """
        path "auth/token/create/absent" {
          capabilities = ["update"]
          allowed_parameters = { ttl = [], meta = [], display_name = [] }
        }
        path "sys/leases/renew" {
          capabilities = ["update"]
          allowed_parameters = { lease_id = [] }
        }"""
    lab.vault.policy(lab.name("narrow"), policy)
    token = lab.vault.make_token(lab.name("narrow"), no_default_policy=True)
    settings = VaultSettings(
        address=lab.vault.address, auth=TokenFile(""), custody=Custody("absent", 60)
    )
    with closing(Vault.with_token(settings, token)) as vault:
        with pytest.raises(VaultRefused, match="unknown role"):
            vault.leases.issue(ROLE, {})
        with pytest.raises(VaultRefused, match="lease not found"):
            vault.leases.renew("database/creds/app/absent")
