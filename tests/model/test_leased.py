"""Leased credentials in the whole bridge, against servers in memory, with random steps.

The bridge revokes no credential that is in use, and leaves none valid that the swarm does not
record. Once the faults stop, each secret has one database user, which all its services use.
"""

from __future__ import annotations

import math
from collections.abc import Collection
from dataclasses import replace
from typing import Any

import pytest

from bridge.model.advice.words import in_words
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.world import World
from bridge.model.stored.leased import Gone
from bridge.model.stored.marks import FAILURES, By
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import instant, moment
from bridge.model.versions.labels import ACCESSOR, LEASE
from bridge.report.vault_status.documents import Version
from bridge.report.vault_status.verdict import Goal
from bridge.sources.database.source import DatabaseRole
from tests.model.alarms import Alarms
from tests.model.bench import LONGEST_PAUSE
from tests.model.leased import (
    GRACE,
    LEASED,
    ONE_ROLL,
    OVERLAP_MAX,
    PAIR,
    PROVISIONAL,
    RECOVERY,
    TIMEOUT,
)
from tests.model.promises import held_by, ids
from tests.model.retry_budget import HOUR, TRIES, Rotation, Try
from tests.model.runs import in_batches, run, run_batch
from tests.model.status import Status
from tests.support.fakes import LATE, POISON
from tests.support.fakes.cluster import ended
from tests.support.fakes.leases import VALID_AFTER, Lease

LOSS_PAUSES = (0, 0, 0, 30, 60, 120, 180)
"""Seconds between two replacements, by the number of a secret's credentials that were lost."""

SPARE = 2
"""I14: credentials of a secret that are kept valid while nothing uses them."""


