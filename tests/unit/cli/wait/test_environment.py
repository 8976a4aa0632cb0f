"""`wait` finds its server and token as `vault` and `bao` do, and keeps their tokens apart."""

import click
import pytest

from bridge.cli.wait.environment import find_token, open_vault_with_user_token
from bridge.errors import ConfigError, LoginRefused
from tests.support.answers import Reply, answers

TOKEN = Reply(200, {"data": {"ttl": 0}})


@pytest.fixture
def sent(tmp_path):
    """Return a function that reports which server gets which token and namespace."""
    (tmp_path / ".vault-token").write_text("home")
    (tmp_path / "file").write_text("file\n")
    (tmp_path / "config").write_text(f'token_helper = "{tmp_path}/helper"')
    (tmp_path / "helper").write_text('#!/bin/sh\nprintf "helper%s" "${BAO_ADDR:+-told}"')
    (tmp_path / "helper").chmod(0o700)
    with answers() as a, answers() as b:
        a.reply = b.reply = lambda _: TOKEN
        placeholders = {"A": a.address, "B": b.address, "FILE": str(tmp_path / "file")}

        def send(variables: str) -> str:
            pairs = (assignment.split("=") for assignment in variables.split())
            environ = {name: placeholders.get(text, text) for name, text in pairs}
            with open_vault_with_user_token({"HOME": str(tmp_path), **environ}) as vault:
                vault.session.token()
            assert len(a.requests + b.requests) == 1
            headers = (a.requests + b.requests)[0].headers
            header_values = [headers.get("X-Vault-Token"), headers.get("X-Vault-Namespace")]
            return " ".join(["A" if a.requests else "B", *filter(None, header_values)])

        yield send


@pytest.mark.parametrize(
    ("variables", "expected"),
    [
        ("VAULT_AGENT_ADDR=A", "A home"),
        ("BAO_AGENT_ADDR=A BAO_TOKEN=b", "A b"),
        ("VAULT_ADDR=A VAULT_AGENT_ADDR=B", "B home"),
        ("BAO_ADDR=A BAO_AGENT_ADDR=B", "B home"),
        ("VAULT_ADDR=A VAULT_PROXY_ADDR=B", "B home"),
        ("BAO_ADDR=A BAO_TOKEN_PATH=FILE", "A file"),
        ("BAO_ADDR=A VAULT_TOKEN_PATH=FILE", "A file"),
        ("BAO_ADDR=A BAO_TOKEN_PATH=FILE BAO_TOKEN=b", "A b"),
        ("BAO_ADDR=A BAO_TOKEN_PATH=/nonexistent", "A"),
        ("VAULT_ADDR=A VAULT_TOKEN_PATH=FILE", "A home"),
        ("VAULT_ADDR=A VAULT_TOKEN_PATH=FILE HOME=/nonexistent", "A file"),
        ("BAO_ADDR=A VAULT_TOKEN=v", "A v"),
        ("BAO_ADDR=A VAULT_TOKEN=v BAO_TOKEN=", "A home"),
        ("VAULT_ADDR=A VAULT_CONFIG_PATH=~/config", "A helper"),
        ("BAO_AGENT_ADDR=A BAO_CONFIG_PATH=~/config BAO_TOKEN_PATH=FILE", "A helper-told"),
        ("BAO_ADDR=A BAO_NAMESPACE=b VAULT_NAMESPACE=v", "A home b"),
        ("VAULT_AGENT_ADDR=A BAO_NAMESPACE=b VAULT_NAMESPACE=v", "A home v"),
        ("VAULT_ADDR=A BAO_NAMESPACE=b", "A home b"),
        ("VAULT_ADDR=A BAO_ADDR=A BAO_NAMESPACE=b", "A home b"),
        ("VAULT_ADDR=A BAO_ADDR=B BAO_NAMESPACE=b", "A home"),
    ],
)
def test_server_and_token_are_found_as_by_vault_and_bao(sent, variables, expected):
    assert sent(variables) == expected


@pytest.mark.parametrize(
    ("variables", "expected"),
    [
        ("VAULT_ADDR=A VAULT_TOKEN=v BAO_ADDR=B BAO_TOKEN=b", "A v"),
        ("VAULT_ADDR=A VAULT_TOKEN=v BAO_AGENT_ADDR=B", "A v"),
        ("VAULT_ADDR=A BAO_TOKEN_PATH=FILE", "A home"),
        ("VAULT_AGENT_ADDR=A BAO_TOKEN=b", "A home"),
        ("VAULT_AGENT_ADDR=A VAULT_TOKEN=v BAO_ADDR=B", "A v"),
        ("VAULT_AGENT_ADDR=A BAO_ADDR=B BAO_TOKEN=b", "B b"),
    ],
)
def test_no_token_goes_to_the_other_products_server(sent, variables, expected):
    assert sent(variables) == expected


def test_damaged_token_is_not_replaced_by_an_agents(sent, tmp_path):
    (tmp_path / ".vault-token").write_text("two words")
    with pytest.raises(LoginRefused, match="no token in"):
        sent("VAULT_AGENT_ADDR=A")


@pytest.mark.parametrize("user", ["ops", ""])
def test_a_missing_address_or_token_is_blamed_on_sudo(tmp_path, user):
    environ = {"HOME": str(tmp_path), "SUDO_USER": user}
    with pytest.raises(click.UsageError) as no_address, open_vault_with_user_token(environ):
        pass
    with pytest.raises(LoginRefused) as no_token:
        find_token(environ)
    for error in (no_address, no_token):
        assert ("sudo -E" in str(error.value)) == bool(user)


@pytest.mark.parametrize(
    ("address", "variable", "is_sent"),
    [
        ("VAULT_ADDR", "VAULT_HEADERS", True),
        ("BAO_ADDR", "BAO_HEADERS", True),
        ("BAO_ADDR", "VAULT_HEADERS", True),
        ("VAULT_ADDR", "BAO_HEADERS", False),
    ],
)
def test_headers_for_an_access_proxy_go_where_a_token_would(capsys, address, variable, is_sent):
    with answers() as proxy:
        proxy.reply = lambda _: TOKEN
        environ = {address: proxy.address, "VAULT_TOKEN": "t", variable: '{"Access-Key": "k "}'}
        with open_vault_with_user_token(environ) as vault:
            vault.session.token()
        assert proxy.requests[0].headers.get("Access-Key") == ("k" if is_sent else None)
    assert (f"${variable} is ignored" in capsys.readouterr().err) != is_sent


@pytest.mark.parametrize(
    "text",
    [
        *("Access: canary", '["canary"]', '{"canary": 1}', '{"a b": "canary"}'),
        *('{"A": "canary\\nB: c"}', '{"A": "canary\u20ac"}', '{"x-vault-token": "canary"}'),
    ],
)
def test_unusable_headers_are_refused_and_not_quoted(text):
    environ = {"VAULT_ADDR": "http://127.0.0.1:1", "VAULT_TOKEN": "t", "VAULT_HEADERS": text}
    with pytest.raises(ConfigError) as refusal, open_vault_with_user_token(environ):
        pass
    assert "$VAULT_HEADERS" in str(refusal.value)
    assert "canary" not in str(refusal.value)
