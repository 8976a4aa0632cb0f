"""A database that keeps Vault waiting holds up only the credential that is being issued."""

import pytest

from tests.support.database import Database
from tests.support.processes import eventually


def slow_role(lab, database, seconds):
    database.role("slow")
    path = f"{database.mount}/roles/slow"
    statements = lab.vault.get(path)["creation_statements"]
    lab.vault.put(path, creation_statements=[f"SELECT pg_sleep({seconds});", *statements])
    lab.leased("slow", {}, {"mount": database.mount, "role": "slow"})


@pytest.fixture
def other_database(lab, postgres):
    """Vault runs the statements of one connection one after the other."""
    database = Database(lab.vault, postgres, f"s{lab.prefix}")
    yield database
    database.close()


@pytest.mark.parametrize("seconds", [12, pytest.param(70, marks=pytest.mark.acceptance)])
def test_slow_database_yields_one_credential_while_other_work_continues(
    lab, other_database, leased_database, seconds
):
    slow_role(lab, other_database, seconds)
    lab.rotate("key")
    lab.secret("key", {})
    leased = leased_database(services=(), default_ttl="10s", provisional_ttl="5m")
    bridge = lab.start()
    eventually(lambda: leased.newest() == 1)
    lab.rotate("key")
    eventually(lambda: lab.versions("slow") == {1})
    bridge.wait_for("minted", secret=lab.name("slow"))
    events = [(line["event"], line.get("secret")) for line in bridge.lines()]
    before = events[: events.index(("minted", lab.name("slow")))]
    assert ("lease_renewed", lab.name("db")) in before
    assert lab.versions("key") == {1, 2}
    assert leased.newest() == 1
    assert len(other_database.users()) == 1
    assert len(bridge.lines("leads")) == 1
    assert bridge.stop() == 0


def test_a_write_that_times_out_names_the_key(lab, database, leased_database):
    slow_role(lab, database, 3)
    leased_database(services=())
    lab.remove_from_config("db")
    lab.settings(vault=lab.vault_settings() | {"write_timeout": "1s"})
    with lab.loop() as loop:
        (outcome,) = (o for o in loop.step(vault=True).outcomes if o.message)
    assert "`vault.write_timeout`" in outcome.message
    assert lab.versions("slow") == set()