class LeasedModel(Alarms):
    """The invariants for leased credentials."""

    def __init__(self) -> None:
        super().__init__()
        self.leases.seen_end = self.verdicts.kept(self.a_credential_is_revoked)
        self._invalid: set[str] = set()
        self._retired: set[str] = set()
        self._had_successor: dict[str, bool] = {}
        self._few_at: dict[str, float] = {}
        self._outage_at = 0.0
        self._newest: dict[str, SecretVersion] = {}
        self._rotations: dict[str, Rotation] = {}

    # --- invariants ------------------------------------------------------------------------------

    def a_credential_is_revoked(self, life: Lease) -> None:
        """I4: checked before the bridge shortens or revokes a lease, or rotates a static role."""
        view = self.look()
        version = next((m for m in view.mirrors if m.leased and self.credential(m) is life), None)
        if version is None or life.over:
            return  # nothing in the swarm names it, so nothing can use it
        assert version.leased
        if version.leased.at_once == "first":
            return
        newer = self.newer_than(version)
        assert version.leased.retiring or not version.leased.lease
        good_for = max((self.clock() - instant(m.good) / 1e9 for m in newer if m.good), default=0.0)
        absent = self.nodes_down() if good_for >= OVERLAP_MAX else set()
        assert version.id not in self.in_use(absent), version
        failed = any(mark.by in (By.FAILURE, By.SERVICE) for mark in version.asides.values())
        if version.leased.at_once:
            return  # it need not wait for a successor
        if version.is_gone:
            return  # no service could return to it
        if version.good and not failed and not self.pair_may_take(version, newer):
            # Retiring is final, so what counts is the state when the bridge marked it.
            assert self._had_successor.get(version.id) or self.has_successor(version), version

    def newer_than(self, version: SecretVersion) -> list[SecretVersion]:
        own = self.look().mirrors_of("default", version.secret)
        return [other for other in own if version.identity < other.identity]

    def has_successor(self, version: SecretVersion) -> bool:
        """I4: return whether a newer generation is good, or all its services are scaled to 0."""
        return any(m.good or self.none_runs_on(m, self.look()) for m in self.newer_than(version))

    def pair_may_take(self, unused: SecretVersion, newer: Collection[SecretVersion]) -> bool:
        """I4: return whether a static pair's next generation may take the role of a good password.

        The model has no jobs. So services return to a password unless it expires, or they are left
        on a newer one that has ended: nothing but a new generation takes them off that.
        """
        assert unused.leased
        if unused.leased.lease or unused.leased.retiring:
            return False  # no static role, or it is rotated to retire it and not for a generation
        if any(mark.by == By.OPERATOR for mark in unused.asides.values()):
            return True
        in_specs = self.look().services_by_secret
        if any(other.id in in_specs and self.credential(other).over for other in newer):
            return True
        expires_soon = self.credential(unused).ends <= self.clock() + 2 * TIMEOUT
        return bool(newer) and expires_soon

    def a_plan_is_made(self, world: World, plan: Plan) -> None:
        super().a_plan_is_made(world, plan)
        if self.reads_anew:
            self.verdicts.kept(self.claims_are_true)(world, plan)

    def claims_are_true(self, world: World, plan: Plan) -> None:
        """I16: ``Synced``, and exit 0 of ``wait`` for the path of ``rotate_on``."""
        used = self.in_specs_or_tasks(self.silent_nodes())
        generations = [version for version in self.look().mirrors if version.leased]
        dead = [m for m in generations if m.id in used and self.is_long_invalid(m)]
        for version in dead:
            assert not self.is_reported_synced(version.secret), f"Synced on {version.docker_name}"

        request = self.request()
        configured = (m for m in generations if m.secret not in self.removed)
        answering = [m for m in configured if self.is_issued_by_us(m.secret)]
        former = [m for m in answering if self.credential(m).started < int(moment(request.created))]
        against_running = [m for m in answering if m in dead or (m in former and m.id in used)]
        against_unused = [version for version in former if self.is_valid(version)]
        if against_running or against_unused:  # else any verdict is true, and costs time
            status = Status(self.desired, world, plan)
            goal = Goal("kv/go", request, request, until_unused=not against_running)
            names = [version.docker_name for version in against_running or against_unused]
            assert not status.is_done(goal), f"`wait` is done in spite of {names}: {goal}"

    def request(self) -> Version:
        """Return the current version of the path of ``rotate_on``."""
        number = self.vault.current("go")
        return Version(number, self.vault.documents["go"]["versions"][str(number)]["created_time"])

    def is_long_invalid(self, version: SecretVersion) -> bool:
        """Return whether a credential became invalid before the latest round of lookups."""
        life = self.credential(version)
        ended_at = min(life.ends, life.loss_reported or life.ends)
        return not self.is_valid(version) and ended_at < self.clock() - 1

    def in_specs_or_tasks(self, absent: Collection[str]) -> set[str]:
        """Return the ids of the versions in specs and unfinished tasks; see ``in_use``."""
        tasks = (t for t in self.swarm.tasks() if not ended(t) and t.get("NodeID") not in absent)
        specs = (ids(raw["Spec"]) for raw in self.swarm.services())
        return set(self.version_ids(set[str]().union(*specs, *map(held_by, tasks))))

    def in_use(self, absent: Collection[str] = ()) -> set[str]:
        """Return the ids of the versions that specs, open rollouts and unfinished tasks have.

        A record that was written after a credential was retired does not bring it back. Nor can a
        rollback restore one whose Docker secret and alias were removed.

        Args:
            absent: Ids of the nodes whose tasks do not count.
        """
        gone = {version.id for version in self.look().mirrors if version.is_gone}
        return (self.rollback_targets() - self._retired - gone) | self.in_specs_or_tasks(absent)

    @staticmethod
    def none_runs_on(version: SecretVersion, view: SwarmView) -> bool:
        """Return whether only services at 0 replicas have it, which need no rollback target."""
        users = [service for service in view.services if version.id in service.secret_ids]
        return bool(users) and all(service.desired_tasks == 0 for service in users)

    def a_service_is_moved(
        self, service_id: str, before: frozenset[str], after: frozenset[str]
    ) -> None:
        """No service moves forward to a provisional generation, or moves to a revoked one."""
        versions = self.look().mirror_by_id
        for version in (versions[i] for i in sorted(after - before)):
            if version.leased is None:
                continue
            known = (versions[i] for i in before if i in versions)  # a clean-up may remove one
            left = [former for former in known if former.secret == version.secret]
            forward = all(m.identity < version.identity for m in left)
            if forward and version.leased.lease and self.credential(version).by != "people":
                token = self.leases.tokens.get(version.leased.accessor)
                assert token, version
                assert token.renewed is not None, version
            if self.alone:
                assert not version.leased.ended, version
                assert not version.leased.dead, version
                self.lease_is_not_known_to_be_missing(version)

    def lease_is_not_known_to_be_missing(self, version: SecretVersion) -> None:
        """Not even a rollback goes to a lease that Vault has just reported as missing."""
        assert self.former
        answer = self.former.vault.generations.get(version.id)
        assert not (answer and isinstance(answer.lease, Gone)), version

    def the_bridge_has_written(self) -> None:
        over = {m.id for m in self.look().mirrors if m.leased and m.leased.over}
        self._retired |= over - self.rollback_targets()
        for version_id in over - self._had_successor.keys():
            version = self.look().mirror_by_id[version_id]
            self._had_successor[version_id] = self.has_successor(version)
        self.retries_stay_below_the_ceiling()

    def retries_stay_below_the_ceiling(self) -> None:
        """I11: add each new generation to its rotation, which checks the ceiling."""
        issued = self.new_generations()
        retried = {name for name in issued if self.is_retried(name)}
        for name, newest in issued.items():
            if name not in retried:
                self._rotations[name] = Rotation(TIMEOUT, [Try(at=self.clock())])
            else:
                retry = self.what_is_at_stake(newest)
                shares_an_update = retry.locked_out and issued.keys() - retried  # I17
                if not (shares_an_update or self.has_lost_its_try(self._newest[name])):
                    self._rotations[name].add(retry)
            self.requested.discard(name)
            self._newest[name] = newest
        for name, known in self._newest.items():  # it may be removed as its successor is issued
            self._newest[name] = self.look().mirror_by_id.get(known.id, known)

    def new_generations(self) -> dict[str, SecretVersion]:
        """Return the generations that were issued since the last check, by secret."""
        issued = {}
        for name in filter(self.is_issued_by_us, LEASED):
            own, former = self.look().mirrors_of("default", name), self._newest.get(name)
            if own and (former is None or own[0].order > former.order):
                issued[name] = own[0]
        return issued

    def is_retried(self, name: str) -> bool:
        """Return whether a secret's new generation follows a failed one, without a request."""
        former = self._newest.get(name)
        if former is None or former.good or name in self.requested:
            return False
        return any(mark.by in FAILURES for mark in former.asides.values())

    def has_lost_its_try(self, version: SecretVersion) -> bool:
        """Return whether somebody revoked a suspect. It has not failed (I11), but is lost (I17)."""
        is_suspect = all(mark.by == By.SUSPECT for mark in version.asides.values())
        return is_suspect and self.credential(version).by == "people"

    def what_is_at_stake(self, newest: SecretVersion) -> Try:
        """Return a retry, with the state of the secret's earlier credentials in Vault."""
        now, failed = self.clock(), self._newest[newest.secret]
        earlier = self.look().mirrors_of("default", newest.secret)[1:]
        valid = [version for version in earlier if self.is_valid(version)]
        lasting = [m for m in earlier if m in valid or self.is_lost_unnoticed(m)]
        expiring = {m.id for m in lasting if self.certain_until(m) <= now + 2 * TIMEOUT + 1}
        invalid = {version.id for version in earlier if version not in valid}
        in_swarm = [m for m in valid if m.id != failed.id and not m.is_gone]
        can_return = any(m.good or not m.asides for m in in_swarm)
        locked_out = bool(invalid & self.in_use()) or not can_return
        return Try(at=now, expiring=frozenset(expiring), locked_out=locked_out)

    def certain_until(self, version: SecretVersion) -> float:
        """Return how long a credential can be kept, as far as the bridge can tell.

        A deleted role renews nothing. A former role is not read, so a renewal that grants less than
        the first TTL looks like one that has reached the maximum.
        """
        life = self.credential(version)
        is_former = version.secret == "mq" and life.role != self.role_of("mq")
        if is_former and (not self.leases.has_role(life.role) or life.granted < version.leased.ttl):
            return life.ends
        return life.started + life.longest

    def tick(self) -> None:
        if not self.good_cycles or self.good_cycles[-1] < self.clock() - LONGEST_PAUSE:
            self._outage_at = self.clock()
        super().tick()
        generations = [version for version in self.look().mirrors if version.leased]
        valid = [version for version in generations if self.is_valid(version)]
        self.note_trouble()
        for version in generations:
            if version not in valid:
                self.nobody_is_locked_out(version)
        self.few_credentials_are_spare(valid)
        self.unrecorded_credentials_expire()

    def note_trouble(self) -> None:
        """Record pauses, sick services and bad passwords. The bridge's marks do not count."""
        view = self.look()
        self.troubled(*self.removed)
        self.troubled(*self.swarm.sick, *(self.refuted if self.desired.verify else ()))
        self.troubled(*(name for name in LEASED if {"", name} & view.pauses.keys()))
        self.troubled(*(v.secret for v in view.mirrors if v.leased and self.is_lost_unnoticed(v)))
        if (self.calm_for("db") <= ONE_ROLL or self.nodes_down()) and self.pair_is_split():
            self.troubled("db")  # a pair that a fault has split stays split
        for service in view.services:
            values = (self.swarm.value(i) for i in service.secret_ids - self._invalid)
            if any(value in (POISON, LATE) for value in values):
                self.troubled(service.name)

    def is_lost_unnoticed(self, version: SecretVersion) -> bool:
        """Return whether a lease lasts whose user is lost, and no renewal has reported that."""
        life = self.credential(version)
        return life.user_lost and life.loss_reported is None and not life.over

    def pair_is_split(self) -> bool:
        """Return whether both static roles are in use, so that neither can be rotated."""
        if self.kind != "static":
            return False
        used = self.in_use()
        return (
            sum(m.id in used and self.is_valid(m) for m in self.look().mirrors_of("default", "db"))
            > 1
        )

    def nobody_is_locked_out(self, version: SecretVersion) -> None:
        """An invalid credential is in use only after a recent problem of its secret or services."""
        view, name = self.look(), version.secret
        running = {t.service_id for t in view.tasks if t.running and version.id in t.secret_ids}
        users = [
            service.name
            for service in view.services
            if service.id in running or (service.desired_tasks and version.id in service.secret_ids)
        ]
        if version.id not in self._invalid:
            self._invalid.add(version.id)
            if users:
                self.lease_was_renewed(self.credential(version))
            if self.crashes:
                self.spoil(version.id)
        if users and not self.needs_people(name):
            is_overdue = self.is_overdue(self.clock() - self.calm_for(name), self.time_to_recover())
            assert not is_overdue, f"{users} stay on {version.docker_name}: {self.plan.holds}"
        if self.crashes and (self.needs_people(name) or self.trouble_at.get(name) == self.clock()):
            self.troubled(*users)  # no other secret can be rolled out to them either

    def spoil(self, version_id: str) -> None:
        """Let tasks crash on a credential."""
        self.swarm.spoil(version_id, POISON)

    def calm_for(self, name: str) -> float:
        """Return the seconds since an outage, or since a problem of a secret or its services."""
        own = (self.trouble_at.get(subject, 0.0) for subject in (name, *LEASED[name]))
        return self.clock() - max(self._outage_at, *own)

    def needs_people(self, name: str) -> bool:
        """Return whether a lost credential stays lost, as a pipeline's does."""
        return not self.is_issued_by_us(name)

    def time_to_recover(self) -> float:
        """I17: repeated losses add a pause. Service ``b`` may need both secrets to recover."""
        losses = max(map(self.revoked.count, LEASED))
        return RECOVERY + LOSS_PAUSES[min(losses, len(LOSS_PAUSES) - 1)]

    def lease_was_renewed(self, life: Lease) -> None:
        """A lease in use expires before its maximum only if nobody could renew it."""
        assert life.by != "its custody", life
        if not self.leases.has_role(life.role):
            return
        if life.by == "its time" and life.ends < life.started + life.longest - 1.5:
            renewal_due = life.ends - 0.4 * life.granted
            cycle_times = [at for at in self.good_cycles if renewal_due <= at < life.ends]
            assert not cycle_times or cycle_times[-1] - cycle_times[0] < 4, life

    def few_credentials_are_spare(self, valid: Collection[SecretVersion]) -> None:
        """I14. A surplus credential is allowed for the time that its revocation takes."""
        now = self.clock()
        for name in filter(self.is_issued_by_us, LEASED):
            own = {version.id for version in valid if version.secret == name}
            if self.denied or len(own) <= SPARE or len(own - self.in_use()) <= SPARE:
                self._few_at[name] = now
            since = max(self._few_at[name], self._outage_at)
            assert not self.is_overdue(since, GRACE + ONE_ROLL), own

    def recorded_handles(self) -> set[str | None]:
        """Return the ids of the leases, and the accessors of the tokens, that the swarm names."""
        labels = [secret.labels for secret in self.look().secrets]
        return {secret_labels.get(key) for secret_labels in labels for key in (LEASE, ACCESSOR)}

    def unrecorded_credentials_expire(self) -> None:
        """I10: a lease or custody token that no Docker secret names expires while provisional.

        While the database is away Vault cannot remove the user, who may log in for some seconds.
        """
        longest = PROVISIONAL + 1 + VALID_AFTER * self.leases.database_away
        named = self.recorded_handles()
        lives: list[tuple[str, float]] = [
            (lease.id, lease.started)
            for lease in list(self.leases.leases.values())
            if self.leases.valid(lease.username)
        ]
        lives += [(token.accessor, token.started) for token in self.leases.tokens.values()]
        for handle, started in lives:
            assert handle in named or self.clock() <= started + longest, handle

    def few_credentials_live_at_once(self) -> None:
        """While all nodes are up: four, and one that an operator rolled back."""
        for name in LEASED:
            named = [
                m
                for m in self.look().mirrors_of("default", name)
                if m.leased and m.leased.lease in self.leases.leases
            ]
            marks = (mark.by for m in named for mark in m.asides.values())
            assert len(named) <= 4 + (By.OPERATOR in marks), named

    # --- teardown --------------------------------------------------------------------------------

    def teardown(self) -> None:
        """Stop the faults and let services recover; only then rotate everything once more."""
        self.trouble_ends()
        self.services_recover()
        self.holds_end()
        if self.pair_is_split():
            assert not self.is_reported_synced("db"), self.plan
            self.a_split_pair_is_joined()
            self.seconds_pass(60, rest=3)
        for name in LEASED:
            self.rotate(name, "", "")
        self.vault.write("key", "plain")
        self.cycles_come_to_rest()
        self.crash_loops_run_out()
        view = self.look()
        assert self.plan
        for name, services in LEASED.items():
            newest = view.mirrors_of("default", name)[0]
            valid = [m for m in view.mirrors_of("default", name) if self.is_valid(m)]
            assert valid == [newest], self.plan
            assert newest.good or self.none_runs_on(newest, view), self.plan
            for service in services:
                held = view.service_by_name[service].secret_ids
                own = {m.id for m in view.mirrors_of("default", name)}
                assert held & own == {newest.id}, (service, self.plan)
        self.nothing_is_kept_of_services_that_are_gone()
        if all(service.desired_tasks for service in view.services):
            goal = Goal("kv/go", self.request(), self.request(), until_unused=True)
            status = Status(self.desired, self.former, self.plan)
            assert status.is_done(goal), status.verdicts(goal)
        assert not view.wishes, view.wishes
        self.idle_cycles_write_nothing(35)
        assert self.leases.leases.keys() <= {m.leased.lease for m in view.mirrors if m.leased}
        self.no_value_was_logged()

    def a_split_pair_is_joined(self) -> None:
        """Take one of the two advised steps: to the older password, unless that is a bad one."""
        *_, older = filter(self.is_valid, self.look().mirrors_of("default", "db"))
        if self.swarm.value(older.id) in (POISON, LATE):
            self.operator.retry("db", "")
        else:
            self.operator.rollback("db", older.identity.version, "")

    def no_value_was_logged(self) -> None:
        """I6: no password is logged, and no lease id or accessor, which are sensitive too."""
        output = self.said.getvalue() + repr(self.plan)
        handles = [*self.leases.history, *self.leases.users.values(), "password-"]
        handles += [lease.accessor + '"' for lease in self.leases.history.values()]
        assert not [handle for handle in handles if handle in output]

    def trouble_ends(self) -> None:
        """Machines come back, services are cured, pauses end, and no expiry is in sight."""
        self.entries_and_rights_return(math.inf)
        self.swarm.sick.clear()
        self.refuted.clear()
        for node in ("n2", "n3"):
            self.swarm.node_up(node)
        self.leases.passwords = []
        for name in LEASED:
            self.a_role_changes(
                name, self.leases.role(DatabaseRole("", "db", self.role_of(name))).default_ttl, 1e6
            )
        for role in PAIR if self.kind == "static" else ():
            self.vault.statics.set_role(role, 1e6)
        ageless = (
            replace(s, lease=replace(s.lease, rotate_every=None)) for s in self.desired.secrets
        )
        self.desired = replace(self.desired, secrets=tuple(ageless))
        for _ in ("pauses", "rollbacks"):
            self.operator.resume("", "")

    def holds_end(self) -> None:
        """Services had to recover in spite of these settings, but an ordinary rotation waits."""
        self.configure_rollout(windows=(), holds_drift=False)
        if self.desired.max_services:
            self.desired = replace(self.desired, max_services=None)

    def services_recover(self) -> None:
        """Without help, no task is left on an invalid credential; else that is reported."""
        self.deadlines_resume()
        self.seconds_pass(int(self.time_to_recover()) + ONE_ROLL)  # ``tick`` runs the checks
        view = self.look()
        for version in view.mirrors:
            users = view.services_by_secret.get(version.id, ())
            if version.id in self._invalid and any(service.desired_tasks for service in users):
                assert not self.is_reported_synced(version.secret), self.plan


