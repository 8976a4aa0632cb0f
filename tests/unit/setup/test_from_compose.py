"""Conversion of a Compose file's secrets into configuration entries."""

from pathlib import Path

import pytest
import yaml
from click.testing import CliRunner

from bridge.cli import cli
from bridge.config import load
from bridge.errors import ConfigError
from bridge.model.configuration.desired import FileFields

COMPOSE = """\
services:
  api:
    secrets:
      - db
      - {source: key, target: /etc/key.pem, uid: "1000", mode: 0440}
  worker: {secrets: [{source: db, target: pw}, local, plain]}
secrets:
  db: {external: true, name: "shop_db_v${DB_VERSION:?run the bridge first}"}
  key: {external: {name: tls-key.7}}
  plain: {external: true}
  local: {file: ./local}
"""


def test_converted_output_can_be_included(tmp_path: Path) -> None:
    compose, main = tmp_path / "stack.yml", tmp_path / "bridge.yaml"
    compose.write_text(COMPOSE)
    result = CliRunner().invoke(cli, ["config", "convert", str(compose), "--stack", "shop"])
    assert result.exit_code == 0, result.output
    assert "not external: local" in result.stderr
    (tmp_path / "shop.yaml").write_text(result.stdout)
    main.write_text(
        "include: [shop.yaml]\n"
        "vault: {address: 'https://v', auth: {method: token, token_file: t}}\n"
    )
    secrets = load(str(main), {}).desired.secrets
    assert {secret.name: str(secret.source) for secret in secrets} == {
        "shop_db": "secret/shop/db",
        "tls-key": "secret/shop/tls-key",
        "plain": "secret/shop/plain",
    }
    files = {(s.name, m.service): m.files for s in secrets for m in s.services}
    assert files == {
        ("shop_db", "shop_api"): (FileFields(target="db"),),
        ("shop_db", "shop_worker"): (FileFields(target="pw"),),
        ("tls-key", "shop_api"): (FileFields(target="/etc/key.pem", uid="1000", mode=0o440),),
        ("plain", "shop_worker"): (FileFields(target="plain"),),
    }


@pytest.fixture
def convert(tmp_path):
    def run(*texts, **environ):
        files = [tmp_path / f"{number}.yml" for number in range(len(texts))]
        for file, text in zip(files, texts, strict=True):
            file.write_text(text, encoding="utf-16", newline="\r\n")
        arguments = ["config", "convert", *map(str, files), "--stack", "shop"]
        result = CliRunner().invoke(cli, arguments, env=environ, catch_exceptions=False)
        return yaml.safe_load(result.stdout)["secrets"], result.stderr

    return run


def named(*names):
    secrets = {f"k{number}": {"external": True, "name": name} for number, name in enumerate(names)}
    return yaml.dump({"services": {"api": {"secrets": list(secrets)}}, "secrets": secrets})


def using(references):
    return f"services: {{api: {{secrets: [{references}]}}}}\nsecrets: {{pw: {{external: true}}}}"


@pytest.mark.parametrize(
    "names",
    [
        ("shard_key_1", "shard_key_2"),
        ("sign-2024", "sign-2025"),
        ("key_v1", "KEY_v2", "key"),
        ("a_1", "a_2", "a_1_v3"),
        ("x" * 55 + "a", "x" * 55 + "b"),
        ("shop_db.1", "db"),
    ],
)
def test_two_docker_secrets_share_neither_an_entry_nor_a_path(convert, names):
    entries, stderr = convert(named(*names))
    assert len({entry["kv"]["path"] for entry in entries.values()}) == len(names)
    assert [entry.get("adopt_names", [name])[0] for name, entry in entries.items()] == list(names)
    assert names[0] in stderr


@pytest.mark.parametrize(
    ("written", "name"),
    [("${SITE}_pw_v1", "eu_pw"), ("${PW_NAME:-pw_v3}", "pw"), ("pw_${PW_VERSION}", "pw")],
)
def test_variables_in_a_name_are_resolved(convert, written, name):
    entries, _ = convert(named(written), SITE="eu")
    assert entries[name]["stack_keys"] == {"shop": ["k0"]}


def test_numeric_fields_and_two_targets_are_converted(convert):
    entries, stderr = convert(
        using("{source: pw, uid: 1000, mode: 400}, {source: pw, target: 1, gid: www}")
    )
    files = [{"target": "pw", "uid": "1000", "mode": "0620"}, {"target": "1"}]
    assert entries["pw"]["services"] == {"shop_api": files}
    assert "reads 400 as a decimal" in stderr
    assert "`gid: www` is left out" in stderr


