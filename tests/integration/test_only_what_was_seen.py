"""The report and the status say what the bridge has not seen."""

import json
from collections.abc import Callable

import pytest
from psycopg.sql import SQL, Identifier

from tests.integration.vault_team import Team
from tests.support.lab import Lab
from tests.support.leases import LeasedDatabase
from tests.support.processes import eventually

pytestmark = pytest.mark.delivery

Make = Callable[..., LeasedDatabase]


def _row(lab: Lab, version: int) -> list[str]:
    """Return the cells of a version's row in the report; none while it has no row."""
    lines = lab.cli("evidence", "--report", code=None).splitlines()
    rows = (line for line in lines if line.startswith(f"| `{lab.name('db')}@{version}"))
    return next(rows, "").strip("| ").split(" | ")


def test_an_unchecked_credential_and_its_failed_revocation(lab: Lab, leased_database: Make) -> None:
    audit = {"file": str(lab.folder / "audit.jsonl")}
    leased = leased_database(default_ttl="1h", precheck=True, audit=audit)
    bridge = leased.start()
    lab.service("api", secrets=[(lab.name("db_v1"), "db")])
    leased.settle_on(1)
    leaked, lease = leased.credential(), leased.lease(1)
    assert "- Rotations: 0." in lab.cli("evidence", "--report")

    def unchecked() -> str | None:
        return lab.json("status", code=None)["secrets"][0]["unchecked"]

    assert unchecked() is None
    bridge.stop()
    assert unchecked() == "NoBridge"
    lab.start()
    eventually(lambda: unchecked() == "NoPassword")
    assert "unchecked" in lab.cli("status")

    # The role's statements reach only its own database, so a table in another one stays.
    table, user = Identifier(lab.name("table")), Identifier(leaked[0])
    leased.postgres.execute(SQL("create table {} ()").format(table))
    try:
        leased.postgres.execute(SQL("alter table {} owner to {}").format(table, user))
        lab.cli("rotate", lab.name("db"), "--now")
        eventually(lambda: _row(lab, 2)[-1] == "revocation failed")
        assert leased.can_login(leaked)
        assert _row(lab, 2)[-2].endswith(" on")
        assert "may still be valid" in lab.cli("evidence", "--report").partition("Failures")[2]
        assert unchecked() is None
    finally:
        leased.postgres.execute(SQL("drop table {}").format(table))
    leased.database.revoke(lease)
    eventually(lambda: _row(lab, 2)[-1] == "good, after a failed revocation")
    assert " to " in _row(lab, 2)[-2]


def test_signatures_below_the_least_key_version_are_unverifiable(lab: Lab) -> None:
    mount = lab.name("transit")
    lab.vault.put(f"sys/mounts/{mount}", type="transit")
    lab.vault.put(f"{mount}/keys/audit", type="ed25519")
    transit = {"mount": mount, "key": "audit", "every": 1}
    lab.settings(audit={"file": str(lab.folder / "audit.jsonl"), "transit": transit})
    lab.secret("db", {})
    lab.rotate("db")
    lab.cli("sync")
    assert lab.json("evidence")["signed"]

    lab.vault.put(f"{mount}/keys/audit/rotate")
    lab.vault.put(f"{mount}/keys/audit/config", min_decryption_version=2)
    key = lab.folder / "audit.pub"
    key.write_text(json.dumps({"data": lab.vault.get(f"{mount}/keys/audit")}))
    for flags in ((), ("--public-key", str(key))):
        answer = lab.json("evidence", *flags, code=4)
        assert (answer["whole"], answer["faults"]) == (False, [])
        assert "min_decryption_version" in answer["unverified"][0]


def test_requests_that_vault_dropped_stay_visible_even_under_a_rate_limit(lab: Lab) -> None:
    lab.rotate("key")
    lab.secret("key", {})
    team = Team(lab)
    lab.cli("sync")
    assert lab.json("status")["requests"]["state"] == "Reading"
    for _ in range(12):
        lab.vault.write(lab.mount, f"bridge-requests/{lab.name('bridge')}", command="pause")
    lab.start()
    eventually(lambda: "Request 12" in team.list())
    assert "Request 2 is skipped" in lab.cli("status", code=None)

    quota = f"sys/quotas/rate-limit/{lab.name('quota')}"
    lab.vault.call("PUT", quota, {"path": lab.mount, "rate": 4})
    try:
        assert "Request 2 is skipped" in team.list(code=3)
    finally:
        lab.vault.call("DELETE", quota)
