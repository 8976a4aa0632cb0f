"""A service that a restart may harm is held, and the others go on."""

from dataclasses import replace

import pytest

from bridge.check.service_settings import check_for_harmful_restarts
from bridge.decide.versions.databases import seems_database
from bridge.model.configuration.desired import ServiceKind, ServiceRule
from bridge.model.content.public_keys import FileKeys, Loadable, write_keys
from bridge.model.cycle.actions import Annotate, NoteState, RollService
from bridge.model.reasons import Reason, State
from bridge.model.stored.marks import Quarantine, QuarantineCause, RollRecord, quarantine_label_name
from bridge.model.stored.requests import Approval
from bridge.model.swarm.placement import Node
from bridge.model.swarm.restart_risks import RestartRisks, restart_risks_of
from bridge.model.swarm.service import ServiceMode
from bridge.model.text.times import timestamp
from bridge.model.versions.labels import GOOD, KEYS, ROLL, UNUSED
from bridge.report.next_step import next_step
from tests.support.builders import (
    NOW,
    actions_of,
    desired_of,
    document,
    generation_secret,
    leased,
    leased_world,
    life,
    plan_of,
    reference,
    secret_of,
    seen,
    service_of,
    task_of,
    wanted,
    world_of,
)
from tests.support.rollout_rules import serial_rollout

UPLOADS = RestartRisks(starts_first=True)
LOCAL = RestartRisks(node_mounts=((),))
ONE_EACH = replace(LOCAL, has_one_task_per_node=True)
SET_UP = RestartRisks(has_database_folder=True, keeps_database=True)
DATA = replace(SET_UP, starts_first=True)
NO_MOUNT = RestartRisks(has_database_image=True)
VAULT = RestartRisks(seems_vault=True)
ALL = [UPLOADS, VAULT, SET_UP]

FIRST = secret_of(1, labels={GOOD: timestamp(NOW - 9000)})
RECORD = RollRecord(before=(reference("db_v1").recorded(),), index=9, at=timestamp(NOW - 50))
OPEN = {f"{ROLL}id-srv": RECORD.write()}
BAKED = {f"{ROLL}id-api": replace(RECORD, done=timestamp(NOW - 20)).write()}
ROLLOUT = serial_rollout(bake=2.0, max_in_flight=5)


def failure(by=QuarantineCause.FAILURE, service="id-srv"):
    return {quarantine_label_name(service): Quarantine(by, timestamp(NOW - 30), "w").write()}


def world(risks, labels=None, *, on=("db_v1",), tasks=None, others=(), newest=2, **swarm):
    """Return a world whose second version has the labels; a task is its secret and its fields."""
    service = service_of("srv", *on, restart_risks=risks, desired_tasks=0 if tasks == [] else 1)
    if tasks is not None:
        tasks = [task_of(service, name, number=n, **rest) for n, (name, rest) in enumerate(tasks)]
    secrets = [FIRST, secret_of(2, labels=labels or {}), *map(secret_of, range(3, newest + 1))]
    return world_of(document(newest), secrets, [service, *others], tasks, **swarm)


def approved(state, *, ago=0, **terms):
    version = next(v for v in state.swarm.versions if v.identity.version == 2).identity
    approval = Approval(version=2, created=version.created, at=timestamp(NOW - ago), **terms)
    return replace(state, swarm=replace(state.swarm, approvals={"db": approval}))


def decide(state, **rollout):
    return plan_of(desired_of("srv", rollout=replace(ROLLOUT, **rollout)), state)


def rolled(plan):
    return {u.service_name: s.to_name for u in actions_of(plan, RollService) for s in u.swaps}


def is_held(plan):
    holds = [hold for hold in plan.holds if hold.reason == Reason.RESTART_UNSAFE]
    return bool(holds) and "srv" not in rolled(plan)


@pytest.mark.parametrize("risks", ALL)
def test_it_is_held_while_the_others_go_on_unless_it_is_their_database(risks):
    plan = decide(world(risks, others=[service_of("api", "db_v1")]))
    assert is_held(plan)
    assert rolled(plan) == ({} if risks == SET_UP else {"api": "db_v2"})
    assert "`rollout.services.srv.restart: safe`" in plan.conditions[0].message


@pytest.mark.parametrize("risks", ALL)
def test_its_version_stays_in_use(risks):
    plan = decide(world(risks, BAKED, others=[service_of("api", "db_v2")]))
    assert not any({GOOD, UNUSED} & note.put.keys() for note in actions_of(plan, Annotate))