@pytest.mark.parametrize("seed", range(8))
def test_a_few_random_examples(seed: int) -> None:
    run(LeasedModel, seed, steps=25)


@in_batches
def test_many_random_examples(batch: int) -> None:
    run_batch(LeasedModel, batch, examples=600, steps=40)


# --- cases that few random examples may miss -----------------------------------------------------


def at_rest(actions: list[str], *, longest: float = 1e5, **more: Any) -> LeasedModel:
    """Return a model at rest, with tasks on each node."""
    model = LeasedModel()
    model.begin(
        actions=actions,
        replicas=[3, 3],
        in_flight=2,
        everybody=False,
        lags=False,
        default=60.0,
        longest=longest,
        every=None,
        verified=False,
        **more,
    )
    return model


@pytest.fixture
def model() -> LeasedModel:
    """A model whose leases are far from their maximum expiry."""
    return at_rest(["rollback", "pause"])


def test_a_credential_stays_valid_for_a_task_on_a_node_that_is_down(model: LeasedModel) -> None:
    """I4."""
    model.a_node_dies("n2")
    model.a_whole_rotation("db", "", "")
    model.teardown()


@pytest.mark.parametrize("kind", ["dynamic", "pipeline"])
def test_a_lost_user_is_not_synced_once_a_renewal_has_reported_it(kind: str) -> None:
    """I16. The restart drops the renewal's answer."""
    model = at_rest(["rollback", "pause"], kind=kind)
    model.a_user_is_lost("db", 0)
    model.seconds_pass(22)
    model.restarted()
    model.time_passes(3)
    assert model.look().mirrors_of("default", "db")[-1].leased.dead
    model.teardown()


