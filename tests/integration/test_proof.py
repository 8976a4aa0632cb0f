"""A former value stays valid until its successor has shown that it works."""

import pytest

from bridge.errors import Exit
from tests.integration.exits import exits
from tests.integration.vault_status import enable, wait
from tests.support.images import docker
from tests.support.processes import eventually
from tests.support.swarm import IMAGE

WORKER = 'trap "exit 0" TERM; sleep 1 & wait'


def test_the_last_user_that_worked_outlives_successors_that_nothing_confirms(lab, leased_database):
    rollout = {"bake": "3s", "timeout": "10m", "guess_workers": False}
    leased = leased_database(rollout=rollout)
    leased.issue_first_generation()
    secrets, update = [(lab.name("db_v1"), "db")], {"FailureAction": "continue"}
    lab.service("api", replicas=1, command=["sh", "-c", WORKER], secrets=secrets, update=update)
    (user,) = leased.users()
    eventually(lambda: exits(lab) > 1)
    lab.start()
    eventually(lambda: "good" in leased.labels()[1])

    for _ in range(2):
        lab.run("rotate", lab.name("db"), "--wait=ended", code=Exit.HELD)
    eventually(lambda: "ended" in leased.labels()[2])
    assert lab.status(code=Exit.HELD)["db"]["reason"] == "KindUnknown"
    assert user in leased.users()
    assert "retiring" not in leased.labels()[1]

    lab.run("rotate", lab.name("db"), "--now")
    eventually(lambda: user not in leased.users())


@pytest.mark.acceptance
@pytest.mark.parametrize("exit_code", [0, 1])
def test_a_health_check_that_only_the_image_defines_fails_the_version(lab, exit_code):
    """The first probe passes on any value, and Docker stops the task after the default bake."""
    probe = "mkdir /probed || ! grep -q typo /run/secrets/key"
    container = docker(lab.swarm, "create", IMAGE, "true").strip()
    image = lab.name("checked")
    check = f"HEALTHCHECK --interval=10s --retries=5 CMD {probe}"
    docker(lab.swarm, "commit", "--change", check, container, image)
    docker(lab.swarm, "rm", container)
    lab.secret("key", {})
    lab.rotate("key")
    lab.sync()
    command = ["sh", "-c", f'trap "exit {exit_code}" TERM; sleep 9999 & wait']
    secrets = [(lab.name("key_v1"), "key")]
    lab.service("api", replicas=1, Image=image, command=command, secrets=secrets)
    lab.sync()
    lab.settings(rollout={"guess_workers": False})
    enable(lab, lab.mount)
    bridge = lab.start()

    lab.vault.write(lab.mount, "key", password="typo")
    flags = (
        "--instance",
        lab.name("bridge"),
        "--until",
        "unused",
        "--assume-tested",
        "--timeout",
        "4m",
    )
    wait(lab, *flags, code=Exit.ROLL_FAILED)
    eventually(lambda: lab.swarm.references(lab.name("api")) == {"key": lab.name("key_v1")})
    assert not bridge.lines("unused")


def test_a_service_that_crashes_after_docker_service_rollback_gets_the_present_version(lab):
    lab.secret("key", {})
    revoked = lab.rotate("key")
    lab.sync()
    server = 'trap "exit 0" TERM; grep -qf /run/secrets/key /revoked/* && exit 1; sleep 9999 & wait'
    folder = lab.folder / "revoked"
    folder.mkdir()
    mount = {"Type": "bind", "Source": str(folder), "Target": "/revoked", "ReadOnly": True}
    secrets = [(lab.name("key_v1"), "key")]
    lab.service("api", replicas=1, command=["sh", "-c", server], secrets=secrets, Mounts=[mount])
    bridge = lab.start()
    bridge.wait_for("good")  # a version that has worked nowhere is never called unused
    present = lab.rotate("key")
    bridge.wait_for("unused")
    (folder / "values").write_text(revoked)

    lab.swarm.roll_back(lab.name("api"))
    assert lab.swarm.references(lab.name("api")) == {"key": lab.name("key_v1")}
    eventually(lambda: lab.swarm.references(lab.name("api")) == {"key": lab.name("key_v2")})
    eventually(lambda: lab.status(code=None)["key"]["state"] == "Synced")
    assert lab.swarm.read(lab.name("api"), "key") == [present]
