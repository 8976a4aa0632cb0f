"""Single cycles over in-memory servers: their reads, their actions and their memory."""

import json
import sys
from io import StringIO
from itertools import pairwise
from types import FrameType
from typing import Any, cast

import pytest

from bridge.config import Configuration
from bridge.decide.inputs.resolve import resolve_to_whole_paths
from bridge.decide.next_cycle.cadence import CONFIRMATION_DELAY
from bridge.decide.reuse.planner import IncrementalPlanner
from bridge.evidence.chain import EvidenceLine, verify
from bridge.leader.lease import LeaderLease
from bridge.loop.reconcile import CycleResult, Reconciler
from bridge.loop.wiring import Wiring
from bridge.model.configuration.auth.token_file import TokenFile
from bridge.model.configuration.settings import (
    AuditSettings,
    DockerSettings,
    Settings,
    VaultSettings,
)
from bridge.model.cycle.actions import CreateSecret
from bridge.model.reasons import State
from bridge.model.stored.audit_head import AUDIT, AuditHead
from bridge.model.versions.names import state_config_name
from bridge.observe.swarm.cache import FULL_READ_INTERVAL
from bridge.runtime import logs
from bridge.runtime.clock import Clock as TwoClocks
from bridge.servers.swarm import Swarm
from bridge.servers.vault import Vault
from bridge.sources.kv.source import KvPath
from tests.support.builders import PATH, desired_of
from tests.support.fakes import Clock, FakeSwarm, FakeVault

TTL = 30.0
INTERVAL = 10.0


class _Vault(FakeVault):
    """Counts the reads of the path; its login never expires."""

    seconds_until_renewal: float | None = None
    asked = 0

    def renew_token_if_due(self) -> None:
        pass

    def metadata(self, path: KvPath, *, with_retries: bool = True) -> dict[str, Any]:
        self.asked += 1
        return super().metadata(path, with_retries=with_retries)


class _Scene:
    """A secret in Vault, a service that is mapped to it, and a bridge."""

    def __init__(self, audit: AuditSettings | None = None) -> None:
        self.clock = Clock()
        self.ahead = 0.0
        self.vault = _Vault(self.clock)
        self.swarm = FakeSwarm(self.clock)
        self.swarm.deploy("api", 1, "pause")
        self.vault.write(PATH.path, "v")
        settings = Settings(
            vault=VaultSettings(address="http://v", auth=TokenFile("")),
            docker=DockerSettings("unix:///d"),
            poll_interval=INTERVAL,
            audit=audit,
        )
        configuration = Configuration(desired_of("api"), settings)
        clock = TwoClocks(lambda: self.clock() + self.ahead, self.clock)
        self.wiring = Wiring(
            configuration,
            clock=clock,
            ttl=TTL,
            vault=cast("Vault", self.vault),
            swarm=cast("Swarm", self.swarm),
        )
        self.out = StringIO()
        logs.configure(self.out)
        log = logs.logger()
        self.bridge = Reconciler(configuration, self.wiring, clock, log)
        self.other = LeaderLease(
            cast("Swarm", self.swarm), instance="default", ttl=TTL, clock=self.clock
        )

    @property
    def events(self) -> list[str]:
        return [json.loads(line)["event"] for line in self.out.getvalue().splitlines()]

    def step(self) -> CycleResult:
        """Deliver all events, then run a cycle."""
        for event in self.swarm.take_events():
            self.bridge.swarm_cache.on_event(event)
        return self.bridge.step(vault=True)

    def rest(self) -> None:
        """Run cycles until the service has the secret and has baked."""
        for _ in range(10):
            self.bridge.step()
            self.clock.now += 1
            self.swarm.tick()


@pytest.fixture
def scene() -> _Scene:
    return _Scene()


def test_a_version_is_mirrored_rolled_and_found_good(scene: _Scene) -> None:
    step = scene.bridge.step()
    assert step.acted
    assert step.leader == ""
    scene.rest()
    step = scene.bridge.step()
    assert not step.acted
    assert step.plan.finished
    assert [c.state for c in step.plan.conditions] == [State.SYNCED]
    actions = [event for event in scene.events if event in ("mirrored", "rolling", "good")]
    assert actions == ["mirrored", "rolling", "good"]


