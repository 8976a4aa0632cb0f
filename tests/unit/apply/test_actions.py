"""The limits of applying one plan, and the reads that precede removals."""

from types import SimpleNamespace
from typing import cast

import pytest

from bridge.apply.actions import MAX_APPLY_SECONDS, MAX_REMOVALS, Applier
from bridge.apply.removal import MAX_REMOVALS_PER_READ, READ_VALID_SECONDS
from bridge.errors import NotGranted, SwarmRefused
from bridge.model.content.payload import Concealed
from bridge.model.cycle.actions import CreateSecret, RemoveSecret
from bridge.model.cycle.conditions import Condition, Hold
from bridge.model.cycle.memory import Outcome, Result
from bridge.model.cycle.plan import Plan
from bridge.model.reasons import Reason, State
from bridge.model.swarm.view import SwarmView
from bridge.model.versions.labels import identity_labels
from bridge.observe.swarm.read import read_swarm_view
from bridge.servers.swarm import Swarm
from bridge.servers.vault import Vault
from tests.support.builders import identity, second_generation_action, wanted
from tests.support.fakes import Clock, FakeSwarm

MANY = 1000


class _Scene:
    """Docker secrets that are all to be removed."""

    def __init__(self, count: int = MANY) -> None:
        self.clock = Clock()
        self.fake = FakeSwarm(self.clock)
        self.reads = 0
        labels = identity_labels("default", "db", identity(1))
        self.ids = [
            self.fake.create_secret(f"db_v{n}", Concealed(b"x"), labels) for n in range(count)
        ]
        self.applier = Applier(
            cast("Vault", None),
            cast("Swarm", self.fake),
            instance="default",
            read_swarm=self.read,
            fence=lambda: True,
            clock=self.clock,
        )

    def read(self) -> SwarmView:
        self.reads += 1
        return read_swarm_view(cast("Swarm", self.fake), "default", self.clock())

    def apply(self, excluded: frozenset[str] = frozenset()) -> tuple[Outcome, ...]:
        remaining = [s["ID"] for s in self.fake.secrets() if s["ID"] not in excluded]
        removals = tuple(
            (
                RemoveSecret(
                    secret="db", secret_id=i, docker_name=i, reason=Reason.OUTDATED, why="it is old"
                ),
            )
            for i in remaining
        )
        return self.applier.apply(Plan(chains=removals, holds=(), conditions=()), lambda: False)


def test_removals_are_batched_with_few_reads() -> None:
    """A read for each removal would take up the whole cycle."""
    scene = _Scene()
    cycles = 0
    while scene.fake.secrets():
        assert len(scene.apply()) <= MAX_REMOVALS
        cycles += 1
    assert cycles == MANY / MAX_REMOVALS
    assert scene.reads == MANY / MAX_REMOVALS_PER_READ


def test_read_for_removals_goes_stale_quickly() -> None:
    """I1: slow removals each get their own read."""
    scene = _Scene(5)

    def slow(_what: str, after: bool) -> None:
        if after:
            scene.clock.now += READ_VALID_SECONDS

    scene.fake.trouble = slow
    scene.apply()
    assert scene.reads == 5


def test_slow_plan_continues_in_the_next_cycle() -> None:
    """That cycle renews leases first."""
    scene = _Scene(5)

    def slow(_what: str, after: bool) -> None:
        if after:
            scene.clock.now += MAX_APPLY_SECONDS / 2

    scene.fake.trouble = slow
    assert len(scene.apply()) == 2
    assert len(scene.apply()) == 2
    assert len(scene.apply()) == 1


def test_new_credentials_are_issued_last() -> None:
    """I8: each may wait for a database until the plan's time is used up."""
    scene = _Scene(1)
    removal = RemoveSecret(
        secret="db",
        secret_id=scene.ids[0],
        docker_name="db_v0",
        reason=Reason.OUTDATED,
        why="it is old",
    )
    issue = second_generation_action(Reason.NEW_GENERATION)
    plan = Plan(chains=((issue,), (removal,)), holds=(), conditions=())
    outcomes = scene.applier.apply(plan, lambda: False)
    assert [outcome.action for outcome in outcomes] == [removal, issue]