def test_crashes_replace_a_lost_user_before_any_renewal() -> None:
    model = at_rest(["rollback", "pause"], crashes=True)
    model.a_role_changes("db", 3000.0, 1e5)
    model.a_whole_rotation("db", "", "")
    lost = model.look().mirrors_of("default", "db")[0]
    model.a_user_is_lost("db", 0)
    model.seconds_pass(int(RECOVERY))
    assert lost.id not in model.in_use()
    assert model.credential(lost).loss_reported is None
    assert len(model.leases.users_of("db")) == 1
    model.teardown()


def test_a_service_that_crashes_by_itself_gets_one_new_generation(model: LeasedModel) -> None:
    """I11."""
    model.scaled("a", 0)
    model.time_passes(3)
    model.falls_ill("a")  # only new tasks fail
    model.scaled("a", 3)
    model.seconds_pass(int(6 * TIMEOUT))
    assert sum(lease.role == "db" for lease in model.leases.history.values()) == 2
    model.teardown()


def test_the_credential_of_a_deleted_role_ends_after_its_grace(model: LeasedModel) -> None:
    model.a_role_changes("mq", 3000.0, 1e5)
    model.a_whole_rotation("mq", "", "")
    model.a_role_is_moved_and_deleted(0)
    model.seconds_pass(int(2 * ONE_ROLL + GRACE))
    assert model.leases.users_of("mq") == []
    model.teardown()


