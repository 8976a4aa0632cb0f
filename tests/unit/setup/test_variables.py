"""Which variables ``config convert`` takes, their entries, and the script that exports them."""

import shutil
import subprocess
from dataclasses import replace
from urllib.parse import parse_qs, unquote, urlsplit

import pytest
import yaml
from click.testing import CliRunner

from bridge.cli import cli, config_variables
from bridge.cli.config_variables import _why_precheck_is_unusable
from bridge.decide.services.restart_harm import LOSES_DATABASE, STARTS_FIRST, STOPS_SLOWLY
from bridge.model.configuration.desired import Content, Format
from bridge.model.content.payload import render
from bridge.operate.variables import KnownValue, KnownValues
from bridge.setup.command_values import CommandValue, Form
from bridge.setup.credential_variables import Variable
from bridge.setup.logins import Login, service_at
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


def paths_of(entries):
    return {name: entry["kv"]["path"] for name, entry in entries.items()}


def database(check=None, volumes=("db:/var/lib/mysql",), **variables):
    variables = {"MYSQL_ROOT_PASSWORD": "canary-root", "MYSQL_PASSWORD": "canary/1"} | variables
    keys = {"healthcheck": {"test": check}} if check else {}
    return {"image": "mariadb:11", "environment": variables, "volumes": list(volumes), **keys}


WEB = {"environment": {"DATABASE_URL": "mysql://shop:canary%2F1@db/shop"}}


def test_vault_gets_each_value_once_and_a_database_keeps_its_own():
    url = WEB["environment"]["DATABASE_URL"]
    entries, notes = convert(
        {
            "backup": {"environment": {"MYSQL_PWD": "canary/1", "MYSQL_USER": "shop"}},
            "db": database(MYSQL_USER="shop"),
            "web": {"environment": {"DATABASE_URL": url, "API_KEY": "canary-long-key"}},
            "worker": {"environment": {"DB": url, "PAY": "canary-long-key", "API_KEY": "canary3"}},
        }
    )
    assert paths_of(entries) == {
        "shop_mysql_pwd": "shop/db_password",
        "shop_mysql_user": "shop/db_password",
        "shop_database_url": "shop/db_password",
        "shop_api_key": "shop/api_key",
        "shop_worker_api_key": "shop/worker_api_key",
    }
    assert entries["shop_database_url"]["template"] == (
        "mysql://{{ username | trim | urlencode }}:{{ password | trim | urlencode }}@db/shop"
    )
    users = {"shop_web": ["API_KEY"], "shop_worker": ["PAY"]}
    assert entries["shop_api_key"]["adopt_variables"] == users
    assert entries["shop_api_key"]["trailing_newline"] == "strip"
    assert "one):\n  shop_db: MYSQL_PASSWORD, MYSQL_ROOT_PASSWORD, MYSQL_USER\n" in notes


@pytest.mark.parametrize(
    ("server", "why"),
    [
        (database("mysql -p$$MYSQL_PASSWORD -e 'select 1'"), "logs in with it in its health check"),
        (database(volumes=()), "has no volume for its data"),
        (database(BACKUP_PASSWORD="canary/1"), "may read it at each start"),
    ],
)
def test_a_value_that_a_database_reads_again_does_not_move(server, why):
    entries, notes = convert({"db": server, "web": WEB})
    assert not entries
    assert why in next(line for line in notes.splitlines() if "DATABASE_URL is left" in line)
    assert convert({"db": server, "web": WEB}, "--take", "DATABASE_URL")[0]


def test_a_path_without_a_known_server_is_named_after_its_commonest_variable():
    services = {
        "backup": {"environment": {"PGPASSWORD": "canary-1"}},
        "cron": {"environment": {"SQL_PASS": "canary-1"}},
        **{name: {"environment": {"DB_PASSWORD": "canary-1"}} for name in ("web", "worker")},
    }
    assert paths_of(convert(services)[0]) == {"shop_db_password": "shop/db_password"}


@pytest.mark.parametrize(
    ("user", "secret"),
    [
        ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"),
        ("S3_ACCESS_KEY", "S3_SECRET_KEY"),
        ("GOOGLE_CLIENT_ID", "GOOGLE_CLIENT_SECRET"),
        ("MAILJET_API_KEY", "MAILJET_API_SECRET"),
        ("PGUSER", "PGPASSWORD"),
        ("DB_USER", "DB_USER_PASSWORD"),
        ("spring.datasource.username", "spring.datasource.password"),
    ],
)
def test_a_secret_and_its_id_share_a_path(user, secret):
    services = {"web": {"environment": {user: "canary-id", secret: "canary-secret"}}}
    entries = convert(services)[0].values()
    assert len({entry["kv"]["path"] for entry in entries}) == 1
    fields = {entry["kv"]["field"]: entry["adopt_variables"]["shop_web"] for entry in entries}
    assert fields == {"username": [user], "password": [secret]}
    assert len(convert(services, "--leave", user)[0]) == 1


