"""Which variables ``config convert`` takes, their entries, and the script that exports them."""

import shutil
import subprocess
from dataclasses import replace
from urllib.parse import parse_qs, unquote, urlsplit

import pytest
import yaml
from click.testing import CliRunner

from bridge.cli import cli
from bridge.decide.services.restart_harm import LOSES_DATABASE, STARTS_FIRST, STOPS_SLOWLY
from bridge.model.configuration.desired import Content, Format
from bridge.model.content.payload import render
from bridge.operate.variables import KnownValue, KnownValues
from bridge.setup.credential_variables import Variable
from bridge.setup.stack_edit import EXPORT_SCRIPT, ServiceToEdit, describe_edits


@pytest.mark.parametrize(
    ("setting", "is_credential"),
    [
        ("PGPASSWORD=x1", True),
        ("RABBITMQ_DEFAULT_PASS=guest", True),
        ("SECRET_KEY_BASE=abc", True),
        ("spring.datasource.password=abc", True),
        ("Jwt__SigningKey=abc", True),
        ("CACHE=redis://:abc@redis:6379/0", True),
        ("DB=Host=db;Password=abc;Port=5432", True),
        ("DSN=shop:abc@tcp(db:3306)/shop", True),
        ("DB_PASSWORD_FILE=/run/secrets/db", False),
        ("TLS_KEY=/etc/tls/site.key", False),
        ("TOKEN_TTL=3600", False),
        ("ALLOW_EMPTY_PASSWORD=yes", False),
        ("STRIPE_PUBLISHABLE_KEY=pk_abc", False),
        ("PROFILE=http://host:8080/@shop", False),
        ("MONKEY=abc", False),
    ],
)
def test_the_guess(setting, is_credential):
    name, _, value = setting.partition("=")
    assert Variable("web", name, value).seems_credential is is_credential


def convert(services, *options, code=0):
    arguments = ["config", "convert", "-", "--stack", "shop", *options]
    result = CliRunner().invoke(cli, arguments, input=yaml.safe_dump({"services": services}))
    assert result.exit_code == code, result.output
    assert "canary" not in result.output
    return yaml.safe_load(result.stdout)["secrets"] if code == 0 else None, result.stderr


def test_vault_gets_each_value_once():
    url = "postgresql://shop:canary%2F1@db/shop"
    entries, notes = convert(
        {
            "db": {"environment": ["POSTGRES_PASSWORD=canary/1", "POSTGRES_USER=shop"]},
            "web": {"environment": {"DATABASE_URL": url, "API_KEY": "canary-long-key"}},
            "worker": {"environment": {"DB": url, "PAY": "canary-long-key", "API_KEY": "canary3"}},
        }
    )
    assert {name: entry["kv"]["path"] for name, entry in entries.items()} == {
        "shop_postgres_password": "shop/postgres_password",
        "shop_database_url": "shop/postgres_password",
        "shop_api_key": "shop/api_key",
        "shop_worker_api_key": "shop/worker_api_key",
    }
    template = "postgresql://shop:{{ password | trim | urlencode }}@db/shop"
    assert entries["shop_database_url"]["template"] == template
    users = {"shop_web": ["API_KEY"], "shop_worker": ["PAY"]}
    assert entries["shop_api_key"]["adopt_variables"] == users
    assert "one):\n  shop_db: POSTGRES_USER\n" in notes


def convert_beside(password, value):
    """Return the entry of a value that has another variable's password, and the notes."""
    entries, notes = convert({"web": {"environment": {"OTHER": value, "PASSWORD": password}}})
    return entries["shop_other"], notes


@pytest.mark.parametrize(
    "value",
    [
        "https://u:canary-1@host/?token=canary2",
        "https://canary0123456789abcdef:canary-1@host",
        "https://u:canary-1@host/canary2",
        "redis://u:canary-1@host/0?auth=canary2",
        "redis://u:canary-1@host/0#canary2",
        "-Ddb.password=canary-1 -Dsmtp.login=canary2",
        '{"db":"postgres://u:canary-1@db/x","smtp":"canary2"}',
        "Server=db;Password=canary-1;Pin=canary2",
        "--auth canary-1",
        "user:canary%2D1",
    ],
)
def test_a_value_with_unknown_parts_is_stored_whole(value):
    entry, notes = convert_beside("canary-1", value)
    assert (entry["kv"]["path"], entry.get("template")) == ("shop/other", None)
    assert "shop_other has a password that is stored elsewhere too" in notes


