"""I16 on real servers: `wait` exits 0 on fresh evidence, or names what it waits for."""

import json
import re
import subprocess
from contextlib import closing, suppress
from datetime import UTC, datetime, timedelta

import pytest
from requests import HTTPError

from tests.integration.pki_engine import FILES, pki, pki_section  # noqa: F401 - a fixture
from tests.integration.vault_status import enable, first, start, stored, wait
from tests.support.lab import Lab
from tests.support.leases import ROTATE_ON_PATH
from tests.support.processes import eventually
from tests.support.swarm import IMAGE, SLEEP

pytestmark = pytest.mark.delivery

UNUSED = ("--until", "unused", "--assume-tested")


def scale(lab, name, replicas):
    mode = {"Replicated": {"Replicas": replicas}}
    lab.swarm.update_service(lab.name(name), lambda spec: spec.update(Mode=mode))


def failed_tasks(lab, name):
    tasks = lab.swarm.call("GET", "/tasks", filters=json.dumps({"service": [lab.name(name)]}))
    return [task for task in tasks if task["Status"]["State"] == "failed"]


@pytest.mark.parametrize("trigger", [True, pytest.param(False, marks=pytest.mark.delivery)])
def test_crash_after_the_bake_withdraws_exit_code_0(lab, trigger):
    (flags := lab.folder / "flags").mkdir()
    script = 'trap "exit 0" TERM; until [ -e /flags/crash ]; do sleep 0.2; done; exit 3'
    mounts = [{"Type": "bind", "Source": str(flags), "Target": "/flags"}]
    lab.service("api", replicas=1, command=["sh", "-c", script], Mounts=mounts)
    lab.secret("key", {"api": {"target": "key"}})
    lab.rotate("key")
    enable(lab, lab.mount, trigger=trigger)
    lab.start()
    wait(lab, "--instance", lab.name("bridge"))
    lab.rotate("key")
    wait(lab, *UNUSED)

    (flags / "crash").touch()
    eventually(lambda: failed_tasks(lab, "api"))
    if not trigger:  # well before the whole swarm is read again, after a minute
        eventually(lambda: stored(lab)["former"] == "in use", 30)
    wait(lab, *UNUSED, "--timeout", "8s", code=3)
    assert stored(lab)["unused"] == []


def two_files(lab, order, replicas=1):
    """Give the services `user` and `password` only the file of their name."""
    lab.settings(rollout={"bake": "1s", "on_unchanged": "skip"})
    for name in order:
        lab.service(name, replicas=1)
    services = {name: {"file": name, "target": "f"} for name in order}
    lab.secret("key", services, files={name: {"field": name} for name in order})
    lab.rotate("key", user="shop")
    enable(lab, lab.mount)
    lab.start()
    wait(lab, "--instance", lab.name("bridge"))
    scale(lab, "password", replicas)


def test_a_skipped_service_proves_no_changed_file(lab):
    two_files(lab, ("user", "password"), replicas=0)
    value = lab.rotate("key", user="shop")
    output = wait(lab, *UNUSED, code=3)
    assert f"scale {lab.name('password')} up" in output
    assert stored(lab)["unused"] == []
    scale(lab, "password", 1)
    wait(lab, *UNUSED)
    assert lab.swarm.read(lab.name("password"), "f") == [value]


@pytest.mark.parametrize(
    "order", [("password", "user"), pytest.param(("user", "password"), marks=pytest.mark.delivery)]
)
def test_a_kept_file_keeps_no_destroyed_password(lab, order):
    two_files(lab, order)
    tasks = [task["ID"] for task in lab.swarm.tasks(lab.name("user"))]
    lab.rotate("key", user="shop")
    wait(lab, *UNUSED)
    status = lab.status()["key"]
    assert status["unused"] == stored(lab)["unused"] == []  # its user name is still in use
    assert status["unused_fields"] == {"v1": ["password"]}

    lab.vault.put(f"{lab.mount}/destroy/key", versions=[1])
    for _ in ("the previous spec lets go of it", "the kept file stands in for another version"):
        lab.rotate("key", user="shop")
        wait(lab, *UNUSED)
        eventually(lambda: lab.name("key_password_v1") not in lab.swarm.secret_names())
    assert [task["ID"] for task in lab.swarm.tasks(lab.name("user"))] == tasks
    assert lab.status()["key"]["state"] == "Synced"
    assert lab.json("render")["secrets"][lab.name("key_user")] == lab.name("key_user_v1")


@pytest.mark.parametrize(
    "static",
    [
        pytest.param((), marks=pytest.mark.delivery),
        pytest.param(("a", "b"), marks=pytest.mark.acceptance),
    ],
)
def test_a_trigger_finds_a_credential_that_was_revoked(lab, leased_database, static):
    leased = leased_database(static=static)
    lab.service("api", replicas=1)
    enable(lab, lab.mount, **lab.vault_settings())
    lab.start()
    leased.settle_on(1)
    leased.ask()
    wait(lab, *UNUSED, path=ROTATE_ON_PATH)
    dead = leased.credential()
    if static:
        role = leased.labels()[2]["role"]
        lab.vault.put(f"{leased.database.mount}/rotate-role/{role}")
    else:
        lab.vault.put("sys/leases/revoke", lease_id=leased.lease(2), sync=True)
    assert not leased.can_login(dead)
    wait(lab, path=ROTATE_ON_PATH)
    assert leased.can_login(leased.credential())
    leased.note_canaries()


