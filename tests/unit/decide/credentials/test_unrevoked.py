"""A revocation that is due either happens or is reported; the real cycle runs on fake servers."""

from dataclasses import replace

import pytest

from bridge.errors import Exit
from bridge.model.reasons import Reason
from bridge.report.instance_holds import instance_holds_json
from bridge.report.policy.kept import still_needed_rules
from bridge.report.status.messages import message_and_step_lines
from bridge.report.vault_status.inventory import row_exit_code
from tests.unit.decide.credentials.revocation_site import DB, PATHS, Site, kv


@pytest.mark.parametrize("command", ["now", "first", "forget"])
def test_missing_paths_stop_no_revocation_that_an_operator_requests(command):
    site = Site(DB, *PATHS)
    site.lose_paths()
    if command == "forget":
        site.remove_entry()
        site.operator.forget("db", "")
    else:
        site.operator.rotate("db", "", at_once=True, first=command == "first")
    site.settle()
    site.assert_revoked()


def test_a_suspended_revocation_is_reported_until_the_paths_return():
    site = Site(DB, *PATHS)
    site.lose_paths()
    site.operator.rotate("db", "", at_once=False, first=False)
    site.settle()
    site.assert_reported()
    site.vault.write("a", "two")
    site.settle()
    site.assert_revoked()


def test_a_hold_of_the_instance_is_shown_beside_those_of_secrets():
    site = Site(DB, *PATHS)
    site.lose_paths()
    plan, reason = site.plan, Reason.MANY_MISSING
    assert reason in next(message_and_step_lines(plan.conditions[0], holds=plan.holds))
    assert [hold["reason"] for hold in instance_holds_json(plan.holds)["holds"]] == [reason]
    assert site.rows()[""].reason == reason


@pytest.mark.parametrize(
    "denied",
    ["sys/leases/lookup", "auth/token/lookup-accessor", "sys/leases/renew sys/leases/revoke"],
)
def test_a_denied_revocation_of_a_removed_entry_is_reported(denied):
    site = Site(DB, *PATHS)
    site.vault.leases.forbidden.update(denied.split())
    site.remove_entry()
    site.operator.forget("db", "")
    site.settle()
    site.assert_reported()
    site.vault.leases.forbidden.clear()
    site.restart()
    site.settle()
    site.assert_revoked()


def test_the_policy_keeps_the_rights_for_a_lease_until_it_is_revoked():
    site = Site(DB, *PATHS)
    assert not still_needed_rules(site.desired, site.settings.vault, site.look())
    site.remove_entry()
    paths = {
        r.path for r in still_needed_rules(site.desired, site.settings.vault, site.look())["db_v1"]
    }
    assert {"sys/leases/renew", "sys/leases/revoke", "db/roles/db"} <= paths
    assert not [path for path in paths if "creds" in path or "create" in path]
    site.operator.forget("db", "")
    site.settle()
    assert not still_needed_rules(site.desired, site.settings.vault, site.look())


def test_an_alias_that_keeps_a_forgotten_lease_is_named():
    site = Site(replace(DB, aliases=(("", "db"),)), *PATHS)
    site.remove_entry()
    assert "docker secret rm db" in site.operator.forget("db", "")
    site.settle()
    site.assert_reported()
    assert "docker secret rm db" in site.rows()["db"].to_do
    site.remove_alias("db")
    site.assert_revoked()


def test_the_leftover_alias_of_a_renamed_entry_is_named():
    site = Site(kv("old", "a", aliases=(("", "old"),)))
    site.configure(replace(kv("new", "a"), services=DB.services))
    site.operator.forget("old", "")
    site.vault.write("a", "two")
    site.settle()
    for name in ("old", "new"):
        assert "docker secret rm old" in site.rows()[name].to_do
    site.remove_alias("old")
    assert [(row.secret, row_exit_code(row)) for row in site.rows().values()] == [
        ("new", Exit.DONE)
    ]
