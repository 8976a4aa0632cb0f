"""The real cycle on fake servers, with a credential to revoke."""

from dataclasses import replace

from bridge.decide.cycle import decide
from bridge.decide.inputs.inferred import infer_vault_view
from bridge.errors import Exit
from bridge.model.configuration.desired import (
    Content,
    Desired,
    DesiredSecret,
    FileFields,
    Format,
    LeaseRules,
    Mapping,
)
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason
from bridge.operate.requests import Operator
from bridge.report.status.exits import exit_code
from bridge.report.vault_status.inventory import row_exit_code
from bridge.sources.database.source import DatabaseRole
from bridge.sources.kv.source import KvPath
from tests.model.harness.bench import Bench
from tests.support.rollout_rules import serial_rollout
from tests.support.status_documents import build_status_documents

CONTENT = Content(format=Format.RAW, field="password")
DB = DesiredSecret(
    name="db",
    source=DatabaseRole("", "db", "db"),
    content=CONTENT,
    services=(Mapping("api", (FileFields("db"),)),),
    lease=LeaseRules(grace=3.0),
)


def kv(name, path, **more):
    return DesiredSecret(
        name=name, source=KvPath("", "kv", path), content=CONTENT, services=(), **more
    )


PATHS = tuple(kv(name, name) for name in "abc")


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
        self.desired = Desired(
            instance="default", secrets=secrets, rollout=serial_rollout(bake=2.0)
        )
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
        pages = build_status_documents(self.desired, self.former, self.plan).pages.values()
        return {row.secret: row for page in pages for row in page.rows}

    def plan_without_vault(self):
        view, now = self.look(), self.clock()
        vault = infer_vault_view(self.desired, view, now, self.plan.vault_errors)
        return decide(self.desired, World(vault, view), Memory(), now)

    def assert_reported(self):
        assert self.first_users <= self.users()
        assert row_exit_code(self.rows()["db"]) == Exit.HELD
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


def request_rotation(site, *, at_once=False, first=False):
    site.operator.rotate("db", "", at_once=at_once, first=first)


def _move_to_another_role(site):
    site.vault.leases.set_role("other", 36000.0, 1e6)
    site.configure(replace(DB, source=DatabaseRole("", "db", "other")))


ENDINGS = {
    "rotate": request_rotation,
    "now": lambda site: request_rotation(site, at_once=True),
    "revoke-first": lambda site: request_rotation(site, at_once=True, first=True),
    "another role": _move_to_another_role,
    "revoked in Vault": lambda site: site.vault.leases.revoke_as_admin(
        next(iter(site.vault.leases.leases))
    ),
}