def test_no_service_gets_a_credential_whose_custody_stays_provisional(model: LeasedModel) -> None:
    """I10."""
    model.rotate("db", "", "")
    while len(model.look().mirrors_of("default", "db")) == 1:
        model.time_passes(1)
    model.vault_is_away(70)
    model.teardown()


def test_few_generations_are_issued_for_a_service_that_fails_on_all(model: LeasedModel) -> None:
    """I11. Both of its secrets are rotated, so each generation that fails is only a suspect."""
    model.rotate("mq", "", "first")
    model.falls_ill("b")
    model.rotate("db", "", "")
    model.seconds_pass(180)
    model.few_credentials_live_at_once()
    model.teardown()


def test_suspects_do_not_pile_up_if_an_operator_keeps_rotating(model: LeasedModel) -> None:
    model.rotate("mq", "", "first")
    model.falls_ill("b")
    model.a_whole_rotation("db", "", "")
    for _ in range(4):
        model.a_whole_rotation("mq", "", "")
    model.few_credentials_live_at_once()
    model.teardown()


def test_retries_for_a_crashing_service_are_bounded_before_the_maximum_expiry() -> None:
    """I11. Swarm rolls it back to the credential that expires, so tries go on after the third."""
    model = at_rest(["rollback", "rollback"], longest=300.0)
    model.falls_ill("a")
    model.seconds_pass(300)
    tries = model.look().mirrors_of("default", "db")[0].identity.version - 1
    assert 3 < tries <= 6
    model.teardown()


LONG_ILLNESS = [300, pytest.param(HOUR, marks=pytest.mark.acceptance)]


def issued_for(model: LeasedModel, name: str) -> int:
    return sum(lease.role == name for lease in model.leases.history.values())