def rendered(entry, password):
    content = Content(format=Format.TEMPLATE, template=entry["template"])
    return render({"password": password}, content).reveal().decode()


@pytest.mark.parametrize(
    ("password", "url"),
    [
        ("canary!1", "postgres://u:canary!1@db/x?sslmode=require"),
        ("canary+1=", "redis://:canary+1=@db:6379/0"),
        ("canary!@", "amqp://u:canary!%40@db"),
        ("canary@", "jdbc:postgresql://db/x?user=u&password=canary%40&ssl=true"),
    ],
)
def test_a_url_keeps_its_bytes_and_takes_any_later_password(password, url):
    entry, _ = convert_beside(password, url)
    assert rendered(entry, password) == url
    later = "a/b#c@d?e&f+g%41 !"
    parts = urlsplit(rendered(entry, later).removeprefix("jdbc:"))
    assert parts.hostname == "db"
    assert parse_qs(parts.query).get("password", [unquote(parts.password or "")]) == [later]


def test_a_url_that_encoding_would_change_is_stored_whole():
    assert "template" not in convert_beside("canary@1", "postgres://u:canary@1@db/x")[0]


@pytest.mark.parametrize("dsn", ["Server=db;User Id=u;Password={};", "u:{}@tcp(db:3306)/x"])
def test_a_dsn_is_not_percent_encoded(dsn):
    entry, _ = convert_beside("canary", dsn.format("canary"))
    assert rendered(entry, "a,b!") == dsn.format("a,b!")


def services_with(password, *variables):
    """Return the services in which `adopt` finds a secret's value."""
    known = KnownValues([KnownValue("db", password, "")], {})
    return {variable.service for variable in variables if known.in_part(variable)}


@pytest.mark.parametrize(
    "value",
    [
        "jdbc:postgresql://db/x?password=p%40s,s&ssl=true",
        "Server=db;Password=p@s,s;",
        "redis:6379,password=p@s,s,ssl=true",
        "--requirepass p@s,s --port 1",
        "Bearer p@s,s",
        '{"password": "p@s,s"}',
    ],
)
def test_a_labelled_password_is_found(value):
    assert services_with("p@s,s", Variable("web", "OTHER", value)) == {"web"}


@pytest.mark.parametrize(
    ("password", "services"),
    [("p@ssw0rd", {"db", "web"}), ("p@ssw0r", {"db"}), ("wordpress", {"db"})],
)
def test_a_known_password_is_found_anywhere_unless_that_may_be_chance(password, services):
    variables = Variable("db", "PASSWORD", password), Variable("web", "ARGS", f"-u x -p{password}")
    assert services_with(password, *variables) == services


def test_options_correct_the_guess():
    variables = {"API_KEY": "canary1", "LICENSE": "canary2", "SLOT_KEY": "{{.Task.Slot}}"}
    services = {"web": {"environment": variables}}
    assert list(convert(services)[0]) == ["shop_api_key"]
    assert list(convert(services, "--leave", "*", "--take", "shop_web:LIC*")[0]) == ["shop_license"]
    assert "no variable matches LICENCE" in convert(services, "--take", "LICENCE", code=2)[1]


def edit_for(container, image):
    spec = {
        "Name": "shop_web",
        "Labels": {"com.docker.stack.namespace": "shop"},
        "TaskTemplate": {"ContainerSpec": container},
    }
    service = ServiceToEdit(
        spec=spec, image=image, has_shell=True, secrets={"KEY": "shop_key"}, hidden={"canary"}
    )
    (text,) = describe_edits([service])
    edit = yaml.safe_load(text)["services"]["web"]
    return edit["entrypoint"][3:], edit.get("command"), edit.get("healthcheck", {}).get("test")


