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
