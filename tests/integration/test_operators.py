"""Operators' requests, which need only Docker, and how the bridge carries them out."""

import pytest

from tests.support.lab import Lab
from tests.support.processes import eventually
from tests.support.swarm import SLEEP


def _three_versions(lab: Lab) -> list[str]:
    """Put two services on the third version, and return all three values."""
    lab.settings(retain={"versions": 5, "min_age": "0s"})
    lab.service("api", replicas=1)
    lab.service("worker", replicas=1)
    lab.secret("db", {"api": {"target": "db"}, "worker": {"target": "db"}})
    values = []
    for _ in range(3):
        values.append(lab.rotate("db"))
        lab.sync()
    return values


def _read(lab: Lab) -> set[str]:
    return {value for name in ("api", "worker") for value in lab.swarm.read(lab.name(name), "db")}


def test_rollback_lasts_until_a_newer_version(lab: Lab) -> None:
    """It works without Vault, `--wait` follows it, a repeat is a no-op, and `resume` lifts it."""
    values = _three_versions(lab)
    _, engine = lab.through_proxies()
    process = lab.start()
    process.wait_for("state", state="Synced")
    lab.vault.stop()
    try:
        name = lab.name("db")
        assert "--to 2" in _error(lab, 3, "rollback", name)  # it was declared unused
        assert "version 2" in lab.cli(
            "rollback", name, "--to", "2", "--reason", "it leaks", "--wait"
        )
        assert _read(lab) == {values[1]}
        lab.cli("rollback", name, "--to", "1", "--wait")
        assert _read(lab) == {values[0]}
        before = lab.updates(engine, "api")
        lab.cli("rollback", name, "--to", "1", "--wait")
        assert lab.updates(engine, "api") == before
        assert "is not mirrored" in _error(lab, 3, "rollback", name, "--to", "9")
    finally:
        lab.vault.start()
    process.wait_for("no_longer_held", reason="VaultUnreachable")
    status = lab.status(code=3)["db"]
    assert (status["state"], status["reason"]) == ("Held", "SetAside")
    newer = lab.rotate("db")
    process.wait_for("good", docker_secret=lab.name("db_v4"))
    assert _read(lab) == {newer}
    assert process.stop() == 0

    lab.cli("rollback", name)
    message = lab.status(code=3)["db"]["message"]
    assert message == (
        "rollback to v1 is asked for; no bridge runs, but `vault-bridge sync` carries it out"
    )
    lab.cli("sync", code=3)
    assert _read(lab) == {values[0]}  # versions 2 and 3 were rolled back from
    lab.cli("resume", name)
    lab.cli("sync")
    assert _read(lab) == {newer}


def test_version_for_too_many_services_waits_for_approve(lab: Lab) -> None:
    """The version is mirrored and held; an approval covers only that version."""
    lab.settings(limits={"max_services": 1})
    name = lab.name("db")
    lab.service("api", replicas=1)
    lab.service("worker", replicas=1)
    lab.secret("db", {"api": {"target": "db"}, "worker": {"target": "db"}})
    first = lab.rotate("db")
    output = lab.cli("sync", code=3)
    assert "NeedsApproval" in output
    assert "approve" in output
    assert lab.versions("db") == {1}
    assert lab.swarm.references(lab.name("api")) == {}
    assert "Version 1" in lab.cli("approve", name, "--reason", "it is meant")
    lab.cli("sync")
    assert _read(lab) == {first}
    assert "no version of" in _error(lab, 3, "approve", name)
    lab.rotate("db")
    lab.cli("sync", code=3)
    assert _read(lab) == {first}
    lab.vault.write(lab.mount, "db", other="no such field")
    assert "Version 2" in lab.cli("approve", name)


@pytest.mark.drift("removes the state config")
def test_a_pause_and_a_state_config_that_is_lost_hold_everything_until_resume(lab: Lab) -> None:
    """A version that comes meanwhile is mirrored and waits; a restart does not unpause."""
    values = _three_versions(lab)
    lab.settings(limits={"max": 3})  # a half-edited file must not block the command
    assert "limits.max: unknown key" in lab.run("pause", "--reason", "holidays").stderr
    lab.settings(limits=None)
    newer = lab.rotate("db")
    lab.cli("sync", code=3)
    status = lab.status(code=3)["db"]
    assert (status["state"], status["reason"]) == ("Held", "Paused")
    assert "holidays" in status["message"]
    assert 4 in lab.versions("db")
    assert _read(lab) == {values[2]}
    process = lab.start()
    process.wait_for("held", reason="Paused")
    lab.cli("resume", "--wait")
    eventually(lambda: _read(lab) == {newer})
    assert process.stop() == 0

    (config,) = [
        c["ID"]
        for c in lab.swarm.call("GET", "/configs")
        if c["Spec"]["Name"] == f"vault-bridge.{lab.name('bridge')}.state"
    ]
    lab.swarm.call("DELETE", f"/configs/{config}")
    newest = lab.rotate("db")
    lab.cli("sync", code=3)
    assert lab.status(code=3)["db"]["reason"] == "StateLost"
    lab.cli("approve", lab.name("db"), "--all-waves")
    lab.cli("sync", code=3)
    assert _read(lab) == {newer}
    lab.cli("resume")
    lab.cli("sync")
    assert _read(lab) == {newest}


