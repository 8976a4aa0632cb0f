"""The whole bridge against servers in memory, with random steps in any order.

The real ``Reconciler`` runs its cycles; the servers are fakes. The invariants must hold after each
step, and once the faults stop, every service must come to rest on the current version.
"""

from __future__ import annotations

from unittest.mock import patch

import pytest

from bridge.errors import VaultRefused
from bridge.model.configuration.desired import wave_of
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.world import World
from bridge.model.stored.marks import FAILURES, By
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import moment
from bridge.model.versions.names import state_config_name
from bridge.sources.kv.source import KvPath
from tests.model.bench import LONGEST_WORK, is_being_updated
from tests.model.claims import Claims
from tests.model.machine import BAD, CANARY, NAMES, TIMEOUT
from tests.model.promises import QUIET_MINUTE, held_by, ids
from tests.model.releases import BrokenReleases
from tests.model.runs import in_batches, run, run_batch
from tests.model.withdrawals import Withdrawals
from tests.support.fakes import FIRST, LATE, POISON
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
            for version in world.swarm.mirrors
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
        versions = self.look().mirror_by_id
        for begun in after - before:
            version = versions.get(begun)
            if version is None or self.returns_from_a_failed_rollback(service_id, version):
                continue
            own, everywhere = version.asides.get(service_id), version.asides.get("")
            newer = [
                versions[i]
                for i in before
                if i in versions and versions[i].secret == version.secret
            ]
            is_rollback = any(version.order < left.order for left in newer)
            records = (left.open_record(service_id) for left in newer)
            had = any(record and begun in record.before_ids for record in records)
            service_at_fault = (
                own and own.by == By.SERVICE and is_rollback and (version.good or had)
            )
            assert own is None or own.by == By.SUSPECT or service_at_fault, (own, service_id)
            is_alone = len(after - before) == 1 or self.has_failed_on_all(
                service_id, before - after
            )
            assert own is None or service_at_fault or is_alone or self.is_down(service_id)
            assert everywhere is None or (is_rollback and everywhere.by == By.FAILURE), everywhere

    def is_down(self, service_id: str) -> bool:
        """Return whether no task has stayed up on the present spec, and one has failed on it."""
        raw = self.swarm.service(service_id)
        starts = [moment(task["UpdatedAt"]) for task in self.up_to_date(raw)]
        has_steady_task = any(self.clock() - start >= QUIET_MINUTE for start in starts)
        return not has_steady_task and service_id in self.ledger.crashing()

    def has_failed_on_all(self, service_id: str, version_ids: frozenset[str]) -> bool:
        """Suspects that each replace a failed or unproven version can only be tried together."""
        baked = {version_id for _, version_id in self.baked}
        return all(
            version and (version.is_quarantined_for(service_id) or version.id not in baked)
            for version in map(self.look().mirror_by_id.get, version_ids)
        )

    def returns_from_a_failed_rollback(self, service_id: str, version: SecretVersion) -> bool:
        """Return whether it baked on a version that an operator left for an older, failed one."""
        everywhere = version.asides.get("")
        if everywhere is None or everywhere.by != By.OPERATOR or service_id in version.asides:
            return False
        own = self.look().mirrors_of("default", version.secret)
        marks = (other.aside_for(service_id) for other in own if other.order < version.order)
        failed = any(mark and mark.by in FAILURES for mark in marks)
        return failed and (service_id, version.id) in self.baked

    def no_file_goes_away(
        self, service_id: str, before: frozenset[str], after: frozenset[str]
    ) -> None:
        """I3: a service loses no file, unless the rollout of its first version added that."""
        versions = self.look().mirror_by_id
        names = {versions[i].secret for i in after if i in versions}
        self.kept |= {
            (service_id, versions[i].secret) for i in before if self.is_held(i, service_id)
        }
        for left in (versions[i] for i in before if i in versions):
            assert left.secret in names or (service_id, left.secret) not in self.kept, left

    def is_held(self, secret_id: str, service_id: str) -> bool:
        """Return whether a service has proven a version, or had it from its stack."""
        version = self.look().mirror_by_id.get(secret_id)
        return version is not None and not version.unproven_record(service_id)

    def earlier_waves_have_the_version(
        self, service_id: str, before: frozenset[str], after: frozenset[str]
    ) -> None:
        """No service gets an unproven version before all services of earlier waves have it."""
        view, waves = self.look(), self.desired.rollout.waves
        own = wave_of(view.service_by_id[service_id].name, waves)
        for version in (view.mirror_by_id[i] for i in after - before if i in view.mirror_by_id):
            left = [view.mirror_by_id[i] for i in before if i in view.mirror_by_id]
            is_rollback = any(m.secret == version.secret and version.order < m.order for m in left)
            # This cycle may have replaced a record since, to roll that service to it again.
            assert self.former
            observed = self.former.swarm.mirror_by_id[version.id]
            if version.good or is_rollback or observed.rolled(service_id):
                continue
            for other in view.services:
                if is_job(self.swarm.service(other.id)["Spec"]):
                    continue  # the bridge never runs it, so it proves nothing
                if version.secret in NAMES[other.name] and wave_of(other.name, waves) < own:
                    has_baked = version.id in other.secret_ids and not version.open_record(other.id)
                    rolled = version.rolled(other.id) or observed.rolled(other.id)
                    has_passed = has_baked or rolled or self.lacks_only_a_run(other.id, version.id)
                    assert has_passed, (service_id, other.name, version)

    def lacks_only_a_run(self, service_id: str, version_id: str) -> bool:
        """Return whether a worker has baked on a version, but deploys have cut its runs short."""
        return False

    def a_version_is_removed(self, secret_id: str) -> None:
        """The newest version outside quarantine stays for each service, even a removed one."""
        super().a_version_is_removed(secret_id)
        view = self.look()
        version = view.mirror_by_id[secret_id]
        own = view.mirrors_of("default", version.secret)
        for service_id in ("", *self.ids.values()):
            usable = next((other for other in own if not other.aside_for(service_id)), None)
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
        """A version is blamed for a failure only if a process was started with it."""
        for version in self.look().mirrors:
            for service_id, mark in version.asides.items():
                if mark.by in (By.FAILURE, By.SUSPECT, By.SERVICE):
                    started = {s for s, secret in self.started() if secret == version.id}
                    assert started & ({service_id} if service_id else started), (version, mark)

    def nothing_is_good_that_no_task_has_run(self) -> None:
        """Services that are scaled to 0 prove nothing."""
        started = {secret for _, secret in self.started()}
        assert all(m.id in started for m in self.look().mirrors if m.good)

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
        for version in view.mirrors:
            has_run = any(secret == version.id for _, secret in self.started())
            assert bool(version.good) == has_run or version != _newest(view, version.secret), (
                version
            )
        rollback_targets = frozenset[str]().union(*(s.previous or () for s in view.services))
        # A service without tasks may still roll back to its previous version.
        untried = (version.untried(s) for version in view.mirrors for s in version.records)
        rollback_targets = rollback_targets.union(
            *(record.before_ids for record in untried if record)
        )
        # So may a service that is deployed later, to the newest good one.
        for path in ("db", "key"):
            good = [version.id for version in view.mirrors_of("default", path) if version.good]
            rollback_targets = rollback_targets.union(good[:1] if _is_untried(view, path) else ())
        # A resynced version counts once. Quarantined, failed and deleted ones are kept in addition.
        unmarked = (m for m in view.mirrors if not (m.asides or m.has_failed or m.deletion))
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
        tried = [self.swarm.value(m.id) for m in self.look().mirrors if m.id in failed]
        return [
            (service, name)
            for service, name in self.left_behind()
            if not any(self.current_value(name) in file for file in tried)
        ]

    def crashes(self, service: str) -> bool:
        """Return whether a service's spec has a value on which tasks fail."""
        spec = self.swarm.service(self.ids[service])["Spec"]
        return any(self.swarm.value(i) in BAD for i in ids(spec))

    def current_value(self, path: str) -> str:
        """Return the latest value of a path; empty if it is bad or cannot be read."""
        try:
            read = self.vault.read_version(KvPath("", "kv", path), self.vault.current(path))
        except VaultRefused:
            return ""
        value: str = read["data"]["password"]
        return "" if value in BAD else value