@pytest.mark.parametrize(
    ("container", "entrypoint", "command"),
    [
        ({}, ["KEY", "/init"], ["serve", "$$PORT"]),
        ({"Args": ["work"]}, ["KEY", "/init"], None),
        ({"Command": ["run", "-pcanary"]}, ["KEY", "run", "AS_BEFORE"], None),
        ({"Command": ["/bin/sh", "-c", EXPORT_SCRIPT, "OLD", "run"]}, ["OLD KEY", "run"], None),
    ],
)
def test_the_edit_starts_what_ran_before(container, entrypoint, command):
    image = {"Entrypoint": ["/init"], "Cmd": ["serve", "$PORT"]}
    assert edit_for(container, image) == (entrypoint, command, None)


def test_a_health_check_gets_the_variables_unless_it_is_disabled():
    image = {"Healthcheck": {"Test": ["CMD-SHELL", "ping $KEY"]}}
    test = edit_for({"Healthcheck": {"Interval": 1}}, image)[2]
    assert test[4:] == ["KEY", "/bin/sh", "-c", "ping $$KEY"]
    assert edit_for({"Healthcheck": {"Test": ["NONE"]}}, image)[2] is None


@pytest.mark.parametrize("shell", ["dash", "bash", "busybox sh"])
def test_the_script_exports_the_files_and_keeps_all_other_variables(shell, tmp_path):
    if not shutil.which(shell.split()[0]):
        pytest.skip(f"{shell} is not installed")
    odd = "-n 'a' \"b\" $HOME $(id) `id` \\n * ä\t\r\nPATH=/tmp\n\n"
    secrets = {"KEY": odd, "db.password": odd, "SHORT": "."}
    for name, value in secrets.items():
        (tmp_path / name).write_bytes(value.encode())
    given = {"PATH": "/usr/bin:/bin", "discovery.type": odd, "1st": "", "a-b": "=", "KEY": "old"}

    def run(names):
        script = EXPORT_SCRIPT.replace("/run/secrets", str(tmp_path))
        command = [*shell.split(), "-c", script, " ".join(names), "cat", "/proc/self/environ"]
        return subprocess.run(command, env=given, capture_output=True, check=False)

    exported = dict(each.split("=", 1) for each in run(secrets).stdout.decode().split("\0")[:-1])
    for own in ("PWD", "SHLVL", "_"):  # which any shell sets
        exported.pop(own, None)
    assert exported == given | secrets
    missing = run(["KEY", "MISSING"])
    assert (missing.returncode, missing.stdout) == (1, b"")


@pytest.mark.parametrize("command", [[], ["--port=80"], ["-"]])
def test_the_script_fails_without_a_program_and_prints_no_value(command, tmp_path):
    (tmp_path / "KEY").write_text("canary")
    script = EXPORT_SCRIPT.replace("/run/secrets", str(tmp_path))
    result = subprocess.run(["sh", "-c", script, "KEY", *command], capture_output=True, check=False)
    assert (result.returncode, result.stdout) == (2, b"")
    assert b"`command`" in result.stderr


def test_the_edit_of_a_stack_prevents_the_harms_that_it_can():
    spec = {
        "Name": "shop_db",
        "Labels": {"com.docker.stack.namespace": "shop"},
        "TaskTemplate": {"ContainerSpec": {}},
    }
    harms = [STARTS_FIRST, STOPS_SLOWLY, replace(LOSES_DATABASE, constraint="node.hostname == a")]
    service = ServiceToEdit(
        spec=spec, image={}, has_shell=True, secrets={"KEY": "key"}, hidden=(), harms=harms
    )
    (text,) = describe_edits([service])
    assert yaml.safe_load(text)["services"]["db"]["deploy"] == {
        "update_config": {"order": "stop-first"},
        "rollback_config": {"order": "stop-first"},
        "placement": {"constraints": ["node.hostname == a"]},
    }
    assert "FIRST give it `stop_grace_period: 50s`" in text