def test_an_id_moves_wherever_it_is_but_a_database_with_a_users_name_stays():
    api = {"OAUTH_CLIENT_ID": "canary-client-id", "OAUTH_CLIENT_SECRET": "canary-secret"}
    api |= {"DB_USER": "canary_shop_1", "DB_NAME": "canary_shop_1", "DB_PASSWORD": "x-canary"}
    front = {"PUBLIC_CLIENT_ID": "canary-client-id"}
    _, notes = convert({"api": {"environment": api}, "front": {"environment": front}})
    assert "  shop_front: PUBLIC_CLIENT_ID\nVariables left" in notes
    assert "takes one):\n  shop_api: DB_NAME\n" in notes


def test_a_service_that_would_keep_the_former_user_is_named():
    _, notes = convert({"web": WEB, "cron": {"environment": {"MYSQL_PWD": "canary/1"}}})
    assert "shop_cron gets the password of secret/shop/database_password, but not its user" in notes


def test_a_value_in_a_command_moves_with_its_variable():
    cache = {"image": "redis", "command": "redis-server --requirepass canary-1"}
    web = {"environment": {"REDIS_PASSWORD": "canary-1"}}
    flower = {"command": ["flower", "--broker=redis://:canary-1@cache"]}
    entries, notes = convert({"cache": cache, "web": web, "flower": flower})
    # The server has an entry of its own, so that no client is rolled before it.
    assert [list(entry["adopt_variables"]) for entry in entries.values()] == [
        *(["shop_web"], ["shop_cache"], ["shop_flower"])
    ]
    assert set(paths_of(entries).values()) == {"shop/redis_password"}
    assert "a rotation restarts it" in notes

    probe = {"healthcheck": {"test": ["CMD", "node", "-e", "login('canary-1')"]}}
    entries, notes = convert({"cache": cache, "web": web | probe})
    assert not entries
    assert "is left, since shop_web has its value in its health check" in notes


@pytest.mark.parametrize(
    ("variables", "precheck"),
    [
        (WEB["environment"], "mysql://shop_db/shop"),
        ({"DSN": "shop:canary/1@tcp(db:3306)/shop"}, "mysql://shop_db:3306/shop"),
        ({"WP_DB_PASSWORD": "canary/1", "WP_DB_USER": "shop"}, "mysql://shop_db"),
        (
            {"DB_PASS": "canary2", "DB_USER": "u", "DB_HOST": "pg.test:5432", "DB_NAME": "x"},
            "postgresql://pg.test:5432/x",
        ),
        (
            {"URL": "postgresql+asyncpg://u:canary2@pg.test/x?sslmode=require"},
            {"url": "postgresql://pg.test/x", "sslmode": "require"},
        ),
        (
            {"URL": "rediss://u:canary2@r.test/1"},
            {"url": "rediss://r.test", "user_field": "username"},
        ),
        (
            {"REDIS_HOST": "r.test", "REDIS_PASSWORD": "canary2", "REDIS_TLS": "true"},
            "rediss://r.test",
        ),
        ({"URL": "redis://:canary2@r.test/0?ssl=true"}, "rediss://r.test"),
        ({"URL": "redis://:canary2@r.test", "REDIS_TLS": "0", "SMTP_TLS": "1"}, "redis://r.test"),
        (
            {"URL": "postgres://u:canary2@pg.test", "PGSSLMODE": "verify-full"},
            {"url": "postgresql://pg.test", "sslmode": "verify-full"},
        ),
        (
            {"URL": "mysql://u:canary2@my.test?sslMode=VERIFY_IDENTITY"},
            {"url": "mysql://my.test", "sslmode": "verify-full"},
        ),
        (
            {"DSN": "u:canary2@tcp(my.test:3306)/x?tls=true"},
            {"url": "mysql://my.test:3306/x", "sslmode": "verify-full"},
        ),
        ({"URL": "amqp://u:canary2@db"}, None),
        ({"URL": "postgres://u:canary2@localhost/x"}, None),
    ],
)
def test_from_a_file_the_precheck_is_a_comment(variables, precheck):
    services = {"db": database(), "web": {"environment": variables}}
    arguments = ["config", "convert", "-", "--stack", "shop"]
    text = CliRunner().invoke(cli, arguments, input=yaml.safe_dump({"services": services})).stdout
    assert not any("precheck" in entry for entry in yaml.safe_load(text)["secrets"].values())
    entry, *_ = yaml.safe_load(text.replace("# precheck", "precheck"))["secrets"].values()
    assert entry.get("precheck") == precheck