@pytest.mark.parametrize("risks", ALL)
def test_restart_safe_ends_the_hold(risks):
    rules = (ServiceRule("srv"), ServiceRule("s*", is_restart_safe=True))
    assert rolled(decide(world(risks), services=rules)) == {"srv": "db_v2"}
    assert is_held(decide(world(risks), services=(ServiceRule("api", is_restart_safe=True),)))


def on_nodes(risks, nodes, *, slots=None, count=2, **service):
    """Return a world of ``count`` nodes, in which the service has a task on each of ``nodes``."""
    tasks = [
        ("db_v1", {"node": n, "slot": slots[i] if slots else i + 1}) for i, n in enumerate(nodes)
    ]
    all_nodes = tuple(Node(id=n, name=n, attributes={"node.hostname": n}) for n in "abc"[:count])
    state = world(risks, tasks=tasks, all_nodes=all_nodes, node_names={"a": "a"})
    changed = replace(state.swarm.services[0], desired_tasks=len(nodes), **service)
    return replace(state, swarm=replace(state.swarm, services=(changed,)))


@pytest.mark.parametrize("cause", ["starts_first", "stops_slowly"])
@pytest.mark.parametrize(
    ("nodes", "slots", "per_slot", "passes"),
    [
        ("a", None, False, False),
        ("ab", None, False, False),
        ("aa", None, False, True),
        ("aab", None, False, True),
        ("aa", [1, 1], False, False),
        ("aa", None, True, False),
    ],
)
def test_tasks_overlap_on_a_mount_only_if_two_share_it_already(
    cause, nodes, slots, per_slot, passes
):
    risks = replace(LOCAL, has_mount_per_slot=per_slot, **{cause: True})
    state = on_nodes(risks, nodes, slots=slots, kind=ServiceMode.GLOBAL)  # so that none moves
    assert is_held(decide(state)) != passes


@pytest.mark.parametrize(("nodes", "passes"), [("a", False), ("ab", True), ("aa", True)])
def test_two_tasks_on_any_nodes_show_that_they_can_share_a_shared_mount(nodes, passes):
    assert is_held(decide(on_nodes(UPLOADS, nodes))) != passes


@pytest.mark.parametrize("nodes", ["a", "ab"])
def test_a_bind_mount_is_held_until_its_folder_is_listed(nodes):
    mount = {"Type": "bind", "Source": "/mnt/nfs/shop", "Target": "/data"}
    state = on_nodes(
        restart_risks_of({"TaskTemplate": {"ContainerSpec": {"Mounts": [mount]}}}), nodes
    )
    assert "`rollout.shared_folders`" in decide(state).conditions[0].message
    assert is_held(decide(state, shared_folders=("/mnt/other",)))
    assert rolled(decide(state, shared_folders=("/mnt/nfs",))) == {"srv": "db_v2"}


@pytest.mark.parametrize("risks", [LOCAL, NO_MOUNT, DATA])
def test_no_approval_passes_a_restart_that_loses_data(risks):
    assert is_held(decide(approved(on_nodes(risks, "a"), restarts=True)))


@pytest.mark.parametrize(
    ("nodes", "count", "service", "passes"),
    [
        ("a", 1, {}, True),
        ("a", 2, {}, False),
        ("a", 0, {}, False),
        ("a", 2, {"constraints": ("node.hostname == a",)}, True),
        ("a", 2, {"constraints": ("node.hostname == b",)}, False),
        ("a", 2, {"constraints": ("node.ip == 10.0.0.1",)}, False),
        ("ab", 2, {}, False),
        ("ab", 3, {}, False),
        ("ab", 3, {"kind": ServiceMode.GLOBAL}, True),
    ],
)
def test_no_task_may_move_to_a_node_without_its_volume(nodes, count, service, passes):
    state = on_nodes(LOCAL, nodes, count=count, **service)
    assert is_held(decide(state)) != passes


@pytest.mark.parametrize(("count", "passes"), [(2, True), (3, False)])
def test_with_one_task_per_node_each_stays_if_no_node_is_free(count, passes):
    assert is_held(decide(on_nodes(ONE_EACH, "ab", count=count))) != passes


def test_slots_with_volumes_of_their_own_could_swap_nodes():
    risks = replace(ONE_EACH, has_mount_per_slot=True)
    assert is_held(decide(on_nodes(risks, "ab")))
    assert not is_held(decide(on_nodes(risks, "aa", count=1)))


