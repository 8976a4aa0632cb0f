"""`vault-bridge init`, as far as it needs no server."""

import json
from pathlib import Path

import pytest
import yaml
from click.testing import CliRunner, Result

from bridge.cli import cli
from bridge.cli.init import questions
from bridge.config import load
from bridge.errors import ConfigError
from bridge.setup.first_config import documented_stack_text
from bridge.sources.kv.source import KvPath
from tests.unit.cli.init_options import ADDRESS, NONE


@pytest.fixture
def config(tmp_path: Path) -> Path:
    return tmp_path / "conf" / "bridge.yaml"


def _init(config: Path, *arguments: str, typed: str = "", **environ: str) -> Result:
    words = ["-c", str(config), "init", *arguments]
    if "--existing" in arguments:  # it asks the swarm for the login
        environ["DOCKER_HOST"] = f"unix://{config.parent}/no-engine"
    return CliRunner().invoke(cli, words, input=typed, env={**NONE, **environ})


def test_writes_a_valid_configuration_and_prints_the_rest(config: Path) -> None:
    result = _init(config, "--address", ADDRESS, "--secret", "db=shop/db:password@shop_api")
    assert result.exit_code == 0, result.output
    assert load(str(config), {}).desired.secrets[0].name == "db"
    assert 'path "secret/data/shop/db"' in result.stdout
    assert f"vault-bridge -c {config} policy | vault policy write swarm-bridge -" in result.stdout
    assert "token_no_default_policy=true token_type=service" in result.stdout
    assert "docker secret create vault_secret_id -" in result.stdout
    assert result.stdout.endswith("vault-bridge deploy\n")


def test_existing_file_is_overwritten_only_with_force(config: Path) -> None:
    assert _init(config, "--address", ADDRESS).exit_code == 0
    before = config.read_text()
    assert _init(config, "--address", ADDRESS).exit_code == 0  # it is the same
    other = ("--address", "https://other:8200")
    config.with_suffix(".yml").unlink()
    refused = _init(config, *other)
    assert refused.exit_code == 2
    assert "--force" in refused.output
    assert config.read_text() == before
    assert not config.with_suffix(".yml").exists()
    assert _init(config, *other, "--force").exit_code == 0
    assert "https://other:8200" in config.read_text()


def test_dangling_symlink_is_not_followed(config: Path, tmp_path: Path) -> None:
    config.parent.mkdir()
    config.symlink_to(tmp_path / "elsewhere")
    assert _init(config, "--address", ADDRESS).exit_code == 2
    assert not (tmp_path / "elsewhere").exists()


def test_invalid_answer_is_named_and_nothing_is_written(config: Path) -> None:
    result = _init(config, "--address", "vault", "--secret", "db=shop//db")
    assert isinstance(result.exception, ConfigError)
    assert {problem.key for problem in result.exception.problems} == {
        "vault.address",
        "secrets.db.kv.path",
    }
    assert not config.exists()


@pytest.mark.parametrize("options", [(), ("--guard",), ("--write-stack",)])
def test_every_stack_has_the_guard(config: Path, options: tuple[str, ...]) -> None:
    result = _init(config, "--address", ADDRESS, "--ca", "/ca.pem", *options)
    assert result.exit_code == 0, result.output
    names = sorted(file.name for file in config.parent.iterdir())
    assert names == ["bridge.yaml", "bridge.yml", "vault-bridge"]
    assert config.with_name("bridge.yml").read_text() == documented_stack_text()
    assert _stack_of(config)["services"]["proxy"]["command"][0] == "guard"
    assert "image:" not in result.stdout


def test_environment_variables_replace_options(config: Path) -> None:
    environ = {"VAULT_ADDR": ADDRESS, "VAULT_NAMESPACE": "team", "VAULT_CACERT": "/ca.pem"}
    result = _init(config, "--run-as", "machine", "--json", **environ)
    assert json.loads(result.stdout)["written"] == [str(config)]
    vault = load(str(config), {}).settings.vault
    assert (vault.address, vault.namespace, vault.ca_file) == (ADDRESS, "team", "/ca.pem")


