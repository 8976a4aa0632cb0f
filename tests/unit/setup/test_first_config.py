"""The configuration that `init` writes parses as intended, and the stack uses the same names."""

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from bridge.config import Configuration, load
from bridge.model.configuration.auth.approle import AppRole
from bridge.model.configuration.auth.cert import CertLogin
from bridge.model.configuration.auth.jwt import JwtLogin
from bridge.model.configuration.auth.token_file import TokenFile
from bridge.model.configuration.desired import Format
from bridge.setup.first_config import (
    PROXY_ADDRESS,
    Answers,
    InitialSecret,
    commands_to_create_login_secrets,
    config_text,
    documented_stack_text,
    login_secret_names_by_purpose,
    stack_text,
    yaml_scalar,
)
from bridge.sidecar.publishing import PORT
from bridge.sources.database.source import DatabaseRole
from bridge.sources.kv.source import KvPath

ADDRESS = "https://vault.example.net:8200"


def _read(tmp_path: Path, **answers: Any) -> Configuration:
    file = tmp_path / "bridge.yaml"
    file.write_text(config_text(Answers(address=ADDRESS, **answers)))
    return load(str(file), {})


def test_few_answers_make_a_configuration_for_the_stack(tmp_path: Path) -> None:
    configuration = _read(tmp_path)
    vault = configuration.settings.vault
    assert vault.address == ADDRESS
    assert vault.auth == AppRole("/run/secrets/role_id", "/run/secrets/secret_id")
    assert (vault.namespace, vault.ca_file, vault.custody) == ("", "", None)
    assert configuration.settings.docker.host == PROXY_ADDRESS
    assert configuration.desired.instance == "default"
    assert configuration.desired.secrets == ()
    (warning,) = configuration.warnings
    assert "no secret is configured" in warning


def test_configuration_contains_every_answer(tmp_path: Path) -> None:
    configuration = _read(
        tmp_path,
        namespace="team-a",
        auth_mount="swarm/approle",
        ca="/here/ca.pem",
        instance="blue",
        stack=False,
        folder="/etc/vault-bridge",
        docker_host="unix:///run/docker.sock",
        mount="kv/apps",
        secrets=(
            InitialSecret("db", "shop/db", "password", ("shop_api", "shop_worker")),
            InitialSecret("conf", "shop/conf"),
        ),
        database_mount="pg",
        databases=(InitialSecret("dsn", "shop", services=("shop_api",)),),
    )
    vault = configuration.settings.vault
    assert (vault.namespace, vault.ca_file) == ("team-a", "/here/ca.pem")
    files = "/etc/vault-bridge/role_id", "/etc/vault-bridge/secret_id"
    assert vault.auth == AppRole(*files, "swarm/approle")
    assert vault.custody
    assert configuration.settings.docker.host == "unix:///run/docker.sock"
    desired = configuration.desired
    assert desired.instance == "blue"
    db, conf, dsn = desired.secrets
    assert db.source == KvPath("team-a", "kv/apps", "shop/db")
    assert db.content.format == Format.RAW
    assert [mapping.service for mapping in db.services] == ["shop_api", "shop_worker"]
    assert (conf.content.format, conf.services) == (Format.JSON, ())
    assert dsn.source == DatabaseRole("team-a", "pg", "shop")


@pytest.mark.parametrize(
    ("method", "auth"),
    [
        ("token", TokenFile("/run/secrets/token")),
        ("jwt", JwtLogin("bridge", "/run/secrets/jwt")),
        ("cert", CertLogin("bridge", "/run/secrets/cert", "/run/secrets/key")),
    ],
)
def test_each_method_of_login_has_its_files(tmp_path: Path, method: str, auth: object) -> None:
    configuration = _read(tmp_path, method=method, role="bridge")
    assert configuration.settings.vault.auth == auth


@given(st.text(min_size=1))
def test_any_text_is_read_as_it_was_given(text: str) -> None:
    assert yaml.safe_load(f"{{a: {yaml_scalar(text)}, b: 1}}") == {"a": text, "b": 1}
    assert yaml.safe_load(f"a: {yaml_scalar(text)}   # why\n") == {"a": text}


