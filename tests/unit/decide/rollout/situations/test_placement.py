"""No update starts that cannot be scheduled, and such a service holds up no other."""

from dataclasses import replace

import pytest

from bridge.guard import shown
from bridge.model.configuration.desired import Retain
from bridge.model.cycle.actions import Annotate, MintGeneration, RemoveSecret, RollService
from bridge.model.reasons import Reason, State
from bridge.model.stored.alias import alias_labels
from bridge.model.stored.marks import (
    BlockedRollout,
    Quarantine,
    QuarantineCause,
    quarantine_label_name,
)
from bridge.model.swarm.placement import Node
from bridge.model.swarm.service import ServiceMode, UpdateState
from bridge.model.versions import labels
from tests.support.builders import (
    NOW,
    actions_of,
    after,
    desired_of,
    document,
    generation_secret,
    leased,
    leased_world,
    plan_of,
    secret_of,
    service_of,
    task_of,
    unmanaged_secret,
    wanted,
    world_of,
)
from tests.support.rollout_rules import serial_rollout
from tests.unit.check.nodes import node
from tests.unit.decide.rollout.placement_scenes import (
    BAKED,
    GOOD,
    NODES,
    ON_GONE,
    ON_PAUSED,
    PAUSED,
    THEN,
    TOO_LARGE,
    UNSATISFIED,
    marks,
    pending,
    record,
    rolled,
    world_with,
)


@pytest.mark.parametrize(
    ("nodes", "fields", "is_held"),
    [
        ([PAUSED], {}, True),
        ([PAUSED] * 5, {"constraints": None}, True),
        ([Node.read(node(1, Availability="drain"))], {}, True),
        ([Node.read(node(1) | {"Status": {"State": "down"}})], {}, True),
        (NODES, {"constraints": ON_PAUSED}, True),
        (NODES, {"constraints": ON_GONE}, True),
        (NODES, {"kind": ServiceMode.GLOBAL}, True),
        (NODES, {}, False),
        ([PAUSED], {"desired_tasks": 0}, False),
        # What is unknown is not certain.
        ([], {"constraints": ON_GONE}, False),
        (NODES, {"constraints": None}, False),
        (NODES, {"constraints": ("node.future==1", "node.cpus>1")}, False),
        ([Node.read(node(1) | {"Status": {"State": "unknown"}})], {}, False),
        (
            [Node.read(shown.filter_fields(node(1), shown.NODE))],
            {"constraints": ("node.ip==::1",)},
            False,
        ),
    ],
)
def test_an_update_is_held_only_if_it_is_certain_to_find_no_node(nodes, fields, is_held):
    api = service_of("api", "db_v1", **fields)
    world = world_with({}, [api], [task_of(api, "db_v1", node=PAUSED.id)], nodes)
    plan = plan_of(desired_of("api"), world)
    assert rolled(plan) == ([] if is_held else ["api"])
    assert (plan.conditions[0].reason == Reason.CANNOT_BE_SCHEDULED) == is_held
    assert labels.GOOD not in marks(plan)


@pytest.mark.parametrize(
    ("error", "constraints", "is_held"),
    [(TOO_LARGE, (), True), (UNSATISFIED, (), False), ("", (), False)],
)
def test_the_schedulers_error_counts_unless_the_nodes_refute_it(error, constraints, is_held):
    api = service_of("api", "db_v1", constraints=constraints)
    plan = plan_of(desired_of("api"), world_with({}, [api], [pending(api, "db_v1", error)]))
    assert rolled(plan) == ([] if is_held else ["api"])


@pytest.mark.parametrize(
    ("runs_on", "fields", "updates"),
    [
        ("db_v2", {"constraints": ON_PAUSED}, []),
        ("db_v1", {"constraints": ON_PAUSED}, ["api"]),
        ("db_v2", {"kind": ServiceMode.GLOBAL}, ["api"]),
    ],
)
def test_a_rollback_stops_no_task_that_cannot_be_replaced(runs_on, fields, updates):
    api = service_of("api", "db_v2", **fields)
    rejected = {
        quarantine_label_name(): Quarantine(QuarantineCause.OPERATOR, THEN, "wrong").write()
    }
    world = world_with(rejected, [api], [task_of(api, runs_on, node=PAUSED.id)])
    assert rolled(plan_of(desired_of("api"), world)) == updates


@pytest.mark.parametrize("has_crashed", [False, True])
def test_a_version_becomes_good_without_a_service_that_could_not_try_it(has_crashed):
    api, old = service_of("api", "db_v2"), service_of("old", "db_v1", constraints=ON_GONE)
    tasks = [task_of(api, "db_v2"), pending(old, "db_v1")]
    if has_crashed:
        tasks.append(task_of(old, "db_v2", state="failed", desired_state="shutdown"))
    plan = plan_of(desired_of("api", "old"), world_with(BAKED, [api, old], tasks))
    assert (labels.GOOD in marks(plan)) != has_crashed
    assert all("old" in note.why for note in actions_of(plan, Annotate) if labels.GOOD in note.put)
    assert labels.UNUSED not in marks(plan)
    assert plan.conditions[0].reason == Reason.CANNOT_BE_SCHEDULED