def test_the_cure_names_the_node_with_the_data():
    (condition,) = decide(on_nodes(LOCAL, "a")).conditions
    assert "`node.hostname == a`" in next_step(condition)
    assert "`:ro`" in next_step(condition)
    assert "approve" not in next_step(condition)
    assert "shared_folders" not in condition.message  # that is no cure for a named volume


@pytest.mark.parametrize("risks", [*ALL, LOCAL])
def test_the_hold_of_the_next_rotation_is_known_before(risks):
    service = service_of("srv", "db_v1", restart_risks=risks)
    state = world_of(document(1), [FIRST], [service])
    plan = decide(state)
    (condition,) = plan.conditions
    assert (condition.state, condition.reason) == (State.SYNCED, Reason.RESTART_UNSAFE)
    assert not plan.holds
    assert "change srv" in next_step(condition)
    assert "approve" not in next_step(condition)
    safe = (ServiceRule("srv", is_restart_safe=True),)
    assert decide(state, services=safe).conditions[0].reason == Reason.UP_TO_DATE


@pytest.mark.parametrize(("risks", "passes"), [(SET_UP, True), (NO_MOUNT, False)])
def test_a_database_gets_a_certificate_if_it_keeps_its_data(risks, passes):
    keys = write_keys({"": FileKeys(certificates=("a",), loadable=(Loadable.CERTIFICATE,))})
    state = world(risks, {KEYS: keys}, others=[service_of("api", "db_v1")])
    assert rolled(decide(state)).keys() == ({"srv", "api"} if passes else {"api"})


@pytest.mark.parametrize(("image", "expected"), [("one", ["srv"]), ("other", ["api", "srv"])])
@pytest.mark.parametrize("is_approved", [False, True])
def test_services_with_one_image_and_mounts_go_one_at_a_time(image, expected, is_approved):
    risks = RestartRisks(image="one", starts_first=is_approved)
    other = service_of("api", "db_v1", desired_tasks=1, restart_risks=replace(risks, image=image))
    state = approved(world(risks, others=[other]), restarts=is_approved)
    assert sorted(rolled(decide(state))) == expected


MEMBER = {"restart_risks": RestartRisks(image="one"), "stops_first": True}
NO_NODE = {"state": "pending", "node": "", "error": "no suitable node"}


def cluster(other_task, *, own_task=None, on="db_v1", **other):
    """Return the services and tasks of `srv`, and of a member without a secret of the bridge."""
    services = [
        service_of("srv", on, desired_tasks=1, **MEMBER),
        service_of("other", **{"desired_tasks": 1} | MEMBER | other),
    ]
    tasks = [task_of(services[0], on, **own_task or {})]
    if other_task is not None:
        tasks.append(task_of(services[1], **other_task))
    return services, tasks


def cluster_world(*arguments, labels=None, **fields):
    secrets = [FIRST, secret_of(2, labels=labels or {})]
    return world_of(document(2), secrets, *cluster(*arguments, **fields))


@pytest.mark.parametrize("task", [None, NO_NODE, {"lost": True}])
def test_a_member_is_held_while_another_is_missing(task):
    plan = decide(approved(cluster_world(task), restarts=True))
    assert is_held(plan)
    assert "other lacks tasks" in plan.conditions[0].message
    assert plan.conditions[0].state == State.HELD


@pytest.mark.parametrize(("age", "state"), [(5, State.ROLLING), (700, State.HELD)])
def test_a_member_that_is_starting_is_missing_only_after_the_timeout(age, state):
    plan = decide(cluster_world({"state": "starting", "created": NOW - age}))
    assert (rolled(plan), plan.conditions[0].state) == ({}, state)


@pytest.mark.parametrize(
    "fields",
    [
        {"own_task": {"state": "failed", "desired_state": "shutdown"}},
        {"desired_tasks": 0},
        {"runs_once": True},
        {"counts_as": ServiceKind.WORKER},
        {"restart_risks": RestartRisks(image="two")},
    ],
)
def test_no_member_waits_that_is_down_or_whose_sibling_needs_no_task(fields):
    assert rolled(decide(cluster_world(None, **fields))) == {"srv": "db_v2"}


@pytest.mark.parametrize("name", ["srv", "other"])
def test_restart_safe_takes_a_service_out_of_the_turns(name):
    rules = (ServiceRule(name, is_restart_safe=True),)
    assert rolled(decide(cluster_world(None), services=rules)) == {"srv": "db_v2"}


