"""The auditor's page for a credential that a deploy, not a rollout, has given to a service."""

import re

import pytest

pytestmark = pytest.mark.acceptance


def test_a_deployed_credential_and_the_time_before_the_first_record(lab, leased_database):
    lab.settings(audit={"file": str(lab.folder / "audit.jsonl")})
    leased = leased_database(services=(), default_ttl="10m")
    lab.change("db", alias=True)
    bridge = leased.start()
    lab.service("api", replicas=1, secrets=[(lab.name("db_v1"), "db")])
    assert leased.can_login(leased.credential())
    lab.cli("rotate", lab.name("db"), "--wait=ended")
    assert bridge.stop() == 0

    page = lab.cli("evidence", "--report", "--since", "2d")
    outcomes = re.findall(r"(?m)^\| `.* \| (.*) \|$", page)
    assert outcomes == ["came with a deploy", "good"]
    assert "**No records** from" in page
    assert "Evidence: whole" not in page
    assert "there are no records from" in lab.run("evidence", "--since", "2d").stderr
