"""Fields of one write move as one, and quick typos cost a service no more than one typo."""

import json

import pytest

from tests.support.processes import eventually
from tests.support.swarm import SLEEP


def all_tasks(lab):
    return lab.swarm.call("GET", "/tasks", filters=json.dumps({"service": [lab.name("api")]}))


def versions_in(task):
    references = task["Spec"]["ContainerSpec"].get("Secrets", ())
    return {reference["SecretName"].rpartition("_v")[2] for reference in references}


def test_a_user_and_a_password_in_two_entries_fail_and_are_corrected_together(lab):
    _, engine = lab.through_proxies()
    picky = ["sh", "-c", f"grep -qs typo /run/secrets/password && exit 3\n{SLEEP}"]
    lab.service("api", replicas=1, command=picky, update={"FailureAction": "pause"})
    for field in ("user", "password"):
        lab.secret(field, {"api": {"target": field}}, kv={"path": "db", "field": field})
    lab.rotate("db", user="blue")
    lab.sync()

    lab.vault.write(lab.mount, "db", user="green", password="typo")
    lab.cli("sync", code=5)
    assert {secret["reason"] for secret in lab.status(code=5).values()} == {"RollFailed"}
    assert lab.swarm.read(lab.name("api"), "user") == ["blue"]

    password = lab.rotate("db", user="green")
    lab.sync()
    assert lab.swarm.read(lab.name("api"), "password") == [password]
    assert lab.updates(engine, "api") == 4
    assert all(len(versions_in(task)) <= 1 for task in all_tasks(lab))
    assert f"rollback {lab.name('user')}" in lab.cli("rollback", lab.name("password"))


@pytest.mark.parametrize("action", ["rollback", "pause"])
def test_three_quick_typos_leave_a_working_task(lab, action):
    script = f"grep -qs typo /run/secrets/password && sleep 3 && exit 3\ntouch /up\n{SLEEP}"
    check = {"Test": ["CMD", "ls", "/up"], "Interval": 5 * 10**8, "Retries": 60}
    # Without a delay, Swarm may stop the next task before it has seen the failure of the first.
    update = {"FailureAction": action, "Order": "stop-first", "Delay": 2 * 10**9}
    lab.service("api", command=["sh", "-c", script], Healthcheck=check, update=update)
    lab.secret("db", {"api": {"target": "password"}})
    lab.rotate("db")
    lab.sync()
    lab.start()

    def works_and(is_done):
        assert lab.swarm.tasks(lab.name("api")), "no task works"
        return is_done

    for number in (2, 3, 4):
        lab.vault.write(lab.mount, "db", password=f"typo{number}")
        eventually(lambda number=number: works_and(number in lab.versions("db")))
    eventually(lambda: works_and({"4"} in map(versions_in, all_tasks(lab))))
    lab.rotate("db")
    eventually(
        lambda: works_and(list(map(versions_in, lab.swarm.tasks(lab.name("api")))) == [{"5"}] * 2)
    )
