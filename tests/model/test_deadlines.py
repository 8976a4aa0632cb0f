"""Whatever befalls a credential, its service keeps a working one, or the alarm comes in time."""

from dataclasses import replace
from itertools import product
from typing import cast

import pytest

from bridge.decide.cycle import decide
from bridge.decide.inputs.inferred import infer_vault_view
from bridge.errors import Exit
from bridge.model.configuration.desired import (
    Content,
    Desired,
    DesiredSecret,
    FileFields,
    Format,
    KvLease,
    LeaseRules,
    Mapping,
    Retain,
)
from bridge.model.configuration.notification import Topic
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.plan import CycleReport
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason
from bridge.model.stored.leased import certificate_labels, custody_token_metadata
from bridge.model.text.times import parse_seconds
from bridge.model.versions.documents import IssuerDocument, RoleDocument
from bridge.operate.requests import Operator
from bridge.report.notifications.problems import problems_of
from bridge.report.status.exits import exit_code
from bridge.report.vault_status.documents import SECRETS
from bridge.report.vault_status.inventory import row_exit_code
from bridge.report.vault_status.pages import row_of
from bridge.servers.swarm import Swarm
from bridge.sources.database.source import DatabaseRole
from bridge.sources.kind import NewCredential, PreparedCredential
from bridge.sources.kv.source import KvPath
from bridge.sources.leased.kind import GenericLeasingKind, LeasedSection
from bridge.sources.pki.kind import Pki, PkiSection
from bridge.sources.static.source import StaticRoles
from tests.model.harness.bench import Bench
from tests.support.fakes import POISON
from tests.support.fakes.leases import text_of
from tests.support.rollout_rules import serial_rollout
from tests.support.status_documents import build_status_documents

TTL = 45.0
LIFETIME = 120.0
NOTICE = 10.0
"""Seconds by which the alarm must precede the first failed login."""

ROLE = DatabaseRole("", "db", "db")
SOURCES = {
    "dynamic": ROLE,
    "any engine": GenericLeasingKind().source(LeasedSection(path="db/creds/db"), ""),
    "pipeline": KvPath("", "kv", "db"),
    "static pair": StaticRoles("", "db", ("a", "b")),
    "static role": StaticRoles("", "db", ("a",)),
    "certificate": Pki().source(PkiSection(mount="pki", role="db", common_name="db"), ""),
}
PATHS = ("one", "two", "three")


