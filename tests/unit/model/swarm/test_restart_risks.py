"""The signs in a spec that a restart may do harm, which the guard passes on as flags."""

import json

import pytest

from bridge.guard.shown import visible_service
from bridge.model.swarm.restart_risks import NO_RISKS, restart_risks_of

START_FIRST = {"Order": "start-first"}
PASSWORD = "POSTGRES_PASSWORD_FILE=/run/secrets/pw"


def volume(source="data", target="/srv", **fields):
    return {"Type": "volume", "Source": source, "Target": target, **fields}


def spec_of(name="a", *, replicas=1, update=START_FIRST, rollback=None, limit=0, **container):
    return {
        "Name": name,
        "Mode": {"Global": {}} if replicas is None else {"Replicated": {"Replicas": replicas}},
        "UpdateConfig": update,
        "RollbackConfig": rollback,
        "TaskTemplate": {"ContainerSpec": container, "Placement": {"MaxReplicas": limit}},
    }


def risks_of(*name, **fields):
    spec = spec_of(*name, **fields)
    risks = restart_risks_of(spec)
    assert restart_risks_of(visible_service({"Spec": spec})["Spec"]) == risks
    return risks


@pytest.mark.parametrize(
    ("mount", "fields", "expected"),
    [
        (volume(), {}, True),
        (volume("/srv/data", Type="bind"), {}, True),
        (volume("/run/media/disk/data", Type="bind"), {}, True),
        (volume(), {"update": None, "rollback": START_FIRST}, True),
        (volume(), {"replicas": None}, True),
        (volume(), {"replicas": 3, "limit": 1}, True),
        (volume("data-{{.Task.Slot}}"), {"replicas": 3}, True),
        (volume(), {"update": {"Order": "stop-first"}}, False),
        (volume(), {"replicas": 2}, False),
        (volume(ReadOnly=True), {}, False),
        (volume(""), {}, False),
        (volume("data-{{.Task.ID}}"), {}, False),
        (volume("", Type="tmpfs"), {}, False),
        (volume("/var/run/docker.sock", Type="bind"), {}, False),
        (volume("/var/run/postgresql/", Type="bind"), {}, False),
        (volume("/etc/localtime", Type="bind"), {}, False),
        (volume("/var/lib/docker/volumes", Type="bind"), {"replicas": None}, False),
        (volume("/var/lib/docker/volumes/db/_data", Type="bind"), {}, True),
    ],
)
def test_two_tasks_on_one_mount(mount, fields, expected):
    assert risks_of(Mounts=[mount], **fields).overlaps_on_mount == expected


@pytest.mark.parametrize(
    ("name", "container", "expected"),
    [
        ("a", {"Image": "example.net:5000/hashicorp/vault:1.19@sha256:00"}, True),
        ("a", {"Image": "openbao/openbao-ubi", "Args": ["server"]}, True),
        ("a", {"Command": ["sh", "-c", "/bin/bao server & bao operator init"]}, True),
        ("a", {"Env": ["VAULT_LOCAL_CONFIG={}"]}, True),
        ("infra_vault-2", {}, True),
        ("shop_vault", {"Image": "hashicorp/vault", "Args": ["agent"]}, False),
        ("vault_web", {"Image": "vaultwarden/server", "Env": ["VAULT_ADDR=a"]}, False),
        ("vault-bridge", {"Image": "vault-swarm-bridge:1"}, False),
    ],
)
def test_vault(name, container, expected):
    assert risks_of(name, **container).seems_vault == expected


@pytest.mark.parametrize(
    ("image", "variables", "target", "expected"),
    [
        ("postgres:17", [PASSWORD], None, True),
        ("postgres", ["POSTGRES_PASSWORD_FILE=/var/run/secrets/./pw"], None, True),
        ("bitnami/mariadb-galera", ["MARIADB_ROOT_PASSWORD_FILE=/run/secrets/pw"], None, True),
        ("own", [PASSWORD], "/srv", True),
        ("own", [PASSWORD, "POSTGRES_HOST=db"], "/var/lib/postgresql/data", True),
        ("own", ["MYSQL_PASSWORD_FILE=/run/secrets/pw", "MYSQL_ROOT_HOST=%"], "/srv", True),
        ("postgres", ["BACKUP_KEY_FILE=/run/secrets/pw"], None, False),
        ("nextcloud", [PASSWORD, "POSTGRES_HOST=db"], "/var/www/html", False),
        ("own", [PASSWORD, "SHOP_DB_HOST=db"], "/uploads", False),
        ("own", [PASSWORD], None, False),
        ("postgres-backup-local", [PASSWORD, "POSTGRES_HOST=db"], "/var/lib/postgresql", False),
        ("postgres-with-backup", [PASSWORD], "/var/lib/postgresql", True),
    ],
)
def test_a_file_that_only_the_first_set_up_reads(image, variables, target, expected):
    mounts = [volume(target=target)] if target else []
    files = risks_of(Image=image, Env=variables, Mounts=mounts).setup_files
    assert files == ({"/run/secrets/pw"} if expected else set())


@pytest.mark.parametrize(("target", "expected"), [("/backup", False), ("/var/lib/mysql", True)])
def test_a_dump_with_the_servers_image(target, expected):
    command = ["sh", "-c", "while true; do mysqldump -h db; done"]
    risks = risks_of(Image="mysql", Args=command, Mounts=[volume(target=target)])
    assert risks.seems_database == expected


def test_a_secret_outside_the_usual_folder():
    secrets = [{"File": {"Name": "/etc/pw"}}]
    risks = risks_of(Image="mysql", Env=["MYSQL_PASSWORD_FILE=/etc/pw"], Secrets=secrets)
    assert risks.setup_files == {"/etc/pw"}


def test_the_guard_shows_neither_mounts_nor_values():
    variables = ["POSTGRES_PASSWORD_FILE=hidden", "POSTGRES_USER_FILE=/hidden"]
    spec = spec_of(Image="postgres", Env=variables, Mounts=[volume("hidden", "/hidden")])
    assert "hidden" not in json.dumps(visible_service({"Spec": spec}))


def test_the_bridge_has_no_risks():
    host = "BRIDGE_HOST={{.Node.Hostname}}/{{.Task.Name}}"
    assert risks_of(replicas=None, Mounts=[volume()], Env=[host]) == NO_RISKS
    assert risks_of(Mounts=[volume()], Env=["BRIDGE_HOST=mail"]) != NO_RISKS
