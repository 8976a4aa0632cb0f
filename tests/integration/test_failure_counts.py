"""A failure counts for every service and after its task is dropped; a doubt ends with its cause."""

import json
import time

import pytest

from bridge.errors import Exit
from tests.integration.exits import exits
from tests.integration.vault_status import enable, wait
from tests.support.as_a_user import create_service, tasks_in_state
from tests.support.images import docker
from tests.support.processes import eventually
from tests.support.swarm import IMAGE

pytestmark = pytest.mark.acceptance

STAYS = 'trap "exit 0" TERM; sleep 9999 & wait'


def started(lab, bake, **entry):
    lab.secret("key", {}, **entry)
    lab.settings(rollout={"bake": bake, "timeout": "10m", "guess_workers": False})
    enable(lab, lab.mount, trigger=False)
    lab.vault.write(lab.mount, "key", password="first")
    lab.behind_guard()
    bridge = lab.start()
    eventually(lambda: lab.name("key" if entry else "key_v1") in lab.swarm.secret_names())
    return bridge


def service(lab, name, secret, script, *options):
    create_service(lab, name, secret, *options, IMAGE, "sh", "-c", script)


def has(lab, name, secret):
    return lab.swarm.references(lab.name(name)) == {"key": lab.name(secret)}


@pytest.mark.timeout(1200)
def test_failed_tries_do_not_add_up_to_a_bake(lab):
    bridge = started(lab, "30s", alias=True)
    refused = lab.folder / "refused"
    refused.write_text("wrong-host\n")
    script = (
        'trap "exit 0" TERM; until grep -qFf /refused /run/secrets/key; do sleep 1 & wait; done;'
        " sleep 22 & wait; exit 1"
    )
    service(lab, "api", "key", script, f"--mount=type=bind,source={refused},target=/refused")
    bridge.wait_for("good", 120, version=1)
    refused.write_text("wrong-host\nfirst\n")  # the leaked value is revoked first
    eventually(lambda: tasks_in_state(lab, "api", "failed"), 120)
    lab.vault.write(lab.mount, "key", password="wrong-host")

    def count(event):
        return sum(line["version"] == 2 for line in bridge.lines(event))

    eventually(lambda: count("rolling") > 3 or count("good"), 600)
    assert not count("good")
    lab.vault.write(lab.mount, "key", password="corrected")
    bridge.wait_for("good", 180, version=3)
    output = wait(
        lab, "--until", "unused", "--assume-tested", "--json", "--instance", lab.name("bridge")
    )
    assert json.loads(output[output.index("{") :])["may_revoke"] == ["v1"]


def test_services_at_0_leave_a_version_that_has_failed_elsewhere(lab):
    bridge = started(lab, "10s")
    script = f"grep -q typo /run/secrets/key && sleep 8 && exit 1; {STAYS}"
    service(lab, "api", "key_v1", script)
    service(lab, "a-spare", "key_v1", script, "--replicas=0")
    bridge.wait_for("good", 120, version=1)
    lab.vault.write(lab.mount, "key", password="typo")
    eventually(lambda: has(lab, "a-spare", "key_v2") and has(lab, "api", "key_v2"))
    service(lab, "job", "key_v2", "true", "--replicas=0", "--restart-condition=none")
    wait(lab, "--instance", lab.name("bridge"), code=Exit.ROLL_FAILED)
    eventually(lambda: all(has(lab, name, "key_v1") for name in ("api", "a-spare", "job")))

    docker(lab.swarm, "service", "scale", "--detach", f"{lab.name('a-spare')}=1")
    lab.swarm.wait_running(lab.name("a-spare"), 1)
    assert lab.swarm.read(lab.name("a-spare"), "key") == ["first"]
    assert not lab.swarm.tasks(lab.name("job"))


def test_a_doubt_that_arose_after_the_proof_ends_with_its_service(lab):
    bridge = started(lab, "3s")
    service(lab, "api", "key_v1", STAYS)
    bridge.wait_for("good", 120, version=1)
    lab.rotate("key")
    wait(lab, "--until", "unused", "--assume-tested", "--instance", lab.name("bridge"))
    bridge.stop()
    service(lab, "reader", "key_v2", "cat /run/secrets/key >/dev/null")
    eventually(lambda: len(tasks_in_state(lab, "reader", "complete")) > 1)
    assert "KindUnknown" in lab.cli("sync", code=Exit.HELD)

    docker(lab.swarm, "service", "rm", lab.name("reader"))
    lab.cli("sync")
    lab.cli("status")
    lab.start()
    assert "Its value of version 1 may be revoked" in wait(
        lab, "--until", "unused", "--assume-tested"
    )


def test_the_bridges_update_does_not_reset_the_count_of_exits(lab):
    bridge = started(lab, "30s")
    service(lab, "api", "key_v1", "sleep 2", "--restart-delay=5m")
    eventually(lambda: exits(lab))
    lab.rotate("key")

    def reason():
        return lab.status(code=None)["key"]["reason"]

    eventually(lambda: has(lab, "api", "key_v2") and reason() == "KindUnknown", 240)
    time.sleep(70)  # a further try would follow within a minute
    assert (reason(), has(lab, "api", "key_v2")) == ("KindUnknown", True)
    assert (exits(lab), bridge.lines("set_aside")) == (2, [])
