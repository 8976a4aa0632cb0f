"""`init --apply` and the printed script: where the token goes, and what they call written."""

import subprocess
from contextlib import closing

import pytest
from click.testing import CliRunner

from bridge.cli import cli
from bridge.cli.init import environment
from bridge.errors import BridgeError
from tests.docs.pages import tools
from tests.support.vault import VaultServer
from tests.unit.cli.init_options import NONE

_POLICY, _ROLE = "sys/policies/acl/swarm-bridge", "auth/approle/role/swarm-bridge"
_ALL = 'path "*" { capabilities = ["create", "read", "update", "sudo"] }\n'
_WRITE_ONLY = 'path "%s" { capabilities = ["create", "update"] }\n'
_HELD_WITHOUT_TTL = """\
path "%s" {
  capabilities = ["create", "read", "update"]
  control_group = {
    factor "security" {
      controlled_capabilities = ["create", "update"]
      identity {
        group_names = ["security"]
        approvals = 1
      }
    }
  }
}
"""


class Administrator:
    def __init__(self, folder, vault):
        self.folder, self.vault = folder, vault
        self.environ = {"VAULT_ADDR": vault.address, "VAULT_TOKEN": vault.token}

    def limit_to(self, rules):
        self.vault.policy("administrator", _ALL + rules)
        self.environ["VAULT_TOKEN"] = self.vault.make_token("administrator")

    def run(self, *words, answer=None):
        environ = NONE | self.environ | {"DOCKER_HOST": f"unix://{self.folder}/no-engine"}
        words = ["-c", f"{self.folder}/bridge.yaml", *words]
        return CliRunner().invoke(cli, words, env=environ, input=answer)

    def apply(self, *more):
        result = self.run("init", "--run-as", "machine", "--apply", *more)
        if isinstance(result.exception, BridgeError):  # which `main` prints
            return result.exception.exit_code, f"{result.stderr}{result.exception}"
        return result.exit_code, result.stderr

    def script(self, *more):
        self.run("init", "--run-as", "machine")
        script = self.run("policy", "--commands").stdout
        environ = self.environ | {"PATH": tools(self.folder)}
        command = ["sh", "-s", "--", *more]
        result = subprocess.run(
            command, input=script, env=environ, capture_output=True, text=True, check=False
        )
        return result.returncode, result.stdout + result.stderr


@pytest.fixture
def administrator(tmp_path):
    with closing(VaultServer(tmp_path / "vault")) as vault:
        vault.start()
        yield Administrator(tmp_path, vault)


either_way = pytest.mark.parametrize("write", [Administrator.apply, Administrator.script])


@either_way
def test_a_held_write_is_not_called_written(administrator, write):
    if not administrator.vault.has_namespaces():
        pytest.skip("HashiCorp Vault needs a licence for control groups")

    def assert_held(path):
        administrator.limit_to(_HELD_WITHOUT_TTL % path)
        code, output = write(administrator, "--force")
        assert code == 3
        assert "control group" in output
        assert f"{path}: written" not in output
        assert f"written to: {path}\n" not in output

    assert_held(_POLICY)
    assert_held(_ROLE)
    administrator.limit_to("")
    assert write(administrator, "--force")[0] == 0
    # That the role exists shows nothing about a change of it.
    administrator.vault.put(_ROLE, token_ttl="20h")
    assert_held(_ROLE)


@either_way
def test_a_token_that_may_not_read_gets_a_warning(administrator, write):
    administrator.limit_to(_WRITE_ONLY % _POLICY + _WRITE_ONLY % _ROLE)
    for _ in range(2):
        code, output = write(administrator)
        assert code == 0, output
        assert output.count("may not read it back") == 2
    assert administrator.vault.get(_ROLE)["token_policies"] == ["swarm-bridge"]
    assert "lookup-self" in administrator.vault.get(_POLICY)["policy"]


def test_an_unreadable_role_of_another_bridge_stays(administrator):
    administrator.vault.put("sys/auth/approle", type="approle")
    administrator.vault.put(_ROLE, token_policies="theirs")
    administrator.limit_to(_WRITE_ONLY % _ROLE)
    assert administrator.apply()[0] == 3
    assert administrator.vault.get(_ROLE)["token_policies"] == ["theirs"]


def test_a_named_token_goes_to_another_address_only_with_consent(administrator, monkeypatch):
    token = administrator.folder / "token"
    # Vault counts each request with this token.
    created = administrator.vault.call("POST", "auth/token/create", {"num_uses": 1000})
    token.write_text(created["auth"]["client_token"])

    def init(*more, answer=None):
        options = ("--address", "http://vault:8200", "--network", "infra", "--force")
        return administrator.run(
            "init", *options, "--apply", "--admin-token-file", str(token), *more, answer=answer
        )

    def uses_left():
        lookup = administrator.vault.call("POST", "auth/token/lookup", {"token": token.read_text()})
        return lookup["data"]["num_uses"]

    assert "add --yes" in init().stderr
    with monkeypatch.context() as patch:
        patch.setattr(environment, "on_terminal", lambda: True)
        assert init(answer="n\n").exit_code != 0
        assert uses_left() == 1000
        assert "secret_id: written" in init(answer="y\n").stderr
    assert init("--yes").exit_code == 0


_READER = f"{_POLICY}-reader"
_PASS_ON = "  vault-bridge policy --reader | vault policy write swarm-bridge-reader -\n"


def test_the_script_keeps_the_readers_policy_up_to_date(administrator):
    def reader_policy_after_script():
        code, output = administrator.script()
        assert (code, _PASS_ON in output) == (0, False), output
        return administrator.vault.get(_READER)["policy"]

    assert "shop/db" not in reader_policy_after_script()
    administrator.run("init", "--run-as", "machine", "--force", "--secret", "db=shop/db:password")
    assert reader_policy_after_script() == administrator.run("policy", "--reader").stdout
    assert "shop/db" in administrator.vault.get(_READER)["policy"]
    # A policy that is up to date needs no write, and so no other administrator.
    administrator.limit_to(f'path "{_READER}" {{ capabilities = ["read"] }}\n')
    reader_policy_after_script()


@pytest.mark.parametrize("obstacle", ["no right", "control group", "hand-written policy"])
def test_the_script_passes_on_a_readers_policy_that_it_cannot_write(administrator, obstacle):
    vault = administrator.vault
    if obstacle == "no right":
        administrator.limit_to(f'path "{_READER}" {{ capabilities = ["deny"] }}\n')
    elif obstacle == "hand-written policy":
        vault.policy("swarm-bridge-reader", _WRITE_ONLY % "secret/*")
    elif vault.has_namespaces():
        administrator.limit_to(_HELD_WITHOUT_TTL % _READER)
    else:
        pytest.skip("HashiCorp Vault needs a licence for control groups")
    code, output = administrator.script()
    assert (code, _PASS_ON in output) == (0, True), output
    assert f"written to: {_READER}" not in output
    assert vault.get(_ROLE)["token_policies"] == ["swarm-bridge"]
    if obstacle == "hand-written policy":
        assert vault.get(_READER)["policy"] == _WRITE_ONLY % "secret/*"