@pytest.mark.parametrize("text", ["https://vault:8200", "shop/db", "./bridge.yaml", "db_password"])
def test_plain_text_is_not_quoted(text: str) -> None:
    assert yaml_scalar(text) == text


@pytest.mark.parametrize(
    ("text", "secret"),
    [
        ("db=shop/db", InitialSecret("db", "shop/db")),
        ("db=shop/db:pass", InitialSecret("db", "shop/db", "pass")),
        ("db=shop/db:pass@api", InitialSecret("db", "shop/db", "pass", ("api",))),
        (" db = shop/db @ api, worker,", InitialSecret("db", "shop/db", "", ("api", "worker"))),
    ],
)
def test_a_secret_is_read_from_one_word(text: str, secret: InitialSecret) -> None:
    assert InitialSecret.read(text) == secret


@pytest.mark.parametrize("text", ["", "db", "=shop/db", "db=", "db=:field"])
def test_malformed_secret_is_refused_with_the_expected_form(text: str) -> None:
    with pytest.raises(ValueError, match="NAME=PLACE"):
        InitialSecret.read(text)


# --- the stack ------------------------------------------------------------------------------------

BASE = Answers(address=ADDRESS, ca="/here/ca.pem")


def _targets(text: str) -> dict[str, str]:
    document = yaml.safe_load(text)
    names = {key: entry.get("name", key) for key, entry in document["secrets"].items()}
    secrets = document["services"]["bridge"]["secrets"]
    assert len(secrets) == len(names)
    return {secret["target"]: names[secret["source"]] for secret in secrets}


def test_the_usual_answers_are_the_documented_stack() -> None:
    assert stack_text(BASE) == documented_stack_text()


def test_a_stack_asks_for_haproxy_only_to_publish() -> None:
    assert "haproxy" not in stack_text(BASE).lower()
    services = yaml.safe_load(stack_text(BASE, port=8443))["services"]
    assert services["status"]["ports"] == [{"published": 8443, "target": PORT, "mode": "host"}]


def test_the_stack_has_the_secrets_that_the_configuration_reads(tmp_path: Path) -> None:
    for method, files in (("approle", 2), ("token", 1), ("jwt", 1), ("cert", 2)):
        answers = replace(BASE, method=method)
        targets = _targets(stack_text(answers, "blue_"))
        assert len(targets) == files + 1
        assert sorted(targets.values()) == sorted(
            login_secret_names_by_purpose(answers, "blue_").values()
        )
        text = config_text(answers)
        assert all(f"/run/secrets/{target}" in text for target in targets)
        commands = "\n".join(commands_to_create_login_secrets(answers, "blue_"))
        assert all(f"docker secret create {name} " in commands for name in targets.values())


def test_the_login_is_read_from_the_role_of_the_instance() -> None:
    for answers, name in (
        (BASE, "swarm-bridge"),
        (replace(BASE, instance="blue"), "swarm-bridge-blue"),
        (replace(BASE, instance="blue", policy="shop"), "shop"),
    ):
        role_id, secret_id, _ = commands_to_create_login_secrets(answers)
        assert f"auth/approle/role/{name}/role-id " in role_id
        assert f"auth/approle/role/{name}/secret-id " in secret_id


def test_without_a_private_ca_there_is_no_secret_for_it() -> None:
    assert set(_targets(stack_text(replace(BASE, ca="")))) == {"role_id", "secret_id"}


def test_the_configs_of_two_instances_have_names_of_their_own() -> None:
    one, other = (
        yaml.safe_load(stack_text(replace(BASE, instance=instance), config="my.yaml"))["configs"]
        for instance in ("default", "blue")
    )
    assert one["bridge"]["file"] == other["bridge"]["file"] == "./my.yaml"
    assert not {entry["name"] for entry in one.values()} & {
        entry["name"] for entry in other.values()
    }
