"""The folder of "Add a secret": its names never mislead, and `wait` hears every swarm."""

import pytest

from tests.integration.vault_status import enable, wait
from tests.support.processes import eventually


def _start(lab, *, interval="500ms", guard=False):
    tree = {"kv": {"mount": lab.mount, "prefix": "swarm/"}, "name": lab.name("{path}")}
    lab.settings(trees=[tree | {"field": "value", "alias": True, "mirror": "always"}])
    lab.settings(poll={"interval": interval}, retain={"min_age": "1h"})
    enable(lab, lab.mount, trigger=False)
    if guard:
        lab.behind_guard()
    return lab.start()


def _put(lab, path):
    return lab.rotate(f"swarm/{path}", "value")


def _wait(lab, path, *flags, code=0):
    return wait(lab, "--timeout", "40s", *flags, path=f"swarm/{path}", code=code)


def _write(lab, path, code=0):
    _put(lab, path)
    return _wait(lab, path, code=code)


def _delete(lab, path, part="data"):
    lab.vault.call("DELETE", f"{lab.mount}/{part}/swarm/{path}")


def _await_first_status(lab):
    eventually(
        lambda: (
            lab.run("list", code=None, VAULT_ADDR=lab.vault.address, VAULT_TOKEN="").returncode != 4
        )
    )


def _is_status_fine(lab):
    return lab.run("status", code=None).returncode == 0


def test_an_alias_whose_name_a_version_has_fails_wait_and_sync(lab):
    _start(lab)
    _await_first_status(lab)
    _write(lab, "key")
    _write(lab, "key")
    assert f"is a version of {lab.name('key')}" in _write(lab, "key_v2", code=3)
    lab.cli("sync", lab.name("key_v2"), code=3)
    lab.cli("sync", lab.name("key"))

    _delete(lab, "key_v2")  # as `wait` advises
    eventually(lambda: _is_status_fine(lab))


def test_a_version_gives_way_to_an_alias(lab):
    values = {path: _put(lab, path) for path in ("ring", "ring_v1", "Ring_V2")}
    _start(lab, guard=True)
    _await_first_status(lab)
    values["ring"] = _put(lab, "ring")
    for path in values:
        _wait(lab, path)
    lab.cli("sync")
    lab.service("api", replicas=1, secrets=[(lab.name(path), path) for path in values])
    lab.swarm.wait_running(lab.name("api"), 1)
    for path, value in values.items():
        assert lab.swarm.read(lab.name("api"), path) == [value]


def test_wait_reports_why_a_path_is_refused(lab):
    _put(lab, "a_b")
    _start(lab)
    _await_first_status(lab)
    assert "NameClash" in _write(lab, "a/b", code=3)
    assert "ends with a letter or digit" in _write(lab, "sms-", code=3)
    _wait(lab, "a_b")

    for path in ("a/b", "sms-"):
        _delete(lab, path)
    eventually(lambda: _is_status_fine(lab))
    lab.cli("check")


def test_a_deleted_path_that_nothing_needs_is_absent(lab):
    _put(lab, "old")
    _start(lab)
    _await_first_status(lab)
    _wait(lab, "old")
    _delete(lab, "old")
    eventually(lambda: lab.status(code=None)["old"]["reason"] == "Unmapped")
    for command in (["status"], ["status", "--vault"], ["check", "--values"], ["sync"]):
        lab.cli(*command)
    _write(lab, "old")
    assert lab.status()["old"]["reason"] == "UpToDate"


def test_wait_outlasts_a_status_from_before_the_path_came_back(lab):
    _put(lab, "old")
    _put(lab, "other")
    _start(lab, interval="8s")
    _await_first_status(lab)
    _wait(lab, "old")
    _delete(lab, "old", "metadata")
    document = f"{lab.mount}/data/bridge-status/{lab.name('bridge')}/secrets/{lab.name('old')}"
    eventually(lambda: lab.vault.get(document)["data"]["reason"] == "Unmapped")
    _write(lab, "old")


def test_status_is_fine_once_forget_waits_only_for_a_previous_spec(lab):
    _put(lab, "old")
    _put(lab, "other")
    _start(lab)
    eventually(lambda: lab.name("old") in lab.swarm.secret_names())
    lab.service("api", replicas=0, runs=False, secrets=[(lab.name("old_v1"), "old")])
    lab.swarm.update_service(
        lab.name("api"), lambda spec: spec["TaskTemplate"]["ContainerSpec"].update(Secrets=[])
    )
    _delete(lab, "old")
    lab.swarm.call("DELETE", f"/secrets/{lab.name('old')}")
    lab.cli("forget", lab.name("old"))
    eventually(lambda: _is_status_fine(lab))
    lab.cli("sync")
    assert "next update" in lab.status()["old"]["message"]


@pytest.fixture
def paris(lab):
    """Give a function that copies this bridge's status to a second swarm's folder."""
    mounts = [f"{lab.mount}-other"]
    if "secret/" not in lab.vault.get("sys/mounts"):
        mounts.append("secret")
    for mount in mounts:
        lab.vault.mount_kv(mount)
    name, written = lab.name("paris"), []

    def copy_status(mount, **index):
        for key in ("bridge", "index", f"secrets/{lab.name('key')}"):
            own = f"{lab.mount}/data/bridge-status/{lab.name('bridge')}/{key}"
            data = lab.vault.get(own)["data"] | (index if key == "index" else {})
            lab.vault.write(mount, f"bridge-status/{name}/{key}", **data)
            written.append(f"{mount}/metadata/bridge-status/{name}/{key}")

    yield copy_status
    for path in written:
        lab.vault.call("DELETE", path)
    for mount in mounts:
        lab.vault.unmount(mount)


def test_a_location_that_cannot_be_listed_is_unknown(lab, paris):
    _put(lab, "key")
    _start(lab)
    _await_first_status(lab)
    assert _wait(lab, "key").endswith(f"answered: {lab.name('bridge')}.\n")
    paris("secret", paths={}, trees=[])
    _wait(lab, "key")  # the reader's policy shows that the other swarm does not use the path
    paris("secret")
    assert lab.name("paris") in _write(lab, "key", code=4)

    own = [line for line in lab.cli("policy", "--reader").splitlines() if '"secret/' not in line]
    lab.vault.policy(lab.name("reader"), "\n".join(own))
    output = _wait(lab, "key", "--until", "unused", "--assume-tested", code=4)
    assert "may be revoked" not in output
    assert f"--status {lab.mount}/bridge-status" in output
    _wait(lab, "key", "--status", f"{lab.mount}/bridge-status")
    _wait(lab, "key", "--instance", lab.name("bridge"))


def test_a_swarm_in_any_mount_that_the_token_sees_is_awaited(lab, paris):
    _put(lab, "key")
    _start(lab)
    _await_first_status(lab)
    _wait(lab, "key")
    paris(f"{lab.mount}-other")
    (lab.folder / ".vault-token").write_text(lab.vault.token)
    _put(lab, "key")
    assert lab.name("paris") in _wait(lab, "key", "--timeout", "4s", code=4)
