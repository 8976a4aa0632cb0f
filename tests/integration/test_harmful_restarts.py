"""Real PostgreSQL and Vault servers as services: a rotation holds them, behind the guard."""

import json
from itertools import pairwise

import pytest
import yaml

from bridge.model.text.times import parse_seconds
from tests.integration.postgres_service import QUICK, set_up, sql, start_postgres
from tests.support.as_a_user import create_service, mount, tasks_in_state, wait
from tests.support.images import docker
from tests.support.processes import eventually
from tests.support.requirements import vault_binary
from tests.support.swarm import IMAGE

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
_USUAL_FOLDER = "/var/lib/postgresql/data"


@pytest.fixture
def first(lab):
    return set_up(lab)


def task_ids(lab, service):
    filters = json.dumps({"service": [lab.name(service)]})
    return {task["ID"] for task in lab.swarm.call("GET", "/tasks", filters=filters)}


def rotate_and_see_it_held(lab, service, *, with_clients=False, may_approve=True):
    """Rotate `key`; return the new value and the message. Only `api` may get that value."""
    before, of_api = task_ids(lab, service), task_ids(lab, "api")
    value = lab.rotate("key")
    lab.start()
    if not with_clients:
        eventually(lambda: lab.swarm.read(lab.name("api"), "key") == [value])
    _, printed = wait(lab, "--until", "unused", "--assume-tested", code=3)
    assert "RestartUnsafe" in printed
    assert "may be revoked" not in printed
    assert task_ids(lab, service) == before
    assert (task_ids(lab, "api") == of_api) == with_clients
    assert "RestartUnsafe" in lab.cli("sync", lab.name("key"))  # a deploy may follow
    status = " ".join(lab.cli("status", lab.name("key"), code=3).split())
    assert f"rollout.services.{lab.name(service)}.restart: safe" in status
    assert (f"vault-bridge approve {lab.name('key')}" in status) == may_approve
    return value, status


def test_postgresql_with_start_first_is_held_until_it_stops_first(lab, first):
    start_postgres(lab, "--update-order=start-first")
    sql(lab, "create table orders as select generate_series(1, 144)")

    value, status = rotate_and_see_it_held(lab, "db")
    assert "start-first" in status

    docker(lab.swarm, "service", "update", "--detach", "--update-order=stop-first", lab.name("db"))
    wait(lab, "--until", "unused", "--assume-tested")
    assert lab.swarm.read(lab.name("db"), "key") == [value]
    eventually(lambda: sql(lab, "select count(*) from orders") == "144")


def test_the_only_password_that_a_database_accepts_is_not_freed(lab, first):
    start_postgres(lab, folder=_USUAL_FOLDER)

    value, status = rotate_and_see_it_held(lab, "db", with_clients=True)
    assert "first set-up" in status
    assert sql(lab, "select 'in'", first) == "in"

    sql(lab, f"alter user admin password '{value}'")
    assert lab.name("db") in lab.cli("approve", lab.name("key"))
    wait(lab, "--until", "unused", "--assume-tested")
    assert lab.swarm.read(lab.name("api"), "key") == [value]
    eventually(lambda: sql(lab, "select 'in'", value) == "in")


def node_of(lab, service):
    (task,) = lab.swarm.tasks(lab.name(service))
    return lab.swarm.call("GET", f"/nodes/{task['NodeID']}")["Description"]["Hostname"]


def update(lab, service, *options):
    docker(
        lab.swarm,
        "service",
        "update",
        "--detach",
        "--no-resolve-image",
        *options,
        lab.name(service),
    )


@pytest.mark.delivery
def test_postgresql_is_held_until_a_constraint_keeps_it_with_its_volume(two_node_lab):
    lab = two_node_lab
    set_up(lab)
    start_postgres(lab)
    sql(lab, "create table orders as select generate_series(1, 144)")

    value, status = rotate_and_see_it_held(lab, "db", may_approve=False)
    constraint = f"node.hostname == {node_of(lab, 'db')}"
    assert constraint in status

    update(lab, "db", f"--constraint-add={constraint}")
    wait(lab, "--until", "unused", "--assume-tested")
    assert lab.swarm.read(lab.name("db"), "key") == [value]
    eventually(lambda: sql(lab, "select count(*) from orders") == "144")


