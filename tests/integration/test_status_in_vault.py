"""A user who has only Vault follows rotations. Bridges and `wait` have the printed policies."""

import json
import threading
from contextlib import closing

import pytest

from tests.docs.pages import bash, instead, script_of, tools
from tests.integration.vault_status import (
    PAGE,
    enable,
    first,
    start,
    stored,
    wait,
)
from tests.support.lab import Lab
from tests.support.leases import ROTATE_ON_PATH
from tests.support.processes import eventually
from tests.support.swarm import SLEEP


def follow_page(lab, title, replacements):
    """Run a section with a token for all of the mount, and the reader's policy."""
    may = '["create", "read", "update", "patch", "list"]'
    lab.vault.policy(lab.name("team"), f'path "{lab.mount}/*" {{ capabilities = {may} }}')
    token = lab.vault.make_token(lab.name("team"), lab.name("reader"))
    environ = lab.environ(PATH=tools(lab.folder), VAULT_ADDR=lab.vault.address, VAULT_TOKEN=token)
    script = instead(script_of(PAGE, title), {"secret/": f"{lab.mount}/", **replacements})
    return bash(script, lab.folder, environ)


@pytest.fixture
def whole_history(lab):
    """Once Swarm drops a first task, a crash so soon after it costs a minute or two of doubt."""
    with lab.swarm.task_history(20):
        yield


@pytest.mark.usefixtures("whole_history")
def test_wait_reports_good_failed_and_held_rotations_and_a_killed_bridge(lab):
    bridge, api = first(lab), lab.name("api")
    value = lab.rotate("key", "key")
    wait(lab, "--until", "unused", "--assume-tested")
    assert lab.swarm.read(api, "key") == [value]
    assert stored(lab)["unused"] == [1]

    lab.vault.write(lab.mount, "key", key="poison")
    assert f"vault kv rollback -version=2 {lab.mount}/key" in wait(lab, code=5)
    summary = f"v3 failed on {api} and was rolled back; v2 is in use"
    note = {f"vault-bridge.{lab.name('bridge')}": summary}
    eventually(lambda: lab.vault.get(f"{lab.mount}/metadata/key")["custom_metadata"] == note)
    eventually(lambda: stored(lab)["complete"])  # the task of the rollback runs
    status, document = lab.status(code=5)["key"], stored(lab)
    for key in ("state", "reason", "message", "vault_version", "running_version", "unused"):
        assert document[key] == status[key]

    lab.cli("pause", lab.name("key"))
    value = lab.rotate("key", "key")
    assert "v4 is held (Paused); v2 is in use" in wait(lab, code=3)
    lab.cli("resume", lab.name("key"))
    wait(lab, "--until", "unused", "--assume-tested")
    assert lab.swarm.read(api, "key") == [value]

    assert not bridge.lines("status_write_failed") + bridge.lines("outlet_failed")
    bridge.kill()
    assert stored(lab)["state"] == "Synced"
    wait(lab, "--timeout", "1s", code=4)


@pytest.mark.delivery
def test_documented_commands_work_on_a_recreated_path(lab):
    first(lab)
    assert "may write its status" in lab.cli("check", code=None)
    lab.vault.call("DELETE", f"{lab.mount}/metadata/key")
    wait(lab, code=3)
    value = lab.rotate("key", "key")
    wait(lab, "--version", "1", "--until", "unused", "--assume-tested")
    assert lab.swarm.read(lab.name("api"), "key") == [value]

    (lab.folder / "new-password").write_text(value := lab.canary())
    names = {"shop/db": "key", "password=": "key=", "unused": "unused --assume-tested"}
    assert "may be revoked" in follow_page(lab, "Rotate and retire the old value", names)
    lab.vault.write(lab.mount, "key", key="poison")
    wait(lab, code=5)
    follow_page(lab, "Go back", {"shop/db": "key"})
    assert lab.swarm.read(lab.name("api"), "key") == [value]
    assert "key is unchanged" in wait(lab, "--until", "unused", "--assume-tested", code=3)


