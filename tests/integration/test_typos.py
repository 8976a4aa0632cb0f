"""A typo that no precheck has caught, with the default bake and Swarm's default ``monitor``."""

import pytest

from tests.support.processes import eventually
from tests.support.swarm import SLEEP

pytestmark = pytest.mark.acceptance

NANO = 10**9
README = {"Order": "start-first", "FailureAction": "rollback", "Delay": 10 * NANO}


def exits_after(seconds):
    typo = f"grep -q typo /run/secrets/pw && {{ sleep {seconds}; exit 3; }}"
    return ["sh", "-c", f'trap "exit 0" TERM; {typo}\n{SLEEP}']


def start(lab, commands, replicas=1, **update):
    """Start a bridge with the default rules, beside a service on version 1 for each command."""
    lab.secret("pw", {name: {"target": "pw"} for name in commands})
    lab.rotate("pw")
    lab.sync()
    for name, command in commands.items():
        secrets, update = [(lab.name("pw_v1"), "pw")], {"Monitor": 5 * NANO, **update}
        lab.service(name, replicas=replicas, command=command, secrets=secrets, update=update)
    lab.sync()
    lab.settings(rollout={})
    bridge = lab.start()
    bridge.wait_for("state")
    return bridge


def write(lab, value):
    lab.vault.write(lab.mount, "pw", password=value)


def has_first_version(lab, name):
    return lab.swarm.references(lab.name(name)) == {"pw": lab.name("pw_v1")}


def rolled(bridge):
    return {line["service"] for line in bridge.lines("rolling")}


def test_a_typo_that_shows_after_20_s_reaches_one_of_six_services(lab):
    bridge = start(lab, {f"s{number}": exits_after(20) for number in range(6)})
    write(lab, "typo")
    eventually(lambda: bridge.lines("set_aside"))
    eventually(lambda: has_first_version(lab, "s0"))
    assert rolled(bridge) == {lab.name("s0")}


def test_three_quick_typos_leave_a_task_on_the_former_value(lab):
    bridge = start(lab, {"api": exits_after(6)}, replicas=2, **README)

    def has_working_task():
        tasks = lab.swarm.tasks(lab.name("api"))
        references = (task["Spec"]["ContainerSpec"]["Secrets"][0] for task in tasks)
        return any(reference["SecretName"] == lab.name("pw_v1") for reference in references)

    def works_until(is_reached):
        eventually(lambda: not has_working_task() or is_reached())
        assert has_working_task()

    write(lab, "typo1")
    works_until(lambda: rolled(bridge))
    write(lab, "typo2")
    works_until(lambda: 3 in lab.versions("pw"))
    write(lab, "typo3")
    works_until(lambda: any(line["version"] == 4 for line in bridge.lines("set_aside")))
    works_until(lambda: has_first_version(lab, "api"))


def test_a_worker_that_stays_up_on_a_typo_is_rolled_back_with_the_web_server(lab):
    stays_up = ["sh", "-c", f'trap "exit 0" TERM; {SLEEP}']
    bridge = start(lab, {"worker": stays_up, "web": exits_after(0)}, FailureAction="rollback")
    write(lab, "typo")
    eventually(lambda: rolled(bridge) == {lab.name("worker"), lab.name("web")})
    eventually(lambda: has_first_version(lab, "web") and has_first_version(lab, "worker"))
    assert lab.status(code=5)["pw"]["reason"] == "RollFailed"