def test_no_prompt_without_a_terminal(config: Path) -> None:
    result = _init(config, typed=f"{ADDRESS}\n")
    assert result.exit_code == 2
    assert "--address is needed" in result.output


def test_missing_answers_are_prompted_on_a_terminal(
    config: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(questions, "on_terminal", lambda: True)
    typed = [ADDRESS, "token", "kv", "wrong", "db=shop/db:password@api", ""]
    result = _init(config, typed="\n".join(typed) + "\n")
    assert result.exit_code == 0, result.output
    configuration = load(str(config), {})
    (secret,) = configuration.desired.secrets
    assert secret.name == "db"
    assert secret.source == KvPath("", "kv", "shop/db")
    assert configuration.settings.vault.address == ADDRESS
    assert "NAME=PLACE is needed" in result.stderr
    assert "Address of Vault" not in result.stdout  # stdout may be redirected to a file


def test_a_terminal_gets_the_stack_too(config: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(questions, "on_terminal", lambda: True)
    result = _init(config, typed=f"{ADDRESS}\n\n\n\n")
    assert result.exit_code == 0, result.output
    assert _stack_of(config)["services"]["proxy"]["command"][0] == "guard"


# --- an existing configuration --------------------------------------------------------------------

WRITTEN = """\
# written by hand
vault:
  address: https://vault.example.net:8200
  ca_file: /run/secrets/vault_ca
  auth:
    method: approle
    role_id_file: /run/secrets/role_id
    secret_id_file: /run/secrets/secret_id
docker: {host: "unix:///run/engine/engine.sock"}
secrets:
  db: {kv: {mount: secret, path: shop/db, field: password}}
"""


@pytest.fixture
def written(config: Path) -> Path:
    config.parent.mkdir()
    config.write_text(WRITTEN)
    return config


def test_an_existing_configuration_stays_and_the_rest_is_added(written: Path) -> None:
    result = _init(written, "--existing")
    assert result.exit_code == 0, result.output
    assert written.read_text() == WRITTEN
    assert 'path "secret/data/shop/db"' in result.stdout
    assert "docker secret create vault_ca FILE" in result.stdout
    names = sorted(file.name for file in written.parent.iterdir())
    assert names == ["bridge.yaml", "bridge.yml", "vault-bridge"]
    assert "{source: vault_ca, target: vault_ca" in written.with_suffix(".yml").read_text()


def test_an_existing_stack_stays_too_unless_it_is_forced(written: Path) -> None:
    stack = written.with_suffix(".yml")
    stack.write_text("# mine\n")
    result = _init(written, "--existing", "--write-stack")
    assert result.exit_code == 0, result.output
    assert f"{stack}: already exists, and was left unchanged" in result.stderr
    assert written.with_name("vault-bridge").exists()
    assert "image: ${BRIDGE_IMAGE" in _init(written, "--existing", "--force").stdout
    assert stack.read_text() == "# mine\n"
    assert _init(written, "--existing", "--write-stack", "--force").exit_code == 0
    assert "services:" in stack.read_text()
    assert written.read_text() == WRITTEN


@pytest.mark.parametrize(
    ("arguments", "words"),
    [
        (["--secret", "a=b"], "--secret is not taken with --existing"),
        (["--address", ADDRESS], "--address is not taken with --existing"),
        (["--apply", "--admin-token-env", "T"], "--ca is needed"),
    ],
)
def test_existing_refuses_conflicting_or_missing_options(
    written: Path, arguments: list[str], words: str
) -> None:
    result = _init(written, "--existing", *arguments, T="x", VAULT_ADDR="https://other:8200")
    assert result.exit_code == 2
    assert words in result.output


def test_machine_configuration_is_refused_only_for_the_stack(written: Path) -> None:
    elsewhere = WRITTEN.replace("/run/secrets/", "/etc/vault-bridge/")
    written.write_text(elsewhere)
    refused = _init(written, "--existing", "--run-as", "stack")
    assert refused.exit_code == 2
    assert "vault.auth.role_id_file is /etc/vault-bridge/role_id" in refused.output
    written.write_text(elsewhere.replace("/run/engine/engine.sock", "/var/run/docker.sock"))
    taken = _init(written, "--existing")
    assert taken.exit_code == 0, taken.output
    assert "docker secret create" not in taken.output


# --- the names of its own Docker configs ---------------------------------------------------------


def _own(config: Path, *more: str) -> Result:
    return CliRunner().invoke(cli, ["-c", str(config), "render", "--own", *more], env=NONE)


def test_own_config_names_change_only_with_the_content(written: Path) -> None:
    first = _own(written)
    assert first.exit_code == 0, first.output
    names = yaml.safe_load(first.stdout)
    assert names["version"] == yaml.safe_load(documented_stack_text())["version"]
    assert yaml.safe_load(_own(written).stdout) == names
    written.write_text(f"{WRITTEN}# a change\n")
    changed = yaml.safe_load(_own(written).stdout)["configs"]
    assert changed["bridge"]["name"] != names["configs"]["bridge"]["name"]
    assert changed["bridge"]["file"] == f"./{written.name}"
    assert changed.keys() == yaml.safe_load(documented_stack_text())["configs"].keys()


def test_render_own_refuses_env_and_an_invalid_configuration(written: Path) -> None:
    assert _own(written, "--env").exit_code == 2
    written.write_text("nonsense: 1\n")
    assert isinstance(_own(written).exception, ConfigError)


def _aliases(config: Path) -> dict[str, list[str]]:
    secrets = load(str(config), {}).desired.secrets
    return {secret.name: [name for _, name in secret.aliases] for secret in secrets}


def test_each_secret_gets_an_alias_unless_it_is_named_like_a_version(config: Path) -> None:
    secrets = ("--secret", "db=shop/db@api", "--secret", "api_v2=shop/api", "--database", "dsn=app")
    result = _init(config, "--address", ADDRESS, *secrets)
    assert _aliases(config) == {"db": ["db"], "api_v2": [], "dsn": ["dsn"]}
    assert "`vault-bridge adopt`" in result.stdout


@pytest.mark.parametrize(
    ("options", "service"),
    [
        ((), "bridge_bridge"),
        (("--instance", "blue"), "bridge-blue_bridge"),
        (("--write-stack", "--stack-name", "ops"), "ops_bridge"),
    ],
)
def test_the_own_credential_gets_no_alias(
    config: Path, options: tuple[str, ...], service: str
) -> None:
    own = f"login=ops/bridge:secret_id@{service}"
    result = _init(config, "--address", ADDRESS, "--secret", own, *options)
    assert _aliases(config) == {"login": []}
    assert "adopt" not in result.stdout


def test_the_own_credential_is_known_by_its_name_in_a_stack_of_any_name(config: Path) -> None:
    own = "own_secret_id=ops/bridge:secret_id@other_bridge"
    _init(config, "--address", ADDRESS, "--docker-prefix", "own_", "--secret", own)
    assert _aliases(config) == {"own_secret_id": []}


def _stack_of(config: Path) -> dict:
    return yaml.safe_load(config.with_suffix(".yml").read_text())


def test_the_guard_has_the_bridges_image_and_configuration_and_no_secret(config: Path) -> None:
    result = _init(config, "--address", ADDRESS, "--guard")
    assert result.exit_code == 0, result.output
    stack = _stack_of(config)
    bridge, guard = stack["services"]["bridge"], stack["services"]["proxy"]
    assert (guard["image"], guard["configs"]) == (bridge["image"], bridge["configs"])
    assert (guard["command"][0], guard["networks"], guard.get("secrets")) == (
        "guard",
        ["nowhere"],
        None,
    )
    assert list(stack["configs"]) == ["bridge"]