def _is_untried(view: SwarmView, secret: str) -> bool:
    return not _newest(view, secret).good


def _newest(view: SwarmView, name: str) -> SecretVersion:
    return max((m for m in view.mirrors if m.secret == name), key=lambda m: m.order)


@pytest.mark.parametrize("seed", range(12))
def test_a_few_random_examples(seed: int) -> None:
    run(Model, seed, steps=30)


@in_batches
def test_many_random_examples(batch: int) -> None:
    run_batch(Model, batch, examples=1000, steps=40)


class Releases(BrokenReleases, Model):
    """The model in which people also deploy releases that crash."""


@pytest.mark.parametrize("seed", range(4))
def test_a_few_random_examples_with_releases(seed):
    run(Releases, seed, steps=30)


@in_batches
def test_many_random_examples_with_releases(batch):
    run_batch(Releases, batch, examples=200, steps=30)


def before_a_release():
    model = Releases()
    model.begin(("pause",) * 3, (3, 1, 1), in_flight=3, everybody=False, lags=False, keep=2)
    model.cycles_come_to_rest()
    return model


def test_the_rotation_ends_without_an_operator_once_the_release_is_corrected():
    model = before_a_release()
    model.somebodys_broken_release("a", seconds=8, is_corrected=True)
    model.seconds_pass(30)
    assert not model.left_behind()


