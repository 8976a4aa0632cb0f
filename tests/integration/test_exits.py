"""Workers that exit with 0 by design, and a swarm that keeps no task history."""

import pytest
import yaml

from bridge.errors import Exit
from tests.integration.exits import exits, on_the_first_version, task_ids, tasks
from tests.integration.vault_status import enable, wait
from tests.support.processes import eventually

pytestmark = pytest.mark.delivery

WORKER = 'trap "exit 0" TERM; grep -q hasty /run/secrets/key && exit 0; sleep 8 & wait'
SERVER = 'trap "exit 0" TERM; grep -q poison /run/secrets/key && exit 3; sleep 9999 & wait'


def test_a_worker_is_judged_by_how_it_ran_on_the_former_version(lab):
    on_the_first_version(lab, WORKER)
    eventually(lambda: exits(lab) > 1)
    lab.settings(rollout={"bake": "12s", "timeout": "1h", "guess_workers": True})
    enable(lab, lab.mount)
    lab.rotate("key")
    process = lab.start()
    process.wait_for("good", docker_secret=lab.name("key_v2"))
    wait(lab, "--instance", lab.name("bridge"), "--until", "unused", "--assume-tested")
    assert not process.lines("set_aside")

    lab.vault.write(lab.mount, "key", password="hasty")
    wait(lab, code=Exit.ROLL_FAILED)


def test_a_server_that_exits_with_0_at_each_refusal_confirms_no_typo(lab):
    """I16. Its password is revoked, and the replacement is wrong too."""
    (database := lab.folder / "database").mkdir()
    (database / "open").touch()
    app = "sleep 2; while [ -e /database/open ]; do sleep 1; done; exit 1"
    mounts = [{"Type": "bind", "Source": str(database), "Target": "/database"}]
    # With `start-first`, Swarm may replace an exiting task twice, and keep two in its slot.
    script = f'trap "exit 0" TERM; ({app}) | tee & wait $!'
    on_the_first_version(lab, script, order="stop-first", Mounts=mounts)
    rollout = {"bake": "3s", "timeout": "1h"}
    lab.settings(rollout=rollout)
    enable(lab, lab.mount)
    bridge = lab.start()
    wait(lab, "--instance", lab.name("bridge"))
    (database / "open").unlink()
    eventually(lambda: exits(lab) > 2)
    line = f"{lab.name('api')}: {{kind: worker}}"
    assert line in " ".join(lab.cli("check").split())

    lab.rotate("key")

    output = wait(lab, "--until", "unused", "--assume-tested", code=Exit.HELD)
    assert "Do not revoke" in output
    assert line in output
    assert line in " ".join(lab.cli("status", code=Exit.HELD).split())
    assert 2 not in [event["version"] for event in bridge.lines("good")]
    assert not bridge.lines("unused") + bridge.lines("rolling_back")

    bridge.stop()
    lab.settings(rollout=rollout | {"services": yaml.safe_load(line)})
    bridge = lab.start()
    bridge.wait_for("good", docker_secret=lab.name("key_v2"))
    assert "may be revoked" in wait(lab, "--until", "unused", "--assume-tested")
    assert not bridge.lines("rolling")


def test_a_timer_proves_a_version_by_one_run_and_is_healthy_during_its_delay(lab):
    """Swarm pauses each update of it, since the run is shorter than ``monitor``."""
    timer = "grep -q poison /run/secrets/key && exit 3; sleep 0.5"
    on_the_first_version(lab, timer, delay=3600, action="pause")
    eventually(lambda: exits(lab))
    assert "failure_action" not in lab.cli("check")  # a rollback by Swarm would undo each update
    kind = {lab.name("api"): {"kind": "worker"}}
    lab.settings(rollout={"bake": "3s", "timeout": "1h", "services": kind})
    enable(lab, lab.mount)
    lab.start()
    wait(lab, "--instance", lab.name("bridge"))
    lab.rotate("key")
    wait(lab, "--until", "unused", "--assume-tested")

    lab.vault.write(lab.mount, "key", password="poison")
    wait(lab, code=Exit.ROLL_FAILED)


def test_a_timer_works_again_by_the_task_that_waited_through_a_failed_update(lab):
    """The health check keeps the bad task from running, so ``start-first`` stops no other."""
    run = "until [ -e /dev/shm/checked ]; do sleep 0.2; done; sleep 3"
    timer = f"grep -q poison /run/secrets/key && exit 3; {run}"
    probe = "! grep -q poison /run/secrets/key && : >/dev/shm/checked"
    check = {"Test": ["CMD-SHELL", probe], "Interval": 10**9}
    on_the_first_version(lab, timer, delay=3600, action="pause", Healthcheck=check)
    eventually(lambda: exits(lab))
    kind = {lab.name("api"): {"kind": "worker"}}
    lab.settings(rollout={"bake": "3s", "timeout": "1h", "services": kind})
    enable(lab, lab.mount)
    lab.rotate("key")
    lab.start().wait_for("good", docker_secret=lab.name("key_v2"))
    wait(lab, "--instance", lab.name("bridge"), "--until", "unused", "--assume-tested")
    (waiting,) = (task["ID"] for task in tasks(lab) if task["DesiredState"] == "ready")

    lab.vault.write(lab.mount, "key", password="poison")
    wait(lab, code=Exit.ROLL_FAILED)
    states = {task["ID"]: task["Status"]["State"] for task in tasks(lab)}
    assert states[waiting] == "complete"


def test_check_warns_of_a_timer_that_swarm_would_roll_back(lab):
    on_the_first_version(lab, "true", delay=3600)
    eventually(lambda: exits(lab))
    update = {"FailureAction": "rollback", "Monitor": 60 * 10**9}
    lab.swarm.update_service(lab.name("api"), lambda spec: spec["UpdateConfig"].update(update))
    assert "failure_action: pause" in lab.cli("check")


def test_a_crash_loop_without_task_history_is_found_before_the_timeout(lab):
    with lab.swarm.task_history(0):
        on_the_first_version(lab, SERVER)
        lab.settings(rollout={"bake": "10s", "timeout": "1h"})
        assert "--task-history-limit" in lab.cli("check")
        lab.vault.write(lab.mount, "key", password="poison")
        lab.start().wait_for("set_aside", docker_secret=lab.name("key_v2"))


def test_a_crash_loop_after_the_bake_without_task_history_is_no_success(lab):
    """Each task is up for longer than `wait` needs for an answer."""
    (flags := lab.folder / "flags").mkdir()
    script = 'trap "exit 0" TERM; until [ -e /flags/crash ]; do sleep 0.2; done; sleep 8; exit 3'
    mounts = [{"Type": "bind", "Source": str(flags), "Target": "/flags"}]
    with lab.swarm.task_history(0):
        lab.service("api", replicas=1, command=["sh", "-c", script], Mounts=mounts)
        lab.secret("key", {"api": {"target": "key"}})
        lab.rotate("key")
        enable(lab, lab.mount)
        lab.start()
        wait(lab, "--instance", lab.name("bridge"))
        healthy = task_ids(lab)

        (flags / "crash").touch()
        eventually(lambda: task_ids(lab).isdisjoint(healthy))

        assert "task history" in wait(lab, "--timeout", "15s", code=3)

        # A write that restarts no task excuses none.
        eventually(lambda: any(task["Status"]["State"] == "running" for task in tasks(lab)))
        lab.swarm.update_service(lab.name("api"), lambda spec: spec["Labels"].update(release="2"))
        wait(lab, "--until", "unused", "--assume-tested", "--timeout", "6s", code=3)