class Site(Bench):
    """The service ``api`` with the credential ``db``, beside some KV secrets."""

    def __init__(self, kind, monkeypatch):
        super().__init__()
        self.kind, self.leases = kind, self.vault.leases
        self._add_engines(monkeypatch)
        self.api = self.swarm.deploy("api", 1, "rollback")
        self.leases.set_role("db", TTL, LIFETIME)
        for role in "ab":
            self.vault.statics.set_role(role, LIFETIME)
        for path in PATHS:
            self.vault.write(path, "plain")
        db, *plain = (self._entry(name) for name in ("db", *PATHS))
        db = replace(db, source=SOURCES[kind], lease=LeaseRules(grace=3.0))
        if kind == "pipeline":
            self.the_pipeline_writes()
            db = replace(db, content=replace(db.content, lease=KvLease("id", "accessor", ROLE)))
        self.desired = Desired(
            instance="default",
            secrets=(db, *plain),
            rollout=serial_rollout(bake=2.0, timeout=12.0),
            retain=Retain(1, 0.0),
        )
        self.ends = self.clock() + LIFETIME
        self.seconds_pass(25)
        assert self.credentials()
        assert exit_code(self.plan) == Exit.DONE

    @staticmethod
    def _entry(name):
        return DesiredSecret(
            name=name,
            source=KvPath("", "kv", name),
            content=Content(format=Format.RAW, field="password"),
            services=(Mapping("api", (FileFields(name),)),),
        )

    def _add_engines(self, monkeypatch):
        """Stand in for the engines that the fakes lack; all share the fate of the role ``db``."""

        def answering(answer):
            def call(*arguments, **named):
                self.leases.role(ROLE)
                return answer(*arguments, **named)

            return call

        def certificate():
            now = self.clock()
            labels = certificate_labels("db", f"{now:.0f}", now + LIFETIME, "ca")
            return NewCredential({"password": f"key-{now}"}, text_of(now), labels)

        issuer, issue = IssuerDocument("ca", self.clock() + 1e6), self.leases.issue
        for owner, name, answer in (
            (Pki, "read_metadata", lambda *_, **__: issuer),
            (Pki, "prepare", lambda *_: PreparedCredential(certificate)),
            (GenericLeasingKind, "read_metadata", lambda *_, **__: RoleDocument(0.0, 0.0)),
            (self.vault.statics, "role", self.vault.statics.role),
        ):
            monkeypatch.setattr(owner, name, answering(answer))
        monkeypatch.setattr(Pki, "is_revoked", lambda *_: self.leases.raise_if_away())
        monkeypatch.setattr(Pki, "revoked_issuer", lambda *_: None)
        if self.kind == "any engine":
            monkeypatch.setattr(self.leases, "issue", lambda _, meta: issue(ROLE, meta))

    def the_pipeline_writes(self, **fields):
        issued = self.leases.issue(ROLE, custody_token_metadata("default", "db"))
        ids = {"id": issued.lease, "accessor": issued.accessor}
        self.vault.put("db", {**issued.fields, **ids, **fields})

    def a_second_passes(self):
        self.tick()
        if self._is_due(self.swarm.contents()):
            self.cycle()

    def credentials(self):
        swarm = self.look()
        return [v for v in swarm.versions if v.leased and v.id in swarm.secret_ids_of_running_tasks]

    def works(self, version):
        if version.leased.serial:
            return self.clock() < parse_seconds(version.leased.expires)
        if version.leased.lease:
            return self.leases.valid(version.leased.user)
        self.vault.statics.settle()
        return not self.vault.statics.history[version.identity.created].over

    def logs_in(self):
        return all(map(self.works, self.credentials()))

    def condition(self, name="db"):
        return next(c for c in self.plan.conditions if c.name == name)

    def document(self):
        return build_status_documents(self.desired, self.former, self.plan).documents[
            SECRETS + "db"
        ]

    def alarm(self):
        """Return the text that a pager gets; None while the alarm is off."""
        report = CycleReport(at=self.clock(), took=0.0, world=self.former, plan=self.plan)
        for problem, text in problems_of(report).items():
            if (problem.subject.event, problem.cause) == (Topic.LEASE_DANGER, Reason.LEASE_ENDING):
                return text
        return None

    def change_entry(self, **changes):
        db, *others = self.desired.secrets
        self.desired = replace(self.desired, secrets=(replace(db, **changes), *others))

    # --- what befalls it -------------------------------------------------------------------------

    def configured(self):
        pass

    def entry_removed(self):
        self.desired = replace(self.desired, secrets=self.desired.secrets[1:])

    def sealed(self):
        self.vault.away = True

    def started_while_sealed(self):
        self.sealed()
        self.restart()

    def lease_rights_denied(self):
        self.leases.forbidden |= {f"sys/leases/{verb}" for verb in ("lookup", "renew", "revoke")}

    def database_down(self):
        self.leases.database_away = True

    def role_deleted(self):
        self.leases.drop_role("db")

    def paused(self):
        Operator(cast("Swarm", self.swarm), self.desired, clock=self.clock).pause("db", "")

    def frozen(self):
        for path in PATHS:
            self.vault.delete_metadata(path)
        self.seconds_pass(10)
        assert Reason.MANY_MISSING in {hold.reason for hold in self.plan.holds}


EVENTS = (
    *("configured", "entry_removed", "sealed", "started_while_sealed", "lease_rights_denied"),
    *("database_down", "role_deleted", "paused", "frozen"),
)


def cells():
    """Yield the whole table; each commit runs one row and two columns."""
    for kind, event in product(SOURCES, EVENTS):
        is_basic = kind == "dynamic" or event in ("entry_removed", "sealed")
        yield pytest.param(kind, event, marks=() if is_basic else pytest.mark.acceptance)


@pytest.mark.parametrize(("kind", "event"), list(cells()))
def test_the_credential_works_or_the_alarm_came_in_time_and_stays_on(kind, event, monkeypatch):
    site = Site(kind, monkeypatch)
    getattr(site, event)()
    # A single static role fails by design, from Vault's rotation to the end of the rollout.
    excused = 10 if kind == "static role" else 0
    quiet_at = site.clock()
    while site.clock() < site.ends + 25:
        site.a_second_passes()
        if site.alarm() is None:
            quiet_at = site.clock()
        elif event == "configured":
            assert kind == "pipeline", site.alarm()
        if site.logs_in():
            continue
        if excused and site.alarm() is None:
            excused -= 1
            continue
        assert site.clock() - quiet_at >= NOTICE, site.plan.holds
        assert exit_code(site.plan) != Exit.DONE
    if not site.logs_in() and (document := site.document()):
        assert row_exit_code(row_of("db", document)) != Exit.DONE
        assert document.complete is None


def with_a_successor_out_of_reach(obstacle, monkeypatch):
    """Return a site whose pipeline has written a second lease, which ``api`` does not get."""
    site = Site("pipeline", monkeypatch)
    site.seconds_pass(40)
    if obstacle == "window":
        site.close_window(3600)
    elif obstacle == "approval":
        site.desired = replace(site.desired, max_services=0)
    site.the_pipeline_writes(**({"password": POISON} if obstacle == "failure" else {}))
    site.seconds_pass(15)
    assert [version.docker_name for version in site.credentials()] == ["db_v1"]
    return site


