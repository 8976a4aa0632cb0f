"""`wait` and `--wait` answer for their own secret, whatever else is going on (I8)."""

import pytest

from bridge.publish.vault_status.writer import MAX_OUTDATED
from bridge.sources.kv.source import KvPath
from tests.integration.status_writer import scene  # noqa: F401 - a fixture
from tests.integration.vault_status import enable, wait
from tests.support.builders import desired_of, wanted
from tests.support.swarm import SLEEP


def test_many_outdated_documents_leave_the_others_confirmed(scene):  # noqa: F811
    scene.server.write(scene.mount, "app", password="one")
    unread = KvPath("", scene.mount, "app")
    fields = [wanted(f"db{number}", path=unread) for number in range(MAX_OUTDATED + 1)]
    scene.desired = desired_of(secrets=[*fields, *scene.desired.secrets])
    scene.cycle()
    assert scene.read("bridge-status/default/bridge")["outdated"] == ["*"]  # for older readers
    assert (scene.code(), scene.code(path="app")) == (0, 4)

    scene.grant(deny="bridge-status/default/secrets/db")
    scene.cycle(scene.world(tasks=[]))
    assert scene.read()["state"] == "Synced"
    assert scene.code() == 4


@pytest.mark.acceptance
def test_rotate_ends_while_an_unrelated_service_still_rolls(lab, leased_database):
    lab.service("api", replicas=1)
    lab.service("slow", replicas=2, update={"Parallelism": 1, "Delay": 3600 * 10**9})
    lab.rotate("key")
    lab.secret("key", {"slow": {"target": "key"}})
    database = leased_database(default_ttl="10m", rollout={"timeout": "2h"}).database
    lab.start().wait_for("good", docker_secret=lab.name("db_v1"))
    (former,) = database.users()

    lab.cli("rotate", lab.name("db"), "--wait=ended", "--timeout", "100s")
    assert former not in database.users()
    assert lab.status(code=None)["key"]["state"] == "Rolling"


@pytest.mark.acceptance
def test_the_life_of_many_fields_of_one_path(lab):
    values = {f"f{number}": lab.canary() for number in range(25)}

    def patch(field, value):
        values[field] = value
        lab.vault.write(lab.mount, "app", **values)

    lab.vault.write(lab.mount, "app", **values)
    for field, value in values.items():
        lab.swarm.create_secret(lab.name(field), value.encode())
        lab.secret(field, {}, kv={"path": "app", "field": field}, alias=True)
    picky = ["sh", "-c", f"grep -q poison /run/secrets/* && exit 3\n{SLEEP}"]
    lab.service("api", replicas=1, command=picky, secrets=[(lab.name(f), f) for f in values])
    lab.rotate("key")
    lab.secret("key", {"other": {"target": "key"}})
    lab.service("other", replicas=1)
    lab.settings(rollout={"bake": "3s", "on_unchanged": "skip"})
    enable(lab, lab.mount)
    lab.cli("adopt")
    lab.start()
    wait(lab, "--instance", lab.name("bridge"), path="app")

    for field in ("f0", "f1"):
        patch(field, lab.canary())
        wait(lab, path="key")
        assert "may be revoked" in wait(lab, "--until", "unused", "--assume-tested", path="app")
        assert lab.swarm.read(lab.name("api"), field) == [values[field]]

    patch("f2", "poison")
    wait(lab, path="app", code=5)
    wait(lab, path="key")
    patch("f2", lab.canary())
    wait(lab, "--until", "unused", "--assume-tested", "--timeout", "200s", path="app")
    assert lab.swarm.read(lab.name("api"), "f2") == [values["f2"]]