def test_value_shared_with_the_new_version_is_not_declared_unused(scene: _Scene) -> None:
    """This happens when another field of the path changes. The engine compares the values."""
    scene.rest()
    for value, unused in (("v", 0), ("w", 1)):
        scene.vault.write(PATH.path, value)
        scene.step()
        scene.rest()
        assert scene.events.count("good") == 2 + unused
        assert scene.events.count("unused") == unused


def test_cycle_resolves_the_configuration_once(scene: _Scene) -> None:
    """With a tree of a thousand paths, resolving is a large part of a cycle."""
    scene.rest()
    callers: list[str] = []

    def note(frame: FrameType, event: str, _argument: Any) -> None:
        if event == "call" and frame.f_code is resolve_to_whole_paths.__code__:
            callers.append(str(frame.f_back))

    sys.setprofile(note)
    try:
        scene.bridge.step()
    finally:
        sys.setprofile(None)
    assert len(callers) == 1, callers


@pytest.mark.parametrize("audit", [AuditSettings(), None])
def test_evidence_head_matches_the_recorded_actions(
    audit: AuditSettings | None,
) -> None:
    scene = _Scene(audit)
    scene.rest()
    lines = [json.loads(line) for line in scene.out.getvalue().splitlines()]
    records = [line["record"] for line in lines if line["event"] == "audit"]
    config = scene.swarm.config(state_config_name("default")) or {}
    label = config["Spec"]["Labels"].get(AUDIT)
    if audit is None:
        assert (records, label) == ([], None)
        return
    assert label is not None
    head = AuditHead.read(label)
    assert verify([EvidenceLine(str(n), r) for n, r in enumerate(records)], head).faults == ()
    acts = [record["act"] for record in records]
    assert [a for a in acts if a in ("mirrored", "rolling", "good")] == [
        "mirrored",
        "rolling",
        "good",
    ]


def test_idle_bridge_does_not_read_the_swarm(scene: _Scene) -> None:
    """The leader's lease is the only exception."""
    scene.bridge.swarm_cache.opened()
    for _ in range(10):
        scene.step()
        scene.clock.now += 1
        scene.swarm.tick()
    assert [c.state for c in scene.step().plan.conditions] == [State.SYNCED]
    scene.clock.now += FULL_READ_INTERVAL
    scene.step()  # the full read of each minute
    reads = set[str]()
    for _ in range(5):
        scene.clock.now += INTERVAL
        del scene.swarm.asked[:]
        assert scene.step().plan.finished
        reads |= set(scene.swarm.asked)
    assert reads <= {"config"}  # the leader's lease


def test_every_write_but_mirroring_follows_a_full_read(scene: _Scene) -> None:
    scene.bridge.swarm_cache.opened()
    for _ in range(15):
        if scene.clock.now % 5 == 0:
            scene.vault.write(PATH.path, "v")
        del scene.swarm.asked[:], scene.swarm.writes[:]
        step = scene.step()
        scene.clock.now += 1
        scene.swarm.tick()
        full_read = "nodes" in scene.swarm.asked
        actions = [outcome.action for outcome in step.outcomes]
        assert full_read or all(isinstance(action, CreateSecret) for action in actions)
    assert len(scene.swarm.secrets()) >= 2


def test_rotation_reads_the_whole_swarm_once_before_its_update(scene: _Scene) -> None:
    scene.bridge.swarm_cache.opened()
    for _ in range(10):
        scene.step()
        scene.clock.now += 1
        scene.swarm.tick()
    scene.vault.write(PATH.path, "new")
    del scene.swarm.asked[:], scene.swarm.writes[:]
    scene.step()
    scene.step()
    assert [write for write in scene.swarm.writes if write.startswith("update")]
    assert scene.swarm.asked.count("nodes") == 1


