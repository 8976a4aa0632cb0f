"""`rollback` ends on the value that the operator means."""

import pytest

from tests.support.processes import eventually
from tests.support.swarm import SLEEP

pytestmark = pytest.mark.delivery


def _on_version_2(lab):
    """Return both values, and the file that lists those on which no task starts."""
    revoked = lab.folder / "revoked"
    revoked.write_text("none\n")
    lab.settings(rollout={"bake": "3s"}, retain={"versions": 4, "min_age": "0s"})
    lab.secret("db", {"api": {"target": "db"}}, alias=True)
    first = lab.rotate("db")
    lab.sync()
    lab.service(
        "api",
        replicas=1,
        command=["sh", "-c", f"grep -qf /revoked /run/secrets/db && exit 3; {SLEEP}"],
        secrets=[(lab.name("db"), "db")],
        Mounts=[{"Type": "bind", "Source": str(revoked), "Target": "/revoked"}],
        update={"FailureAction": "pause"},
    )
    lab.sync()
    second = lab.rotate("db")
    lab.sync()
    return first, second, revoked


def test_it_passes_patches_of_another_field(lab):
    first, second, _ = _on_version_2(lab)
    lab.vault.write(lab.mount, "db", password=second, note="mirrored")
    lab.sync()
    lab.vault.write(lab.mount, "db", password=second, note="not mirrored")
    assert "back to version 1" in lab.cli("rollback", lab.name("db"))
    lab.sync()
    assert lab.swarm.read(lab.name("api"), "db") == [first]


def test_a_revoked_value_is_neither_guessed_nor_left_in_the_alias(lab):
    first, second, revoked = _on_version_2(lab)
    name = lab.name("db")
    revoked.write_text(first)
    lab.settings(poll={"interval": "10m"})
    process = lab.start()
    process.wait_for("state", state="Synced")
    eventually(lambda: lab.status()["db"]["unused"])
    lab.rotate("db")
    lab.vault.seal()
    try:
        assert f"rollback {name} --to 2" in lab.run("rollback", name, "--wait", code=3).stderr
    finally:
        lab.vault.unseal()
    process.stop()

    lab.cli("rollback", name, "--to", "1")
    lab.sync()
    advice = " ".join(lab.cli("status", name, code=None).split())
    assert f"rollback {name} --to 2" in advice
    assert "resume" not in advice
    lab.service("late", replicas=1, secrets=[(name, "db")])
    lab.cli("rollback", name, "--to", "2")
    assert lab.swarm.read(lab.name("late"), "db") == [second]
    lab.sync()
    assert lab.swarm.read(lab.name("api"), "db") == [second]