def test_an_environment_that_lists_no_variables_is_left_out(convert):
    entries, stderr = convert(using("pw"), "services: {api: {environment: 5}}")
    assert "pw" in entries
    assert "services.api.environment: left out" in stderr


def test_second_file_is_merged_and_dropped_entries_are_noted(convert):
    second = "services: {api: {extends: base}}\nsecrets: {late: {external: true}}"
    entries, stderr = convert(using("pw, {source: pw, target: b}, late"), second)
    assert list(entries) == ["pw", "late"]
    assert "0.yml:1: services.api.secrets[0]: left out" in stderr
    assert "1.yml:1: services.api.extends: left out" in stderr


@pytest.mark.parametrize(
    ("text", "said"),
    [
        (named("${SITE}_pw_v1"), r"secrets.k0: no value for \$SITE"),
        (named("pw_${SERVER}"), r"no value for \$SERVER"),
        (named("${X:-${Y}_c}"), r"no variable inside the default of \$X"),
        (named("pw_${A"), "cannot read this"),
        (named("p w"), "cannot be the name"),
        (using("other"), "'other' is not declared"),
        (using("pw, pw"), "would be invalid.*given twice"),
        (using("{source: pw, taget: a}"), "unknown key"),
        ("services: {api: {secrets\u200b: [pw]}}", "ZERO WIDTH SPACE"),
        ("services: {api: {secrets: pw}}", "a list is needed"),
        ("", "no `services`"),
        ("include: [base.yml]", "include: .*`docker compose config"),
        (f"include: [base.yml]\n{using('other')}", "include: .*`docker compose config"),
        (
            "services: {api: {extends: {file: base.yml, service: app}, secrets: [pw]}}",
            "api.extends: .*`docker compose config",
        ),
    ],
)
def test_invalid_stack_file_is_refused(convert, text, said):
    with pytest.raises(ConfigError, match=said):
        convert(text)


@pytest.mark.parametrize(
    ("names", "aliases"),
    [
        (["tls-key"], [True]),
        (["shard_1", "shard_2"], [True, True]),
        (["x" * 55], ["x" * 55]),
    ],
)
def test_a_fixed_name_becomes_the_alias_and_needs_no_edit(convert, names, aliases):
    entries, stderr = convert(named(*names))
    assert [entry["alias"] for entry in entries.values()] == aliases
    assert "`vault-bridge adopt`" in stderr
    assert "external: true" not in stderr


@pytest.mark.parametrize(
    ("name", "alias", "edited"),
    [
        ("pw_v3", True, "pw"),
        ("pw_v${VERSION}", True, "pw"),
        ("tls-key.7", True, "tls-key"),
        ("x" * 55 + "_v3", "x" * 55, "x" * 55),
    ],
)
def test_a_name_with_a_version_gets_an_alias_without_it_and_an_edit(convert, name, alias, edited):
    entries, stderr = convert(named(name))
    assert [entry["alias"] for entry in entries.values()] == [alias]
    assert yaml.safe_load(stderr.splitlines()[-1]) == {"k0": {"external": True, "name": edited}}


def test_no_alias_has_the_name_of_a_version(convert):
    entries, stderr = convert(named("db", "db_v2"))
    assert entries["db"]["alias"] is True
    assert "alias" not in entries["db_v2"]
    assert "db_v2 gets no alias" in stderr


def test_the_advice_for_a_secret_from_a_file_converts_to_its_alias(convert):
    stack = {"services": {"api": {"secrets": ["pw"]}}, "secrets": {"pw": {"file": "./pw"}}}
    entries, stderr = convert(yaml.dump(stack))
    assert not entries
    stack["secrets"] = yaml.safe_load(stderr.splitlines()[-1])
    entries, _ = convert(yaml.dump(stack))
    assert entries["shop_pw"]["alias"] is True


def test_no_services_leaves_out_only_the_lists_and_the_line_about_them():
    command = ["config", "convert", "-", "--stack", "shop"]
    listed = CliRunner().invoke(cli, command, input=COMPOSE)
    unlisted = CliRunner().invoke(cli, [*command, "--no-services"], input=COMPOSE)
    entries = yaml.safe_load(listed.stdout)
    for entry in entries["secrets"].values():
        del entry["services"]
    assert yaml.safe_load(unlisted.stdout) == entries
    (line,) = set(listed.stderr.splitlines()) - set(unlisted.stderr.splitlines())
    assert "--no-services" in line