def test_vault_is_read_when_due_or_requested(scene: _Scene) -> None:
    scene.rest()
    scene.bridge.step(vault=True)
    reads = scene.vault.asked
    scene.bridge.step()
    assert scene.vault.asked == reads
    scene.bridge.step(vault=True)
    assert scene.vault.asked == reads + 1
    scene.clock.now = scene.bridge.observer.next_read_at
    scene.bridge.step()
    assert scene.vault.asked == reads + 2


def test_a_bridge_that_does_not_lead_only_watches(scene: _Scene) -> None:
    assert scene.other.take_or_renew_if_due()
    step = scene.bridge.step()
    assert step.plan.chains
    assert step.outcomes == ()
    assert step.leader
    assert scene.swarm.secrets() == []


def test_regained_leadership_drops_cached_state(scene: _Scene) -> None:
    """Another bridge may have acted in between."""
    scene.bridge.step()
    scene.clock.now += TTL
    scene.other.take_or_renew_if_due()
    scene.clock.now += TTL
    assert scene.other.take_or_renew_if_due()
    scene.bridge.step()
    scene.other.release()
    reads = scene.vault.asked
    assert scene.bridge.observer.next_read_at > scene.clock()
    assert scene.bridge.try_to_lead()
    scene.bridge.step()
    assert scene.vault.asked == reads + 2  # once more before the update


def test_plan_changes_nothing_and_confirms_a_missing_path(scene: _Scene) -> None:
    scene.rest()
    scene.vault.delete_metadata(PATH.path)
    before, reads = scene.swarm.secrets(), scene.vault.asked
    pauses: list[float] = []
    scene.bridge.plan(pauses.append)
    assert pauses == [CONFIRMATION_DELAY]
    assert scene.vault.asked == reads + 2
    assert scene.swarm.secrets() == before


def test_remembered_times_shift_when_the_wall_clock_is_set(scene: _Scene) -> None:
    scene.rest()
    scene.bridge.step(vault=True)
    due, reads = scene.bridge.observer.next_read_at, scene.vault.asked
    scene.ahead = -7200.0
    scene.bridge.step()
    assert scene.bridge.observer.next_read_at == pytest.approx(due - 7200.0)
    assert "clock_set" in scene.events
    assert scene.vault.asked == reads


@pytest.mark.parametrize(("took", "minutes"), [(0.0, 1), (0.225, 4), (5.0, 10)])
def test_full_decisions_are_spaced_by_their_cost(
    scene: _Scene, monkeypatch: pytest.MonkeyPatch, took: float, minutes: int
) -> None:
    scene.rest()
    decide_all = IncrementalPlanner._decide_all_secrets  # noqa: SLF001 - no result shows a repeated decision
    times: list[float] = []

    def decide_slowly(*arguments: Any) -> None:
        times.append(scene.clock.now)
        scene.clock.now += took
        decide_all(*arguments)

    monkeypatch.setattr(IncrementalPlanner, "_decide_all_secrets", decide_slowly)
    for _ in range(13 * minutes + 10):
        scene.clock.now += INTERVAL
        scene.bridge.step()
    assert [round((b - a) / 60) for a, b in pairwise(times[:3])] == [minutes, minutes]


@pytest.mark.parametrize(
    ("case", "timeout", "waits"),
    [("idle", 3, [3]), ("idle", 99, [TTL / 3]), ("rolling", 99, []), ("standby", 99, [])],
)
def test_only_an_idle_leader_defers_a_decision_and_only_once(
    scene: _Scene, monkeypatch: pytest.MonkeyPatch, case: str, timeout: float, waits: list[float]
) -> None:
    if case == "standby":
        scene.other.take_or_renew_if_due()
    elif case == "rolling":
        scene.step()
        scene.step()
    else:
        scene.rest()
    waited: list[float] = []
    monkeypatch.setattr("bridge.loop.watch.seconds_to_wait_for_unread_paths", lambda *_: 1000.0)
    monkeypatch.setattr("bridge.loop.watch.Observer.wait_for_vault", waited.append)
    scene.bridge.let_next_cycle_wait_for_vault(timeout)
    scene.step()
    scene.step()
    assert waited == waits
