"""Ended tasks that mislead: health stops with exit code 0, forgotten tasks, rewritten times."""

import time
from contextlib import closing

import pytest

from bridge.errors import Exit
from bridge.model.swarm.service import RECENT_FAILURE_SECONDS
from tests.support.as_a_user import create_service, mount, tasks_in_state, use_defaults, wait
from tests.support.images import docker
from tests.support.lab import Lab
from tests.support.processes import eventually
from tests.support.swarm import IMAGE

pytestmark = pytest.mark.acceptance

SERVER = """\
trap "exit 0" TERM
until grep -q poison /run/secrets/key || [ -e /flags/outage ]; do sleep 1 & wait; done
sleep 10 & wait
: >/tmp/ill
sleep 9999 & wait
"""
"""Turns unhealthy ten seconds after it has met a bad value or an outage."""

PROBE = "test ! -e /tmp/ill"
CHECK = (f"--health-cmd={PROBE}", "--health-interval=2s", "--health-timeout=3s")


def check_in_spec(_lab):
    return [*CHECK, IMAGE]


def check_in_image(lab):
    container = docker(lab.swarm, "create", *CHECK, IMAGE, "true").strip()
    docker(lab.swarm, "commit", container, "checked:local")
    docker(lab.swarm, "rm", container)
    return ["checked:local"]


def start(lab, image, script=SERVER, **keys):
    """Start the service and a bridge; return the bridge once it has confirmed v1.

    Args:
        image: The service's options, which end with its image.
        keys: The service's keys in the configuration.
    """
    use_defaults(lab)
    lab.secret("key", {})
    lab.rotate("key")
    lab.sync()
    (flags := lab.folder / "flags").mkdir()
    create_service(lab, "api", "key_v1", mount(flags, "/flags"), *image, "sh", "-c", script)
    lab.swarm.wait_running(lab.name("api"), 1)
    lab.secret("key", {"api": {"target": "key", **keys}})
    bridge = lab.start()
    bridge.wait_for("good", version=1)
    return bridge


def begin_outage(lab):
    (lab.folder / "flags/outage").touch()


def end_outage(lab):
    (lab.folder / "flags/outage").unlink()
    lab.swarm.wait_running(lab.name("api"), 1)


def await_ends(lab, count, state="complete"):
    eventually(lambda: len(tasks_in_state(lab, "api", state)) >= count)


def assert_bad_value_is_rolled_back(lab):
    former = lab.swarm.read(lab.name("api"), "key")
    lab.vault.write(lab.mount, "key", password="poison")
    wait(lab, "--timeout", "4m", code=Exit.ROLL_FAILED)
    eventually(lambda: lab.swarm.read(lab.name("api"), "key") == former)


def test_a_server_whose_check_is_in_its_image_is_rolled_back(lab):
    bridge = start(lab, check_in_image(lab), kind="server")
    assert_bad_value_is_rolled_back(lab)
    assert not bridge.lines("unused")


def test_stops_of_a_service_of_unknown_kind_withhold_success(lab):
    bridge = start(lab, check_in_image(lab))
    lab.vault.write(lab.mount, "key", password="poison")

    code, output = wait(lab, "--timeout", "100s", code=None)

    assert code != 0, output
    assert {line["version"] for line in bridge.lines("good")} == {1}
    assert not bridge.lines("unused")
    assert "kind: " in lab.cli("status", code=None)


@pytest.mark.parametrize(
    ("check", "keys"),
    [(check_in_spec, {}), (check_in_image, {"kind": "server"}), (check_in_image, {})],
    ids=["spec", "image-and-kind", "image"],
)
def test_stops_after_the_bake_keep_the_former_version_in_use(lab, check, keys):
    bridge = start(lab, check(lab), **keys)
    lab.rotate("key")
    bridge.wait_for("good", version=2)
    begin_outage(lab)
    await_ends(lab, 3)

    # A task is up during most of this time.
    code, output = wait(lab, "--until", "unused", "--assume-tested", "--timeout", "30s", code=None)

    assert code != 0, output
    lab.swarm.wait_running(lab.name("api"), 1)
    assert not lab.status(code=None)["key"]["unused"]


@pytest.fixture
def after_an_outage(lab):
    """A bridge whose server was stopped twice on v2, once after a long run, and is up again."""
    bridge = start(lab, check_in_spec(lab))
    lab.rotate("key")  # the length of a first task's run is not known
    bridge.wait_for("good", version=2)
    begin_outage(lab)
    await_ends(lab, 2)
    end_outage(lab)
    return bridge


