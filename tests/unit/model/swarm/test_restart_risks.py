"""The signs in a spec that a restart may do harm, which the guard passes on as flags."""

import json

import pytest

from bridge.guard.shown import visible_service
from bridge.model.swarm.restart_risks import NO_RISKS, restart_risks_of

START_FIRST = {"Order": "start-first"}


def volume(source="data", target="/srv", **fields):
    return {"Type": "volume", "Source": source, "Target": target, **fields}


def spec_of(name="a", *, update=START_FIRST, rollback=None, **container):
    return {
        "Name": name,
        "UpdateConfig": update,
        "RollbackConfig": rollback,
        "TaskTemplate": {"ContainerSpec": container},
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
        (volume("data-{{.Task.Slot}}"), {}, True),
        (volume(), {"update": {"Order": "stop-first"}}, False),
        (volume(ReadOnly=True), {}, False),
        (volume(""), {}, False),
        (volume(target="/var/log/nginx"), {}, False),
        (volume(target="/var/lib/kafka/logs"), {}, True),
        (volume("data-{{.Task.ID}}"), {}, False),
        (volume("", Type="tmpfs"), {}, False),
        (volume("/var/run/docker.sock", Type="bind"), {}, False),
        (volume("/var/run/postgresql/", Type="bind"), {}, False),
        (volume("/etc/localtime", Type="bind"), {}, False),
        (volume("/var/lib/docker/volumes", Type="bind"), {}, False),
        (volume("/var/lib/docker/volumes/db/_data", Type="bind"), {}, True),
    ],
)
def test_start_first_with_a_mount_that_the_next_task_gets(mount, fields, expected):
    assert risks_of(Mounts=[mount], **fields).starts_first == expected


@pytest.mark.parametrize(
    ("seconds", "mounts", "expected"),
    [(60, [volume()], True), (59, [volume()], False), (300, [], False)],
)
def test_a_stop_that_swarm_does_not_wait_for(seconds, mounts, expected):
    assert risks_of(Mounts=mounts, StopGracePeriod=seconds * 10**9).stops_slowly == expected


def driven(name="local", **options):
    return volume(VolumeOptions={"DriverConfig": {"Name": name, "Options": options}})


@pytest.mark.parametrize(
    ("mount", "expected"),
    [
        (volume(), True),
        (volume(VolumeOptions={"Labels": {"a": "b"}, "DriverConfig": {"Name": "local"}}), True),
        (driven("", type="nfs"), False),
        (driven(type="cifs", device="//nas/data"), False),
        (driven(type="nfs", device=":/data/{{.Node.Hostname}}"), True),
        (driven(type="ext4", device="/dev/sdb1"), True),
        (driven(type="none", o="bind", device="/srv/nfs"), True),
        (driven(type="none", o="rw,bind", device="/mnt/nfs/shop"), False),
        (driven("rexray/ebs"), False),
        (driven("local-persist", mountpoint="/srv/data"), True),
        (driven("local-persist", mountpoint="/mnt/nfs/data"), False),
        (volume("/srv/data", Type="bind"), True),
        (volume("/mnt/nfs", Type="bind"), False),
        (volume("/mnt//nfs/shop/", Type="bind"), False),
        (volume("/mnt/nfs2", Type="bind"), True),
        (volume("/mnt", Type="bind"), True),
        (volume("/mnt/nfs/../disk", Type="bind"), True),
        (volume("/mnt/nfs/{{.Node.ID}}", Type="bind"), True),
        (volume(Type="cluster"), False),
        (volume(ReadOnly=True), False),
        (volume(""), False),
    ],
)
def test_a_mount_is_local_unless_it_is_known_to_be_the_same_on_all_nodes(mount, expected):
    assert bool(risks_of(Mounts=[mount]).local_mounts(["/mnt/nfs"])) == expected


def test_an_image_is_the_same_under_any_tag():
    def image(name):
        return risks_of(Image=name, Mounts=[volume()]).image

    assert image("mongo:7@sha256:00") == image("docker.io/library/mongo:8") != image("shop")
    assert risks_of(Image="mongo").image is None


