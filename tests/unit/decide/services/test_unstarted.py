"""A rollout whose tasks never start blames no version, and is retried."""

from collections.abc import Iterable
from dataclasses import replace
from typing import Any

import pytest

from bridge.decide.services.unstarted import start_error_behind_rollback
from bridge.model.configuration.desired import FileFields
from bridge.model.cycle.actions import Annotate, MintGeneration, RollService
from bridge.model.cycle.plan import Plan
from bridge.model.reasons import Reason, State
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.stored.marks import BlockedRollout, Quarantine, QuarantineCause, RollRecord
from bridge.model.swarm.service import Service, Task, UpdateState
from bridge.model.text.times import timestamp
from bridge.model.versions.labels import BLOCKED, QUARANTINE, ROLL
from bridge.sources.kv.source import KvPath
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
    reference,
    secret_of,
    service_of,
    shown,
    task_of,
    wanted,
    world_of,
)
from tests.unit.decide.services.unstarted_scenes import (
    DESIRED,
    NO_IMAGE,
    NO_NODE,
    PROVEN,
    ROLLOUT,
    blocks,
    mark,
    opened,
)

OTHER = KvPath("", "secret", "apps/other")
NO_START = 'starting container failed: strconv.Atoi: parsing "www": invalid syntax'
API = service_of("api", "db_v2", update=UpdateState.UPDATING)
OLD = task_of(API, "db_v1", number=1)


def new_task(state: str, error: str = "", number: int = 2, **more: Any) -> Task:
    """Return a task with version 2."""
    return task_of(API, "db_v2", number=number, state=state, error=error, state_at=NOW - 1, **more)


def judged(
    service: Service, tasks: Iterable[Task], labels: dict[str, str], seconds: int = 8
) -> Plan:
    """Return the plan after observing a rollout to version 2 once a second."""
    secrets = [secret_of(1, labels=PROVEN), secret_of(2, labels=labels)]
    world = world_of(document(2), secrets, [service], tasks)
    return after(DESIRED, world, *range(1, seconds + 1))[0]


def nobody_is_blamed(plan: Plan) -> bool:
    """Return whether a plan quarantines nothing."""
    return not any(key.startswith(QUARANTINE) for n in actions_of(plan, Annotate) for key in n.put)


# --- tasks that never started ---------------------------------------------------------------------


@pytest.mark.parametrize(
    ("update", "task", "reason"),
    [
        (UpdateState.UPDATING, new_task("pending", NO_NODE), Reason.CANNOT_BE_SCHEDULED),
        (UpdateState.PAUSED, new_task("rejected", NO_IMAGE), Reason.IMAGE_MISSING),
        (UpdateState.COMPLETED, new_task("rejected", NO_IMAGE), Reason.IMAGE_MISSING),
        (UpdateState.PAUSED, new_task("rejected", "invalid mount config"), Reason.CANNOT_START),
        (UpdateState.PAUSED, new_task("failed", NO_START), Reason.CANNOT_START),
        (UpdateState.UPDATING, new_task("new", "no subnet available"), Reason.CANNOT_START),
    ],
)
def test_task_that_never_started_quarantines_nothing(
    update: UpdateState, task: Task, reason: Reason
) -> None:
    """The error is reported and stored long before the timeout, so other services can begin."""
    service = replace(API, update=update)
    plan = judged(service, [OLD, task], opened("db_v1"))
    assert nobody_is_blamed(plan)
    block = blocks(plan)["db_v2"]
    assert (block.reason, block.tries, block.is_rollback) == (reason, 1, True)
    assert task.error in block.why
    (condition,) = plan.conditions[0].services
    assert (condition.state, condition.reason) == (State.HELD, reason)
    assert "1 of 1 task runs" in condition.message