@pytest.mark.acceptance
def test_wait_fails_if_one_of_two_instances_fails(lab):
    first(lab, command=["sh", "-c", SLEEP])
    (lab.folder / "other").mkdir()
    with closing(Lab(lab.folder / "other", lab.swarm, lab.vault)) as other:
        start(other, lab.mount)
        wait(lab, "--instance", other.name("bridge"))
        lab.vault.write(lab.mount, "key", key="poison")
        wait(lab, "--instance", lab.name("bridge"))
        assert f"v2 failed on {other.name('api')}" in wait(lab, code=5)
        value = lab.rotate("key", "key")
        wait(lab, "--until", "unused", "--assume-tested")
        assert [instance.swarm.read(instance.name("api"), "key") for instance in (lab, other)] == [
            [value]
        ] * 2


@pytest.mark.acceptance
@pytest.mark.timeout(600)
def test_an_idle_bridge_writes_only_its_heartbeat_which_expires_after_a_kill(lab):
    proxy, _ = lab.through_proxies()
    bridge = first(lab, trigger=False)
    path = f"{lab.mount}/metadata/key"
    eventually(lambda: "v1 is in use" in lab.vault.get(path)["custom_metadata"].values())
    lab.vault.put(path, custom_metadata={"owner": "shop"})
    eventually(lambda: "v1 is in use" in lab.vault.get(path)["custom_metadata"].values())
    proxy.exchanges.clear()
    eventually(lambda: len(proxy.writes()) >= 2, 150)
    assert {write.rpartition("/")[2] for write in proxy.writes()} == {"bridge"}
    bridge.kill()
    lab.rotate("key", "key")
    assert "no heartbeat" in wait(lab, code=4)
    lab.start()
    eventually(lambda: stored(lab)["vault_version"] == 2)
    wait(lab, "--until", "unused", "--assume-tested")


@pytest.mark.acceptance
def test_a_status_write_that_hangs_holds_up_no_rotation(lab):
    proxy, _ = lab.through_proxies()
    first(lab, trigger=False)
    released = threading.Event()
    proxy.hook = lambda exchange, _: "bridge-status" in exchange.path and released.wait(100)
    value = lab.rotate("key", "key")
    eventually(lambda: lab.swarm.read(lab.name("api"), "key") == [value])
    wait(lab, "--timeout", "1s", code=4)
    released.set()
    wait(lab)


def test_sync_leaves_its_outcome_and_a_stopped_heartbeat(lab):
    lab.secret("key", {})
    lab.rotate("key")
    enable(lab, lab.mount, trigger=False)
    lab.cli("sync")
    assert stored(lab)["summary"] == "v1 is mirrored; no task uses it"
    output = wait(lab, "--timeout", "0", "--json", code=4)
    (result,) = json.loads(output[output.index("{") :])["results"]
    assert (result["result"], result["message"]) == ("away", "Stopped: the bridge has exited")


@pytest.mark.parametrize(
    "static",
    [
        pytest.param((), marks=pytest.mark.delivery),
        pytest.param(("a", "b"), marks=pytest.mark.acceptance),
    ],
)
def test_a_database_credential_is_rotated_from_vault(lab, leased_database, static):
    leased = leased_database(static=static)
    lab.service("api", replicas=1)
    enable(lab, lab.mount, trigger=False, **lab.vault_settings())
    lab.start()
    leased.settle_on(1)
    former = leased.credential()
    follow_page(lab, "Rotate a database credential now", {"rotate/shop": ROTATE_ON_PATH})
    assert not leased.can_login(former)
    assert leased.can_login(leased.credential())
    leased.note_canaries()
    assert stored(lab, "db")["running_version"] == 2
    wait(lab, path=ROTATE_ON_PATH)
    role = f"{leased.database.mount}/{'static-creds/a' if static else 'creds/app'}"
    for flags, code in (((), 2), (("--version", "2"), 0), (("--version", "1"), 3)):
        arguments = ("wait", role, "--status", f"{lab.mount}/bridge-status", *flags)
        lab.run(*arguments, code=code, VAULT_ADDR=lab.vault.address, VAULT_TOKEN="")
