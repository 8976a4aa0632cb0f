"""The evidence that lets an older version be declared unused."""

from dataclasses import replace
from typing import Any

import pytest

from bridge.model.cycle.actions import Annotate
from bridge.model.cycle.plan import Plan
from bridge.model.reasons import State
from bridge.model.stored.marks import Quarantine, QuarantineCause, quarantine_label_name
from bridge.model.stored.requests import Pause
from bridge.model.swarm.service import Service, Task, UpdateState
from bridge.model.versions.labels import RETIRED, SAME_BYTES, UNUSED
from bridge.sources.kv.source import KvPath
from tests.support.builders import (
    NOW,
    PATH,
    desired_of,
    document,
    plan_of,
    secret_of,
    service_of,
    task_of,
    wanted,
    world_of,
)
from tests.unit.decide.rollout.rollout_scenes import GOOD, open_roll

API = service_of("api", "db_v2")
OLD = service_of("old", "db_v1")


def _plan(*services: Service, tasks: list[Task] | None = None, **labels: Any) -> Plan:
    first = secret_of(1, labels={**GOOD, **labels.get("first", {})})
    second = secret_of(2, labels=labels.get("second", GOOD))
    world = world_of(document(2), [first, second], services, tasks)
    return plan_of(desired_of("api"), world)


def _noted(plan: Plan) -> list[tuple[str, list[str], list[str]]]:
    notes = [a for chain in plan.chains for a in chain if isinstance(a, Annotate)]
    return [
        (note.docker_name, list(note.put), sorted(note.drop))
        for note in notes
        if UNUSED in (*note.put, *note.drop)
    ]


def test_older_version_with_the_current_value_is_not_unused() -> None:
    """Another field of the path was changed, or Vault has a former value again."""
    same = {**GOOD, SAME_BYTES: "id-db_v1"}
    assert _noted(_plan(API, second=same)) == []
    assert _noted(_plan(API, first={UNUSED: "t"}, second=same)) == [("db_v1", [RETIRED], [UNUSED])]
    chain = [secret_of(1, labels=GOOD), secret_of(2, labels=same)]
    chain.append(secret_of(3, labels={**GOOD, SAME_BYTES: "id-db_v2"}))
    chain.append(secret_of(4, labels=GOOD))
    for newest, over in ((3, []), (4, ["db_v1", "db_v2", "db_v3"])):
        world = world_of(document(newest), chain[:newest], [service_of("api", f"db_v{newest}")])
        assert sorted(name for name, *_ in _noted(plan_of(desired_of("api"), world))) == over


def test_former_version_is_not_unused_while_tasks_fail_on_the_newest() -> None:
    """Tasks fail on the newest version, after it was found good."""
    crashed = task_of(API, "db_v2", number=2, state="failed", desired_state="shutdown")
    for age, first, noted in (
        (60.0, {}, []),
        (60.0, {UNUSED: "t"}, [("db_v1", [RETIRED], [UNUSED])]),
        (6000.0, {}, [("db_v1", [UNUSED], [])]),
    ):
        tasks = [task_of(API, "db_v2"), replace(crashed, state_at=NOW - age)]
        assert _noted(_plan(API, tasks=tasks, first=first)) == noted


def _created(ago, state="running"):
    """Return a task in the first slot; one that has ended did so long ago."""
    desired = "running" if state == "running" else "shutdown"
    how = {"state": state, "desired_state": desired, "created": NOW - ago, "slot": 1}
    return task_of(API, "db_v2", number=int(ago), **how)


@pytest.mark.parametrize(
    ("changed_ago", "tasks", "is_marked"),
    [
        (900, [_created(30)], False),
        (900, [_created(70)], True),
        (32, [_created(30)], True),
        (900, [_created(30), _created(200, "shutdown")], True),
        (900, [_created(30), _created(200, "failed")], False),
        (900, [_created(30), _created(800, "failed")], True),
    ],
    ids=["forgotten", "stayed-up", "scaled-up", "drained", "history-of-2", "ran-for-long"],
)
def test_task_whose_predecessor_is_forgotten_must_stay_up(changed_ago, tasks, is_marked):
    """I16: without a task history, a crash loop shows only as tasks that are always new."""
    api = replace(API, written=NOW - changed_ago, last_write_scaled=True)
    assert bool(_noted(_plan(api, tasks=tasks))) == is_marked
    assert _noted(_plan(api, tasks=tasks, first={UNUSED: "t"})) == []


def test_unused_mark_is_written_once() -> None:
    assert _noted(_plan(API)) == [("db_v1", [UNUSED], [])]
    marked = _plan(API, first={UNUSED: "t"})
    assert _noted(marked) == []
    assert marked.conditions[0].unused == (1,)


@pytest.mark.parametrize(
    "task",
    [
        task_of(API, "db_v1", desired_state="shutdown"),
        task_of(API, "db_v1", state="pending"),
        task_of(API, "db_v1", desired_state="shutdown", node="n", lost=True),
    ],
    ids=["ending", "pending", "on-a-dead-node"],
)
def test_unfinished_task_keeps_a_version_in_use(task: Task) -> None:
    assert _noted(_plan(API, tasks=[task_of(API, "db_v2", number=9), task])) == []