@pytest.mark.parametrize(
    ("state", "error", "expected"),
    [
        ("rejected", NO_IMAGE, (State.HELD, Reason.IMAGE_MISSING)),
        ("failed", "task: non-zero exit (3)", (State.DEGRADED, Reason.SERVICE_UNHEALTHY)),
    ],
)
def test_block_explains_rejected_tasks_after_its_rollback_and_hides_no_crashes(
    state, error, expected
):
    """With start-first, Swarm may go on restarting the new task beside the one that still runs."""
    service = service_of("api", "db_v1", update=UpdateState.COMPLETED)
    running = task_of(service, "db_v1", number=1)
    failed = [
        replace(running, id=f"t{ago}", state=state, error=error, state_at=NOW - ago)
        for ago in (2, 1)
    ]
    (condition,) = judged(service, [running, *failed], mark(), seconds=1).conditions
    assert (condition.state, condition.reason) == expected


def test_short_wait_for_a_node_is_no_block() -> None:
    """A stopping task may make room a moment later, and so may a node that comes back."""
    plan = judged(API, [OLD, new_task("pending", NO_NODE)], opened("db_v1"), seconds=3)
    assert not blocks(plan)
    assert plan.conditions[0].reason == Reason.ROLLING


@pytest.mark.parametrize(
    "tasks",
    [
        [new_task("failed", "task: non-zero exit (3)"), new_task("pending", NO_NODE, 3)],
        [new_task("complete"), new_task("rejected", NO_IMAGE, 3)],
        [new_task("failed", "task: non-zero exit (127)")],
    ],
)
def test_process_that_exited_counts_against_the_version(tasks: list[Task]) -> None:
    plan = judged(replace(API, update=UpdateState.PAUSED), [OLD, *tasks], opened("db_v1"))
    assert not nobody_is_blamed(plan)
    assert not blocks(plan)


def test_task_that_is_not_healthy_in_time_counts_against_the_version() -> None:
    plan = judged(API, [OLD, new_task("starting")], opened("db_v1"), seconds=70)
    assert not nobody_is_blamed(plan)


def test_task_that_stays_in_preparing_blocks_the_rollout() -> None:
    """The node may be pulling an image of several gigabytes."""
    plan = judged(API, [OLD, new_task("preparing")], opened("db_v1"), seconds=70)
    assert nobody_is_blamed(plan)
    assert blocks(plan)["db_v2"].reason == Reason.CANNOT_START


def test_refusal_does_not_count_once_another_node_runs_the_task() -> None:
    """The task that runs now was seen after the refusal."""
    tasks = [new_task("rejected", NO_IMAGE), task_of(API, "db_v2", number=3, state_at=NOW)]
    plan = judged(replace(API, update=UpdateState.COMPLETED), tasks, opened("db_v1"))
    assert not blocks(plan)


def test_the_time_in_which_nothing_could_start_is_not_counted() -> None:
    """If a node arrives after an hour, the task still has the whole timeout."""
    secrets = [secret_of(1, labels=PROVEN), secret_of(2, labels=opened("db_v1"))]
    waits, starts = (
        world_of(document(2), secrets, [API], [OLD, task])
        for task in (new_task("pending", NO_NODE), new_task("starting"))
    )
    _, memory = after(DESIRED, waits, *range(1, 100))
    for second in range(100, 155):
        plan, memory = after(DESIRED, starts, second, memory=memory)
        assert nobody_is_blamed(plan)


def test_swarms_rollback_for_a_task_that_never_started_blocks_the_rollout() -> None:
    """The record is dropped, so that the rollback is not judged again as an operator's."""
    service = service_of(
        "api", "db_v1", update=UpdateState.ROLLBACK_COMPLETED, update_message="task x"
    )
    tasks = [task_of(service, "db_v1"), new_task("rejected", NO_IMAGE)]
    plan = judged(service, tasks, opened("db_v1"), seconds=1)
    assert nobody_is_blamed(plan)
    assert blocks(plan)["db_v2"].reason == Reason.IMAGE_MISSING
    (note,) = actions_of(plan, Annotate)
    assert note.drop == {f"{ROLL}id-api"}
    assert not actions_of(plan, RollService)
    assert plan.conditions[0].reason == Reason.IMAGE_MISSING


