"""A revocation that is due either happens or is reported; the real cycle runs on fake servers."""

from __future__ import annotations

from dataclasses import replace

import pytest

from bridge.decide.cycle import decide
from bridge.decide.inputs.inferred import infer_vault
from bridge.errors import Exit
from bridge.model.configuration.desired import (
    Content,
    Desired,
    DesiredSecret,
    FileFields,
    Format,
    LeaseRules,
    Mapping,
    Rollout,
)
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason
from bridge.operate.requests import Operator
from bridge.report.instance_holds import instance_holds_json
from bridge.report.policy.kept import kept_rules
from bridge.report.status.exits import exit_code
from bridge.report.status.messages import words_of
from bridge.report.vault_status.inventory import code_of
from bridge.report.vault_status.projection import project
from bridge.sources.database.source import DatabaseRole
from bridge.sources.kv.source import KvPath
from tests.model.bench import Bench

CONTENT = Content(format=Format.RAW, field="password")
DB = DesiredSecret(
    name="db",
    source=DatabaseRole("", "db", "db"),
    content=CONTENT,
    services=(Mapping("api", (FileFields("db"),)),),
    lease=LeaseRules(grace=3.0),
)


def _kv(name, path, **more):
    return DesiredSecret(
        name=name, source=KvPath("", "kv", path), content=CONTENT, services=(), **more
    )


PATHS = tuple(_kv(name, name) for name in "abc")


class Site(Bench):
    def __init__(self, *secrets):
        super().__init__()
        self.api = self.swarm.deploy("api", 1, "rollback")
        self.vault.leases.set_role("db", 36000.0, 1e6)
        for path in "abc":
            self.vault.write(path, "one")
        self.configure(*secrets)
        self.first_users = self.users()

    def configure(self, *secrets):
        self.desired = Desired(instance="default", secrets=secrets, rollout=Rollout(bake=2.0))
        self.operator = Operator(self.swarm, self.desired, clock=self.clock)
        self.settle()

    def settle(self):
        self.seconds_pass(40)

    def users(self):
        return set(self.vault.leases.users_of("db"))

    def lose_paths(self):
        for path in "abc":
            self.vault.delete_metadata(path)
        self.settle()

    def remove_entry(self):
        self.swarm.remove_service(self.api)
        self.configure(*PATHS)

    def remove_alias(self, name):
        self.swarm.remove_secret(self.look().secret_by_lower_name[name].id)
        self.settle()

    def rows(self):
        pages = project(self.desired, self.former, self.plan).pages.values()
        return {row.secret: row for page in pages for row in page.rows}

    def plan_without_vault(self):
        view, now = self.look(), self.clock()
        vault = infer_vault(self.desired, view, now, self.plan.seen)
        return decide(self.desired, World(vault, view), Memory(), now)

    def assert_reported(self):
        assert self.first_users <= self.users()
        assert code_of(self.rows()["db"]) == Exit.HELD
        for plan in (self.plan, self.plan_without_vault()):
            assert [c.reason for c in plan.conditions if c.name == "db"] == [
                Reason.REVOCATION_FAILED
            ]
            assert exit_code(plan) == Exit.HELD

    def assert_revoked(self):
        assert self.first_users
        assert not self.first_users & self.users()
        assert not self.look().refusals
        assert Reason.REVOCATION_FAILED not in {hold.reason for hold in self.plan.holds}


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
    assert reason in next(words_of(plan.conditions[0], holds=plan.holds))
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
    assert not kept_rules(site.desired, site.settings.vault, site.look())
    site.remove_entry()
    paths = {r.path for r in kept_rules(site.desired, site.settings.vault, site.look())["db_v1"]}
    assert {"sys/leases/renew", "sys/leases/revoke", "db/roles/db"} <= paths
    assert not [path for path in paths if "creds" in path or "create" in path]
    site.operator.forget("db", "")
    site.settle()
    assert not kept_rules(site.desired, site.settings.vault, site.look())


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
    site = Site(_kv("old", "a", aliases=(("", "old"),)))
    site.configure(replace(_kv("new", "a"), services=DB.services))
    site.operator.forget("old", "")
    site.vault.write("a", "two")
    site.settle()
    for name in ("old", "new"):
        assert "docker secret rm old" in site.rows()[name].to_do
    site.remove_alias("old")
    assert [(row.secret, code_of(row)) for row in site.rows().values()] == [("new", Exit.DONE)]
