"""A swarm of several groups of secrets and services, so that most results are reused.

``shortcuts`` compares each plan with the full one. Events are lost for any length of time here, so
this model checks what the bridge writes, and not what it reports.
"""

import contextlib
from dataclasses import replace
from typing import ClassVar
from unittest.mock import patch

import pytest

from bridge.errors import AnswerLost, SwarmRefused
from bridge.model.configuration.desired import Desired, FileFields, Retain
from bridge.model.versions.labels import UNUSED
from bridge.observe.swarm.cache import FULL_READ_INTERVAL
from bridge.operate.refusal import RequestRefused
from bridge.operate.requests import Operator
from bridge.report.vault_status.projection import StatusDocumentBuilder
from bridge.sources.kv.source import KvPath
from tests.model.harness.runs import EITHER, in_batches, run, run_batch, step
from tests.model.judges.promises import ids
from tests.model.judges.shortcuts import REUSED
from tests.model.models.first_service import starting_with_one
from tests.model.models.stack import Stack
from tests.support.builders import wanted
from tests.support.fakes import LATE, POISON
from tests.support.rollout_rules import serial_rollout
from tests.support.status_documents import build_status_documents

SECRETS = {
    # The name of a secret, its path, and its services.
    "one": ("one", ["a"]),
    "two": ("two", ["b"]),
    "three": ("three", ["c"]),
    "pair": ("pair", ["d", "e"]),
    "left": ("left", ["f"]),
    "right": ("right", ["f"]),
    "copy": ("one", ["g"]),
    "last": ("last", ["h"]),
}
NAMES = list(SECRETS)
PATHS = sorted({path for path, _ in SECRETS.values()})
SERVICES = sorted({service for _, services in SECRETS.values() for service in services})
SHARED = {"ca": ("ca", SERVICES), "token": ("token", ["a", "c", "d", "f"])}
"""Further secrets, which link the groups."""