def test_reference_keeps_a_version_in_use_without_tasks() -> None:
    stranger = service_of("stranger", "db_v1", desired_tasks=0, runs_once=True)
    assert _noted(_plan(API, stranger)) == []


@pytest.mark.parametrize("state", [UpdateState.UPDATING, UpdateState.PAUSED])
def test_swarms_rollback_target_is_in_use(state: UpdateState) -> None:
    """Its task on the former version has ended, and others work on the newer one."""
    moved = replace(API, update=state, previous=frozenset({"id-db_v1"}))
    tasks = [task_of(API, "db_v2", state="starting")]
    assert _noted(_plan(moved, tasks=tasks)) == []
    assert _noted(_plan(moved, tasks=tasks, first={UNUSED: "t"})) == [
        ("db_v1", [RETIRED], [UNUSED])
    ]
    over = replace(moved, update=UpdateState.COMPLETED)  # the engine keeps its PreviousSpec
    assert _noted(_plan(over)) == [("db_v1", [UNUSED], [])]


def test_rollback_target_of_an_open_rollout_is_in_use() -> None:
    """The engine is done with the update, and the tasks have yet to bake."""
    tasks = [task_of(API, "db_v2")]
    assert _noted(_plan(API, tasks=tasks, second={**GOOD, **open_roll("api")})) == []


def test_nothing_is_unused_before_the_newer_version_is_good() -> None:
    assert _noted(_plan(API, second={})) == []


def test_unused_mark_is_withdrawn_when_a_service_uses_the_version_again() -> None:
    rolled_back = service_of("back", "db_v1", runs_once=True)
    assert _noted(_plan(API, rolled_back, first={UNUSED: "t"})) == [("db_v1", [RETIRED], [UNUSED])]


def test_unused_mark_is_withdrawn_after_an_operators_rollback() -> None:
    quarantine = {
        "vault-bridge.aside": Quarantine(QuarantineCause.OPERATOR, "t", "it leaks").write()
    }
    rolled_back = service_of("api", "db_v1")
    assert _noted(_plan(rolled_back, first={UNUSED: "t"}, second=quarantine)) == [
        ("db_v1", [RETIRED], [UNUSED])
    ]


@pytest.mark.parametrize("on", [API, OLD], ids=["before-the-roll-back", "after-it"])
def test_unused_mark_is_withdrawn_before_and_after_services_roll_back(on: Service) -> None:
    """Whoever retired its value now, as `status` suggested before, would lock them out."""
    quarantine = Quarantine(
        QuarantineCause.OPERATOR, "2026-01-01T00:00:00Z", "it lacks a right"
    ).write()
    plan = _plan(on, first={UNUSED: "t"}, second={**GOOD, quarantine_label_name(): quarantine})
    assert _noted(plan) == [("db_v1", [RETIRED], [UNUSED])]


def test_only_the_rollback_targets_unused_mark_is_withdrawn() -> None:
    """The versions before it are still unused."""
    quarantine = Quarantine(
        QuarantineCause.OPERATOR, "2026-01-01T00:00:00Z", "it lacks a right"
    ).write()
    noted = {**GOOD, UNUSED: "t"}
    secrets = [secret_of(n, labels=noted) for n in (1, 2)]
    secrets.append(secret_of(3, labels={**GOOD, quarantine_label_name(): quarantine}))
    world = world_of(document(3), secrets, [service_of("api", "db_v2")])
    assert _noted(plan_of(desired_of("api"), world)) == [("db_v2", [RETIRED], [UNUSED])]


@pytest.mark.parametrize(
    "labels",
    [
        {},
        {
            quarantine_label_name("id-api"): Quarantine(
                QuarantineCause.FAILURE, "t", "it crashed"
            ).write()
        },
    ],
    ids=["replaced before it was good", "failed"],
)
def test_a_version_that_was_never_good_is_noted_too(labels: dict[str, str]) -> None:
    """Somebody who leaked its value waits for that."""
    secrets = [secret_of(1, labels={**GOOD, UNUSED: "t"}), secret_of(2, labels=labels)]
    secrets.append(secret_of(3, labels=GOOD))
    world = world_of(document(3), secrets, [service_of("api", "db_v3")])
    assert _noted(plan_of(desired_of("api"), world)) == [("db_v2", [UNUSED], [])]