@pytest.mark.parametrize(
    ("keys", "is_tried"),
    [
        ({"scheme": "redis"}, False),
        ({"scheme": "mysql", "sslmode": "require"}, False),
        ({"scheme": "mysql", "sslmode": "verify-full"}, True),
        ({"scheme": "rediss"}, True),
        ({"scheme": "redis", "service": "shop_cache"}, True),
    ],
)
def test_outside_the_swarm_only_a_verified_server_gets_a_login(keys, is_tried, monkeypatch):
    tried = []
    monkeypatch.setattr(config_variables, "try_with_controls", lambda *given: tried.append(given))
    login = Login(host="db.test", user="shop", **keys)
    section = login.precheck(None, "password")
    why = _why_precheck_is_unusable({}, login, section, {"password": "canary"})
    assert (bool(tried), why is None) == (is_tried, is_tried)


@pytest.mark.parametrize(
    ("password", "command"),
    [("canary-1", "ldapsearch -wcanary-1"), ("homeassistant", "python -m homeassistant")],
)
def test_a_value_that_may_be_something_else_in_a_command_does_not_move(password, command):
    entries, notes = convert({"web": {"command": command, "environment": {"PASSWORD": password}}})
    assert not entries
    assert "is left, since shop_web has its value in its command" in notes


def test_an_id_beside_two_secrets_stays():
    variables = {"APP_ID": "12345678901", "APP_SECRET": "canary-1", "APP_SECRET_KEY": "canary-2"}
    entries, _ = convert({"web": {"environment": variables}})
    assert list(entries) == ["shop_app_secret", "shop_app_secret_key"]


def test_the_db_of_another_stack_is_the_server_only_on_a_shared_network():
    def spec(name, network):
        networks = [{"Target": network, "Aliases": [name.partition("_")[2]]}]
        return {"Name": name, "TaskTemplate": {"Networks": networks}}

    server = spec("news_db", "news")
    assert service_at("db", spec("shop_web", "shop"), [server]) is None
    assert service_at("db", spec("shop_web", "news"), [server]) is server


def convert_beside(password, value):
    """Return the entry of a value that has another variable's password, and the notes."""
    entries, notes = convert({"web": {"environment": {"OTHER": value, "PASSWORD": password}}})
    return entries["shop_other"], notes