@pytest.mark.parametrize("seconds", LONG_ILLNESS)
def test_tries_stop_while_a_failing_service_has_a_valid_credential(seconds: int) -> None:
    """I11."""
    model = at_rest(["rollback", "rollback"])
    before = issued_for(model, "mq")
    model.falls_ill("b")
    model.rotate("mq", "", "")
    model.seconds_pass(seconds)
    assert issued_for(model, "mq") - before == TRIES


@pytest.mark.parametrize("seconds", LONG_ILLNESS)
def test_tries_in_a_lockout_are_spaced_and_go_on_until_the_service_recovers(seconds: int) -> None:
    """I11 and I17."""
    model = at_rest(["rollback", "rollback"], crashes=True)
    before = issued_for(model, "mq")
    model.falls_ill("b")
    model.somebody_revokes("mq", back=0, custody=False)
    model.seconds_pass(seconds)
    assert issued_for(model, "mq") - before <= TRIES + seconds / TIMEOUT
    model.all_are_cured()
    model.seconds_pass(int(RECOVERY))
    view = model.look()
    assert all(model.is_valid(view.mirror_by_id[i]) for i in view.service_by_name["b"].secret_ids)
    assert len(model.running(model.ids["b"])) == 3


def test_generations_that_an_operator_rolled_back_do_not_pile_up(model: LeasedModel) -> None:
    for _ in range(5):
        model.rotate("db", "", "")
        model.time_passes(4)
        model.operator.rollback("db", 1, "")
        model.seconds_pass(30)
    model.few_credentials_live_at_once()
    model.teardown()


def test_a_rolled_back_generation_outlasts_a_successor_that_fails(model: LeasedModel) -> None:
    """I4: it may be the last credential that works, and ``resume`` leads to it."""
    model.rotate("db", "", "")
    model.time_passes(4)
    model.operator.rollback("db", 1, "")
    model.seconds_pass(30)
    left = model.look().mirrors_of("default", "db")[0].leased
    model.rotate("db", POISON, "")
    model.time_passes(15)
    assert left
    assert left.lease in model.leases.leases
    model.teardown()


def test_a_service_that_recovers_just_before_the_maximum_expiry_gets_a_credential() -> None:
    model = at_rest(["rollback", "rollback"], longest=300.0)
    model.falls_ill("a")
    model.seconds_pass(284)
    model.swarm.sick.clear()
    model.time_passes(ONE_ROLL)
    view = model.look()
    assert view.mirrors_of("default", "db")[0].id in view.service_by_name["a"].secret_ids
    model.teardown()


@pytest.mark.parametrize("kind", ["dynamic", "static"])
def test_a_service_that_crashes_on_an_expired_credential_soon_gets_another(kind: str) -> None:
    model = at_rest(["rollback", "rollback"], longest=120.0, kind=kind, crashes=True)
    model.ill_during_a_rotation("a", 150)
    assert len(model.running(model.ids["a"])) == 3
    model.teardown()


@pytest.mark.parametrize("kind", ["dynamic", "static"])
def test_three_bad_generations_do_not_let_the_good_one_expire_in_use(kind: str) -> None:
    model = at_rest(["rollback", "rollback"], longest=200.0, kind=kind)
    model.rotate("db", "", "")
    model.leases.passwords = [POISON] * (3 if kind == "dynamic" else 6)  # as retiring rotates
    model.seconds_pass(200)
    assert model.is_reported_synced("db")


def test_a_failed_check_is_raised_despite_a_crash_after_it(model: LeasedModel) -> None:
    def judge(*_: object) -> None:
        raise AssertionError("broken")

    model.swarm.seen_update = model.verdicts.kept(judge)
    model.the_plain_one_is_rotated()
    model.cycle()
    with pytest.raises(AssertionError, match="broken"):
        model.killed(after=1, done=True)


@pytest.mark.parametrize("command", ["retry db", "rollback db --to 1"])
def test_a_split_static_pair_names_the_commands_that_join_it(command: str) -> None:
    model = at_rest(["rollback", "rollback"], kind="static")
    model.ill_during_a_rotation("a", 10)
    assert f"`vault-bridge {command}`" in in_words(model.cycle().holds[0].steps, "db")
    if command == "retry db":
        model.operator.retry("db", "")
    else:
        model.operator.rollback("db", 1, "")
    model.seconds_pass(30)
    assert not model.pair_is_split()


def test_a_service_that_failed_on_a_good_generation_is_not_left_on_a_revoked_one() -> None:
    model = at_rest(["rollback", "rollback"], crashes=True)
    model.a_whole_rotation("mq", "", "")
    model.falls_ill("b")
    model.rolled_back_by_hand("b")
    model.seconds_pass(10)
    model.teardown()


def test_the_leases_of_a_pipeline_are_renewed_until_a_newer_one_is_good() -> None:
    model = at_rest(["rollback", "pause"], kind="pipeline")
    model.a_whole_rotation("db", POISON, "")
    model.teardown()


def test_no_rollback_goes_to_a_lease_that_was_just_not_found(model: LeasedModel) -> None:
    model.seconds_pass(60)
    model.rotate("mq", POISON, "")
    model.time_passes(5)
    assert model.look().mirrors_of("default", "mq")[0].quarantined
    model.somebody_revokes("mq", back=1, custody=False)
    model.teardown()


def test_a_service_that_lost_two_credentials_gets_both_in_one_update() -> None:
    """Swarm rolls back an update that replaces only one of them."""
    model = at_rest(["rollback", "rollback"], crashes=True)
    model.falls_ill("b")
    for name in LEASED:
        model.somebody_revokes(name, back=0, custody=False)
        model.seconds_pass(12)
    model.teardown()


