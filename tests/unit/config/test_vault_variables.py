"""Each variable of `vault` and `bao` is followed, or named as ignored, by each kind of command."""

import pytest
import yaml
from click.testing import CliRunner

from bridge.cli import cli
from bridge.cli.wait.environment import open_vault_with_user_token
from bridge.config import load
from bridge.config.load import load_without_vault
from bridge.keys.vault_variables import vault_from_environment

ADDRESS, OTHER = "https://gateway.invalid/vault", "https://other.invalid"
PROXY = "http://proxy.invalid:3128"
FOLLOWED = [
    ({"NAMESPACE": "team"}, "namespace", "team"),
    ({"CACERT": "/ca.pem", "CAPATH": "/etc"}, "ca_file", "/ca.pem"),
    ({"CAPATH": "/etc"}, "ca_file", "/etc"),
    ({"CLIENT_CERT": "/c.pem", "CLIENT_KEY": "/k.pem"}, "key_file", "/k.pem"),
    ({"TLS_SERVER_NAME": "vault.test"}, "tls_server_name", "vault.test"),
    ({"PROXY_ADDR": PROXY, "HTTP_PROXY": OTHER}, "proxy", PROXY),
    ({"HTTP_PROXY": PROXY}, "proxy", PROXY),
    ({"ADDR": "", "AGENT_ADDR": OTHER}, "address", OTHER),
]
IGNORED = ["SKIP_VERIFY", "CACERT_BYTES", "CLIENT_CERT_BYTES", "CLIENT_KEY_BYTES"]
IGNORED += ["SRV_LOOKUP", "MFA"]


@pytest.fixture
def config(tmp_path):
    """Return a function that writes a configuration with the given keys below ``vault``."""

    def write(**vault):
        vault["auth"] = {"method": "token", "token_file": "/token"}
        secrets = {"db": {"kv": {"mount": "secret", "path": "db", "field": "password"}}}
        file = tmp_path / "bridge.yaml"
        docker = {"host": f"unix://{tmp_path}/none.sock"}
        file.write_text(yaml.safe_dump({"vault": vault, "docker": docker, "secrets": secrets}))
        return str(file)

    return write


@pytest.fixture
def init(tmp_path):
    """Return a function that runs `init`, and returns the settings that it wrote and its result."""

    def run(environ, *options):
        file = str(tmp_path / "first.yaml")
        words = ["-c", file, "init", *(options or ("--run-as", "machine"))]
        result = CliRunner().invoke(cli, words, env=environ)
        assert result.exit_code == 0, result.output
        return load(file, {}).settings.vault, result

    return run


def _with_prefix(prefix, variables):
    return {f"{prefix}_{name}": value for name, value in ({"ADDR": ADDRESS} | variables).items()}


@pytest.mark.parametrize("prefix", ["VAULT", "BAO"])
@pytest.mark.parametrize(("variables", "key", "value"), FOLLOWED)
def test_a_variable_is_followed(config, init, prefix, variables, key, value):
    environ = _with_prefix(prefix, variables)
    configuration, (written, result) = load(config(), environ), init(environ)
    for settings in (configuration.settings.vault, vault_from_environment(environ), written):
        assert getattr(settings, key) == value
    assert not configuration.ignored_variables
    assert "ignored" not in result.stderr


@pytest.mark.parametrize("prefix", ["VAULT", "BAO"])
def test_the_other_variables_are_named(config, init, capsys, prefix):
    environ = _with_prefix(prefix, dict.fromkeys([*IGNORED, "TOKEN"], "canary"))
    environ[f"{prefix}_HEADERS"] = '{"Access": "canary"}'
    with open_vault_with_user_token(environ):
        of_wait = capsys.readouterr().err
    of_policy = CliRunner().invoke(cli, ["-c", config(), "policy"], env=environ).stderr
    for output in (of_wait, of_policy, init(environ)[1].stderr):
        assert [name for name in IGNORED if f"${prefix}_{name} " in output] == IGNORED
        assert (f"${prefix}_HEADERS " in output) == (output is not of_wait)
        assert "canary" not in output


def test_a_variable_that_is_off_or_overridden_is_not_named(config):
    environ = {"VAULT_SKIP_VERIFY": "false", "VAULT_ADDR": OTHER, "BAO_NAMESPACE": "b"}
    assert not load(config(address=ADDRESS, namespace="own"), environ).ignored_variables


@pytest.mark.parametrize("address", [{"VAULT_ADDR": ADDRESS}, {"BAO_ADDR": ADDRESS}, {}])
def test_init_and_its_commands_use_the_namespace_of_bao(init, address):
    options = () if address else ("--address", ADDRESS)
    written, result = init({**address, "BAO_NAMESPACE": "team"}, *options)
    assert written.namespace == "team"
    assert "export VAULT_NAMESPACE=team" in result.stdout.partition("checked vault write")[0]


def test_the_namespace_of_another_server_is_named(init):
    written, result = init({"VAULT_ADDR": ADDRESS, "BAO_ADDR": OTHER, "BAO_NAMESPACE": "team"})
    assert not written.namespace
    assert "$BAO_NAMESPACE " in result.stderr


@pytest.mark.parametrize(("own", "namespace"), [({}, "team"), ({"address": ADDRESS}, "")])
def test_bao_moves_no_configuration_with_an_address_to_its_namespace(config, own, namespace):
    environ, file = {"BAO_ADDR": ADDRESS, "BAO_NAMESPACE": "team"}, config(**own)
    for read in (load, load_without_vault):
        assert read(file, environ).desired.secrets[0].source.namespace == namespace
    assert len(load(file, environ).ignored_variables) == len(own)


def test_a_stored_address_is_vaults_own_and_not_the_agents(config, init):
    environ = {"VAULT_ADDR": ADDRESS, "VAULT_AGENT_ADDR": OTHER}
    configuration, (written, result) = load(config(), environ), init(environ)
    assert configuration.settings.vault.address == written.address == ADDRESS
    for output in (result.stderr, *configuration.ignored_variables):
        assert "$VAULT_AGENT_ADDR " in output


def test_init_names_the_variable_of_a_file_that_it_cannot_see(init):
    _, result = init({"BAO_ADDR": ADDRESS, "BAO_CACERT": "/nonexistent/ca.pem"})
    assert "$BAO_CACERT " in result.stderr


def test_a_stack_takes_no_folder_of_cas(init):
    written, result = init({"VAULT_ADDR": ADDRESS, "VAULT_CAPATH": "/etc"}, "--run-as", "stack")
    assert not written.ca_file
    assert "$VAULT_CAPATH " in result.stderr


@pytest.mark.parametrize(
    ("more", "is_named"),
    [({}, True), ({"NO_PROXY": "a, .invalid"}, False), ({"VAULT_PROXY_ADDR": PROXY}, False)],
)
def test_the_systems_proxy_is_named_where_vault_would_use_it(capsys, more, is_named):
    with open_vault_with_user_token(
        {"VAULT_ADDR": ADDRESS, "VAULT_TOKEN": "t", "HTTPS_PROXY": PROXY, **more}
    ):
        assert ("$HTTPS_PROXY " in capsys.readouterr().err) == is_named