@pytest.mark.acceptance
def test_postgresql_is_held_until_it_stops_within_swarms_minute(two_node_lab):
    lab = two_node_lab
    set_up(lab)
    start_postgres(lab, "--constraint=node.hostname==w1", "--stop-grace-period=5m")
    sql(lab, "create table orders as select generate_series(1, 144)")

    value, status = rotate_and_see_it_held(lab, "db")
    assert "`stop_grace_period: 50s`" in status

    update(lab, "db", "--replicas=0")
    eventually(lambda: not tasks_in_state(lab, "db", "running"))
    update(lab, "db", "--stop-grace-period=50s", "--replicas=1")
    eventually(lambda: lab.swarm.read(lab.name("db"), "key") == [value], 90)
    eventually(lambda: sql(lab, "select count(*) from orders") == "144")


@pytest.mark.acceptance
def test_replicas_that_each_have_a_volume_are_held_with_start_first(two_node_lab):
    lab = two_node_lab
    set_up(lab)
    start_postgres(lab, "--update-order=start-first")
    update(lab, "db", "--replicas=2")
    lab.swarm.wait_running(lab.name("db"), 2)
    assert len({task["NodeID"] for task in lab.swarm.tasks(lab.name("db"))}) == 2
    assert "start-first" in rotate_and_see_it_held(lab, "db", may_approve=False)[1]


@pytest.mark.acceptance
def test_a_database_whose_volume_is_at_a_mistyped_path_keeps_its_rows(two_node_lab):
    lab = two_node_lab
    set_up(lab)
    docker(lab.swarm, "tag", IMAGE, "postgres:17")
    where = {"folder": _USUAL_FOLDER, "mounted": "/var/lib/postgres/data"}
    start_postgres(lab, "--constraint=node.hostname==m1", image="postgres:17", **where)
    sql(lab, "create table orders as select generate_series(1, 144)")
    _, status = rotate_and_see_it_held(lab, "db", with_clients=True)
    assert "without the data" in status
    assert sql(lab, "select count(*) from orders") == "144"


@pytest.mark.acceptance
def test_a_database_is_still_held_after_its_services_were_removed(two_node_lab):
    lab = two_node_lab
    first = set_up(lab)
    pinned = "--constraint=node.hostname==w1"
    start_postgres(lab, pinned, folder=_USUAL_FOLDER, secret="key")
    value, _ = rotate_and_see_it_held(lab, "db", with_clients=True)

    for service in ("db", "api"):
        lab.swarm.remove_service(lab.name(service))
    eventually(lambda: not lab.status(code=None)["key"]["services"])
    lab.cli("sync", lab.name("key"))
    eventually(lambda: not lab.swarm.call("GET", "/tasks"))
    start_postgres(lab, pinned, folder=_USUAL_FOLDER, secret="key")
    create_service(lab, "api", "key", IMAGE, "sleep", "9999")
    assert "RestartUnsafe" in wait(lab, "--until", "unused", "--assume-tested", code=3)[1]
    eventually(lambda: lab.swarm.read(lab.name("api"), "key") == [first])
    assert sql(lab, "select 'in'", first) == "in"

    sql(lab, f"alter user admin password '{value}'")
    lab.cli("approve", lab.name("key"), "--wait")
    assert lab.swarm.read(lab.name("api"), "key") == [value]
    eventually(lambda: sql(lab, "select 'in'", value) == "in")


@pytest.mark.acceptance
def test_three_databases_of_one_image_are_restarted_in_turn_after_approve(two_node_lab):
    lab = two_node_lab
    set_up(lab)
    lab.settings(rollout={"bake": "3s", "max_in_flight": 5, "start_with_one": False})
    members = ("one", "two", "three")
    for name in members:
        volume = f"--mount=source={lab.name(name)},target=/data/db"
        options = (volume, "--constraint=node.hostname==w1", *QUICK)
        create_service(lab, name, "key_v1", *options, IMAGE, "sleep", "9999")
        lab.swarm.wait_running(lab.name(name), 1)
    rotate_and_see_it_held(lab, "one", with_clients=True)
    lab.cli("approve", lab.name("key"), "--wait")
    states = (lab.swarm.call("GET", f"/services/{lab.name(n)}")["UpdateStatus"] for n in members)
    spans = sorted((parse_seconds(s["StartedAt"]), parse_seconds(s["CompletedAt"])) for s in states)
    assert all(ended <= began for (_, ended), (began, _) in pairwise(spans))


def test_vault_stays_unsealed_until_an_operator_approves_one_version(lab, first):
    def vault(*words):
        return "".join(lab.swarm.run(lab.name("store"), "vault", *words))

    def is_sealed():
        return '"sealed": true' in vault("status", "-format=json")

    binary = mount(vault_binary().resolve(), "/bin/vault")
    address = "--env=VAULT_ADDR=http://127.0.0.1:8200"
    create_service(lab, "store", "key_v1", binary, address, *QUICK, IMAGE, "sh", "-c", _VAULT)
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