@pytest.mark.parametrize(
    "value",
    [
        "https://u:canary-1@host/?token=canary2",
        "https://u:canary-1@canary0123456789abcdef",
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
    assert entry["kv"] == {"mount": "secret", "path": "shop/password", "field": "other"}
    assert "OTHER cannot become a template" in notes


def rendered(entry, password):
    content = Content(format=Format.TEMPLATE, template=entry["template"])
    return render({"username": "u", "password": password}, content).reveal().decode()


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


EARLIER_SCRIPT = f'{EXPORT_SCRIPT.splitlines()[0]}\nexec env -- "$@"'


def edit_for(container, image, **more):
    spec = {
        "Name": "shop_web",
        "Labels": {"com.docker.stack.namespace": "shop"},
        "TaskTemplate": {"ContainerSpec": container},
    }
    keys = {"secrets": {"KEY": "shop_key"}, "variables": ["KEY"], "hidden": {"canary"}} | more
    (text,) = describe_edits([ServiceToEdit(spec=spec, image=image, has_shell=True, **keys)])
    edit = yaml.safe_load(text)["services"]["web"]
    entrypoint = edit.get("entrypoint", [])
    return (
        entrypoint[3:] if keys["variables"] else entrypoint,
        edit.get("command"),
        edit.get("healthcheck", {}).get("test"),
    )


@pytest.mark.parametrize(
    ("container", "entrypoint", "command"),
    [
        ({}, ["KEY", "/init"], ["serve", "$$PORT"]),
        ({"Args": ["work"]}, ["KEY", "/init"], None),
        ({"Command": ["run", "-pcanary"]}, ["KEY", "run", "-pAS_BEFORE"], None),
        ({"Command": ["/bin/sh", "-c", EXPORT_SCRIPT, "OLD", "run"]}, ["OLD KEY", "run"], None),
        ({"Command": ["/bin/sh", "-c", EARLIER_SCRIPT, "OLD", "run"]}, ["OLD KEY", "run"], None),
    ],
)
def test_the_edit_starts_what_ran_before(container, entrypoint, command):
    image = {"Entrypoint": ["/init"], "Cmd": ["serve", "$PORT"]}
    assert edit_for(container, image) == (entrypoint, command, None)


@pytest.mark.parametrize(
    "words",
    [
        ["redis-server", "--requirepass", "canary-1", "--masterauth", "s3cret", ">s3cret"],
        ["sh", "-c", "mysqldump -uroot -pRoot-s3cret x; run canary-1; curl -u bob:s3cret http://x"],
        ["sh", "-c", "run canary-1 --password 'a s3cret'; mysql -psecret"],
        ["run", "canary-1", "it's-s3cret", "--db-password=pa$$s3cret", "--token", "a s3cret"],
    ],
)
def test_the_edit_shows_no_other_password(words):
    values = [CommandValue("KEY", "canary-1", Form.PASSWORD)]
    edit = str(edit_for({"Args": words}, {}, values=values, hidden={"canary-1", "it's-s3cret"}))
    assert "$${KEY}" in edit
    assert not any(text in edit for text in ("canary", "s3cret", "psecret"))


def test_the_edit_shows_what_is_no_password():
    script = 'mkdir -p tmp/pids; serve -p 3000 -a 0.0.0.0 -port=80 --no-auth -v -u "$U:$P" --key /k'
    command = edit_for({}, {"Cmd": ["sh", "-c", script]})[1]
    assert command[2] == script.replace("$", "$$")


def test_a_health_check_gets_the_variables_unless_it_is_disabled():
    # A container does not inherit its image's SHELL.
    image = {"Healthcheck": {"Test": ["CMD-SHELL", "ping $KEY"]}, "Shell": ["/bin/bash", "-c"]}
    test = edit_for({"Healthcheck": {"Interval": 1}}, image)[2]
    assert test[4:] == ["KEY", "/bin/sh", "-c", "ping $$KEY"]
    assert edit_for({"Healthcheck": {"Test": ["NONE"]}}, image)[2] is None


def test_a_command_and_a_health_check_read_the_file():
    keys = {"variables": [], "values": [CommandValue("KEY", "canary-1", Form.PASSWORD)]}
    read, image = "KEY=$$(cat /run/secrets/KEY) || exit; ", {"Entrypoint": ["/init"]}
    assert edit_for({"Args": ["serve", "-pcanary-1"]}, image, **keys) == (
        ["/bin/sh", "-c"],
        [f'{read}exec /init serve -p"$${{KEY}}"'],
        None,
    )
    script = {"Args": ["sh", "-c", "serve canary-1"]}
    assert edit_for(script, image, **keys) == ([], ["sh", "-c", f'{read}serve "$${{KEY}}"'], None)
    check = {"Healthcheck": {"Test": ["CMD-SHELL", "ping canary-1"]}}
    test = ["CMD", "/bin/sh", "-c", f'{read}ping "$${{KEY}}"']
    assert edit_for(check, image, **keys) == ([], None, test)


@pytest.mark.skipif(not shutil.which("busybox"), reason="busybox is not installed")
def test_the_script_starts_the_program_of_the_image_and_not_that_of_busybox(tmp_path):
    (tmp_path / "httpd").write_text("#!/bin/sh\necho own")
    (tmp_path / "httpd").chmod(0o755)
    command = ["busybox", "sh", "-c", EXPORT_SCRIPT, "", "httpd", "--help"]
    environ = {"PATH": f"/nowhere:{tmp_path}:/usr/bin:/bin"}
    assert subprocess.run(command, env=environ, capture_output=True, check=False).stdout == b"own\n"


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
        spec=spec, image={}, has_shell=True, secrets={}, variables=[], hidden=(), harms=harms
    )
    (text,) = describe_edits([service])
    assert yaml.safe_load(text)["services"]["db"]["deploy"] == {
        "update_config": {"order": "stop-first"},
        "rollback_config": {"order": "stop-first"},
        "placement": {"constraints": ["node.hostname == a"]},
    }
    assert "FIRST give it `stop_grace_period: 50s`" in text