def test_secret_that_becomes_used_within_a_batch_is_kept() -> None:
    """I1: the read predates the use, so the engine itself refuses the removal."""
    scene = _Scene(3)
    last = scene.ids[-1]
    reference = {
        "File": {"Name": "db", "UID": "0", "GID": "0", "Mode": 0o444},
        "SecretID": last,
        "SecretName": "db_v2",
    }

    def deploy(_what: str, after: bool) -> None:
        if after and len(scene.fake.removed) == 1:
            scene.fake.deploy("api", 1, "pause", secrets=[reference])

    scene.fake.trouble = deploy
    results = [outcome.result for outcome in scene.apply()]
    assert scene.reads == 1
    assert results == [Result.DONE, Result.DONE, Result.FAILED]
    assert [s["ID"] for s in scene.fake.secrets()] == [last]


@pytest.mark.parametrize("denied", [False, True])
def test_content_that_the_engine_refuses_is_not_tried_again(denied: bool) -> None:
    """The verdict is on this identity. A missing permission may be granted, so it is retried."""
    scene = _Scene(0)
    data = {"data": {"password": "x"}, "metadata": {"created_time": identity(2).created}}
    vault = SimpleNamespace(kv=SimpleNamespace(read_version=lambda *_: data))
    applier = Applier(
        cast("Vault", vault),
        cast("Swarm", scene.fake),
        instance="default",
        read_swarm=scene.read,
        fence=lambda: True,
    )

    def refuse(_what: str, _after: bool) -> None:
        raise (NotGranted if denied else SwarmRefused)("the engine says no")

    scene.fake.trouble = refuse
    content = wanted("db").content
    create = CreateSecret(
        secret="db",
        identity=identity(2),
        content=content,
        docker_name="db_v2",
        labels={},
        reason=Reason.NEW_VERSION,
        why="new",
    )
    (outcome,) = applier.apply(Plan(chains=((create,),), holds=(), conditions=()), lambda: False)
    if denied:
        assert outcome.result == Result.FAILED
    else:
        assert outcome.result == Result.REFUSED
        assert outcome.verdict
        assert outcome.verdict.reason == Reason.SWARM_REFUSED
        assert outcome.verdict.identity == identity(2)


@pytest.mark.parametrize(
    ("has_queue", "deciding", "mirrored"), [(False, 0, 4), (True, 0, 1), (True, 1, 2), (True, 9, 4)]
)
def test_mirroring_gives_way_to_services_that_wait_for_a_turn(has_queue, deciding, mirrored):
    scene = _Scene(0)

    def read_slowly(_source, version):
        scene.clock.now += 0.5
        return {"data": {"password": "x"}, "metadata": {"created_time": identity(version).created}}

    applier = Applier(
        cast("Vault", SimpleNamespace(kv=SimpleNamespace(read_version=read_slowly))),
        cast("Swarm", scene.fake),
        instance="default",
        read_swarm=scene.read,
        fence=lambda: True,
        clock=scene.clock,
    )
    creations = [
        CreateSecret(
            secret=name,
            identity=identity(number),
            content=wanted(name).content,
            docker_name=f"{name}_v{number}",
            labels=identity_labels("default", name, identity(number)),
            reason=Reason.NEW_VERSION,
            why="new",
        )
        for number, name in enumerate("abcdef", start=1)
    ]
    waiting = Hold(secret="db", service="api", reason=Reason.WAITING_FOR_TURN, message="")
    holds = (waiting,) if has_queue else ()
    rotating = {"services": ("api",), "state": State.ROLLING, "versions": (1, 2)}
    with_services = [SimpleNamespace(name=each.secret, **rotating) for each in creations]
    conditions = cast("tuple[Condition, ...]", with_services)
    plan = Plan(chains=tuple((each,) for each in creations), holds=holds, conditions=conditions)
    scene.clock.now += deciding
    applier.apply(plan, lambda: False)
    assert len(scene.fake.secrets()) == mirrored