def test_a_patch_of_another_field_belongs_to_an_unconfirmed_rotation(lab):
    lab.rotate("key", "key", owner="you")
    start(lab, lab.mount)
    wait(lab, "--instance", lab.name("bridge"))
    value = lab.rotate("key", "key", owner="you")
    lab.vault.write(lab.mount, "key", key=value, owner="me")
    wait(lab, *UNUSED, "--version", "2")
    assert "revoke only the value from before v2" in wait(lab, *UNUSED)


def test_a_write_that_missed_its_field_after_a_rotation_is_not_confirmed(lab):
    first(lab)
    leaked = lab.rotate("key", "key")
    wait(lab, *UNUSED)
    lab.vault.write(lab.mount, "key", key=leaked, kye=lab.canary())
    output = wait(lab, *UNUSED, "--version", "3", code=3)
    assert lab.swarm.read(lab.name("api"), "key") == [leaked]
    assert "the field `key`" in output
    assert "--version 2" in output
    assert "Its value of version 1 may be revoked" in wait(lab, *UNUSED, "--version", "2")


@pytest.mark.delivery
def test_two_instances_mirror_one_field_each(lab):
    lab.rotate("key", user="shop")
    (lab.folder / "other").mkdir()
    with closing(Lab(lab.folder / "other", lab.swarm, lab.vault)) as other:
        for instance, field in ((lab, "password"), (other, "user")):
            instance.service("api", replicas=1)
            instance.secret("key", {"api": {}}, kv={"mount": lab.mount, "field": field})
            enable(instance, lab.mount)
            instance.start()
            wait(lab, "--instance", instance.name("bridge"))
        value = lab.rotate("key", user="shop")
        wait(lab, *UNUSED)
        wait(lab, *UNUSED, "--instance", other.name("bridge"), code=3)
        assert lab.swarm.read(lab.name("api"), lab.name("key")) == [value]


@pytest.mark.delivery
def test_a_job_a_service_without_restarts_and_a_missing_one_are_named_with_their_step(lab):
    bridge = first(lab)
    secret = lab.swarm.secret(lab.name("key_v1"))
    file = {"Name": "key", "UID": "0", "GID": "0", "Mode": 0o444}
    reference = {"File": file, "SecretID": secret["ID"], "SecretName": lab.name("key_v1")}
    container = {"Image": IMAGE, "Command": ["true"], "Secrets": [reference]}
    for name, mode in (("job", {"ReplicatedJob": {}}), ("once", {"Replicated": {"Replicas": 1}})):
        template = {"ContainerSpec": container, "RestartPolicy": {"Condition": "none"}}
        spec = {"Name": lab.name(name), "TaskTemplate": template, "Mode": mode}
        lab.swarm.call("POST", "/services/create", spec)
    bridge.stop()
    services = {name: {"target": "key"} for name in ("api", "gone")}
    lab.secret("key", services, kv={"field": "key"})
    lab.start()
    lab.rotate("key", "key")
    output = wait(lab, *UNUSED, code=3)
    commands = re.findall(r"`docker ([^`]+=0) --detach`", output)
    assert commands == [f"service scale {lab.name(name)}=0" for name in ("job", "once")]
    assert f"{lab.name('gone')} does not exist" in output
    assert "deploy the service" in " ".join(output.split())

    for command in commands:
        environ = lab.environ(DOCKER_HOST=lab.swarm.host)
        subprocess.run(["docker", *command.split(), "--detach"], env=environ, check=True)
    lab.service("gone", replicas=1, command=["sh", "-c", SLEEP])
    wait(lab, *UNUSED)


@pytest.mark.acceptance
def test_a_window_that_opens_in_time_is_waited_for(lab):
    bridge = first(lab)
    bridge.stop()
    opens = datetime.now(UTC) + timedelta(seconds=80)
    closes = opens + timedelta(minutes=30)
    lab.settings(rollout={"bake": "1s", "windows": [{"allow": f"{opens:%H:%M}-{closes:%H:%M}"}]})
    lab.start()
    value = lab.rotate("key", "key")
    assert "Timed out" not in wait(lab, "--timeout", "15s", code=3)
    assert "WindowClosed" in wait(lab, *UNUSED, "--timeout", "10m")
    assert lab.swarm.read(lab.name("api"), "key") == [value]


def test_the_trigger_is_written_with_check_and_set_and_a_refusal_is_printed(lab):
    lab.secret("key", {})
    lab.rotate("key")
    lab.vault.put(f"{lab.mount}/config", cas_required=True)
    enable(lab, lab.mount)
    lab.start()
    wait(lab, "--instance", lab.name("bridge"))
    lab.vault.put(f"{lab.mount}/data/key", data={"password": lab.canary()}, options={"cas": 1})
    assert "not written" not in wait(lab, "--timeout", "30s")

    lab.vault.policy(lab.name("reader"), lab.cli("policy", "--reader").replace("/trigger", "/x"))
    assert f"The trigger {lab.mount}/trigger was not written" in wait(lab)


@pytest.mark.delivery
def test_wait_takes_the_path_of_a_certificate(lab, pki):  # noqa: F811
    lab.service("web", replicas=1)
    lab.issued("tls", {"web": {}}, pki=pki_section(pki), files=FILES)
    enable(lab, lab.mount)
    lab.start()
    eventually(lambda: lab.versions("tls_certificate"))
    source = f"{pki}/issue/web"
    eventually(lambda: _has_status(lab, "tls"))
    for flags, code in (((), 2), (("--version", "1"), 0)):
        arguments = ("wait", source, "--status", f"{lab.mount}/bridge-status", *flags)
        lab.run(*arguments, code=code, VAULT_ADDR=lab.vault.address, VAULT_TOKEN="")


def _has_status(lab, name):
    with suppress(HTTPError):
        return bool(stored(lab, name))
    return False
