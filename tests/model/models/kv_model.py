"""The model of KV secrets: its steps and its invariants."""

from bridge.errors import VaultRefused
from bridge.model.configuration.desired import wave_index_of
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.world import World
from bridge.model.stored.marks import FAILURE_CAUSES, QuarantineCause
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import parse_seconds
from bridge.model.versions.names import state_config_name
from bridge.sources.kv.source import KvPath
from tests.model.harness.bench import LONGEST_WORK, is_being_updated
from tests.model.judges.claims import Claims
from tests.model.judges.promises import QUIET_MINUTE, held_by, ids
from tests.model.judges.withdrawals import Withdrawals
from tests.model.models.machine import BAD, CANARY, NAMES
from tests.support.fakes.cluster import kind_of_value
from tests.support.fakes.store import is_job, replicas_of


class Model(Claims, Withdrawals):
    """The invariants for KV secrets.

    Attributes:
        baked: Ids of each service and version whose rollout was recorded as done, with tasks.
    """

    def __init__(self) -> None:
        super().__init__()
        self.baked: set[tuple[str, str]] = set()
        self._started: set[tuple[str, str]] = set()

    def a_plan_is_made(self, world: World, plan: Plan) -> None:
        super().a_plan_is_made(world, plan)
        self.baked |= {
            (service_id, version.id)
            for version in world.swarm.versions
            for service_id, record in version.records.items()
            if record.done and not record.untried
        }

    # --- invariants ------------------------------------------------------------------------------

    def a_service_is_moved(
        self, service_id: str, before: frozenset[str], after: frozenset[str]
    ) -> None:
        self.no_quarantined_version_is_rolled_out(service_id, before, after)
        self.no_file_goes_away(service_id, before, after)
        if self.alone:
            self.earlier_waves_have_the_version(service_id, before, after)

    def the_bridge_has_written(self) -> None:
        self.nothing_is_blamed_that_never_started()
        self.nothing_is_good_that_no_task_has_run()

    def no_quarantined_version_is_rolled_out(
        self, service_id: str, before: frozenset[str], after: frozenset[str]
    ) -> None:
        """I11: no rollout of a version in quarantine begins, except a suspect's one try alone.

        A service may also roll back to a version that it had, if that failed only on other services
        (``on_failure: all``), or while the service was failing by itself.
        """
        versions = self.look().version_by_id
        for begun in after - before:
            version = versions.get(begun)
            if version is None or self.returns_from_a_failed_rollback(service_id, version):
                continue
            own, everywhere = version.quarantines.get(service_id), version.quarantines.get("")
            newer = [
                versions[i]
                for i in before
                if i in versions and versions[i].secret == version.secret
            ]
            is_rollback = any(version.order < left.order for left in newer)
            records = (left.open_rollout_record(service_id) for left in newer)
            had = any(record and begun in record.baseline_ids for record in records)
            service_at_fault = (
                own and own.by == QuarantineCause.SERVICE and is_rollback and (version.good or had)
            )
            assert own is None or own.by == QuarantineCause.SUSPECT or service_at_fault, (
                own,
                service_id,
            )
            is_alone = len(after - before) == 1 or self.has_failed_on_all(
                service_id, before - after
            )
            assert own is None or service_at_fault or is_alone or self.is_down(service_id)
            assert everywhere is None or (
                is_rollback and everywhere.by == QuarantineCause.FAILURE
            ), everywhere

    def is_down(self, service_id: str) -> bool:
        """Return whether no task has stayed up on the present spec, and one has failed on it."""
        raw = self.swarm.service(service_id)
        starts = [parse_seconds(task["UpdatedAt"]) for task in self.up_to_date(raw)]
        has_steady_task = any(self.clock() - start >= QUIET_MINUTE for start in starts)
        return not has_steady_task and service_id in self.ledger.crashing()

    def has_failed_on_all(self, service_id: str, version_ids: frozenset[str]) -> bool:
        """Suspects that each replace a failed or unproven version can only be tried together."""
        baked = {version_id for _, version_id in self.baked}
        return all(
            version and (version.is_quarantined_for(service_id) or version.id not in baked)
            for version in map(self.look().version_by_id.get, version_ids)
        )

    def returns_from_a_failed_rollback(self, service_id: str, version: SecretVersion) -> bool:
        """Return whether it baked on a version that an operator left for an older, failed one."""
        everywhere = version.quarantines.get("")
        if (
            everywhere is None
            or everywhere.by != QuarantineCause.OPERATOR
            or service_id in version.quarantines
        ):
            return False
        own = self.look().versions_of("default", version.secret)
        marks = (other.quarantine_for(service_id) for other in own if other.order < version.order)
        failed = any(mark and mark.by in FAILURE_CAUSES for mark in marks)
        return failed and (service_id, version.id) in self.baked

    def no_file_goes_away(
        self, service_id: str, before: frozenset[str], after: frozenset[str]
    ) -> None:
        """I3: a service loses no file, unless the rollout of its first version added that."""
        versions = self.look().version_by_id
        names = {versions[i].secret for i in after if i in versions}
        self.kept |= {
            (service_id, versions[i].secret) for i in before if self.is_held(i, service_id)
        }
        for left in (versions[i] for i in before if i in versions):
            may_go = (service_id, left.secret) not in self.kept or self.follows_removal_by_hand(
                left, service_id
            )
            assert left.secret in names or may_go, left

    def follows_removal_by_hand(self, version: SecretVersion, service_id: str) -> bool:
        """Return whether a version has added its file after an operator's rollback took it away."""
        record = version.open_rollout_record(service_id)
        own = self.look().versions_of("default", version.secret)
        marks = filter(None, (other.quarantines.get(service_id) for other in own))
        was_rolled_back = any(mark.by == QuarantineCause.OPERATOR for mark in marks)
        return was_rolled_back and record is not None and not record.before

    def is_held(self, secret_id: str, service_id: str) -> bool:
        """Return whether a service has proven a version, or had it from its stack."""
        version = self.look().version_by_id.get(secret_id)
        return version is not None and not version.record_of_unproved_rollout(service_id)

    def earlier_waves_have_the_version(
        self, service_id: str, before: frozenset[str], after: frozenset[str]
    ) -> None:
        """No service gets an unproven version before all services of earlier waves have it."""
        view, waves = self.look(), self.desired.rollout.waves
        own = wave_index_of(view.service_by_id[service_id].name, waves)
        for version in (view.version_by_id[i] for i in after - before if i in view.version_by_id):
            left = [view.version_by_id[i] for i in before if i in view.version_by_id]
            is_rollback = any(m.secret == version.secret and version.order < m.order for m in left)
            # This cycle may have replaced a record since, to roll that service to it again.
            assert self.former
            observed = self.former.swarm.version_by_id[version.id]
            if version.good or is_rollback or observed.finished_rollout_to(service_id):
                continue
            is_another_try = observed.failure_cleared_at or service_id in observed.quarantines
            if is_another_try and self.has_not_recovered(service_id):
                continue  # in an outage, another try of a version waits for no wave
            for other in view.services:
                if is_job(self.swarm.service(other.id)["Spec"]):
                    continue  # the bridge never runs it, so it proves nothing
                if version.secret in NAMES[other.name] and wave_index_of(other.name, waves) < own:
                    has_baked = version.id in other.secret_ids and not version.open_rollout_record(
                        other.id
                    )
                    rolled = version.finished_rollout_to(other.id) or observed.finished_rollout_to(
                        other.id
                    )
                    # An operator's rollback to the version replaces the record of its bake.
                    rolled = rolled or (other.id, version.id) in self.baked
                    has_passed = has_baked or rolled or self.lacks_only_a_run(other.id, version.id)
                    assert has_passed, (service_id, other.name, version)

    def has_not_recovered(self, service_id: str) -> bool:
        """Return whether a task has failed with the present secrets, and none has stayed up."""
        starts = (parse_seconds(task["UpdatedAt"]) for task in self.running(service_id))
        if any(self.clock() - start >= QUIET_MINUTE for start in starts):
            return False
        failed = filter(self.swarm.has_failed, self.swarm.tasks([service_id]))
        return ids(self.swarm.service(service_id)["Spec"]) in map(held_by, failed)

    def lacks_only_a_run(self, service_id: str, version_id: str) -> bool:
        """Return whether a worker has baked on a version, but deploys have cut its runs short."""
        return False

    def a_version_is_removed(self, secret_id: str) -> None:
        """The newest version outside quarantine stays for each service, even a removed one."""
        super().a_version_is_removed(secret_id)
        view = self.look()
        version = view.version_by_id[secret_id]
        own = view.versions_of("default", version.secret)
        for service_id in ("", *self.ids.values()):
            usable = next((other for other in own if not other.quarantine_for(service_id)), None)
            assert usable != version, (version, service_id)

    def started(self) -> set[tuple[str, str]]:
        """Return the ids of each service and version with which a process was started.

        Earlier answers stay true: an alias is only relabelled if the next version has its value.
        """
        self._started |= {
            (service_id, version_id)
            for service_id, secret_id in self.swarm.started
            for version_id in self.version_ids([secret_id])
        }
        return self._started

    def nothing_is_blamed_that_never_started(self) -> None:
        """A version is blamed for a failure only if a process was started with its value."""
        for version in self.look().versions:
            for service_id, mark in version.quarantines.items():
                if mark.by in (
                    QuarantineCause.FAILURE,
                    QuarantineCause.SUSPECT,
                    QuarantineCause.SERVICE,
                ):
                    same = self.ids_with_value_of(version)
                    started = {s for s, secret in self.started() if secret in same}
                    has_started = started & ({service_id} if service_id else started)
                    assert has_started or self.shares_a_verdict(version, service_id), (
                        version,
                        mark,
                    )

    def shares_a_verdict(self, version: SecretVersion, service_id: str) -> bool:
        """Return whether a version is part of a unit in a service, and a task failed on a part."""
        return False

    def nothing_is_good_that_no_task_has_run(self) -> None:
        """Services that are scaled to 0 prove nothing."""
        started = {secret for _, secret in self.started()}
        assert all(m.id in started for m in self.look().versions if m.good)

    # --- teardown --------------------------------------------------------------------------------

    def teardown(self) -> None:
        """Stop the faults and let services recover; only then write good versions."""
        self.trouble_ends()
        self.services_recover()
        for path in ("db", "key"):
            self.rotate(path, "good")
        self.cycles_come_to_rest()
        self.crash_loops_run_out()
        view = self.look()
        assert not self.left_behind(), self.plan
        assert all(self.is_reported_synced(path) for path in ("db", "key")), self.plan
        for path in ("db", "key"):
            self.the_rotation_is_done(path)
        self.idle_cycles_write_nothing(10)
        kept = [*self.swarm.secrets(), self.swarm.config(state_config_name("default"))]
        assert CANARY not in self.said.getvalue() + repr(kept) + repr(self.plan)  # I6
        self.nothing_is_kept_of_services_that_are_gone()
        for version in view.versions:
            has_run = any(secret == version.id for _, secret in self.started())
            assert bool(version.good) == has_run or version != _newest(view, version.secret), (
                version
            )
        rollback_targets = frozenset[str]().union(*(s.previous or () for s in view.services))
        # A service without tasks may still roll back to its previous version.
        untried = (
            version.record_if_no_task_ran_and_not_good(s)
            for version in view.versions
            for s in version.records
        )
        rollback_targets = rollback_targets.union(
            *(record.baseline_ids for record in untried if record)
        )
        # So may a service that is deployed later, to the newest good one.
        for path in ("db", "key"):
            good = [version.id for version in view.versions_of("default", path) if version.good]
            rollback_targets = rollback_targets.union(good[:1] if _is_untried(view, path) else ())
        # A resynced version counts once. Quarantined, failed and deleted ones are kept in addition.
        unmarked = (m for m in view.versions if not (m.quarantines or m.has_failed or m.deletion))
        sound = (m for m in unmarked if m.id not in rollback_targets)
        kept_for = {(m.secret, m.identity) for m in sound}
        left = [secret for secret, _ in kept_for]
        assert all(left.count(secret) <= self.desired.retain.versions for secret in left)

    def trouble_ends(self) -> None:
        """Machines come back, services are cured, pauses and ``on_drift: hold`` end."""
        self.configure_rollout(holds_drift=False)
        self.all_are_cured()
        self.swarm.unplaced.clear()
        self.swarm.imageless.clear()
        for node in ("n2", "n3"):
            self.swarm.node_up(node)
        self.seconds_pass(3)  # a rollback by hand can be resumed only once it was seen
        for _ in ("pauses", "rollbacks"):
            self.operator.resume("", "")

    def services_recover(self) -> None:
        """I8, I10: without help, each service gets the current version unless a task failed on it.

        A secret with a service that is left behind is not reported as synced.
        """
        self.deadlines_resume()
        self.seconds_pass(60, rest=8)
        for _ in range(LONGEST_WORK // 20):
            if self.left_without_cause():
                self.seconds_pass(20)
        assert not self.left_without_cause(), (self.left_without_cause(), self.plan)
        for service, name in self.left_behind():
            if not (self.crashes(service) or self.is_updated_for_another_secret(service, name)):
                assert not self.is_reported_synced(name), (service, self.plan)

    def is_updated_for_another_secret(self, service: str, name: str) -> bool:
        """Return whether an update is running, and the spec and all tasks have a current value."""
        raw, value = self.swarm.service(self.ids[service]), self.current_value(name)
        holders = (ids(raw["Spec"]), *map(held_by, self.running(raw["ID"])))
        all_have_it = all(any(value in self.swarm.value(i) for i in held) for held in holders)
        return all_have_it and is_being_updated(raw)

    def left_behind(self) -> list[tuple[str, str]]:
        """I12: return each service and secret whose tasks do not all have Vault's current value."""
        pairs = []
        for service, names in NAMES.items():
            raw = self.swarm.service(self.ids[service])
            whole = len(self.up_to_date(raw)) == replicas_of(raw)
            files = [self.swarm.value(i) for i in ids(raw["Spec"])]
            for name in names:
                value = self.current_value(name)
                if value and not (whole and any(value in file for file in files)):
                    pairs.append((service, name))
        return pairs

    def left_without_cause(self) -> list[tuple[str, str]]:
        """Return those of ``left_behind`` that no failure on the current value explains."""
        failed = self.version_ids(self.failed)
        tried = [self.swarm.value(m.id) for m in self.look().versions if m.id in failed]
        return [
            (service, name)
            for service, name in self.left_behind()
            if not any(self.current_value(name) in file for file in tried)
        ]

    def crashes(self, service: str) -> bool:
        """Return whether a service's spec has a value on which tasks fail."""
        spec = self.swarm.service(self.ids[service])["Spec"]
        return any(kind_of_value(self.swarm.value(i)) in BAD for i in ids(spec))

    def current_value(self, path: str) -> str:
        """Return the latest value of a path; empty if it is bad or cannot be read."""
        try:
            read = self.vault.read_version(KvPath("", "kv", path), self.vault.current(path))
        except VaultRefused:
            return ""
        value: str = read["data"]["password"]
        return "" if kind_of_value(value) in BAD else value


def _is_untried(view: SwarmView, secret: str) -> bool:
    return not _newest(view, secret).good


def _newest(view: SwarmView, name: str) -> SecretVersion:
    return max((m for m in view.versions if m.secret == name), key=lambda m: m.order)