def test_an_outage_does_not_give_a_server_the_bake_of_a_worker(lab, after_an_outage):
    """A worker would bake for twice its longest run, which took more than 45 s."""
    value = lab.rotate("key")
    eventually(lambda: lab.swarm.read(lab.name("api"), "key") == [value])
    after_an_outage.wait_for("good", 75, version=3)


def test_an_outage_excuses_no_stop_on_the_next_version(lab, after_an_outage):
    """The service has just failed on v2, so only a second try gives the verdict."""
    former = lab.swarm.read(lab.name("api"), "key")
    lab.vault.write(lab.mount, "key", password="poison")
    assert wait(lab, "--timeout", "4m", code=None)[0] in (Exit.HELD, Exit.ROLL_FAILED)
    after_an_outage.wait_for("set_aside", 400, version=3, reason="RollFailed")
    wait(lab, "--timeout", "4m", code=Exit.ROLL_FAILED)
    eventually(lambda: lab.swarm.read(lab.name("api"), "key") == former)
    assert 2 not in {line["version"] for line in after_an_outage.lines("unused")}


def crashing(after):
    """Return a script that crashes some seconds after it has met an outage."""
    return f'trap "exit 0" TERM; until [ -e /flags/outage ]; do sleep 1; done; sleep {after}; false'


def test_status_knows_of_crashes_that_only_the_leader_has_seen(lab):
    with lab.swarm.task_history(1):
        bridge = start(lab, [IMAGE], crashing(after=45))
        begin_outage(lab)
        started = set()

        def has_restarted_three_times():
            started.update(task["ID"] for task in lab.swarm.tasks(lab.name("api")))
            return len(started) > 3

        eventually(has_restarted_three_times)

        assert lab.status(code=3)["key"]["reason"] == "ServiceUnhealthy"
        assert not bridge.lines("set_aside")


@pytest.mark.timeout(1500)
def test_an_engine_restart_does_not_revive_old_crashes(tmp_path, own_swarm, vault):
    with closing(Lab(tmp_path, own_swarm, vault)) as lab:
        bridge = start(lab, [IMAGE], crashing(after=1))
        lab.rotate("key")
        bridge.wait_for("good", version=2)
        begin_outage(lab)
        await_ends(lab, 2, "failed")
        end_outage(lab)
        time.sleep(RECENT_FAILURE_SECONDS + 10)  # nothing tells that the crashes have become old
        lab.status(code=0)
        (former,) = own_swarm.tasks(lab.name("api"))
        earlier_lines = len(bridge.lines("state"))

        own_swarm.restart()

        eventually(lambda: any(t["ID"] != former["ID"] for t in own_swarm.tasks(lab.name("api"))))
        # The service is really down until Swarm has replaced the task that the restart ended.
        eventually(lambda: lab.status(code=None)["key"]["state"] == "Synced", 90)
        eventually(lambda: bridge.lines("state")[-1]["state"] == "Synced", 90)
        # Without a trigger, `wait` has only what the leader has published so far.
        time.sleep(15)
        wait(lab, "--until", "unused", "--assume-tested", "--timeout", "3m")
        for line in bridge.lines("state")[earlier_lines:]:
            assert line["state"] != "Degraded" or "0 of 1" in line["message"]


def test_a_task_on_a_node_that_is_down_hides_no_crash_loop(tmp_path, nodes, vault):
    """It keeps its place in the history, so Swarm lists only one crash of its successors."""
    manager = nodes.engine(nodes.managers[0])
    with closing(Lab(tmp_path, manager, vault)) as lab, manager.task_history(3):
        start(lab, ["--constraint=node.role==worker", IMAGE], crashing(after=20))
        lab.rotate("key")  # the leader looks at the tasks of a new version every few seconds
        wait(lab, "--until", "running")
        (first,) = manager.tasks(lab.name("api"))
        nodes.kill(nodes.name_of(first["NodeID"]))
        try:
            begin_outage(lab)
            started = set()

            def runs_after_two_crashes():
                started.update(task["ID"] for task in tasks_in_state(lab, "api", "running"))
                return len(started) > 3

            eventually(runs_after_two_crashes)

            assert wait(lab, "--until", "running", "--timeout", "5s", code=None)[0] != 0
            assert lab.status(code=3)["key"]["reason"] == "ServiceUnhealthy"
        finally:
            nodes.restore_all_nodes()