@pytest.mark.parametrize(("crashed", "words"), [(NOW - 60, NO_IMAGE), (NOW, "")])
def test_only_tasks_of_the_latest_update_explain_swarms_rollback(
    crashed: float, words: str
) -> None:
    """The engine still lists those of an earlier one, which had one of the same versions."""
    refused = task_of(API, "db_v1", "key_v2", state="rejected", error=NO_IMAGE, state_at=NOW - 30)
    error = "task: non-zero exit (3)"
    stopped = task_of(
        API, "db_v1", "key_v1", number=2, state="failed", error=error, state_at=crashed
    )
    moved = (refused if words else stopped).secret_ids
    assert start_error_behind_rollback([refused, stopped], moved) == words


def test_two_versions_that_moved_together_are_no_suspects() -> None:
    other = KvPath("", "secret", "apps/other")
    desired = desired_of(secrets=[wanted("db", "api"), wanted("key", "api", path=other)])
    service = service_of("api", "db_v2", "key_v2", update=UpdateState.PAUSED)
    secrets = [
        secret_of(number, name=name, path=path, labels=opened(f"{name}_v1") if number == 2 else {})
        for name, path in (("db", wanted("db").source), ("key", other))
        for number in (1, 2)
        if isinstance(path, KvPath)
    ]
    refused = task_of(service, "db_v2", "key_v2", state="rejected", error=NO_IMAGE)
    documents = {wanted("db").source: document(2), other: document(2)}
    plan, _ = after(desired, world_of(documents, secrets, [service], [refused]), 1)
    assert nobody_is_blamed(plan)
    assert set(blocks(plan)) == {"db_v2", "key_v2"}


# --- rollback and retry ---------------------------------------------------------------------------


def test_blocked_service_is_rolled_back_without_blaming_the_version() -> None:
    labels = {**opened("db_v1"), **mark()}
    plan = judged(API, [OLD, new_task("pending", NO_NODE)], labels, seconds=1)
    (roll,) = actions_of(plan, RollService)
    assert roll.reason == Reason.GOING_BACK
    assert [swap.to_name for swap in roll.swaps] == ["db_v1"]
    assert "set aside" not in roll.why


@pytest.mark.parametrize(
    ("before", "runs", "to"),
    [
        pytest.param(["db_v1"], ["db_v1"], "db_v1", id="one was skipped"),
        pytest.param(["db_v1"], None, "db_v1", id="its task was stopped first"),
        pytest.param(["db_v1"], ["db_v2"], "db_v2", id="the one between was still baking"),
        pytest.param(["db_v2"], ["db_v1"], "db_v1", id="the one between never started"),
        pytest.param(["by_hand"], ["by_hand"], "by_hand", id="it had a hand-made one"),
        pytest.param([], [], "", id="it had none"),
    ],
)
def test_blocked_service_returns_to_the_version_it_had_and_not_to_the_next_older_one(
    before: list[str], runs: list[str] | None, to: str
) -> None:
    """Any other version needs new tasks, which do not start either."""
    api = service_of("api", "db_v3", update=UpdateState.UPDATING)
    tasks = [task_of(api, "db_v3", number=2, state="rejected", error=NO_IMAGE, state_at=NOW - 1)]
    tasks += [] if runs is None else [task_of(service_of("api", *runs), *runs, number=1)]
    blocked = secret_of(3, labels=opened(*before) | mark())
    by_hand = DockerSecret("id-by_hand", "by_hand", 0.0)
    world = world_of(
        document(3), [by_hand, secret_of(1, labels=PROVEN), secret_of(2), blocked], [api], tasks
    )
    (roll,) = actions_of(plan_of(DESIRED, world), RollService)
    assert [swap.to_name for swap in roll.swaps] == [to]


def test_blocked_service_that_somebody_else_changed_is_not_rolled_back() -> None:
    """The error is reported, and the owner's change is left alone."""
    service = replace(API, template_hash="another", update=UpdateState.PAUSED)
    labels = opened("db_v1", template_hash="former")
    plan = judged(service, [OLD, new_task("rejected", NO_IMAGE)], labels)
    assert not blocks(plan)["db_v2"].is_rollback
    plan = judged(
        service, [OLD, new_task("rejected", NO_IMAGE)], {**labels, **mark(is_rollback=False)}
    )
    assert not plan.chains
    assert plan.conditions[0].reason == Reason.IMAGE_MISSING


