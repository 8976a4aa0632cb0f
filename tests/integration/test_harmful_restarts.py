"""Real PostgreSQL and Vault servers as services: a rotation holds them, behind the guard."""

import json

import pytest
import yaml

from tests.support.as_a_user import create_service, mount, system_mounts, wait
from tests.support.images import docker
from tests.support.processes import eventually
from tests.support.requirements import postgres_programs, vault_binary
from tests.support.swarm import IMAGE

# As the official image does, this reads the password only for an empty data directory.
_POSTGRES = """
chown nobody /pgdata
run="/usr/bin/setpriv --reuid=nobody --regid=65534 --clear-groups"
[ -s /pgdata/PG_VERSION ] || $run {programs}/initdb -D /pgdata -U admin --no-sync --no-locale \
  --auth-local=trust --auth-host=md5 --pwfile="${{POSTGRES_PASSWORD_FILE:-/etc/hostname}}"
exec $run {programs}/postgres -D /pgdata -c unix_socket_directories=/dev/shm -c fsync=off
"""
_VAULT = """
cat > /server.hcl <<HCL
storage "inmem" {}
listener "tcp" {
  address = "127.0.0.1:8200"
  tls_disable = true
}
disable_mlock = true
HCL
exec vault server -config=/server.hcl
"""
_QUICK = ("--update-monitor=1s", "--restart-delay=1s", "--stop-grace-period=5s")


@pytest.fixture
def first(lab):
    """The first value of the secret `key`, which the ordinary service `api` has too."""
    lab.behind_guard()
    auth = {"method": "token", "token_file": str(lab.token_file)}
    status = {"mount": lab.mount, "annotate": True}
    lab.settings(vault={"address": lab.vault_address, "auth": auth, "status": status})
    value = lab.rotate("key")
    lab.secret("key", {})
    lab.sync()
    lab.service("api", replicas=1, secrets=[(lab.name("key_v1"), "key")])
    return value


def start_postgres(lab, *options):
    programs = postgres_programs()
    volume = f"--mount=source={lab.name('data')},target=/pgdata"
    script = _POSTGRES.format(programs=programs)
    create_service(
        lab, "db", "key_v1", *system_mounts(), volume, *_QUICK, *options, IMAGE, "sh", "-c", script
    )
    eventually(lambda: sql(lab, "select 'up'") == "up")


def sql(lab, statement, password=None):
    """Run a statement in the database's task; only a login with a password is checked."""
    login = ("PGHOST=127.0.0.1", f"PGPASSWORD={password}") if password else ("PGHOST=/dev/shm",)
    psql = (f"{postgres_programs()}/psql", "-U", "admin", "-d", "postgres", "-Atc", statement)
    return "".join(lab.swarm.run(lab.name("db"), "env", *login, *psql)).strip()


def task_ids(lab, service):
    filters = json.dumps({"service": [lab.name(service)]})
    return {task["ID"] for task in lab.swarm.call("GET", "/tasks", filters=filters)}


def rotate_and_see_it_held(lab, service):
    """Rotate `key`; return the new value and the message. Only `api` may get that value."""
    before = task_ids(lab, service)
    value = lab.rotate("key")
    lab.start()
    eventually(lambda: lab.swarm.read(lab.name("api"), "key") == [value])
    _, printed = wait(lab, "--until", "unused", code=3)
    assert "RestartUnsafe" in printed
    assert "may be revoked" not in printed
    assert task_ids(lab, service) == before
    status = " ".join(lab.cli("status", lab.name("key"), code=3).split())
    assert f"rollout.services.{lab.name(service)}.restart: safe" in status
    assert f"vault-bridge approve {lab.name('key')}" in status
    return value, status


def test_postgresql_with_start_first_is_held_until_it_stops_first(lab, first):
    start_postgres(lab, "--update-order=start-first")
    sql(lab, "create table orders as select generate_series(1, 144)")

    value, status = rotate_and_see_it_held(lab, "db")
    assert "start-first" in status

    docker(lab.swarm, "service", "update", "--detach", "--update-order=stop-first", lab.name("db"))
    wait(lab, "--until", "unused")
    assert lab.swarm.read(lab.name("db"), "key") == [value]
    eventually(lambda: sql(lab, "select count(*) from orders") == "144")


def test_the_only_password_that_a_database_accepts_is_not_freed(lab, first):
    start_postgres(lab, "--env=POSTGRES_PASSWORD_FILE=/run/secrets/key")

    value, status = rotate_and_see_it_held(lab, "db")
    assert "first set-up" in status
    assert sql(lab, "select 'in'", first) == "in"

    sql(lab, f"alter user admin password '{value}'")
    assert lab.name("db") in lab.cli("approve", lab.name("key"))
    wait(lab, "--until", "unused")
    eventually(lambda: sql(lab, "select 'in'", value) == "in")


