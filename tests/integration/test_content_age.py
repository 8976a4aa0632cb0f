"""Age belongs to the content: a version with a value that is not new is no rotation."""

import csv
import time

import pytest

from bridge.model.text.times import timestamp
from tests.integration.vault_status import enable, wait
from tests.support.pem import ISSUER, NEW, make_pair

pytestmark = pytest.mark.delivery


def ages(lab):
    """Return what ``status`` says about the age of the secret."""
    status = lab.status()["db"]
    return status["created"], status["overdue_at"]


def outcomes(report):
    """Return the first word of the last cell of each rotation."""
    rows = [line for line in report.splitlines() if line.startswith("| `")]
    return [row.split(" | ")[-1].split()[0].rstrip(";") for row in rows]


@pytest.mark.parametrize("on_unchanged", ["roll", "skip"])
def test_only_a_new_value_restarts_the_age(lab, on_unchanged):
    """Each ``sync`` is a new bridge, which knows only what the swarm and Vault have."""
    lab.settings(
        rollout={"bake": "1s", "on_unchanged": on_unchanged},
        audit={"file": str(lab.folder / "audit.jsonl")},
    )
    lab.service("api", replicas=1)
    lab.secret("db", {"api": {}}, max_age="1s")
    first = lab.rotate("db")
    lab.sync()
    at_first = ages(lab)

    for version, owner in enumerate(("me", "you", "them"), start=2):
        lab.vault.write(lab.mount, "db", password=first, owner=owner)
        lab.sync()
        assert lab.status()["db"]["running_version"] == version
        assert ages(lab) == at_first
    assert 2 not in lab.versions("db")
    assert lab.status()["db"]["reason"] == "Overdue"

    lab.rotate("db")
    lab.sync()
    assert ages(lab) > at_first

    lab.vault.write(lab.mount, "db", password=first)  # as `vault kv rollback` does
    lab.sync()
    assert ages(lab) == at_first

    report = lab.cli("evidence", "--report")
    assert outcomes(report) == ["good", "unchanged", "unchanged", "unchanged", "good", "back"]
    assert "- Rotations: 1 (1 good)." in report
    assert f"in use is 6, with content of {at_first[0]}" in report
    rows = csv.DictReader(lab.cli("evidence", "--csv").splitlines())
    unchanged = [row["version"] for row in rows if row["act"] == "good" and row["unchanged"]]
    assert unchanged == ["2", "3", "4", "6"]


def test_a_certificate_in_kv_that_ends_is_overdue_until_it_is_renewed(lab):
    lab.settings(rollout={"bake": "1s"})
    lab.service("api", replicas=1)
    lab.secret("db", {"api": {}})
    ending = make_pair("www.example.net", ISSUER, days=40 / 86400)
    lab.vault.write(lab.mount, "db", password=ending.cert)
    lab.sync()
    end = ending.certificate.not_valid_after_utc.timestamp()
    time.sleep(max(0, end - time.time()))
    status = lab.status(code=3)["db"]
    assert (status["state"], status["reason"]) == ("Held", "Overdue")
    assert timestamp(end) in status["message"]
    assert timestamp(end) in lab.cli("sync", code=3)

    enable(lab, lab.mount, trigger=False)
    lab.start("run")
    lab.vault.write(lab.mount, "db", password=NEW.cert)
    wait(lab, "--instance", lab.name("bridge"), path="db")
    assert lab.status()["db"]["reason"] == "UpToDate"
