"""The model of leased credentials: its steps and its invariants."""

import math
from collections.abc import Collection
from dataclasses import replace
from typing import Any

from bridge.model.cycle.plan import Plan
from bridge.model.cycle.world import World
from bridge.model.stored.leased import Gone
from bridge.model.stored.marks import FAILURE_CAUSES, QuarantineCause
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import parse_nanoseconds, parse_seconds
from bridge.model.versions.labels import ACCESSOR, LEASE
from bridge.model.versions.outcome import Version
from bridge.report.vault_status.verdict import WaitGoal
from bridge.sources.database.source import DatabaseRole
from tests.model.harness.bench import LONGEST_PAUSE
from tests.model.harness.status import Status
from tests.model.judges.alarms import Alarms
from tests.model.judges.promises import held_by, ids
from tests.model.judges.retry_budget import Rotation, Try
from tests.model.models.leased import (
    GRACE,
    LEASED,
    ONE_ROLL,
    OVERLAP_MAX,
    PAIR,
    PROVISIONAL,
    RECOVERY,
    TIMEOUT,
)
from tests.support.fakes import LATE, POISON
from tests.support.fakes.cluster import has_finished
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
        version = next((m for m in view.versions if m.leased and self.credential(m) is life), None)
        if version is None or life.over:
            return  # nothing in the swarm names it, so nothing can use it
        assert version.leased
        if version.leased.at_once == "first":
            return
        newer = self.newer_than(version)
        assert version.leased.retiring or not version.leased.lease
        good_for = max(
            (self.clock() - parse_nanoseconds(m.good) / 1e9 for m in newer if m.good), default=0.0
        )
        absent = self.nodes_down() if good_for >= OVERLAP_MAX else set()
        assert version.id not in self.in_use(absent), version
        failed = any(
            mark.by in (QuarantineCause.FAILURE, QuarantineCause.SERVICE)
            for mark in version.quarantines.values()
        )
        if version.leased.at_once:
            return  # it need not wait for a successor
        if version.is_gone:
            return  # no service could return to it
        if version.good and not failed and not self.pair_may_take(version, newer):
            # Retiring is final, so what counts is the state when the bridge marked it.
            assert self._had_successor.get(version.id) or self.has_successor(version), version

    def newer_than(self, version: SecretVersion) -> list[SecretVersion]:
        own = self.look().versions_of("default", version.secret)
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
        if any(mark.by == QuarantineCause.OPERATOR for mark in unused.quarantines.values()):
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
        generations = [version for version in self.look().versions if version.leased]
        dead = [m for m in generations if m.id in used and self.is_long_invalid(m)]
        for version in dead:
            assert not self.is_reported_synced(version.secret), f"Synced on {version.docker_name}"

        request = self.request()
        configured = (m for m in generations if m.secret not in self.removed)
        answering = [m for m in configured if self.is_issued_by_us(m.secret)]
        former = [
            m for m in answering if self.credential(m).started < int(parse_seconds(request.created))
        ]
        against_running = [m for m in answering if m in dead or (m in former and m.id in used)]
        against_unused = [version for version in former if self.is_valid(version)]
        if against_running or against_unused:  # else any verdict is true, and costs time
            status = Status(self.desired, world, plan)
            goal = WaitGoal("kv/go", request, request, until_unused=not against_running)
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
        tasks = (
            t for t in self.swarm.tasks() if not has_finished(t) and t.get("NodeID") not in absent
        )
        specs = (ids(raw["Spec"]) for raw in self.swarm.services())
        return set(self.version_ids(set[str]().union(*specs, *map(held_by, tasks))))

    def in_use(self, absent: Collection[str] = ()) -> set[str]:
        """Return the ids of the versions that specs, open rollouts and unfinished tasks have.

        A record that was written after a credential was retired does not bring it back. Nor can a
        rollback restore one whose Docker secret and alias were removed.

        Args:
            absent: Ids of the nodes whose tasks do not count.
        """
        gone = {version.id for version in self.look().versions if version.is_gone}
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
        versions = self.look().version_by_id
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
                assert not version.leased.gone_at, version
                assert not version.leased.dead, version
                self.lease_is_not_known_to_be_missing(version)

    def lease_is_not_known_to_be_missing(self, version: SecretVersion) -> None:
        """Not even a rollback goes to a lease that Vault has just reported as missing."""
        assert self.former
        answer = self.former.vault.generations.get(version.id)
        assert not (answer and isinstance(answer.lease, Gone)), version

    def the_bridge_has_written(self) -> None:
        over = {m.id for m in self.look().versions if m.leased and m.leased.is_retiring_or_invalid}
        self._retired |= over - self.rollback_targets()
        for version_id in over - self._had_successor.keys():
            version = self.look().version_by_id[version_id]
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
            self._newest[name] = self.look().version_by_id.get(known.id, known)

    def new_generations(self) -> dict[str, SecretVersion]:
        """Return the generations that were issued since the last check, by secret."""
        issued = {}
        for name in filter(self.is_issued_by_us, LEASED):
            own, former = self.look().versions_of("default", name), self._newest.get(name)
            if own and (former is None or own[0].order > former.order):
                issued[name] = own[0]
        return issued

    def is_retried(self, name: str) -> bool:
        """Return whether a secret's new generation follows a failed one, without a request."""
        former = self._newest.get(name)
        if former is None or former.good or name in self.requested:
            return False
        return any(mark.by in FAILURE_CAUSES for mark in former.quarantines.values())

    def has_lost_its_try(self, version: SecretVersion) -> bool:
        """Return whether somebody revoked a suspect. It has not failed (I11), but is lost (I17)."""
        is_suspect = all(
            mark.by == QuarantineCause.SUSPECT for mark in version.quarantines.values()
        )
        return is_suspect and self.credential(version).by == "people"

    def what_is_at_stake(self, newest: SecretVersion) -> Try:
        """Return a retry, with the state of the secret's earlier credentials in Vault."""
        now, failed = self.clock(), self._newest[newest.secret]
        earlier = self.look().versions_of("default", newest.secret)[1:]
        valid = [version for version in earlier if self.is_valid(version)]
        lasting = [m for m in earlier if m in valid or self.is_lost_unnoticed(m)]
        expiring = {m.id for m in lasting if self.certain_until(m) <= now + 2 * TIMEOUT + 1}
        invalid = {version.id for version in earlier if version not in valid}
        in_swarm = [m for m in valid if m.id != failed.id and not m.is_gone]
        can_return = any(m.good or not m.quarantines for m in in_swarm)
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
        generations = [version for version in self.look().versions if version.leased]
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
        self.troubled(*(v.secret for v in view.versions if v.leased and self.is_lost_unnoticed(v)))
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
            sum(m.id in used and self.is_valid(m) for m in self.look().versions_of("default", "db"))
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
                for m in self.look().versions_of("default", name)
                if m.leased and m.leased.lease in self.leases.leases
            ]
            marks = (mark.by for m in named for mark in m.quarantines.values())
            assert len(named) <= 4 + (QuarantineCause.OPERATOR in marks), named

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
            newest = view.versions_of("default", name)[0]
            valid = [m for m in view.versions_of("default", name) if self.is_valid(m)]
            # I4: until a task has proved the newest, the last one that worked stays valid too.
            kept = [] if newest.good else [m for m in valid if m.good][:1]
            assert valid == [newest, *kept], self.plan
            assert newest.good or self.none_runs_on(newest, view), self.plan
            for service in services:
                held = view.service_by_name[service].secret_ids
                own = {m.id for m in view.versions_of("default", name)}
                assert held & own == {newest.id}, (service, self.plan)
        self.nothing_is_kept_of_services_that_are_gone()
        if all(service.desired_tasks for service in view.services):
            goal = WaitGoal("kv/go", self.request(), self.request(), until_unused=True)
            status = Status(self.desired, self.former, self.plan)
            assert status.is_done(goal), status.verdicts(goal)
        assert not view.operator_requests, view.operator_requests
        self.idle_cycles_write_nothing(35)
        assert self.leases.leases.keys() <= {m.leased.lease for m in view.versions if m.leased}
        self.no_value_was_logged()

    def a_split_pair_is_joined(self) -> None:
        """Take one of the two advised steps: to the older password, unless that is a bad one."""
        *_, older = filter(self.is_valid, self.look().versions_of("default", "db"))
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
        for version in view.versions:
            users = view.services_by_secret.get(version.id, ())
            if version.id in self._invalid and any(service.desired_tasks for service in users):
                assert not self.is_reported_synced(version.secret), self.plan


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