class ManyGroups(Stack):
    """Eight services in six groups, which may share further secrets.

    Attributes:
        hears: Whether events reach the bridge.
        read_takes: The seconds that the bridge believes a full read to take.
    """

    left_out = ("deployed_in_a_loop",)
    shared: ClassVar[dict[str, tuple[str, list[str]]]] = {}

    @step(
        in_flight=(1, 1, 2),
        share=(0.0, 0.0, 0.0, 0.3),
        max_services=(None, None, 3),
        waves=((), (("e",), ("d",))),
        keep=(1, 2),
        read_takes=(0.0, 0.0, 5.0),
    )
    def begin(self, in_flight=1, share=0.0, max_services=None, waves=(), keep=2, read_takes=0.0):
        self.hears, self.read_takes, self.values = True, read_takes, 0
        self.projector = StatusDocumentBuilder()
        self.ids = {name: self.swarm.deploy(name, 1, "rollback") for name in SERVICES}
        for path, _ in self.shared.values():
            self.rotated(path)
        secrets = (
            wanted(name, *services, path=KvPath("", "kv", path), file=FileFields(name))
            for name, (path, services) in (SECRETS | self.shared).items()
        )
        rollout = serial_rollout(max_in_flight=in_flight, bake=2.0, timeout=10.0, waves=waves)
        self.desired = Desired(
            instance="default",
            secrets=tuple(secrets),
            rollout=replace(rollout, part_in_flight=share),
            retain=Retain(keep, 20.0),
        )
        self.all_are_rotated()
        self.cycles_come_to_rest()
        self.desired = replace(self.desired, max_services=max_services)

    @property
    def operator(self):
        return Operator(self.swarm, self.desired, clock=self.clock)

    def cycle(self):
        # No time passes in a read here, so the bridge would never postpone a write.
        self.process().swarm_watch.full_read_took = self.read_takes
        if self.hears:
            return super().cycle()
        self.swarm.take_events()
        self.cycle_without_events()
        return self.plan

    # --- invariants ------------------------------------------------------------------------------

    def a_cycle_has_ended(self):
        """The status in Vault is the same as if no document were reused."""
        super().a_cycle_has_ended()
        if self.former and self.plan:
            cycle = self.desired, self.former, self.plan
            assert self.projector.build(*cycle) == build_status_documents(*cycle)

    def is_limited(self, service_id, before):
        return not self.desired.rollout.part_in_flight and super().is_limited(service_id, before)

    def a_service_is_moved(self, service_id, before, after):
        """Whatever events were lost, an update obeys pauses and quarantines."""
        view = self.look()
        for version in map(view.version_by_id.get, after - before):
            own = view.versions_of("default", version.secret)
            is_rollback = any(v.id in before and v.quarantine_for(service_id) for v in own)
            is_rollback |= any(v.id in before and v.is_blocked_for(service_id) for v in own)
            if not is_rollback:
                assert view.pause_of(version.secret) is None, version
                assert not version.is_quarantined_for_all, version

    def an_action_has_ended(self, outcome):
        """I16: no version is declared unused that a spec names."""
        super().an_action_has_ended(outcome)
        if UNUSED in getattr(outcome.action, "put", ()):
            named = {i for raw in self.swarm.services() for i in self.version_ids(ids(raw["Spec"]))}
            if outcome.action.secret_id in named:
                self.fail(AssertionError(f"{outcome.action.docker_name} is in use"))

    # --- steps -----------------------------------------------------------------------------------

    @step(times=(1, 2, 5, 12))
    def time_passes(self, times):
        for _ in range(times):
            self.tick()
            self.cycle()

    @step(path=PATHS, kind=["good"] * 4 + [POISON, LATE])
    def rotated(self, path, kind="good"):
        self.values += 1
        self.vault.write(path, f"value-{self.values}" if kind == "good" else kind)

    @step()
    def all_are_rotated(self):
        for path in PATHS:
            self.rotated(path)

    @step()
    def all_are_rotated_in_a_slow_vault(self):
        """Each cycle has the time to mirror only some of the versions."""
        self.all_are_rotated()
        read_version = self.vault.read_version

        def slow_read(*arguments):
            self.clock.now += 1.0
            return read_version(*arguments)

        with patch.object(self.vault, "read_version", slow_read):
            self.time_passes(3)

    @step(count=(1, 4))
    def paths_are_deleted(self, count):
        for path in PATHS[-count:]:
            self.vault.delete_metadata(path)

    @step(hears=EITHER)
    def events_come(self, hears):
        self.hears = hears

    @step(name=["", *NAMES], do=["pause", "resume", "resume", "approve"])
    def an_operator_holds(self, name, do):
        with contextlib.suppress(RequestRefused):
            getattr(self.operator, do)(name, "")

    @step(name=NAMES, do=["rollback", "retry"])
    def an_operator_requests(self, name, do):
        with contextlib.suppress(RequestRefused):
            if do == "rollback":
                self.operator.rollback(name, None, "")
            else:
                self.operator.retry(name, "")

    @step(name=SERVICES, replicas=range(3))
    def scaled(self, name, replicas):
        if name in self.ids:
            mode = {"Replicated": {"Replicas": replicas}}
            self.swarm.edit(self.ids[name], lambda spec: spec.update(Mode=mode))

    @step(name=SERVICES)
    def rolled_back_by_hand(self, name):
        if name in self.ids:
            with contextlib.suppress(SwarmRefused):
                self.swarm.roll_back(self.ids[name])

    @step(name=SERVICES)
    def removed_or_created(self, name):
        if name in self.ids:
            self.swarm.remove_service(self.ids.pop(name))
        else:
            self.ids[name] = self.swarm.deploy(name, 1, "pause")

    @step(name=SERVICES, secret=NAMES, back=(0, 1))
    def takes_a_version_of_another_group(self, name, secret, back):
        """Somebody links two groups by hand, possibly with a former version."""
        versions = self.look().versions_of("default", secret)[back : back + 1]
        if name not in self.ids or name in SECRETS[secret][1] or not versions:
            return
        file = {"Name": "by-hand", "UID": "0", "GID": "0", "Mode": 0o444}
        added = {"File": file, "SecretID": versions[0].id, "SecretName": versions[0].docker_name}

        def change(spec):
            container = spec["TaskTemplate"]["ContainerSpec"]
            kept = [ref for ref in container.get("Secrets") or () if ref["File"] != file]
            container["Secrets"] = [*kept, added]

        self.swarm.edit(self.ids[name], change)

    @step(node=["n2", "n3"], is_up=EITHER)
    def a_node_changes(self, node, is_up):
        (self.swarm.node_up if is_up else self.swarm.node_down)(node)

    @step(after=range(4), done=EITHER)
    def an_answer_is_lost(self, after, done):
        self.cycle_with_trouble(after, done, AnswerLost("no answer"))

    def has_a_value_for(self, secret):
        return False  # the other models check that aliases are filled

    def teardown(self):
        """A lost event only delays: after one full read, the bridge comes to rest (I5)."""
        self.seconds_pass(int(FULL_READ_INTERVAL) + 1)
        self.hears = True
        # A service that fails on both of its versions is retried for a day (I17).
        held = {i for raw in self.swarm.services() for i in self.version_ids(ids(raw["Spec"]))}
        for version in self.look().versions:
            if version.id in held and self.swarm.value(version.id) in (POISON, LATE):
                self.rotated(version.identity.source.path)
        self.cycles_come_to_rest()


class SharedSecrets(ManyGroups):
    """The same groups, linked by secrets that seldom change."""

    shared = SHARED

    @step(path=list(SHARED), kind=["good"] * 4 + [POISON, LATE])
    def a_shared_one_is_rotated(self, path, kind="good"):
        self.rotated(path, kind)
        self.time_passes(12)

    @step(path=PATHS, kind=["good"] * 4 + [POISON, LATE])
    def one_is_rolled_out(self, path, kind="good"):
        self.rotated(path, kind)
        self.time_passes(5)


@pytest.mark.parametrize("seed", range(2))
def test_random_examples_with_shared_secrets(seed):
    before = REUSED["shared"]
    run(SharedSecrets, seed, steps=25)
    assert REUSED["shared"] > before


@in_batches
def test_many_random_examples_with_shared_secrets(batch):
    run_batch(SharedSecrets, batch, examples=120, steps=40)


@pytest.mark.parametrize("seed", range(3))
def test_random_examples(seed):
    before = REUSED["some"]
    run(ManyGroups, seed, steps=25)
    assert REUSED["some"] > before


@in_batches
def test_many_random_examples(batch):
    run_batch(ManyGroups, batch, examples=120, steps=40)


def test_a_random_example_that_starts_with_one():
    run(starting_with_one(ManyGroups), 0, steps=20)


@in_batches
def test_many_random_examples_that_start_with_one(batch):
    run_batch(starting_with_one(ManyGroups), batch, examples=60, steps=30)