def test_the_rollback_of_a_member_that_is_up_waits_for_a_missing_member():
    assert not rolled(decide(cluster_world(NO_NODE, on="db_v2", labels=OPEN | failure())))


def test_members_that_each_fail_in_one_slot_do_not_hold_each_others_rollback():
    services = [service_of(name, "db_v2", desired_tasks=2, **MEMBER) for name in ("srv", "other")]
    crashed = {"slot": 2, "state": "failed", "desired_state": "shutdown"}
    tasks = [task_of(service, "db_v2", slot=1) for service in services]
    tasks += [
        task_of(service, "db_v2", number=n, created=NOW - n, **crashed)
        for service in services
        for n in range(2, 7)
    ]
    secrets = [FIRST, secret_of(2, labels=OPEN | failure())]
    assert rolled(decide(world_of(document(2), secrets, services, tasks))).get("srv") == "db_v1"


@pytest.mark.parametrize(("age", "passes"), [(4100, False), (5990, True)])
def test_only_an_expiring_credential_waits_for_no_missing_member(age, passes):
    secrets = [generation_secret(1, age=age), generation_secret(2, good=False)]
    services, tasks = cluster(NO_NODE)
    state = leased_world(secrets, services, {"db_v1": seen(life(age, 6000 - age))})
    state = replace(state, swarm=replace(state.swarm, tasks=tuple(tasks)))
    assert is_held(plan_of(desired_of(secrets=[leased("srv")]), state)) != passes


def test_replicas_are_held_while_no_node_takes_one_of_them():
    service = service_of("srv", "db_v1", desired_tasks=3, **MEMBER)
    tasks = [task_of(service, "db_v1", number=n, slot=n) for n in (1, 2)]
    tasks.append(task_of(service, "db_v1", number=3, slot=3, **NO_NODE))
    assert is_held(decide(world_of(document(2), [FIRST, secret_of(2)], [service], tasks)))


def test_the_bridge_is_never_held():
    state = world(UPLOADS, tasks=[("db_v1", {"container": "own"})], container="own")
    assert rolled(decide(state)) == {"srv": "db_v2"}


@pytest.mark.parametrize("risks", ALL)
def test_only_an_approval_of_this_version_and_of_restarts_ends_the_hold(risks):
    assert rolled(decide(approved(world(risks), restarts=True))) == {"srv": "db_v2"}
    assert is_held(decide(approved(world(risks), all_waves=True)))
    assert is_held(decide(approved(world(risks, newest=3), restarts=True)))


@pytest.mark.parametrize(("on", "is_dropped"), [("db_v1", False), ("db_v2", True)])
def test_the_approval_of_a_good_version_lasts_until_the_service_has_it(on, is_dropped):
    state = approved(world(VAULT, {GOOD: timestamp(NOW - 99)}, on=[on]), restarts=True)
    assert bool(actions_of(decide(state), NoteState)) == is_dropped


@pytest.mark.parametrize(("ago", "passes"), [(60, False), (5, True)])
def test_a_further_try_needs_a_further_approval(ago, passes):
    state = approved(world(VAULT, failure(QuarantineCause.SUSPECT)), ago=ago, restarts=True)
    assert is_held(decide(state)) != passes


def test_a_held_suspect_keeps_the_version_from_no_other_service():
    state = world(VAULT, failure(QuarantineCause.SUSPECT), others=[service_of("api", "db_v1")])
    assert rolled(decide(state)) == {"api": "db_v2"}


@pytest.mark.parametrize(
    ("tasks", "passes"),
    [
        ([], True),
        ([("db_v1", {"state": "failed", "desired_state": "shutdown"})], True),
        ([("db_v1", {"lost": True})], True),
        ([("db_v1", {"state": "starting"})], False),
        ([("db_v1", {"state": "ready", "desired_state": "ready"})], False),
        ([("db_v1", {"desired_state": "shutdown"})], False),
    ],
)
def test_a_service_without_a_task_passes_unless_its_data_has_the_value(tasks, passes):
    assert is_held(decide(world(UPLOADS, tasks=tasks))) != passes
    assert is_held(decide(world(VAULT, tasks=tasks))) != passes
    assert is_held(decide(world(SET_UP, tasks=tasks)))