def test_the_model_notices_a_release_that_is_resumed():
    model = before_a_release()
    without_gate = patch("bridge.decide.rollout.admission.failed_release_hold", return_value=None)
    with without_gate, pytest.raises(AssertionError, match="is resumed"):
        model.somebodys_broken_release("a", seconds=8, is_corrected=False)


# --- cases that few random examples may miss -----------------------------------------------------


@pytest.fixture
def model() -> Model:
    """A model at rest, with one service for each ``FailureAction``."""
    model = Model()
    model.begin(
        actions=("rollback", "pause", "continue"),
        replicas=(1, 1, 1),
        in_flight=3,
        everybody=False,
        lags=False,
        keep=1,
    )
    model.cycles_come_to_rest()
    return model


def test_an_update_whose_answer_is_lost_is_not_sent_again(model: Model) -> None:
    """I13."""
    for after in range(3):
        model.rotate("db", "good")
        model.one_cycle()
        model.an_answer_is_lost(after, done=True)
        model.cycles_come_to_rest()
    model.teardown()


def test_no_version_is_blamed_for_tasks_that_never_start(model: Model) -> None:
    """Whether Swarm rolls the service back, pauses, or waits for a node."""
    model.an_image_goes_missing("a")
    model.cannot_be_started("b", image=True)
    model.a_rotation_that_cannot_be_started("c", times=1)
    model.time_passes(int(TIMEOUT))
    model.nothing_is_blamed_that_never_started()
    model.teardown()


def test_an_operators_rollback_target_outlasts_its_services(model: Model) -> None:
    model.all_deployed_again_after_a_rollback("db", replicas=1, same=True)
    model.teardown()


@pytest.mark.parametrize("wait", [0, 1])
def test_a_bad_version_that_came_by_a_stack_deploy_gets_no_other_one_blamed(wait: int) -> None:
    """The service crashes on it, and is up or down when another secret is rotated."""
    model = Model()
    model.begin(
        actions=("pause", "continue", "pause"),
        replicas=(0, 3, 0),
        in_flight=1,
        everybody=True,
        lags=True,
        keep=1,
        waves=(("[ac]",), ("b",)),
        verified=True,
    )
    model.time_passes(8)
    model.rotate("key", POISON)
    model.time_passes(10)
    model.deployed_again("b", replicas=1, away=0, same=True)
    model.time_passes(wait)
    model.teardown()


def test_services_recover_once_a_bad_version_that_outlasted_bake_is_replaced() -> None:
    """It counts as good, so a version of the other secret must not seem to be the only cause."""
    model = Model()
    model.begin(
        everybody=True,
        waves=(("b",),),
        in_flight=3,
        actions=("continue", "continue", "pause"),
        keep=2,
        lags=False,
        replicas=(1, 1, 0),
        verified=False,
    )
    model.somebody_is_quicker(after=3)
    model.a_whole_rotation(kind=FIRST, path="db")
    model.cannot_be_started(image=True, name="b")
    model.edited(name="b", what="scale")
    model.rotate(kind="good", path="db")
    model.killed(after=2, done=False)
    model.another_bridge_acts()
    model.rotate(kind=LATE, path="key")
    model.a_whole_rotation(kind=LATE, path="db")
    model.an_image_goes_missing(name="b")
    model.teardown()