def test_service_is_not_rolled_back_if_no_node_takes_any_task() -> None:
    """All nodes may be drained. Its tasks start by themselves later; no other version's would.

    It is not rolled back either if some of its tasks come up later.
    """
    waits = new_task("pending", NO_NODE)
    assert not blocks(judged(API, [waits], opened("db_v1")))["db_v2"].is_rollback
    noted = {
        **opened("db_v1"),
        **mark(reason=Reason.CANNOT_BE_SCHEDULED, why=NO_NODE, is_rollback=False),
    }
    two = replace(API, desired_tasks=2)
    plan = judged(two, [waits, new_task("running", number=3)], noted)
    assert not plan.chains
    assert plan.conditions[0].reason == Reason.CANNOT_BE_SCHEDULED


@pytest.mark.parametrize("up", [True, False])
def test_other_secrets_of_a_blocked_service_report_why_tasks_are_missing(up: bool) -> None:
    """They are not reported as up to date while the service has no tasks."""
    service = service_of("api", "db_v2", "key_v1", update=UpdateState.UPDATING)
    desired = desired_of(secrets=[wanted("db", "api"), wanted("key", "api", path=OTHER)])
    documents = {wanted("db").source: document(2), OTHER: document(1)}
    key = secret_of(1, name="key", path=OTHER, labels=PROVEN)
    secrets = [secret_of(1, labels=PROVEN), secret_of(2, labels=opened("db_v1")), key]
    old = task_of(service, "db_v1", "key_v1")
    waits = task_of(service, "db_v2", "key_v1", number=2, state="pending", error=NO_NODE)
    tasks = [old, waits] if up else [waits]
    plan, _ = after(desired, world_of(documents, secrets, [service], tasks), *range(1, 9))
    _, other = plan.conditions
    assert other.reason == (Reason.UP_TO_DATE if up else Reason.CANNOT_BE_SCHEDULED)
    assert (NO_NODE in other.message) != up


def plan_after_rollback(
    *labels: dict[str, str], tasks: Iterable[Task] | None = None, **more: Any
) -> Plan:
    """Return the plan after a rollback to version 1, which is healthy unless tasks are given."""
    merged = {key: value for part in labels for key, value in part.items()}
    secrets = [secret_of(1, labels=PROVEN), secret_of(2, labels=merged)]
    service = service_of("api", "db_v1", update=UpdateState.COMPLETED)
    return plan_of(DESIRED, world_of(document(2), secrets, [service], tasks, **more))


def unchanged() -> str:
    """Return the fingerprint of the surroundings in these tests."""
    service = replace(API, update=UpdateState.PAUSED)
    plan = judged(service, [OLD, new_task("rejected", NO_IMAGE)], opened("db_v1"))
    return blocks(plan)["db_v2"].fingerprint


def test_blocked_rollout_is_retried_with_backoff() -> None:
    """30 s and the time to bake, then twice as long; at most 10 minutes."""
    for tries, pause in ((1, 32.0), (2, 64.0), (99, 600.0)):
        held = plan_after_rollback(mark(pause - 1, tries=tries, fingerprint=unchanged()))
        assert not actions_of(held, RollService)
        assert held.conditions[0].reason == Reason.IMAGE_MISSING
        assert held.finished
    (roll,) = actions_of(
        plan_after_rollback(mark(601.0, tries=99, fingerprint=unchanged())), RollService
    )
    assert [swap.to_name for swap in roll.swaps] == ["db_v2"]