@pytest.mark.parametrize("first", [{}, {UNUSED: "t"}], ids=["new", "noted"])
@pytest.mark.parametrize(
    ("held", "quarantine"),
    [
        ("pw_v1", {}),
        (
            "pw_v2",
            {
                quarantine_label_name(): Quarantine(
                    QuarantineCause.OPERATOR, "t", "it leaks"
                ).write()
            },
        ),
    ],
    ids=["on-it", "about-to-go-back"],
)
def test_another_secret_of_the_path_may_need_the_value(
    first: dict[str, str], held: str, quarantine: dict[str, str]
) -> None:
    """Its services are behind, as where it is paused. That keeps no other version from a note."""
    secrets = [secret_of(n, name="dsn", labels=GOOD) for n in (2, 3)]
    secrets.append(secret_of(1, name="dsn", labels={**GOOD, **first}))
    secrets += [
        secret_of(1, name="pw", labels=GOOD),
        secret_of(2, name="pw", labels=GOOD | quarantine),
    ]
    services = [service_of("api", "dsn_v3"), service_of("web", held)]
    world = world_of(document(3), secrets, services, pauses={"pw": Pause("t", "x", "me")})
    desired = desired_of(secrets=[wanted("dsn", "api"), wanted("pw", "web")])
    noted = [note for note in _noted(plan_of(desired, world)) if note[0].startswith("dsn")]
    due: list[Any] = [("dsn_v1", [RETIRED], [UNUSED])] if first else []
    due += [] if quarantine else [("dsn_v2", [UNUSED], [])]
    assert sorted(noted) == due


def test_no_value_is_called_unused_while_services_fail_on_the_newest() -> None:
    """Withdrawing the mark takes a cycle; the condition does not wait for that."""
    crashed = task_of(API, "db_v2", number=2, state="failed", desired_state="shutdown")
    failing = _plan(API, tasks=[replace(crashed, state_at=NOW - 5)], first={UNUSED: "t"})
    assert failing.conditions[0].state == State.DEGRADED
    assert failing.conditions[0].unused == ()


@pytest.mark.parametrize(
    ("other", "withdrawn"),
    [
        ({}, False),
        (
            {
                **GOOD,
                quarantine_label_name("id-api"): Quarantine(
                    QuarantineCause.FAILURE, "t", "w"
                ).write(),
            },
            False,
        ),
        (None, False),
        (GOOD, True),
    ],
    ids=["on trial", "set aside", "pruned", "good"],
)
def test_the_failure_of_another_secret_says_nothing_of_a_value(
    other: dict[str, str] | None, *, withdrawn: bool
) -> None:
    """Otherwise each such failure would delay the revocation of a leaked value by ten minutes."""
    key = KvPath("", "secret", "apps/key")
    service = service_of("api", "db_v2", "key_v1")
    crashed = task_of(service, "db_v2", "key_v2", number=2, state="failed", state_at=NOW - 5)
    secrets = [
        secret_of(1, labels={**GOOD, UNUSED: "t"}),
        secret_of(2, labels=GOOD),
        secret_of(1, name="key", path=key, labels=GOOD),
    ]
    secrets += [] if other is None else [secret_of(2, name="key", path=key, labels=other)]
    tasks = [task_of(service, "db_v2", "key_v1"), replace(crashed, desired_state="shutdown")]
    vault = {PATH: document(2), key: document(2)}
    desired = desired_of(secrets=[wanted("db", "api"), wanted("key", "api", path=key)])
    plan = plan_of(desired, world_of(vault, secrets, [service], tasks))
    assert bool([name for name, _, _ in _noted(plan) if name == "db_v1"]) == withdrawn


@pytest.mark.parametrize(
    ("failures", "age", "other", "is_unused"),
    [
        (2, 30.0, "key_v1", False),  # too early to tell that replacing the other one has helped
        (1, 30.0, "key_v1", False),
        (2, 90.0, "key_v1", True),
        (2, 90.0, "key_v2", False),  # the service still has both
    ],
)
def test_failures_beside_another_secret(failures, age, other, is_unused) -> None:
    key = KvPath("", "secret", "key")
    service = service_of("api", "db_v2", "key_v2")
    secrets = [secret_of(number, labels=GOOD) for number in (1, 2)]
    secrets += [secret_of(number, name="key", path=key, labels=GOOD) for number in (1, 2)]
    running = task_of(service, "db_v2", "key_v2")
    failed = task_of(service, "db_v2", other, state="failed", desired_state="shutdown")
    tasks = [running, *(replace(failed, id=f"t{n}", state_at=NOW - age) for n in range(failures))]
    world = world_of({PATH: document(2), key: document(2)}, secrets, [service], tasks)
    desired = desired_of(secrets=[wanted("db", "api"), wanted("key", "api", path=key)])
    assert (("db_v1", [UNUSED], []) in _noted(plan_of(desired, world))) == is_unused


def test_an_unproven_version_that_was_there_all_along_excuses_no_failure() -> None:
    key = KvPath("", "secret", "apps/key")
    service = service_of("api", "db_v2", "key_v1")
    crashed = task_of(service, "db_v2", "key_v1", number=2, state="failed", state_at=NOW - 5)
    baked = {"vault-bridge.roll.id-api": '{"at": "t", "done": "t"}'}
    secrets = [
        secret_of(1, labels={**GOOD, UNUSED: "t"}),
        secret_of(2, labels={**GOOD, **baked}, age=100.0),
        secret_of(1, name="key", path=key),
    ]
    world = world_of({PATH: document(2), key: document(1)}, secrets, [service], [crashed])
    desired = desired_of(secrets=[wanted("db", "api"), wanted("key", "api", path=key)])
    assert _noted(plan_of(desired, world)) == [("db_v1", [RETIRED], [UNUSED])]
