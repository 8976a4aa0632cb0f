"""A spec that cannot run gets the last good version, while the newest one stays held."""

from datetime import UTC, datetime

import pytest

from tests.support.lab import Lab
from tests.support.processes import eventually

SERVES = 'trap "exit 0" TERM; sleep 99999 & wait'


def on_the_second_version(lab: Lab) -> str:
    """Rotate once, and return the new value. After ``deploy``, ``api`` exits without a new one."""
    lab.secret("db", {"api": {"target": "pw"}})
    lab.vault.write(lab.mount, "db", password="soon-revoked")
    lab.sync()
    script = f'grep -qv soon-revoked /run/secrets/pw || test -n "$LENIENT" || exit 1; {SERVES}'
    lab.service(
        "api",
        replicas=1,
        command=["sh", "-c", script],
        secrets=[(lab.name("db_v1"), "pw")],
        update={"Order": "stop-first", "FailureAction": "pause"},
        Env=["LENIENT=1"],
    )
    lab.sync()  # only a version that has worked is listed as unused
    value = lab.rotate("db")
    lab.sync()
    assert lab.status()["db"]["unused"] == [1]
    return value


def deploy(lab: Lab, *names: str) -> None:
    """Give ``api`` these Docker secrets, and wait until Swarm has given up on that update."""
    file = {"Name": "pw", "UID": "0", "GID": "0", "Mode": 0o444}
    references = [
        {"File": file, "SecretID": lab.swarm.secret(name)["ID"], "SecretName": name}
        for name in map(lab.name, names)
    ]
    lab.swarm.update_service(
        lab.name("api"),
        lambda spec: spec["TaskTemplate"]["ContainerSpec"].update(Secrets=references, Env=[]),
    )
    wait_for_swarm(lab)


def wait_for_swarm(lab: Lab) -> None:
    def has_stopped() -> bool:
        status = lab.swarm.service(lab.name("api")).get("UpdateStatus") or {}
        return status.get("State", "").endswith(("paused", "completed"))

    eventually(has_stopped)


def assert_repaired(lab: Lab, value: str, hold: str) -> None:
    lab.sync()
    assert lab.swarm.references(lab.name("api")) == {"pw": lab.name("db_v2")}
    assert lab.swarm.read(lab.name("api"), "pw") == [value]
    status = lab.status(code=3)["db"]
    assert (status["state"], status["reason"]) == ("Held", hold)


def close_the_window(lab: Lab) -> None:
    hour = (datetime.now(UTC).hour + 6) % 24
    lab.settings(rollout={"bake": "1s", "windows": [{"allow": f"{hour:02}:00-{hour:02}:30"}]})


def test_a_retired_version_is_degraded_in_a_pause_and_repaired_outside_the_window(lab: Lab) -> None:
    value = on_the_second_version(lab)
    close_the_window(lab)
    lab.cli("pause", lab.name("db"))
    lab.rotate("db")
    lab.sync()
    deploy(lab, "db_v1")
    eventually(lambda: lab.status(code=None)["db"]["state"] == "Degraded")
    eventually(lambda: f"vault-bridge resume {lab.name('db')}" in lab.cli("status", code=None))
    lab.cli("resume", lab.name("db"))
    assert_repaired(lab, value, "WindowClosed")


@pytest.mark.acceptance
def test_a_dropped_file_returns_although_the_newest_version_is_deleted(lab: Lab) -> None:
    value = on_the_second_version(lab)
    close_the_window(lab)
    lab.rotate("db")
    lab.sync()
    lab.vault.call("DELETE", f"{lab.mount}/data/db")
    lab.settings(rollout={"bake": "1s"})
    deploy(lab)
    assert_repaired(lab, value, "VersionDeleted")


def test_a_removed_secret_is_replaced_during_a_pause(lab: Lab) -> None:
    value = on_the_second_version(lab)
    lab.cli("pause", lab.name("db"))
    lab.rotate("db")
    lab.swarm.call("DELETE", f"/secrets/{lab.name('db_v1')}")
    lab.swarm.roll_back(lab.name("api"))
    wait_for_swarm(lab)
    assert_repaired(lab, value, "Paused")