def test_vault_stays_unsealed_until_an_operator_approves_one_version(lab, first):
    def vault(*words):
        return "".join(lab.swarm.run(lab.name("store"), "vault", *words))

    def is_sealed():
        return '"sealed": true' in vault("status", "-format=json")

    binary = mount(vault_binary().resolve(), "/bin/vault")
    address = "--env=VAULT_ADDR=http://127.0.0.1:8200"
    create_service(lab, "store", "key_v1", binary, address, *_QUICK, IMAGE, "sh", "-c", _VAULT)
    eventually(is_sealed)
    keys = json.loads(vault("operator", "init", "-n", "1", "-t", "1", "-format=json"))
    vault("operator", "unseal", keys["unseal_keys_hex"][0])

    _, status = rotate_and_see_it_held(lab, "store")
    assert "seals" in status
    assert '"sealed": false' in vault("status", "-format=json")

    lab.cli("approve", lab.name("key"), "--wait")
    eventually(is_sealed)

    # Neither the next version nor a rollback is covered by that approval.
    before = task_ids(lab, "store")
    lab.cli("rollback", lab.name("key"))
    eventually(lambda: lab.swarm.read(lab.name("api"), "key") == [first])
    assert "RestartUnsafe" in lab.cli("status", code=3)
    assert task_ids(lab, "store") == before
    lab.cli("approve", lab.name("key"), "--wait")
    assert lab.swarm.read(lab.name("store"), "key") == [first]


@pytest.mark.acceptance
def test_a_service_that_keeps_crashing_gets_the_new_value(lab, first):
    data = [{"Type": "volume", "Source": lab.name("data"), "Target": "/data"}]
    command = ["sh", "-c", "grep -q good /run/secrets/key && exec sleep 9999; sleep 1; exit 1"]
    secrets = [(lab.name("key_v1"), "key")]
    lab.swarm.create_service(
        lab.name("web"), replicas=1, command=command, secrets=secrets, Mounts=data
    )
    lab.vault.write(lab.mount, "key", password="good")
    lab.start()
    eventually(lambda: lab.swarm.references(lab.name("web"))["key"] == lab.name("key_v2"), 90)


@pytest.mark.acceptance
def test_a_leaked_credential_waits_and_a_revoked_one_does_not(lab, leased_database):
    data = [{"Type": "volume", "Source": lab.name("data"), "Target": "/data"}]
    lab.swarm.create_service(lab.name("api"), replicas=0, Mounts=data)
    leased = leased_database()
    lab.safe_restarts.clear()
    lab.behind_guard()
    lab.cli("sync", code=None)
    docker(lab.swarm, "service", "scale", "--detach", f"{lab.name('api')}=1")
    lab.swarm.wait_running(lab.name("api"), 1)
    lab.start()
    leased.settle_on(1)
    leaked, before = leased.credential(), task_ids(lab, "api")

    result = lab.run("rotate", lab.name("db"), "--now", "--wait=ended", "--timeout=10s", code=3)
    assert "RestartUnsafe" in result.stdout + result.stderr
    assert leased.can_login(leaked)
    assert task_ids(lab, "api") == before

    lab.cli("rotate", lab.name("db"), "--revoke-first")
    eventually(lambda: task_ids(lab, "api") != before, 60)
    assert not leased.can_login(leaked)


def test_check_and_adopt_print_the_lines_that_end_the_hold(lab):
    lab.behind_guard()
    hand_made = lab.name("key_v1")
    lab.swarm.create_secret(hand_made, lab.rotate("key").encode())
    for name, replicas in (("web", 1), ("replicas", 2)):
        uploads = [{"Type": "volume", "Source": lab.name(name), "Target": "/uploads"}]
        fields = {"replicas": replicas, "secrets": [(hand_made, "key")], "Mounts": uploads}
        lab.swarm.create_service(lab.name(name), **fields)
        lab.swarm.wait_running(lab.name(name), replicas)
    lab.secret("key", {})

    def lines_to_paste(printed):
        lines = [line for line in printed.splitlines() if line.startswith("  ") and ":" in line]
        return yaml.safe_load("\n".join(["rollout:", "  bake: 1s", *lines]))["rollout"]

    rollout = lines_to_paste(lab.cli("check", "--docker-host", lab.docker_host))
    assert rollout["services"] == {lab.name("web"): {"restart": "safe"}}
    assert lines_to_paste(lab.run("adopt").stderr) == rollout

    lab.settings(rollout=rollout)
    lab.sync()
    assert "RestartUnsafe" not in lab.cli("check")
    value = lab.rotate("key")
    lab.sync()
    assert lab.swarm.read(lab.name("web"), "key") == [value]