def test_change_of_nodes_service_or_configuration_brings_the_retry_forward() -> None:
    service = replace(API, update=UpdateState.PAUSED)
    (block,) = blocks(
        judged(service, [OLD, new_task("rejected", NO_IMAGE)], opened("db_v1"))
    ).values()
    same = {f"{BLOCKED}id-api": replace(block, at=timestamp(NOW - 6)).write()}
    assert not actions_of(plan_after_rollback(same), RollService)
    assert actions_of(plan_after_rollback(same, nodes="another"), RollService)
    for change in ({"setup": "stop-first"}, {"template_hash": "another image"}):
        changed = service_of("api", "db_v1", **change)
        secrets = [secret_of(1, labels=PROVEN), secret_of(2, labels=same)]
        world = world_of(document(2), secrets, [changed])
        assert actions_of(plan_of(DESIRED, world), RollService)
    mended = desired_of(secrets=[wanted("db", "api", file=FileFields(uid="5"))], rollout=ROLLOUT)
    world = world_of(document(2), secrets, [service_of("api", "db_v1")])
    assert actions_of(plan_of(mended, world), RollService)


def test_retry_is_recorded_so_that_the_backoff_grows() -> None:
    plan = plan_after_rollback(mark(99.0, tries=2))
    again = blocks(plan)["db_v2"]
    assert (again.again, again.tries) == (True, 2)
    labels = {**opened("db_v1"), f"{BLOCKED}id-api": again.write()}
    failed = judged(
        replace(API, update=UpdateState.PAUSED), [OLD, new_task("rejected", NO_IMAGE)], labels
    )
    assert blocks(failed)["db_v2"].tries == 3


def test_a_service_whose_present_tasks_do_not_start_waits_for_them() -> None:
    """Stop-first: each try would stop one more."""
    tasks = [task_of(API, "db_v1", state="rejected", error=NO_IMAGE)]
    assert not actions_of(plan_after_rollback(mark(9999.0), tasks=tasks), RollService)


def test_a_newer_version_waits_with_the_one_that_was_blocked() -> None:
    secrets = [
        secret_of(1, labels=PROVEN),
        secret_of(2, labels=mark(20.0, fingerprint=unchanged())),
        secret_of(3),
    ]
    world = world_of(document(3), secrets, [service_of("api", "db_v1")])
    plan = plan_of(DESIRED, world)
    assert not actions_of(plan, RollService)
    assert plan.conditions[0].reason == Reason.IMAGE_MISSING


def test_block_is_dropped_when_the_rollout_has_baked() -> None:
    service = service_of("api", "db_v2", update=UpdateState.COMPLETED)
    labels = {**opened("db_v1"), **mark(again=True)}
    secrets = [secret_of(1, labels=PROVEN), secret_of(2, labels=labels)]
    world = world_of(document(2), secrets, [service])
    plan, _ = after(DESIRED, world, 1, 4)
    assert f"{BLOCKED}id-api" in {key for n in actions_of(plan, Annotate) for key in n.drop}


def test_blocked_rollback_is_not_rolled_back_further() -> None:
    """If the former version does not start either, the service stays on it."""
    service = service_of("api", "db_v1", update=UpdateState.PAUSED)
    refused = task_of(service, "db_v1", state="rejected", error=NO_IMAGE, state_at=NOW)
    secrets = [secret_of(1, labels={**PROVEN, **opened()}), secret_of(2, labels=mark())]
    world = world_of(document(2), secrets, [service], [refused])
    plan, _ = after(DESIRED, world, 1, 9)
    assert not blocks(plan)
    assert not actions_of(plan, RollService)
    assert plan.conditions[0].reason == Reason.IMAGE_MISSING


# --- leased credentials ---------------------------------------------------------------------------


def test_no_further_generation_is_issued_for_a_service_that_does_not_start() -> None:
    """Both leases are kept, and the next generation is issued on schedule."""
    desired = desired_of(secrets=[leased("api")], rollout=ROLLOUT)
    secrets = [
        generation_secret(1),
        generation_secret(2, good=False, labels=mark(5.0), age=20.0),
    ]
    for service in (service_of("api", "db_v1"), replace(API, update=UpdateState.COMPLETED)):
        plan = plan_of(desired, leased_world(secrets, [service]))
        assert not actions_of(plan, MintGeneration)
        assert plan.conditions[0].reason != Reason.ROLL_FAILED


