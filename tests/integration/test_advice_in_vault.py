"""A user who has only Vault runs the commands that `list` advises, and each of them helps."""

import json
from datetime import UTC, datetime, timedelta

import pytest

from tests.docs.pages import bash, script_of
from tests.integration.vault_status import PAGE, PICKY, wait
from tests.integration.vault_team import Team
from tests.support.leases import ROTATE_ON_PATH
from tests.support.processes import eventually
from tests.support.swarm import SLEEP


def start(lab, *services, **settings):
    lab.rotate("key", "key")
    lab.secret("key", {name: {"target": "key"} for name in services}, kv={"field": "key"})
    for name in services:
        lab.service(name, replicas=1, command=PICKY)
    lab.settings(**settings)
    lab.settings(poll={"interval": "2s"})
    team = Team(lab)
    return team, lab.start()


def arrives(lab, value):
    wait(lab)
    assert lab.swarm.read(lab.name("api"), "key") == [value]


@pytest.mark.acceptance
@pytest.mark.timeout(900)
def test_approval_pause_and_window(lab):
    team, bridge = start(lab, "api", "web", limits={"max_services": 1})
    team.follow("command=approve")
    wait(lab)
    assert lab.name("key") in bash(script_of(PAGE, "See what you have"), lab.folder, team.environ)

    assert bridge.stop() == 0
    assert team.row()["state"] == "Absent"
    day = f"{datetime.now(UTC) + timedelta(days=3):%a}"
    lab.settings(rollout={"bake": "1s", "windows": [{"allow": f"{day} 01:00-02:00"}]})
    lab.cli("pause")
    lab.start()
    value = lab.rotate("key", "key")
    team.follow("command=resume")
    team.follow("outside_windows=true")
    eventually(lambda: lab.swarm.read(lab.name("api"), "key") == [value])
    wait(lab)
    lab.vault.write(lab.mount, f"bridge-requests/{lab.name('bridge')}", command="aprove")
    eventually(lambda: "refused" in team.list(code=0))


@pytest.mark.acceptance
@pytest.mark.timeout(900)
def test_failed_deleted_and_rolled_back_versions(lab):
    team, _ = start(lab, "api", rollout={"bake": "3s"})
    wait(lab)
    (value,) = lab.swarm.read(lab.name("api"), "key")
    lab.vault.write(lab.mount, "key", key="poison")
    wait(lab, code=5)
    team.list(code=5)
    team.follow("kv rollback")
    arrives(lab, value)

    lab.vault.call("DELETE", f"{lab.mount}/data/key")
    team.follow("kv undelete")
    lab.vault.write(lab.mount, "key", other="field")
    (lab.folder / "fields.json").write_text(json.dumps({"key": (value := lab.canary())}))
    team.follow("@fields.json")
    arrives(lab, value)

    lab.cli("rollback", lab.name("key"), "--wait")
    team.follow("command=resume")
    eventually(lambda: lab.swarm.read(lab.name("api"), "key") == [value])
    wait(lab)

    lab.vault.write(lab.mount, "key", key="poison")
    wait(lab, code=5)
    eventually(
        lambda: team.row()["running_version"] == 5 and "rolled back" in team.row()["summary"]
    )
    fixed = {"Command": ["sh", "-c", SLEEP]}
    lab.swarm.update_service(
        lab.name("api"), lambda s: s["TaskTemplate"]["ContainerSpec"].update(fixed)
    )
    team.follow("command=retry")
    eventually(lambda: lab.swarm.read(lab.name("api"), "key") == ["poison"])


@pytest.mark.acceptance
@pytest.mark.timeout(900)
def test_an_overdue_credential(lab, leased_database):
    leased = leased_database()
    lab.service("api", replicas=1)
    lab.change("db", max_age="5s")
    team = Team(lab, **lab.vault_settings())
    lab.start()
    leased.settle_on(1)
    assert team.row()["expires"] > f"{datetime.now(UTC):%Y-%m-%dT%H:%M}"
    team.follow("reason=rotate")
    output = wait(lab, "--until", "unused", path=ROTATE_ON_PATH)
    assert f"of {lab.mount}/{ROTATE_ON_PATH}" not in output
    leased.note_canaries()
    assert team.row()["running_version"] == 2