def test_a_version_is_tried_again_once_another_secret_has_cured_the_service() -> None:
    """The service was deployed with a bad ``key``, so it was unhealthy before each roll."""
    model = Model()
    model.begin(
        actions=("rollback", "rollback", "pause"),
        replicas=(0, 1, 3),
        in_flight=3,
        everybody=False,
        lags=False,
        keep=1,
        waves=(("b",),),
    )
    model.a_whole_rotation("key", FIRST)
    model.deployed_again("b", replicas=1, away=0, same=True)
    model.a_node_is_drained("n3")
    model.a_rotation_that_cannot_be_started("b", times=2)
    model.teardown()


def test_a_version_stays_for_a_task_on_a_node_that_is_down(model: Model) -> None:
    """I1; and I9, since it becomes removable just when Vault is unreachable."""
    for node in ("n2", "n3"):
        model.a_node_dies(node)
    for _ in range(3):
        model.a_whole_rotation("db", "good")
    for node in ("n2", "n3"):
        model.a_node_comes_back(node)
    model.away(3)
    model.teardown()


def test_a_version_stays_for_the_record_of_a_service_without_tasks(model: Model) -> None:
    """I1: no PreviousSpec has it any more."""
    for name in ("a", "b"):
        model.swarm.edit(model.ids[name], lambda s: s["Mode"]["Replicated"].update(Replicas=0))
    for _ in range(3):
        model.a_whole_rotation("db", "good")
    model.teardown()


def test_a_recreated_path_is_followed_while_another_is_missing(model: Model) -> None:
    """I8, I12."""
    model.a_whole_rotation("db", "good")
    model.gone("key", again=False)
    model.gone("db", again=True)
    model.teardown()


def test_a_suspect_on_a_sick_service_holds_no_healthy_one() -> None:
    """I8."""
    model = Model()
    model.begin(("pause",) * 3, (1, 1, 1), in_flight=1, everybody=False, lags=False, keep=1)
    model.cycles_come_to_rest()
    model.falls_ill("b")
    model.rotate("db", "good")
    model.rotate("key", "good")
    model.seconds_pass(100)
    assert {service for service, _ in model.left_behind()} == {"b"}


def test_an_update_keeps_its_place_when_an_operator_rolls_its_version_back():
    """I7: Swarm is still updating the last service."""
    model = Model()
    settings = {"in_flight": 1, "everybody": True, "lags": True, "keep": 2, "waves": (("b",),)}
    model.begin(("pause", "pause", "continue"), (1, 3, 1), **settings)
    model.one_cycle()
    model.all_deployed_again_after_a_rollback("key", replicas=3, same=True)
    model.teardown()


def test_the_retry_of_a_blocked_rollout_has_its_whole_timeout() -> None:
    """A task that was lost with its node must not keep the time of the first attempt running."""
    model = Model()
    settings = {"in_flight": 1, "everybody": True, "lags": True, "keep": 1, "verified": True}
    model.begin(("pause", "continue", "rollback"), (2, 2, 0), **settings)
    model.cannot_be_started("b", image=True)
    model.a_node_dies("n3")
    model.a_rotation_that_cannot_be_started("a", times=2)
    model.time_passes(12)
    model.away(1)
    model.the_engine_restarts(after=2, unseen=2)
    model.teardown()


def test_a_rollback_to_a_version_that_failed_for_all_takes_a_place():
    """I7."""
    model = Model()
    model.begin(
        actions=("rollback", "pause", "pause"),
        replicas=(1, 2, 2),
        in_flight=1,
        everybody=True,
        lags=True,
        keep=2,
        waves=(),
        verified=True,
    )
    model.pause(name="db")
    model.an_answer_is_lost(after=3, done=False)
    model.all_deployed_again_after_a_rollback(path="key", replicas=1, same=True)
    model.falls_ill(name="b")
    model.withdrawn_while_held(path="key", hold="approval", destroy=True, undelete=True)
    model.a_late_crash(path="db", after=20, seconds=14)
    model.time_passes(times=1)
    model.rotate(path="key", kind="late")
    model.one_cycle()
    model.deployed_again(name="c", replicas=2, away=1, same=True)
    model.the_engine_restarts(after=1, unseen=3)
    model.time_passes(times=5)
    model.teardown()