def test_damaged_block_is_ignored() -> None:
    assert BlockedRollout.read("{") is None
    assert BlockedRollout.read("[]") is None
    damaged = {f"{BLOCKED}id-api": "x"}
    assert actions_of(plan_after_rollback(damaged), RollService)


def test_quarantined_version_is_not_retried_for_having_been_blocked() -> None:
    """I11."""
    failed = {f"{QUARANTINE}.id-api": Quarantine(QuarantineCause.FAILURE, "t", "died").write()}
    plan = plan_after_rollback(mark(9999.0), failed)
    assert not actions_of(plan, RollService)
    assert plan.conditions[0].reason == Reason.ROLL_FAILED


def test_restarts_of_refused_tasks_do_not_count_against_the_version_at_the_timeout() -> None:
    """Each observation sees a task that has just started: the engine restarts several at once."""
    refused = [
        new_task("failed", NO_START, number, desired_state="shutdown") for number in (3, 4, 5)
    ]
    service = replace(API, update=UpdateState.COMPLETED, desired_tasks=3)
    tasks = [*refused, new_task("starting")]
    plan = judged(service, tasks, opened("db_v1"), seconds=70)
    assert nobody_is_blamed(plan)
    assert blocks(plan)["db_v2"].reason == Reason.CANNOT_START
    long = [*refused, replace(new_task("starting"), state_at=NOW - 30)]
    assert not nobody_is_blamed(judged(service, long, opened("db_v1"), seconds=70))


def test_blocked_service_is_rolled_back_before_another_begins() -> None:
    """The rollback comes first even if the service comes last in the configuration."""
    block = {f"{BLOCKED}id-z": mark()[f"{BLOCKED}id-api"]}
    record = {
        f"{ROLL}id-z": RollRecord(before=(reference("db_v1").write(),), index=9, at="t").write()
    }
    blocked_one = service_of("z", "db_v2", update=UpdateState.COMPLETED)
    other = service_of("a", "db_v1")
    secrets = [secret_of(1, labels=PROVEN), secret_of(2, labels={**block, **record})]
    stuck = task_of(blocked_one, "db_v2", state="rejected", error=NO_IMAGE)
    world = world_of(document(2), secrets, [other, blocked_one], [task_of(other, "db_v1"), stuck])
    plan = plan_of(desired_of("a", "z", rollout=ROLLOUT), world)
    assert [roll.service_name for roll in actions_of(plan, RollService)] == ["z"]


@pytest.mark.parametrize(
    ("error", "remedy"),
    [
        (NO_NODE, "free the port"),
        ("no suitable node (max replicas per node limit exceed)", "raise `max_replicas_per_node`"),
        ("no suitable node (insufficient resources on 2 nodes)", "add a node that fits"),
    ],
)
def test_scheduling_error_is_reported_with_its_remedy(error: str, remedy: str) -> None:
    plan = judged(API, [OLD, new_task("pending", error)], opened("db_v1"))
    assert error in shown(plan)
    assert remedy in shown(plan)


@pytest.mark.parametrize(("torn", "over"), [(False, True), (True, False)])
def test_inconsistent_read_does_not_drop_a_block(torn: bool, over: bool) -> None:
    """The read does not show reliably whether the service has the version."""
    service = replace(API, update=UpdateState.COMPLETED, is_inconsistent=torn)
    world = world_of(
        document(2), [secret_of(1, labels=PROVEN), secret_of(2, labels=mark())], [service]
    )
    dropped = {key for note in actions_of(plan_of(DESIRED, world), Annotate) for key in note.drop}
    assert (f"{BLOCKED}id-api" in dropped) == over


def test_rollback_for_a_task_of_the_preceding_deploy_does_not_blame_the_version():
    refused = task_of(API, "db_v1", state="rejected", error=NO_IMAGE)
    assert start_error_behind_rollback([refused], frozenset({"id-db_v2"})) == NO_IMAGE