@pytest.mark.parametrize("update", [None, UpdateState.UPDATING])
@pytest.mark.parametrize("seconds", [2, 5000])
def test_a_service_without_a_node_proves_nothing_and_is_not_synced(update, seconds):
    old = service_of("old", "db_v2", constraints=ON_GONE, update=update)
    plan, _ = after(desired_of("old"), world_with({}, [old], [pending(old, "db_v2")]), 1, seconds)
    assert labels.GOOD not in marks(plan)
    (condition,) = plan.conditions
    assert (condition.state, condition.reason) == (State.DEGRADED, Reason.CANNOT_BE_SCHEDULED)


@pytest.mark.parametrize("has_other_canary", [False, True])
def test_a_wave_waits_for_it_only_if_it_is_the_only_canary(has_other_canary):
    services = [service_of("old", "db_v1", constraints=ON_PAUSED), service_of("web", "db_v1")]
    if has_other_canary:
        services.append(service_of("api", "db_v2"))
    desired = desired_of("old", "web", rollout=serial_rollout(waves=(("old", "api"),)))
    plan = plan_of(desired, world_with(BAKED if has_other_canary else {}, services))
    assert rolled(plan) == (["web"] if has_other_canary else [])


@pytest.mark.parametrize(("runs", "updates"), [(True, ["api"]), (False, ["api", "old"])])
def test_no_service_waits_on_the_alias_for_one_without_a_node(runs, updates):
    alias = replace(unmanaged_secret("db"), labels=alias_labels("default", "db", "", "id-db_v1"))
    api = service_of("api", "db")
    old = service_of("old", "db", constraints=ON_PAUSED, update=UpdateState.UPDATING)
    tasks = [task_of(api, "db"), task_of(old, "db") if runs else pending(old, "db")]
    desired = desired_of(secrets=[replace(wanted("db"), aliases=(("", "db"),))])
    plan = plan_of(desired, world_with(GOOD | BAKED, [api, old], tasks, more=[alias]))
    assert sorted(rolled(plan)) == updates


def blocked_on_the_second():
    """Return a forgotten service that got version 2, and that version's labels."""
    old = service_of("old", "db_v2", constraints=ON_GONE, update=UpdateState.UPDATING)
    block = BlockedRollout(
        reason=Reason.CANNOT_BE_SCHEDULED,
        why=UNSATISFIED,
        at=THEN,
        tries=1,
        fingerprint="",
        is_rollback=False,
    )
    return old, GOOD | record("old", "db_v1") | {labels.BLOCKED + old.id: block.write()}


def test_a_blocked_rollout_keeps_only_its_own_versions():
    old, second = blocked_on_the_second()
    api = service_of("api", "db_v5")
    secrets = [secret_of(n, labels=second if n == 2 else GOOD) for n in range(1, 6)]
    tasks = [task_of(api, "db_v5"), pending(old, "db_v2")]
    world = world_of(document(5), secrets, [api, old], tasks, all_nodes=NODES)
    plan = plan_of(desired_of("api", retain=Retain(1, 0.0)), world)
    assert [each.docker_name for each in actions_of(plan, RemoveSecret)] == ["db_v3", "db_v4"]


def test_the_next_generation_does_not_wait_for_it():
    old, second = blocked_on_the_second()
    api = service_of("api", "db_v3")
    secrets = [generation_secret(n, labels=second if n == 2 else {}) for n in (1, 2, 3)]
    tasks = [task_of(api, "db_v3"), pending(old, "db_v2")]
    world = leased_world(secrets, [api, old], tasks=tasks, all_nodes=NODES)
    plan = plan_of(desired_of(secrets=[leased("api", rotate_every=50.0)]), world)
    assert [action.version for action in actions_of(plan, MintGeneration)] == [4]


@pytest.mark.parametrize(("former", "is_set_aside"), [({}, True), ({labels.RETIRED: THEN}, False)])
def test_a_latecomer_that_fails_may_return_to_the_version_it_kept(former, is_set_aside):
    old = service_of("old", "db_v2", update=UpdateState.PAUSED, created=NOW - 9000)
    crashed = task_of(old, "db_v2", state="failed", desired_state="shutdown", error="exit (3)")
    secrets = [
        secret_of(1, labels=GOOD | former),
        secret_of(2, labels=GOOD | record("old", "db_v1")),
    ]
    plan = plan_of(desired_of("old"), world_of(document(2), secrets, [old], [crashed]))
    assert (quarantine_label_name(old.id) in marks(plan)) == is_set_aside


def test_a_block_keeps_no_repair_from_a_service_that_starts_no_task():
    _, second = blocked_on_the_second()
    old = service_of("old", "db_v1", constraints=ON_GONE)  # that Docker secret was removed
    block = {labels.BLOCKED + old.id: second[labels.BLOCKED + old.id]}
    secrets = [secret_of(2, labels=GOOD | block)]
    world = world_of(document(2), secrets, [old], [pending(old, "db_v1")], all_nodes=NODES)
    plan = plan_of(desired_of("old"), world)
    assert [roll.service_name for roll in actions_of(plan, RollService)] == ["old"]