def test_the_role_of_a_rollback_target_is_not_rotated():
    """I4: the rollback is damped, so only the open record names the password."""
    model = LeasedModel()
    settings = {"in_flight": 2, "everybody": False, "lags": True, "every": 90.0, "verified": False}
    model.begin(("pause", "pause"), (3, 3), default=20.0, longest=200.0, kind="static", **settings)
    model.time_passes(5)
    model.vault_is_away(3)
    model.a_whole_rotation("mq", "", "first")
    model.time_passes(7)
    model.ill_during_a_rotation("a", 90)
    model.vault_is_away(33)
    model.somebody_is_quicker(after=3)
    model.rotate("db", "", "")
    model.a_whole_rotation("mq", POISON, "first")
    model.teardown()


def test_leases_that_expire_in_outages_are_replaced_each_time(model: LeasedModel) -> None:
    """The limit of two in an hour is for leases that somebody revokes."""
    for _ in range(4):
        model.vault_is_away(70)
        model.seconds_pass(int(RECOVERY) + ONE_ROLL)
        assert model.is_reported_synced("db"), model.plan
    model.teardown()


def test_a_hung_rollback_by_hand_keeps_no_service_on_an_expiring_credential() -> None:
    model = LeasedModel()
    settings = {"in_flight": 1, "everybody": True, "lags": False, "every": None, "verified": True}
    model.begin(("rollback", "rollback"), (2, 2), default=20.0, longest=200.0, **settings)
    model.time_passes(7)
    model.ill_during_a_rotation("a", 90)
    model.rolled_back_by_hand("a")
    model.a_node_dies("n3")
    model.ill_during_a_rotation("b", 25)
    model.teardown()


def test_a_lost_credential_is_replaced_soon_after_a_long_outage(model: LeasedModel) -> None:
    model.somebody_revokes("mq", 0, custody=False)
    model.the_database_is_away(140)
    model.teardown()


def test_a_paused_update_keeps_no_failed_generation_from_freeing_its_static_role() -> None:
    model = LeasedModel()
    settings = {"in_flight": 1, "everybody": True, "lags": True, "every": None, "verified": True}
    model.begin(("pause", "pause"), (3, 1), default=20.0, longest=1e5, kind="static", **settings)
    model.falls_ill("b")
    model.trouble_with_a_new_one("db", cycles=1, after=1, done=False, killed=False)
    model.a_long_time_passes(20)
    model.somebody_revokes("db", 1, custody=True)
    model.ill_during_a_rotation("a", 10)
    model.teardown()


def test_a_longer_ttl_of_the_role_causes_no_rotation() -> None:
    model = LeasedModel()
    settings = {"in_flight": 1, "everybody": False, "lags": False, "every": None, "verified": False}
    model.begin(("pause", "pause"), (1, 1), default=20.0, longest=1e5, **settings)
    model.seconds_pass(30)
    model.a_role_changes("db", 60.0, 1e5)
    model.seconds_pass(30)
    assert [m.identity.version for m in model.look().mirrors_of("default", "db")] == [1]


def test_no_rollback_goes_to_a_replaced_static_password_while_vault_is_away() -> None:
    model = LeasedModel()
    settings = {"in_flight": 2, "everybody": True, "lags": True, "every": None, "verified": False}
    model.begin(("pause", "pause"), (3, 3), default=20.0, longest=120.0, kind="static", **settings)
    model.ill_during_a_rotation("a", 25)
    model.the_plain_one_is_rotated()
    model.the_database_is_away(3)
    model.ill_during_a_rotation("a", 90)
    model.vault_is_away(30)
    model.teardown()


def test_the_newest_good_generation_is_never_surplus():
    """I4 before I14: it was rolled back, the next one failed, and a fourth is about to be used."""
    model = LeasedModel()
    settings = {"in_flight": 2, "everybody": True, "lags": False, "every": 90.0, "verified": True}
    model.begin(
        ("rollback", "pause"), (1, 3), default=60.0, longest=200.0, crashes=True, **settings
    )
    model.a_long_time_passes(50)
    model.time_passes(8)
    model.a_node_dies("n2")
    model.a_whole_rotation("db", "", "")
    model.wish("mq", "rollback")
    model.a_whole_rotation("db", "", "first")
    model.a_whole_rotation("mq", LATE, "now")
    model.rolled_back_by_hand("b")
    model.a_long_time_passes(20)
    model.teardown()


def test_a_static_pair_keeps_its_good_password_while_services_crash_on_the_newer_one() -> None:
    """I4: the next generation takes the role of the one that fails."""
    model = LeasedModel()
    settings = {"in_flight": 1, "everybody": False, "lags": True, "every": None, "verified": False}
    model.begin(
        ("rollback", "pause"), (2, 2), default=60.0, longest=200.0, kind="static", **settings
    )
    model.scaled("a", 1)
    model.deployed_again("b", replicas=1, away=1, same=False)
    model.a_whole_rotation("db", LATE, "")
    model.teardown()


def test_removing_the_service_that_failed_hastens_no_retry() -> None:
    """I11."""
    model = LeasedModel()
    settings = {"in_flight": 1, "everybody": True, "lags": True, "every": None, "verified": True}
    settings |= {"default": 20.0, "longest": 1e5, "kind": "pipeline", "crashes": True}
    model.begin(("rollback", "rollback"), (2, 2), **settings)
    model.time_passes(4)
    model.vault_is_away(8)
    model.another_bridge_acts(fence=False)
    model.the_database_is_away(33)
    model.vault_is_away(1)
    model.time_passes(14)
    model.deployed_again("b", replicas=1, away=1, same=True)
    model.teardown()