def test_retry_fails_until_the_service_is_fixed(lab: Lab) -> None:
    """`--wait` exits with the rollout's result."""
    lab.settings(rollout={"bake": "1s"})
    poison = f"grep -q poison /run/secrets/db && [ ! -e /etc/cured ] && exit 3; {SLEEP}"
    lab.secret("db", {"api": {"target": "db"}})
    lab.rotate("db")
    lab.sync()
    references = [(lab.name("db_v1"), "db")]
    lab.service("api", replicas=1, command=["sh", "-c", poison], secrets=references)
    lab.sync()
    assert "no version" in _error(lab, 3, "retry", lab.name("db"))
    lab.vault.write(lab.mount, "db", password="poison")
    lab.cli("sync", code=5)
    process = lab.start()
    process.wait_for("leads")
    retried = lab.run("retry", lab.name("db"), "--wait", code=5)
    assert "RollFailed" in retried.stderr
    assert "Done." not in retried.stdout
    assert process.stop() == 0
    cured = ["sh", "-c", SLEEP]

    def cure(spec: dict[str, dict[str, dict[str, list[str]]]]) -> None:
        spec["TaskTemplate"]["ContainerSpec"]["Command"] = cured

    lab.swarm.update_service(lab.name("api"), cure)
    lab.cli("retry", lab.name("db"), "--reason", "cured")
    lab.cli("sync")
    assert lab.swarm.read(lab.name("api"), "db") == ["poison"]


def test_later_command_wins_and_rollback_skips_failed_versions(lab: Lab) -> None:
    """The earlier command is still pending, or a newer version has overtaken `retry`.

    If an operator insists on the failed version, the service returns to the one that it had.
    """
    lab.settings(rollout={"bake": "1s"})
    name = lab.name("db")
    lab.secret("db", {"api": {"target": "db"}})
    first = lab.rotate("db")
    lab.sync()
    fails = f"grep -q poison /run/secrets/db && exit 3; {SLEEP}"
    references = [(lab.name("db_v1"), "db")]
    lab.service("api", replicas=1, command=["sh", "-c", fails], secrets=references)
    lab.sync()
    lab.vault.write(lab.mount, "db", password="poison")
    lab.cli("sync", code=5)

    lab.cli("rollback", name)
    output = lab.cli("resume", name)
    assert "cancels `rollback`" in output
    assert f"`vault-bridge retry {name}`" in output
    lab.cli("sync", code=5)
    assert lab.status(code=5)["db"]["reason"] == "RollFailed"

    lab.cli("retry", name)
    newer = lab.rotate("db")
    lab.cli("sync")
    assert "failed on" in lab.cli("rollback", name, "--to", "2")
    lab.cli("sync", code=5)
    assert f"`vault-bridge rollback {name} --to 3`" in lab.status(code=5)["db"]["to_do"]
    eventually(lambda: lab.swarm.read(lab.name("api"), "db") == [newer])
    assert "back to version 1" in lab.cli("rollback", name)
    lab.cli("sync", code=3)
    assert lab.swarm.read(lab.name("api"), "db") == [first]


def test_forget_removes_an_unconfigured_secret(lab: Lab) -> None:
    lab.secret("db", {})
    lab.secret("other", {})
    lab.rotate("db")
    lab.rotate("other")
    lab.sync()
    assert "in the configuration" in _error(lab, 3, "forget", lab.name("db"))
    lab.remove_from_config("db")
    lab.cli("sync", code=None)
    assert lab.status(code=None)["db"]["reason"] == "Unmapped"
    lab.cli("forget", lab.name("db"))
    lab.cli("sync", code=None)
    assert lab.versions("db") == set()
    assert lab.versions("other") == {1}
    assert "nothing to forget" in lab.cli("forget", lab.name("db"))


def _error(lab: Lab, code: int, *arguments: str) -> str:
    return lab.run(*arguments, code=code).stderr


def test_rollback_outlasts_a_write_of_another_field(lab: Lab) -> None:
    first = lab.rotate("db")
    lab.service("api", replicas=1)
    lab.secret("db", {"api": {"target": "db"}})
    lab.sync()
    second = lab.rotate("db")
    lab.sync()
    lab.cli("rollback", lab.name("db"))
    lab.cli("sync", code=3)
    lab.vault.write(lab.mount, "db", password=second, host="another")
    lab.cli("sync", code=3)
    assert lab.status(code=3)["db"]["reason"] == "SetAside"
    assert lab.swarm.read(lab.name("api"), "db") == [first]