@pytest.mark.parametrize("ending", ["expires", "is revoked"])
@pytest.mark.parametrize("obstacle", ["failure", "approval", "window"])
def test_a_pipelines_successor_that_is_out_of_reach_silences_no_alarm(
    obstacle, ending, monkeypatch
):
    site = with_a_successor_out_of_reach(obstacle, monkeypatch)
    if ending == "expires":
        site.seconds_pass(int(site.ends - site.clock() - 2 * NOTICE))
        assert site.alarm()
        assert site.document().next_step not in ("", "wait")
        site.seconds_pass(int(2 * NOTICE))
    else:
        site.leases.revoke_as_admin(site.credentials()[0].leased.lease)
    site.seconds_pass(25)
    if obstacle == "window":
        assert site.logs_in()
    else:
        assert "db_v1" in site.alarm()
        assert exit_code(site.plan) != Exit.DONE


@pytest.mark.parametrize("kind", [kind for kind in SOURCES if kind != "any engine"])
def test_a_removed_entry_alarms_at_once_with_its_services_and_the_true_date(kind, monkeypatch):
    site = Site(kind, monkeypatch)
    site.entry_removed()
    site.cycle()
    condition = site.condition()
    assert "api" in site.alarm()
    assert (condition.reason, condition.cause) == (Reason.LEASE_ENDING, Reason.UNMAPPED)
    assert condition.deadline == pytest.approx(site.ends, abs=3)
    assert condition.running_lease.max_expiry == pytest.approx(site.ends, abs=3)

    site.seconds_pass(int(LIFETIME))
    assert site.condition().has_lost_credential
    site.swarm.remove_service(site.api)
    site.seconds_pass(5)
    assert site.alarm() is None


def test_a_removed_role_that_cannot_be_read_gets_no_date_from_its_token(monkeypatch):
    site = Site("dynamic", monkeypatch)
    site.entry_removed()
    site.leases.forbidden.add("db/roles/db")
    site.cycle()
    assert site.alarm()
    assert (site.condition().deadline, site.condition().running_lease.max_expiry) == (None, None)


def test_a_removed_static_pair_is_read_but_never_rotated(monkeypatch):
    site = Site("static pair", monkeypatch)
    site.entry_removed()
    site.seconds_pass(5)
    site.swarm.remove_service(site.api)
    site.seconds_pass(40)
    assert "rotate role" not in site.leases.count


def test_a_renamed_entry_that_takes_over_the_file_raises_no_alarm(monkeypatch):
    site = Site("dynamic", monkeypatch)
    site.change_entry(name="renamed")
    for _ in range(20):
        site.a_second_passes()
        assert site.alarm() is None
    assert [version.secret for version in site.credentials()] == ["renamed"]


@pytest.mark.parametrize("kind", SOURCES)
def test_a_short_outage_raises_no_alarm(kind, monkeypatch):
    site = Site(kind, monkeypatch)
    for second in range(12):
        site.vault.away = second < 6
        site.a_second_passes()
        assert site.alarm() is None


@pytest.mark.parametrize("restarts", [False, True])
def test_the_seal_comes_first_when_tasks_fail_during_a_rollout(restarts, monkeypatch):
    site = Site("dynamic", monkeypatch)
    site.desired = replace(site.desired, rollout=serial_rollout(bake=100.0, timeout=200.0))
    site.vault.write("one", "sound")
    site.seconds_pass(10)
    site.sealed()
    if restarts:
        site.restart()
    site.seconds_pass(int(TTL))
    site.swarm.rejected.update(site.swarm.value(version.id) for version in site.credentials())
    site.seconds_pass(40)
    assert site.alarm()
    for name in ("db", "one"):
        assert site.condition(name).root_reason == Reason.VAULT_UNREACHABLE
    # A command in another container has only the swarm, and what the leader publishes there.
    swarm, now = site.look(), site.clock()
    world = World(infer_vault_view(site.desired, swarm, now, site.plan.vault_errors), swarm)
    shown = decide(site.desired, world, Memory(), now)
    assert {condition.root_reason for condition in shown.conditions} == {Reason.VAULT_UNREACHABLE}
    expiry = "cannot look up" if restarts else "expired at"
    assert any(expiry in hold.message for hold in shown.holds)
    if not restarts:  # only then is the expiry known
        assert not any(version.quarantined for version in site.look().versions)


def test_a_former_roles_credential_is_not_complete_while_lookups_are_denied(monkeypatch):
    site = Site("dynamic", monkeypatch)
    site.leases.set_role("other", TTL, LIFETIME)
    site.paused()
    site.change_entry(source=DatabaseRole("", "db", "other"))
    site.lease_rights_denied()
    site.seconds_pass(int(TTL) + 5)
    (version,) = site.credentials()
    assert not site.works(version)
    assert site.document().complete is None