def test_a_static_pair_takes_the_good_role_that_an_operator_rolled_back_from() -> None:
    """I4: a pair has no third role."""
    model = LeasedModel()
    settings = {"in_flight": 2, "everybody": True, "lags": True, "every": None, "verified": False}
    settings |= {"default": 20.0, "longest": 200.0, "kind": "static", "crashes": True}
    model.begin(("pause", "pause"), (3, 1), **settings)
    model.time_passes(4)
    model.the_database_is_away(3)
    model.time_passes_unseen(2)
    model.the_database_is_away(30)
    model.a_long_time_passes(90)
    model.somebody_is_quicker(after=0)
    model.rolled_back_by_hand("b")
    model.teardown()


def test_leases_that_are_renewed_in_turn_are_at_rest() -> None:
    """I5: the renewals of two short leases never leave four quiet seconds."""
    model = LeasedModel()
    settings = {"in_flight": 1, "everybody": True, "lags": True, "every": 90.0, "verified": False}
    settings |= {"default": 20.0, "longest": 120.0, "kind": "pipeline", "crashes": True}
    model.begin(("pause", "rollback"), (3, 2), **settings)
    model.deployed_again("b", replicas=2, away=8, same=True)
    model.deployed_again("a", replicas=1, away=1, same=True)
    model.teardown()


def test_a_pipelines_revoked_lease_is_not_synced_while_vault_is_away() -> None:
    model = at_rest(["rollback", "rollback"], kind="pipeline")
    model.time_passes(12)
    model.somebody_revokes("db", back=0, custody=True)
    model.time_passes(8)
    model.vault_is_away(3)
    model.killed(after=4, done=False)
    assert not model.is_reported_synced("db")


def test_a_rollout_that_bakes_in_the_same_cycle_passes_no_baseline_on() -> None:
    """Its baseline is no rollback target any more, so the guard would refuse the new record."""
    model = LeasedModel()
    settings = {"in_flight": 2, "everybody": True, "lags": True, "every": None, "verified": False}
    settings |= {"default": 60.0, "longest": 200.0, "kind": "static", "crashes": True}
    model.begin(("pause", "rollback"), (3, 2), **settings)
    model.all_credentials_are_lost("mq", gap=2)
    model.somebody_is_quicker(after=4)
    model.time_passes_unseen(25)
    model.somebody_asks_for_a_rotation()
    model.somebody_asks_for_a_rotation()
    model.falls_ill("b")
    model.time_passes(4)
    model.deployed_again("b", replicas=2, away=8, same=False)


def test_a_healthy_service_is_not_rolled_back_beyond_max_in_flight() -> None:
    """I7: a bridge that has just started counts an earlier rollout as in flight again."""
    model = LeasedModel()
    model.begin(
        actions=("pause", "pause"),
        replicas=(3, 3),
        in_flight=1,
        everybody=True,
        lags=False,
        default=20.0,
        longest=200.0,
        every=90.0,
        verified=True,
        kind="dynamic",
        crashes=True,
    )
    model.time_passes(times=8)
    model.time_passes(times=3)
    model.killed(after=2, done=False)
    model.restarted()
    model.somebody_asks_for_a_rotation()
    model.an_answer_is_lost(after=4, done=True)
    model.no_longer_passes(name="b")
    model.scaled(name="b", count=1)
    model.deployed_again(name="b", replicas=3, away=0, same=False)
    model.time_passes(times=4)
    model.somebody_asks_for_a_rotation()
    model.time_passes(times=7)
    model.another_bridge_acts(fence=False)
    model.scaled(name="a", count=0)
    model.somebody_asks_for_a_rotation()
    model.an_answer_is_lost(after=0, done=False)
    model.pause(name="db")
    model.scaled(name="b", count=1)
    model.time_passes(times=2)
    model.killed(after=0, done=False)
    model.deployed_again(name="a", replicas=3, away=1, same=True)
    model.restarted()
    model.time_passes(times=5)
    model.another_bridge_acts(fence=True)


def test_a_rollback_to_a_failed_version_counts_towards_max_in_flight():
    """I7: in the last rotation, `b` can only return to a generation that failed on `a`."""
    model = LeasedModel()
    settings = {"in_flight": 1, "everybody": True, "lags": False, "every": None, "verified": False}
    model.begin(("rollback", "pause"), (3, 2), default=20.0, longest=1e5, crashes=True, **settings)
    model.the_plain_one_is_rotated()
    model.rolled_back_by_hand("b")
    model.ill_during_a_rotation("a", seconds=90)
    model.ill_during_a_rotation("b", seconds=25)
    model.ill_during_a_rotation("b", seconds=10)


def test_a_bake_that_outlasts_the_lease_lets_no_credential_expire_in_use():
    model = LeasedModel()
    model.begin(
        ["pause"] * 2, [1, 1], 1, False, False, 60.0, 120.0, None, False, failing="health stop"
    )
    model.seconds_pass(20)
    model.configure_rollout(bake=30.0, timeout=300.0)
    for _ in range(60):
        model.seconds_pass(5)
        assert not any(condition.lost for condition in model.plan.conditions)
    assert max(v.identity.version for v in model.look().mirrors_of("default", "db")) > 3