@pytest.mark.parametrize("risks", ALL)
def test_a_rollback_that_would_restart_a_task_is_held(risks):
    assert is_held(decide(world(risks, failure(QuarantineCause.OPERATOR, ""), on=["db_v2"])))
    failed = world(risks, OPEN | failure(), on=["db_v2"])
    assert is_held(decide(failed))
    assert rolled(decide(approved(failed, ago=60, restarts=True))) == {"srv": "db_v1"}


@pytest.mark.parametrize("risks", ALL)
def test_a_service_that_is_down_on_the_new_version_is_rolled_back(risks):
    tasks = [("db_v2", {"state": "failed", "desired_state": "shutdown"})]
    state = world(risks, OPEN | failure(), on=["db_v2"], tasks=tasks)
    assert rolled(decide(state)) == {"srv": "db_v1"}


def test_a_rollback_that_keeps_the_running_task_passes():
    tasks = [("db_v1", {}), ("db_v2", {"state": "starting"})]
    state = world(UPLOADS, OPEN | failure(), on=["db_v2"], tasks=tasks)
    assert rolled(decide(state)) == {"srv": "db_v1"}


def test_a_database_that_has_lost_its_file_gets_the_value_that_it_had():
    had = {f"{ROLL}id-srv": replace(RECORD, before=(), done=timestamp(NOW - 900)).write()}
    service = service_of("srv", restart_risks=SET_UP)
    secrets = [secret_of(1, labels={GOOD: timestamp(NOW - 800)} | had), secret_of(2)]
    assert rolled(decide(world_of(document(2), secrets, [service], []))) == {"srv": "db_v1"}


@pytest.mark.parametrize("risks", [SET_UP, NO_MOUNT, VAULT])
def test_no_guess_holds_a_leased_login(risks):
    secrets = [generation_secret(1, age=4100), generation_secret(2, good=False)]
    service = service_of("srv", "db_v1", restart_risks=risks)
    state = leased_world(secrets, [service], {"db_v1": seen(life(4100, 1900))})
    assert rolled(plan_of(desired_of(secrets=[leased("srv")]), state)) == {"srv": "db_v2"}


@pytest.mark.parametrize(("risks", "is_database"), [(NO_MOUNT, False), (SET_UP, True)])
def test_with_a_leased_login_only_the_data_folder_makes_a_database(risks, is_database):
    service = service_of("srv", "db_v1", restart_risks=risks)
    assert (
        seems_database(service, leased_world([generation_secret(1)], [service], {}).swarm)
        == is_database
    )


@pytest.mark.parametrize(
    ("risks", "passes"),
    [
        (UPLOADS, True),
        (replace(NO_MOUNT, starts_first=True), True),
        (DATA, False),
        (replace(LOCAL, starts_first=True), False),
    ],
)
def test_an_expiring_credential(risks, passes):
    secrets = [generation_secret(1, age=5990), generation_secret(2, good=False)]
    service = service_of("srv", "db_v1", restart_risks=risks)
    state = leased_world(secrets, [service], {"db_v1": seen(life(5990, 10))})
    plan = plan_of(desired_of(secrets=[leased("srv")]), state)
    assert is_held(plan) != passes
    reasons = {hold.reason for hold in (*plan.holds, *plan.notices)}
    assert (Reason.FORCED_BY_EXPIRY if passes else Reason.LEASE_ENDING) in reasons


@pytest.mark.parametrize(("labels", "on", "passes"), [(BAKED, "db_v2", True), ({}, "db_v1", False)])
def test_a_held_canary_delays_the_next_wave_until_another_has_baked(labels, on, passes):
    state = world(VAULT, labels, others=[service_of("api", on), service_of("web", "db_v1")])
    assert ("web" in rolled(decide(state, waves=(("srv", "api"),)))) == passes


@pytest.mark.parametrize("risks", [*ALL, DATA])
@pytest.mark.parametrize("listed", [(), ("srv",)])
def test_check_lists_it_and_offers_no_line_for_a_database_or_vault(risks, listed):
    desired = desired_of(secrets=[wanted("db", *listed), wanted("other")])
    swarm = world(risks, on=[] if listed else ["db_v1"], others=[service_of("api", "db_v1")]).swarm
    warning, *lines = check_for_harmful_restarts(desired, swarm)
    assert warning.where == "srv"
    assert "other" not in warning.message
    assert bool(lines) == (risks == UPLOADS)
    assert not any(finding.gist for finding in (warning, *lines))  # `deploy` prints them whole
