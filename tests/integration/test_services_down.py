"""A service that is down is never exit 0, and the pager's incident is closed once it is up."""

import pytest

from tests.support.processes import eventually

pytestmark = pytest.mark.delivery


def scale(lab, count):
    lab.swarm.update_service(
        lab.name("api"), lambda spec: spec["Mode"]["Replicated"].update(Replicas=count)
    )


def test_bad_value_that_was_written_at_0_is_rolled_back_after_the_first_crashes(lab):
    """``rollout.timeout`` has its default, which is longer than the test waits."""
    good = lab.rotate("key")
    lab.secret("key", {"api": {"target": "key"}}, kv={"path": "key", "field": "password"})
    command = ["sh", "-c", "grep -q poison /run/secrets/key || exec sleep 9999; false"]
    lab.service("api", replicas=1, command=command, update={"Monitor": 3_000_000_000})
    bridge = lab.start()
    bridge.wait_for("good", version=1)
    scale(lab, 0)
    lab.vault.write(lab.mount, "key", password="poison")
    bridge.wait_for("state", state="Synced", vault_version=2)

    scale(lab, 1)

    bridge.wait_for("rolling_back")
    eventually(lambda: len(bridge.lines("set_aside")) == 2)  # it has had its one try alone
    eventually(lambda: lab.swarm.read(lab.name("api"), "key") == [good])
    assert lab.status(code=5)["key"]["reason"] == "RollFailed"


def test_revoked_lease_is_reported_until_the_service_is_up_again(lab, leased_database, inbox):
    """Tasks exit once a file names their user, and no new one is healthy until it is emptied."""
    leased = leased_database(default_ttl="1h")
    lab.notify(f"json://{inbox.address}/hook", events=["failed", "lease_danger", "recovered"])
    lost = lab.folder / "lost"
    lost.write_text("nobody\n")
    bridge = leased.start()
    eventually(lambda: lab.versions("db") == {1})
    script = "until [ -s /lost ] && grep -qFf /lost /run/secrets/db; do sleep 0.3; done; false"
    lab.service(
        "api",
        runs=False,
        replicas=2,
        secrets=[(lab.name("db_v1"), "db")],
        command=["sh", "-c", script],
        Mounts=[{"Type": "bind", "Source": str(lost), "Target": "/lost"}],
        Healthcheck={
            "Test": ["CMD", "grep", "-q", "nobody", "/lost"],
            "Interval": 10**9,
            "Retries": 999,
        },
        update={"Parallelism": 0, "Order": "stop-first"},
    )
    bridge.wait_for("good", version=1)
    lease = leased.lease(1)

    lost.write_text(leased.credential()[0])
    lab.vault.put(f"sys/leases/revoke-prefix/{lease.rpartition('/')[0]}", sync=True)

    def new_tasks_are_starting():
        tasks = (t for t in lab.swarm.call("GET", "/tasks") if t["Status"]["State"] == "starting")
        return sum(lab.name("db_v2") in str(task["Spec"]) for task in tasks) == 2

    eventually(new_tasks_are_starting)
    assert "revoked" in lab.status(code=3)["db"]["message"]
    eventually(lambda: any(title.startswith("Lease in danger") for title in inbox.titles))

    lost.write_text("nobody\n")
    bridge.wait_for("good", version=2)
    eventually(
        lambda: inbox.titles[-1].startswith("Recovered") and "LeaseVanished" in inbox.titles[-1]
    )
    assert "Not resolved" not in inbox.got[-1]["message"]
    lab.status(code=0)