@pytest.mark.parametrize(
    ("name", "container", "expected"),
    [
        ("a", {"Image": "example.net:5000/hashicorp/vault:1.19@sha256:00"}, True),
        ("a", {"Image": "openbao/openbao-ubi", "Args": ["server"]}, True),
        ("a", {"Command": ["sh", "-c", "/bin/bao server & bao operator init"]}, True),
        (
            "a",
            {"Image": "vault", "Args": ["sh", "-c", "entrypoint.sh server & vault operator raft"]},
            True,
        ),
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
    ("image", "target", "more", "seems", "keeps"),
    [
        ("postgres:17", "/var/lib/postgresql/data", {}, True, True),
        (
            "postgres:17",
            "/var/lib/postgresql/data/",
            {"Env": ["PGDATA=/var/lib/postgresql/data/a"]},
            True,
            True,
        ),
        ("postgres:18", "/var/lib/postgresql", {}, True, True),
        ("postgres:17-alpine", "/var/lib/postgresql", {}, True, False),
        ("postgres:17@sha256:00", "/var/lib/postgresql", {}, True, False),
        ("postgres:17", "/var/lib/postgresql/date", {}, True, False),
        ("postgres:17", "/var/lib/postgres/data", {}, True, False),
        ("postgres:17", "/var/lib/postgresql/data", {"Env": ["PGDATA=/pg"]}, True, False),
        ("postgres", None, {}, True, False),
        ("postgres:16", "/var/lib/postgresql/16/main", {}, True, False),
        (
            "postgres:16",
            "/var/lib/postgresql",
            {"Env": ["PGDATA=/var/lib/postgresql/a"]},
            True,
            True,
        ),
        (
            "postgres:16",
            "/var/lib/postgresql",
            {"Env": ["PGDATA=/var/lib/postgresql/data"]},
            True,
            False,
        ),
        ("postgres", "/srv", {"Args": ["-c", "archive_command=cp %p /backup/%f"]}, True, False),
        ("bitnami/postgresql:16", "/var/lib/postgresql/data", {}, True, False),
        ("sclorg/postgresql-16-c9s", "/var/lib/pgsql/data", {}, True, True),
        ("example.net:5000/mssql/server:2022", "/var/opt/mssql", {}, True, True),
        ("mongodb/mongodb-community-server", "/var/lib/mysql", {}, True, False),
        ("shop", "/data/dbdumps", {}, False, False),
        ("shop", "/var/lib/mysql-files", {}, False, False),
        ("mongo", "/data", {}, True, False),
        ("mongo", "/data", {"Args": ["--dbpath", "/data/rs0"]}, True, True),
        ("bitnami/mariadb-galera", "/bitnami/mariadb", {}, True, True),
        ("lscr.io/linuxserver/mariadb", "/config", {}, True, True),
        ("own", "/var/lib/mysql", {}, True, True),
        ("own", "/pg", {"Env": ["PGDATA=/pg"]}, True, True),
        (
            "own",
            "/uploads",
            {"Env": ["POSTGRES_PASSWORD_FILE=/run/secrets/a", "PGDATA=/pg"]},
            False,
            False,
        ),
        ("postgres-exporter", None, {}, False, False),
        ("mysql", "/backup", {"Args": ["sh", "-c", "mysqldump -h db"]}, False, False),
        ("postgres", "/dumps", {"Command": ["/backup.sh"]}, False, False),
        ("mysql", "/var/lib/mysql", {"Args": ["sh", "-c", "mysqldump -h db"]}, True, True),
    ],
)
def test_a_database_and_the_mount_for_its_data(image, target, more, seems, keeps):
    risks = risks_of(Image=image, Mounts=[volume(target=target)] if target else [], **more)
    assert (risks.has_database_image or risks.has_database_folder) == seems
    assert risks.keeps_database == keeps


def test_an_anonymous_volume_keeps_no_database():
    risks = risks_of(Image="own", Mounts=[volume("", "/var/lib/mysql")])
    assert (risks.has_database_folder, risks.keeps_database) == (True, False)


def test_the_guard_shows_neither_mounts_nor_values():
    spec = spec_of(Image="hidden", Env=["PGDATA=/hidden"], Mounts=[volume("hidden", "/hidden")])
    spec["TaskTemplate"]["ContainerSpec"]["Mounts"].append(volume("/hidden", Type="bind"))
    assert "hidden" not in json.dumps(visible_service({"Spec": spec}))


def test_the_bridge_has_no_risks():
    host = "BRIDGE_HOST={{.Node.Hostname}}/{{.Task.Name}}"
    assert risks_of(Mounts=[volume()], Env=[host]) == NO_RISKS
    assert risks_of(Mounts=[volume()], Env=["BRIDGE_HOST=mail"]) != NO_RISKS
