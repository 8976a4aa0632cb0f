"""A credential that no longer works is replaced, and one that nothing uses ends."""

from collections.abc import Callable

import pytest
from psycopg.sql import SQL, Identifier

from tests.support.lab import Lab
from tests.support.leases import LeasedDatabase
from tests.support.processes import eventually

Make = Callable[..., LeasedDatabase]


def _running(lab: Lab, leased: LeasedDatabase) -> tuple[str, str]:
    """Start a bridge and a service on its first generation; return that credential."""
    leased.start()
    lab.service("api", secrets=[(lab.name("db_v1"), "db")])
    leased.settle_on(1)
    return leased.credential()


def _is_replaced(leased: LeasedDatabase) -> None:
    leased.settle_on(2)
    credential = leased.credential()
    assert leased.can_login(credential)
    assert leased.users() == {credential[0]}


@pytest.mark.acceptance
def test_a_user_that_a_renewal_reports_missing_is_replaced(lab: Lab, leased_database: Make) -> None:
    leased = leased_database(default_ttl="30s")
    user, _ = _running(lab, leased)
    leased.database.drop(user)
    eventually(lambda: "dead" in leased.labels()[1])
    _is_replaced(leased)
    assert leased.database.leases("app") == [leased.lease(2)]


def test_a_value_that_got_the_blame_for_a_lost_user_comes_again(
    lab: Lab, leased_database: Make
) -> None:
    """With so slow a health check, no other rule would try the value within ten minutes."""
    lab.rotate("key")
    lab.secret("key", {"api": {"target": "key"}})
    leased = leased_database(default_ttl="30s")
    control = lab.folder / "control"
    control.mkdir()
    lab.service(
        "api",
        replicas=1,
        command=["sh", "-c", "! grep -qsFf /control/lost /run/secrets/db && exec sleep 3600"],
        Healthcheck={
            "Test": ["CMD", "true"],
            "Interval": 10**9,
            "Timeout": 90 * 10**9,
            "Retries": 30,
        },
        Mounts=[{"Type": "bind", "Source": str(control), "Target": "/control", "ReadOnly": True}],
    )
    bridge = lab.start()
    leased.settle_on(1)
    bridge.wait_for("good", secret=lab.name("key"), version=1)
    user, _ = leased.credential()

    (control / "lost").write_text(user)
    value = lab.rotate("key")
    bridge.wait_for("set_aside", secret=lab.name("key"), reason="RollFailed")
    leased.database.drop(user)  # only now, so that no renewal shows it before the verdict

    bridge.wait_for("good", secret=lab.name("key"), version=2)
    assert lab.swarm.read(lab.name("api"), "key") == [value]
    _is_replaced(leased)


def test_a_credential_that_precheck_refuses_later_is_replaced(
    lab: Lab, leased_database: Make
) -> None:
    """Vault would renew this lease for ever: the user exists, and only cannot log in."""
    leased = leased_database(default_ttl="1h", precheck=True, recheck="1s")
    user, _ = _running(lab, leased)
    leased.postgres.execute(SQL("alter role {} nologin").format(Identifier(user)))
    eventually(lambda: "not permitted to log in" in leased.labels()[1].get("dead", ""))
    _is_replaced(leased)


@pytest.mark.acceptance
def test_a_static_password_that_was_changed_is_replaced(lab: Lab, leased_database: Make) -> None:
    leased = leased_database(static=("one", "two"), precheck=True, recheck="1s")
    user, _ = _running(lab, leased)
    leased.postgres.execute(SQL("alter role {} password 'other'").format(Identifier(user)))
    leased.settle_on(2)
    assert leased.can_login(leased.credential())
    assert leased.newest() == 2


@pytest.mark.acceptance
def test_the_credential_of_a_deleted_role_is_revoked(lab: Lab, leased_database: Make) -> None:
    leased = leased_database(default_ttl="1h")
    leased.issue_first_generation()
    lab.service("api", secrets=[(lab.name("db_v1"), "db")])
    lab.sync()
    former = leased.credential()
    leased.move_to("other")
    lab.vault.call("DELETE", f"{leased.database.mount}/roles/app")
    lab.start()
    _is_replaced(leased)
    assert not leased.can_login(former)


@pytest.mark.acceptance
def test_a_service_rolled_back_to_a_former_role_gets_a_new_credential(lab, leased_database):
    """I17: the rollback sets the new role's only generation aside."""
    leased = leased_database(default_ttl="1h", rollout={"bake": "10s"})
    leased.issue_first_generation()
    lab.service("api", secrets=[(lab.name("db_v1"), "db")])
    leased.move_to("other")
    lab.start()
    eventually(lambda: leased.refers_to() == 2)
    lab.swarm.roll_back(lab.name("api"))
    eventually(lambda: any(key.startswith("aside") for key in leased.labels()[2]))

    lab.vault.call("PUT", "sys/leases/revoke", {"lease_id": leased.lease(1), "sync": True})

    leased.settle_on(3)
    assert leased.can_login(leased.credential())


@pytest.mark.acceptance
def test_tasks_that_crash_on_a_good_lease_get_a_new_one(lab: Lab, leased_database: Make) -> None:
    """The tasks exit once a file names their user; neither Vault nor a `precheck` could tell."""
    leased = leased_database(default_ttl="1h")
    lost = lab.folder / "lost"
    lost.write_text("nobody\n")
    leased.start()
    lab.service(
        "api",
        secrets=[(lab.name("db_v1"), "db")],
        command=[
            "sh",
            "-c",
            'until grep -qF "$(cat /lost)" /run/secrets/db; do sleep 1; done; false',
        ],
        Mounts=[{"Type": "bind", "Source": str(lost), "Target": "/lost", "ReadOnly": True}],
    )
    leased.settle_on(1)
    lost.write_text(leased.credential()[0])
    _is_replaced(leased)
    assert leased.newest() == 2
