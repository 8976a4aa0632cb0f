"""The verdict on a failed rollout, and the service's rollback target."""

import json
from collections.abc import Mapping
from dataclasses import replace
from typing import Any
from unittest.mock import patch

import pytest

from bridge.decide.cycle import decide, decide_with_steps
from bridge.decide.next_cycle.remember import next_memory
from bridge.model.cycle.actions import Annotate, RollService
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason, State
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.stored.leased import Gone
from bridge.model.stored.marks import Quarantine, QuarantineCause, RollRecord
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import Service, UpdateState
from bridge.model.swarm.spec import spec_with_swaps
from bridge.model.text.times import timestamp
from bridge.model.versions.labels import EXPIRED_OR_REVOKED, RETIRING
from bridge.sources.kv.source import KvPath
from tests.support.builders import (
    NOW,
    PATH_CREATED,
    ROLE,
    ROLE_TTLS,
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
    seen,
    service_of,
    shown,
    task_of,
    unmanaged_secret,
    wanted,
    without_gap_marks,
    world_of,
)
from tests.support.rollout_rules import serial_rollout
from tests.unit.decide.rollout.verdict_scenes import rolled

GOOD = {"vault-bridge.good": "t"}
FAST = serial_rollout(bake=2.0, timeout=60.0)


def quarantine(by: QuarantineCause, service: str = "", **more: Any) -> dict[str, str]:
    """Return the label of a quarantine."""
    suffix = f".id-{service}" if service else ""
    return {f"vault-bridge.aside{suffix}": Quarantine(by, "t", "died", **more).write()}


def marks(plan: Plan) -> dict[tuple[str, str], Quarantine]:
    """Return the quarantines that a plan writes, by Docker secret and label suffix."""
    return {
        (action.docker_name, key.removeprefix("vault-bridge.aside")): Quarantine.read(value)
        for chain in plan.chains
        for action in chain
        if isinstance(action, Annotate)
        for key, value in action.put.items()
        if key.startswith("vault-bridge.aside")
    }


def rolls(plan: Plan) -> dict[str, RollService]:
    """Return the updates of a plan, by service."""
    updates = [a for chain in plan.chains for a in chain if isinstance(a, RollService)]
    return {roll.service_name: roll for roll in updates}


def paused(name: str, *docker_names: str, **changes: Any) -> Service:
    """Return a service whose update the engine stopped."""
    state: dict[str, Any] = {"index": 12, "update": UpdateState.PAUSED, "update_message": "died"}
    return service_of(name, *docker_names, **{**state, **changes})


def spec_of(service: Service) -> dict[str, Any]:
    """Return as much of a spec as a swap needs."""
    references = [ref.write() for ref in service.references]
    return {"TaskTemplate": {"ContainerSpec": {"Secrets": references}}}


def secrets_after(service: Service, roll: RollService) -> list[str]:
    """Return the names that a service refers to after an update."""
    spec = spec_with_swaps(spec_of(service), roll.swaps)
    return [ref["SecretName"] for ref in spec["TaskTemplate"]["ContainerSpec"]["Secrets"]]


def one_service(
    service: Service, *labels: Mapping[str, str], current: int = 2, **more: Any
) -> World:
    """Return a world with versions 1 (good) and 2 of ``db`` and one service."""
    merged = {key: value for part in labels for key, value in part.items()}
    return world_of(
        document(current),
        [secret_of(1, labels=GOOD), secret_of(2, labels=merged)],
        [service],
        **more,
    )


# --- the rollback target --------------------------------------------------------------------------


def test_rollback_restores_the_recorded_references() -> None:
    """They return in place, with their file fields. The rollback's own record has no baseline."""
    before = replace(reference("db_v1"), uid="33", mode=0o400)
    label = RollRecord(before=(before.write(),), index=10, at="t").write()
    service = paused("api", "db_v2", "other_v1")
    world = one_service(
        service, {"vault-bridge.roll.id-api": label}, quarantine(QuarantineCause.FAILURE, "api")
    )
    plan = plan_of(desired_of("api"), world)
    note, roll = plan.chains[-1]
    assert isinstance(note, Annotate)
    assert isinstance(roll, RollService)
    assert (note.docker_name, roll.reason) == ("db_v1", Reason.GOING_BACK)
    assert json.loads(note.put["vault-bridge.roll.id-api"])["before"] == []
    spec = spec_with_swaps(spec_of(service), roll.swaps)["TaskTemplate"]["ContainerSpec"]["Secrets"]
    assert spec == [before.write(), reference("other_v1", "other").write()]
    assert plan.conditions[0].services[0].reason == Reason.GOING_BACK
    assert not plan.finished


def test_without_another_version_the_rollback_restores_the_hand_made_secret() -> None:
    """The first version of a takeover failed: the hand-made secret is put back."""
    service = paused("api", "db_v1")
    hand_made = RollRecord(before=(reference("db", "db").write(),), index=10, at="t").write()
    labels = {"vault-bridge.roll.id-api": hand_made, **quarantine(QuarantineCause.FAILURE, "api")}
    world = world_of(document(1), [unmanaged_secret("db"), secret_of(1, labels=labels)], [service])
    roll = rolls(plan_of(desired_of("api"), world))["api"]
    assert secrets_after(service, roll) == ["db"]


def test_a_first_reference_that_failed_is_taken_away() -> None:
    service = paused("api", "db_v1")
    labels = {**rolled("api"), **quarantine(QuarantineCause.FAILURE, "api")}
    world = world_of(document(1), [secret_of(1, labels=labels)], [service])
    plan = plan_of(desired_of("api"), world)
    assert secrets_after(service, rolls(plan)["api"]) == []
    assert plan.conditions[0].services[0].message == "it is being rolled back to a spec without db"


def test_service_without_a_rollback_target_is_held() -> None:
    """There is no older version and no record, so an operator has to act."""
    service = service_of("api", "db_v1")
    world = world_of(
        document(1), [secret_of(1, labels=quarantine(QuarantineCause.FAILURE, "api"))], [service]
    )
    plan = plan_of(desired_of("api"), world)
    assert not rolls(plan)
    assert [hold.reason for hold in plan.holds] == [Reason.NO_WAY_BACK]


def test_running_rollback_is_waited_for_and_then_closed() -> None:
    """`sync` returns only when the service has all its tasks again."""
    service = service_of("api", "db_v1", index=14, update=UpdateState.UPDATING)
    secrets = [
        secret_of(1, labels={**GOOD, **rolled("api")}),
        secret_of(2, labels=quarantine(QuarantineCause.FAILURE, "api")),
    ]
    plan = plan_of(desired_of("api"), world_of(document(2), secrets, [service]))
    assert not plan.finished
    assert plan.conditions[0].reason == Reason.ROLL_FAILED
    settled = replace(service, update=UpdateState.COMPLETED)
    world = world_of(document(2), secrets, [settled])
    plan, _ = after(desired_of("api"), world, 1, 3)
    (note,) = [a for chain in plan.chains for a in chain if isinstance(a, Annotate)]
    assert (note.docker_name, note.reason) == ("db_v1", Reason.CONVERGED)


# --- on_failure -----------------------------------------------------------------------------------


def _failed_on_a_while_b_has_it(**mark: Any) -> World:
    failure = Quarantine(QuarantineCause.FAILURE, PATH_CREATED, "it died", **mark).write()
    done = RollRecord(before=(), index=5, at=PATH_CREATED, done=PATH_CREATED).write()
    labels = {"vault-bridge.aside.id-a": failure, "vault-bridge.roll.id-b": done}
    secrets = [secret_of(1, labels=GOOD), secret_of(2, labels=labels)]
    return world_of(document(2), secrets, [service_of("a", "db_v1"), service_of("b", "db_v2")])


def test_a_final_verdict_sets_the_version_aside_for_all() -> None:
    plan = plan_of(desired_of("a", "b"), _failed_on_a_while_b_has_it(is_final=True))
    assert marks(plan)[("db_v2", "")].by == QuarantineCause.FAILURE


def test_a_value_that_has_passed_its_precheck_is_set_aside_only_where_it_failed() -> None:
    with patch.object(SecretVersion, "has_passed_precheck", new=True):
        assert not marks(plan_of(desired_of("a", "b"), _failed_on_a_while_b_has_it(is_final=True)))


def test_a_version_that_is_set_aside_for_all_is_rolled_back_everywhere() -> None:
    desired = desired_of("a", "b", rollout=replace(FAST, max_in_flight=2))
    done = RollRecord(before=(), index=5, at="t", done="t").write()
    labels = {**rolled("a", "db_v1"), "vault-bridge.roll.id-b": done}
    services = [paused("a", "db_v2"), service_of("b", "db_v2")]
    failed = secret_of(2, labels={**labels, **quarantine(QuarantineCause.FAILURE)})
    plan = plan_of(desired, world_of(document(2), [secret_of(1, labels=GOOD), failed], services))
    assert rolls(plan).keys() == {"a", "b"}
    assert all(roll.swaps[0].to_name == "db_v1" for roll in rolls(plan).values())


def test_on_failure_service_leaves_the_others_where_they_are() -> None:
    desired = desired_of("a", "b", rollout=replace(FAST, rolls_back_all=False))
    plan = plan_of(desired, _failed_on_a_while_b_has_it(is_final=True))
    assert (marks(plan), rolls(plan)) == ({}, {})


# --- verdicts -------------------------------------------------------------------------------------


def test_service_that_was_unhealthy_before_does_not_count_against_the_version() -> None:
    """The other services still get the version."""
    labels = rolled("a", "db_v1", unhealthy=True)
    secrets = [secret_of(1, labels=GOOD), secret_of(2, labels=labels)]
    services = [paused("a", "db_v2"), service_of("b", "db_v1")]
    plan = plan_of(desired_of("a", "b"), world_of(document(2), secrets, services))
    assert marks(plan)[("db_v2", ".id-a")].by == QuarantineCause.SERVICE
    assert plan.conditions[0].services[0].reason == Reason.SERVICE_UNHEALTHY
    assert rolls(plan) == {}  # the failed service is rolled back first
    secrets = [
        secret_of(1, labels=GOOD),
        secret_of(2, labels=quarantine(QuarantineCause.SERVICE, "a")),
    ]
    back = [service_of("a", "db_v1"), service_of("b", "db_v1")]
    plan = plan_of(desired_of("a", "b"), world_of(document(2), secrets, back))
    assert rolls(plan).keys() == {"b"}


def test_health_of_a_service_is_recorded_before_its_rollout() -> None:
    unhealthy = service_of("api", "db_v1", desired_tasks=2)
    for service, expected in ((unhealthy, True), (service_of("api", "db_v1"), False)):
        world = one_service(service, tasks=[task_of(service, "db_v1")])
        note = plan_of(desired_of("api"), world).chains[0][0]
        assert isinstance(note, Annotate)
        written = RollRecord.read(note.put["vault-bridge.roll.id-api"])
        assert written
        assert written.unhealthy == expected


def test_a_service_that_fails_on_the_former_version_too_is_to_blame_itself() -> None:
    """Swarm's own rollback paused too, so the blame moves from the version to the service."""
    service = paused("api", "db_v1", update=UpdateState.ROLLBACK_PAUSED, desired_tasks=2)
    world = one_service(
        service, quarantine(QuarantineCause.FAILURE, "api"), tasks=[task_of(service, "db_v1")]
    )
    mark = marks(plan_of(desired_of("api"), world))[("db_v2", ".id-api")]
    assert mark.by == QuarantineCause.SERVICE
    assert "db_v1 too" in mark.why


def test_the_version_that_a_service_was_deployed_with_shares_no_blame_with_the_next() -> None:
    back = UpdateState.ROLLBACK_COMPLETED
    service = paused("api", "db_v1", update=back, previous=None, update_started=NOW - 5)
    secrets = [secret_of(1), secret_of(2, labels=rolled("api", "db_v1"))]
    plan = plan_of(desired_of("api"), world_of(document(2), secrets, [service]))
    assert marks(plan)[("db_v2", ".id-api")].by == QuarantineCause.FAILURE


def test_a_template_that_somebody_changed_in_the_middle_leaves_nobody_to_blame() -> None:
    service = paused("api", "db_v2", template_hash="another")
    world = one_service(service, rolled("api", "db_v1", template_hash="as it was"))
    plan = plan_of(desired_of("api"), world)
    assert not marks(plan)
    assert not rolls(plan)
    assert [hold.reason for hold in plan.holds] == [Reason.CHANGED_MEANWHILE]
    newer = world_of(document(3), [*world.swarm.secrets, secret_of(3)], [service])
    plan = plan_of(desired_of("api"), newer)
    assert set(rolls(plan)) == {"api"}  # the update has stopped, and a newer version may go on
    recovered = replace(service, update=UpdateState.COMPLETED)
    world = one_service(recovered, rolled("api", "db_v1", template_hash="as it was"))
    plan, _ = after(desired_of("api"), world, 1, 3)
    assert plan.conditions[0].reason == Reason.CONVERGED


def test_a_task_that_dies_while_it_bakes_is_a_failure() -> None:
    """This applies once the update has completed; until then the engine judges the tasks."""
    service = service_of("api", "db_v2", index=12, update=UpdateState.COMPLETED)
    first, second = task_of(service, "db_v2"), task_of(service, "db_v2", number=2)
    dead = replace(first, state="failed", desired_state="shutdown", error="exit 3")
    for update, failed in ((UpdateState.COMPLETED, True), (UpdateState.UPDATING, False)):
        world = one_service(service, rolled("api", "db_v1"), tasks=[first])
        _, memory = after(desired_of("api", rollout=FAST), world, 1)
        changed = replace(service, update=update)
        world = one_service(changed, rolled("api", "db_v1"), tasks=[dead, second])
        plan = decide(desired_of("api", rollout=FAST), world, memory, NOW + 2)
        assert bool(marks(plan)) == failed
    assert "exit 3" in world.swarm.tasks[0].error


def test_an_update_that_was_never_sent_is_not_to_blame_for_an_earlier_rollback() -> None:
    """The engine moves the version index itself while it rolls back, but not `StartedAt`."""
    service = service_of(
        "api", "db_v1", index=38, update=UpdateState.ROLLBACK_COMPLETED, update_started=NOW - 5
    )
    for started, blamed in ((NOW - 5, False), (NOW - 60, True)):
        world = one_service(service, rolled("api", "db_v1", started=started))
        plan = plan_of(desired_of("api"), world)
        assert bool(marks(plan)) == blamed
        assert bool(rolls(plan)) != blamed


def test_swarms_own_rollback_is_let_finish_unless_it_is_stuck() -> None:
    for age, waits in ((5, True), (700, False)):
        service = service_of("api", "db_v1", update=UpdateState.ROLLBACK_STARTED)
        memory = Memory(met={(service.id, service.update_started): NOW - age})
        labels = {**rolled("api", "db_v1"), **quarantine(QuarantineCause.FAILURE, "api")}
        secrets = [secret_of(1, labels=GOOD), secret_of(2, labels=labels), secret_of(3)]
        world = world_of(document(3), secrets, [service])
        plan = plan_of(desired_of("api"), world, memory)
        assert bool(rolls(plan)) != waits
        assert plan.finished is False


def test_unobserved_time_does_not_count_towards_the_timeout() -> None:
    """The cause may be a manager outage, a suspended machine or a clock step."""
    service = service_of("api", "db_v2", index=12, update=UpdateState.UPDATING, desired_tasks=2)
    world = one_service(service, rolled("api", "db_v1"), tasks=[task_of(service, "db_v2")])
    plan, memory = after(desired_of("api", rollout=FAST), world, 1, 2)
    plan = decide(desired_of("api", rollout=FAST), world, memory, NOW + 5000)
    assert not marks(plan)


def test_old_task_that_is_slow_to_stop_is_no_failure() -> None:
    """`stop_grace_period` may be longer than `rollout.timeout`."""
    service = service_of("api", "db_v2", index=12, update=UpdateState.COMPLETED)
    tasks = [
        task_of(service, "db_v2"),
        task_of(service, "db_v1", number=2, desired_state="shutdown"),
    ]
    world = one_service(service, rolled("api", "db_v1"), tasks=tasks)
    plan, _ = after(desired_of("api", rollout=FAST), world, *range(0, 300, 5))
    assert not marks(plan)
    assert plan.conditions[0].reason == Reason.ROLLING


def test_a_bake_longer_than_the_timeout_is_no_failure() -> None:
    service = service_of("api", "db_v2", index=12, update=UpdateState.COMPLETED)
    world = one_service(service, rolled("api", "db_v1"))
    rollout = serial_rollout(bake=200.0, timeout=60.0)
    plan, _ = after(desired_of("api", rollout=rollout), world, *range(0, 150, 5))
    assert not marks(plan)
    assert plan.conditions[0].reason == Reason.BAKING


def test_the_fault_of_a_service_that_is_gone_holds_nobody() -> None:
    """A stack that was removed and deployed again has services of other ids."""
    labels = quarantine(QuarantineCause.SERVICE, "a-former-one")
    secrets = [secret_of(1, labels=GOOD), secret_of(2, labels=labels)]
    plan = plan_of(desired_of("b"), world_of(document(2), secrets, [service_of("b", "db_v1")]))
    assert rolls(plan).keys() == {"b"}


# --- suspects -------------------------------------------------------------------------------------

KEY = KvPath("", "secret", "apps/key")
BOTH = desired_of(secrets=[wanted("db", "api"), wanted("key", "api", path=KEY)], rollout=FAST)


def two_secrets(
    service: Service, db: Mapping[str, str], key: Mapping[str, str], *more: Service
) -> World:
    """Return a world with two versions of two secrets."""
    secrets: list[DockerSecret] = [
        secret_of(1, labels=GOOD),
        secret_of(2, labels=db),
        secret_of(1, name="key", path=KEY, labels=GOOD),
        secret_of(2, name="key", path=KEY, labels=key),
    ]
    documents = {wanted("db").source: document(2), KEY: document(2)}
    return world_of(documents, secrets, [service, *more])


def test_two_versions_that_failed_together_are_suspects() -> None:
    """Both are rolled back first, even if the engine stopped half-way."""
    service = paused("api", "db_v2", "key_v2")
    db, key = rolled("api", "db_v1"), rolled("api", "key_v1")
    plan = plan_of(BOTH, two_secrets(service, db, key))
    assert {mark.by for mark in marks(plan).values()} == {QuarantineCause.SUSPECT}
    assert len(marks(plan)) == 2
    suspect = quarantine(QuarantineCause.SUSPECT, "api")
    roll = rolls(plan_of(BOTH, two_secrets(service, {**db, **suspect}, {**key, **suspect})))["api"]
    assert secrets_after(service, roll) == ["db_v1", "key_v1"]
    assert roll.reason == Reason.GOING_BACK


def test_each_suspect_is_tried_alone_and_only_the_bad_one_is_quarantined() -> None:
    suspect, tried = (
        quarantine(QuarantineCause.SUSPECT, "api"),
        quarantine(QuarantineCause.SUSPECT, "api", tried=True),
    )
    service = service_of("api", "db_v1", "key_v1", index=14)
    plan = plan_of(BOTH, two_secrets(service, suspect, suspect))
    roll = rolls(plan)["api"]
    assert (secrets_after(service, roll), roll.reason) == (["db_v2", "key_v1"], Reason.TRIED_ALONE)
    assert marks(plan)[("db_v2", ".id-api")].tried

    # It fails alone, so it is quarantined and rolled back.
    failing = paused("api", "db_v2", "key_v1")
    world = two_secrets(failing, {**tried, **rolled("api", "db_v1")}, suspect)
    plan = plan_of(BOTH, world)
    assert {label: mark.by for label, mark in marks(plan).items()} == {
        ("db_v2", ".id-api"): QuarantineCause.FAILURE
    }
    # The other one follows.
    back = replace(service, index=16)
    plan = plan_of(BOTH, two_secrets(back, quarantine(QuarantineCause.FAILURE, "api"), suspect))
    roll = rolls(plan)["api"]
    assert secrets_after(back, roll) == ["db_v1", "key_v2"]
    # It stays up: the mark goes.
    fine = service_of("api", "db_v1", "key_v2", index=18, update=UpdateState.COMPLETED)
    world = two_secrets(
        fine, quarantine(QuarantineCause.FAILURE, "api"), {**tried, **rolled("api", "key_v1")}
    )
    plan, _ = after(BOTH, world, 1, 3)
    (note,) = [a for chain in plan.chains for a in chain if isinstance(a, Annotate)]
    assert (note.docker_name, note.drop) == ("key_v2", frozenset({"vault-bridge.aside.id-api"}))


def test_no_other_service_gets_a_suspect_before_it_was_tried_alone() -> None:
    """The exception is when the service that failed on it does not get the secret any more."""
    suspect = quarantine(QuarantineCause.SUSPECT, "api")
    here, other = service_of("api", "db_v1", "key_v1"), service_of("web", "db_v1")
    desired = desired_of(secrets=[wanted("db", "api", "web"), *BOTH.secrets[1:]])
    plan = plan_of(desired, two_secrets(here, suspect, suspect, other))
    assert list(rolls(plan)) == ["api"]
    (hold,) = (hold for hold in plan.holds if hold.service == "web")
    assert (hold.reason, hold.waits) == (Reason.TRIED_ALONE, True)
    gone = service_of("api", "key_v1")
    desired = desired_of(secrets=[wanted("db", "web"), *BOTH.secrets[1:]])
    assert "web" in rolls(plan_of(desired, two_secrets(other, suspect, suspect, gone)))


def test_a_service_that_cannot_leave_a_bad_version_is_down_for_its_other_secrets_too() -> None:
    failed = quarantine(QuarantineCause.FAILURE, "api")
    service = service_of("api", "db_v2", "key_v2", update=UpdateState.PAUSED)
    world = two_secrets(service, {**failed, **rolled("api", "db_v1")}, GOOD)
    first = secret_of(1, labels=failed)
    for tasks, reason in ((world.swarm.tasks, Reason.UP_TO_DATE), ((), Reason.SERVICE_UNHEALTHY)):
        secrets = (first, *world.swarm.secrets[1:])
        stuck = replace(world, swarm=replace(world.swarm, secrets=secrets, tasks=tasks))
        db, key = plan_of(BOTH, stuck).conditions
        assert (db.reason, key.reason) == (Reason.NO_WAY_BACK, reason)


def test_suspect_waits_until_the_service_has_all_its_tasks() -> None:
    """Tasks that Swarm's rollback has yet to restore must not count as unhealthy before the try."""
    suspect = quarantine(QuarantineCause.SUSPECT, "api")
    for update, waits in ((UpdateState.ROLLBACK_STARTED, True), (None, False)):
        service = service_of("api", "db_v1", "key_v1", update=update, desired_tasks=2)
        world = two_secrets(service, suspect, suspect)
        world = replace(world, swarm=replace(world.swarm, tasks=world.swarm.tasks[:1]))
        plan = plan_of(BOTH, world)
        assert not rolls(plan)
        assert {hold.waits for hold in plan.holds} == {waits}


@pytest.mark.parametrize(
    ("coming", "former", "age", "waits"),
    [
        ({"state": "starting"}, "shutdown", 5, True),
        ({"state": "ready", "desired_state": "ready"}, "shutdown", 5, True),
        ({"state": "starting"}, "failed", 5, False),
        ({"state": "starting"}, "complete", 5, False),
        ({"state": "pending", "error": "no suitable node"}, "shutdown", 5, False),
        ({"state": "starting", "desired_state": "shutdown"}, "shutdown", 5, False),
        ({"state": "starting"}, "shutdown", 700, False),
    ],
)
def test_recovering_service_is_waited_for(
    coming: dict[str, str], former: str, age: float, waits: bool
) -> None:
    """Swarm may report a rollback as complete before the tasks of the former versions run.

    They are not waited for if they fail, cannot be placed, or outlast the timeout.
    """
    suspect, held = quarantine(QuarantineCause.SUSPECT, "api"), ("db_v1", "key_v1")
    service = service_of("api", *held, update=UpdateState.ROLLBACK_COMPLETED)
    tasks = (
        task_of(service, *held, state="failed", desired_state="shutdown", state_at=NOW - 90),
        task_of(service, *held, state=former, desired_state="shutdown", state_at=NOW - 9, number=2),
        task_of(service, *held, **coming, state_at=NOW - 8, number=3),
    )
    world = two_secrets(
        service, suspect | rolled("api", "db_v1"), suspect | rolled("api", "key_v1")
    )
    world = replace(world, swarm=replace(world.swarm, tasks=tasks))
    memory = Memory(met={(service.id, service.update_started): NOW - age})
    plan = plan_of(BOTH, world, memory)
    assert not rolls(plan)
    assert {hold.waits for hold in plan.holds} == {waits}
    assert without_gap_marks(plan).finished != waits
    if coming["state"] == "pending":
        assert {hold.reason for hold in plan.holds} == {Reason.CANNOT_BE_SCHEDULED}
        return
    assert {hold.message for hold in plan.holds} == {
        "waits until the service has its full number of tasks"
    }


def test_try_that_was_recorded_and_never_sent_is_sent() -> None:
    """I10: killed between the record and the update."""
    tried = {**quarantine(QuarantineCause.SUSPECT, "api", tried=True), **rolled("api", "db_v1")}
    service = service_of("api", "db_v1", "key_v1")
    plan = plan_of(BOTH, two_secrets(service, tried, quarantine(QuarantineCause.SUSPECT, "api")))
    assert secrets_after(service, rolls(plan)["api"]) == ["db_v2", "key_v1"]


def test_a_suspect_under_trial_is_waited_for() -> None:
    """The other suspect is not tried yet, and nothing is rolled back."""
    tried = {**quarantine(QuarantineCause.SUSPECT, "api", tried=True), **rolled("api", "db_v1")}
    service = service_of("api", "db_v2", "key_v1", update=UpdateState.UPDATING, desired_tasks=2)
    world = two_secrets(service, tried, quarantine(QuarantineCause.SUSPECT, "api"))
    plan = plan_of(BOTH, world)
    assert not rolls(plan)
    assert not plan.finished
    assert plan.conditions[0].services[0].state == State.ROLLING


def test_quarantined_version_causes_no_further_action() -> None:
    """I11: a hundred cycles, with and without memory."""
    service = service_of("api", "db_v1", update=UpdateState.ROLLBACK_COMPLETED)
    world = one_service(service, quarantine(QuarantineCause.FAILURE, "api"))
    memory = Memory()
    for second in range(100):
        plan, memory = after(desired_of("api"), world, second, memory=memory)
        assert not plan.chains
    assert not plan_of(desired_of("api"), world).chains


@pytest.mark.parametrize(
    ("mark", "goes"),
    [
        ({}, True),
        # on another service, with `on_failure: all`: it had it
        (quarantine(QuarantineCause.FAILURE), True),
        (quarantine(QuarantineCause.SERVICE, "api"), True),
        (quarantine(QuarantineCause.FAILURE, "api"), False),
        (quarantine(QuarantineCause.OPERATOR), False),
        (quarantine(QuarantineCause.OPERATOR, "api"), False),
    ],
)
def test_baseline_is_the_rollback_target_unless_this_service_or_an_operator_rejected_it(
    mark: dict[str, str], goes: bool
) -> None:
    everywhere = quarantine(QuarantineCause.FAILURE)
    first = secret_of(1, labels=mark)
    second = secret_of(2, labels={**rolled("api", "db_v1"), **everywhere})
    service = service_of("api", "db_v2", update=UpdateState.COMPLETED)
    plan = plan_of(
        desired_of("api", rollout=FAST), world_of(document(2), [first, second], [service])
    )
    updates = [a for chain in plan.chains for a in chain if isinstance(a, RollService)]
    assert [roll.swaps[0].to_name for roll in updates] == (["db_v1"] if goes else [])
    assert any(hold.reason == Reason.NO_WAY_BACK for hold in plan.holds) == (not goes)


def test_rollback_is_repeated_if_swarm_takes_it_for_a_failed_update() -> None:
    """Swarm returns to the failed version, so the service is sent to the good one once more."""
    first = secret_of(1, labels={**GOOD, **quarantine(QuarantineCause.SERVICE, "api")})
    second = secret_of(2, labels=quarantine(QuarantineCause.FAILURE, "api"))
    service = service_of("api", "db_v2", update=UpdateState.ROLLBACK_COMPLETED)
    world = world_of(document(2), [first, second], [service])
    plan = plan_of(desired_of("api", rollout=FAST), world)
    (roll,) = [a for chain in plan.chains for a in chain if isinstance(a, RollService)]
    assert (roll.reason, roll.swaps[0].to_name) == (Reason.GOING_BACK, "db_v1")
    again = Memory(rolls={("id-api", "id-db_v1"): (NOW - 9, NOW - 6, NOW - 3)})
    (hold,) = plan_of(desired_of("api", rollout=FAST), world, again).holds
    assert hold.reason == Reason.SERVICE_UNHEALTHY  # nobody moved it away


def test_a_reference_that_was_added_stays_while_a_version_is_usable() -> None:
    """The first version was superseded before it baked, so the recorded baseline has no file."""
    second = secret_of(2, labels={**rolled("api"), **quarantine(QuarantineCause.FAILURE, "api")})
    service = service_of("api", "db_v2", update=UpdateState.COMPLETED)
    world = world_of(document(2), [secret_of(1), second], [service])
    plan = plan_of(desired_of("api", rollout=FAST), world)
    (roll,) = [a for chain in plan.chains for a in chain if isinstance(a, RollService)]
    assert (roll.swaps[0].to_name, roll.swaps[0].restore) == ("db_v1", None)


@pytest.mark.parametrize(("before", "goes"), [(("db_v1",), False), ((), True)])
def test_no_reference_is_lost_if_the_rollback_target_fails_too(
    before: tuple[str, ...], goes: bool
) -> None:
    """A rollback's record has an empty baseline, although the service may have had a reference.

    It had none only if these two versions were the first that it got.
    """
    service = service_of("api", "db_v2", update=UpdateState.COMPLETED)
    second = secret_of(
        2, labels={**rolled("api", *before), **quarantine(QuarantineCause.FAILURE, "api")}
    )
    world = world_of(document(2), [secret_of(1), second], [service])
    back = plan_of(desired_of("api", rollout=FAST), world).chains[0]
    (note,) = (action for action in back if isinstance(action, Annotate))
    assert note.docker_name == "db_v1"
    first = secret_of(1, labels={**note.put, **quarantine(QuarantineCause.FAILURE, "api")})
    service = service_of("api", "db_v1", update=UpdateState.COMPLETED)
    plan = plan_of(
        desired_of("api", rollout=FAST), world_of(document(2), [first, second], [service])
    )
    assert [roll.swaps[0].restore for roll in actions_of(plan, RollService)] == [()] * goes
    assert any(hold.reason == Reason.NO_WAY_BACK for hold in plan.holds) == (not goes)


def test_failure_on_an_operator_s_rollback_target_is_reported_before_the_rollback() -> None:
    """The rollback was intended. The failure matters more: the services are on two versions."""
    secrets = [
        secret_of(1, labels=GOOD),
        secret_of(2, labels=quarantine(QuarantineCause.FAILURE, "api")),
        secret_of(3, labels=quarantine(QuarantineCause.OPERATOR)),
    ]
    services = [service_of("api", "db_v1"), service_of("web", "db_v2")]
    plan = plan_of(desired_of("api", "web"), world_of(document(3), secrets, services))
    (condition,) = plan.conditions
    assert (condition.state, condition.reason) == (State.DEGRADED, Reason.ROLL_FAILED)
    assert condition.message.startswith(
        "api: it could not be rolled back to db_v2: died; it has db_v1"
    )
    assert "have db_v3 again: `vault-bridge resume db`" in shown(plan)
    assert [service.reason for service in condition.services] == [
        Reason.ROLL_FAILED,
        Reason.SET_ASIDE,
    ]


@pytest.mark.parametrize("had", [True, False])
def test_after_a_failed_rollback_only_services_that_had_the_version_get_it_again(had: bool) -> None:
    """A service that was deployed since does not get a version that the operator quarantined."""
    done = {"vault-bridge.roll.id-api": RollRecord(before=(), index=1, at="t", done="t").write()}
    secrets = [
        secret_of(1, labels={**GOOD, **quarantine(QuarantineCause.SERVICE, "api")}),
        secret_of(
            2, labels={**GOOD, **quarantine(QuarantineCause.OPERATOR), **(done if had else {})}
        ),
    ]
    world = world_of(document(2), secrets, [service_of("api", "db_v1")])
    moves = [
        roll.swaps[0].to_name for roll in actions_of(plan_of(desired_of("api"), world), RollService)
    ]
    assert moves == ["db_v2"] * had


# --- versions that are good elsewhere ------------------------------------------------------------


@pytest.mark.parametrize("back", [False, True], ids=["paused", "rolled back by Swarm"])
def test_a_service_that_fails_on_a_good_version_is_to_blame_itself(back: bool) -> None:
    """All other services have proved the version. It is quarantined only if Swarm rolled back."""
    service = paused("api", "db_v2")
    if back:
        service = paused("api", "db_v1", update=UpdateState.ROLLBACK_COMPLETED)
    plan = plan_of(desired_of("api"), one_service(service, GOOD, rolled("api", "db_v1")))
    causes = {key: mark.by for key, mark in marks(plan).items()}
    assert causes == ({("db_v2", ".id-api"): QuarantineCause.SERVICE} if back else {})
    quarantine_notes = [
        note for note in actions_of(plan, Annotate) if "vault-bridge.aside" in str(note)
    ]
    assert len(quarantine_notes) == len(causes)
    assert rolls(plan) == {}
    if not back:
        (condition,) = plan.conditions
        assert (condition.state, condition.reason) == (State.DEGRADED, Reason.SERVICE_UNHEALTHY)


def test_manual_rollback_to_a_revoked_credential_is_not_followed() -> None:
    """``docker service rollback`` knows nothing of leases: the service would stay broken."""
    revoked = {EXPIRED_OR_REVOKED: timestamp(NOW - 1), RETIRING: timestamp(NOW - 60)}
    previous = frozenset({"id-db_v2"})
    service = service_of("api", "db_v1", previous=previous, update=UpdateState.ROLLBACK_COMPLETED)
    for labels, kept in (({}, True), (revoked, False)):
        secrets = [
            generation_secret(1, labels=labels),
            generation_secret(2, labels={**rolled("api", "db_v1", done="t")}),
        ]
        plan = plan_of(desired_of(secrets=[leased("api")]), leased_world(secrets, [service]))
        assert bool(marks(plan)) == kept
        assert (rolls(plan) == {}) == kept


def test_a_failure_is_marked_before_the_service_gets_the_next_version() -> None:
    """A bridge that is stopped in between must find the mark. No other service begins meanwhile."""
    failed = paused("api", "db_v2")
    waiting = service_of("web", "db_v1")
    world = world_of(
        document(3),
        [
            secret_of(1, labels=GOOD),
            secret_of(2, labels=rolled("api", "db_v1")),
            secret_of(3),
        ],
        [failed, waiting],
    )
    plan = plan_of(desired_of("web", "api", rollout=replace(FAST, max_in_flight=1)), world)
    assert set(rolls(plan)) == {"api"}
    actions = [action for chain in plan.chains for action in chain]
    mark = next(n for n, a in enumerate(actions) if a.reason == Reason.ROLL_FAILED)
    roll = next(n for n, a in enumerate(actions) if isinstance(a, RollService))
    assert mark < roll


@pytest.mark.parametrize(
    ("by", "was_down"),
    [
        (QuarantineCause.SERVICE, True),
        (QuarantineCause.SERVICE, False),
        (QuarantineCause.FAILURE, True),
    ],
)
def test_a_stored_verdict_without_tries_is_not_retried(by, was_down):
    path = KvPath("", "kv", "key")
    secrets = [
        generation_secret(1),
        generation_secret(2, good=False, labels=rolled("api", "db_v1", unhealthy=was_down)),
        secret_of(1, name="key", path=path, labels=GOOD),
        secret_of(2, name="key", path=path, labels=quarantine(by, "api")),
    ]
    service = service_of("api", "db_v2", "key_v1")
    world = leased_world(secrets, [service], lives={ROLE: ROLE_TTLS, path: document(2)})
    desired = desired_of(secrets=[leased("api"), wanted("key", "api", path=path)])
    decided = decide_with_steps(
        desired, world, next_memory(desired, Memory(), world, [], NOW), NOW + 60
    )
    assert Reason.CONVERGED in {note.reason for note in actions_of(decided.plan, Annotate)}
    assert marks(decided.plan) == {}


def test_a_version_gets_no_verdict_while_another_lease_of_its_service_is_in_doubt() -> None:
    path = KvPath("", "kv", "key")
    secrets = [
        generation_secret(1),
        secret_of(1, name="key", path=path, labels=GOOD),
        secret_of(2, name="key", path=path, labels=rolled("api", "key_v1")),
    ]
    service = service_of("api", "db_v1", "key_v2", update=UpdateState.PAUSED)
    desired = desired_of(secrets=[leased("api"), wanted("key", "api", path=path)])
    for view, by in ((seen(), QuarantineCause.FAILURE), (seen(Gone()), None)):
        lives = {ROLE: ROLE_TTLS, path: document(2)}
        world = leased_world(secrets, [service], {"db_v1": view}, lives=lives)
        mark = marks(plan_of(desired, world)).get(("key_v2", ".id-api"))
        assert (mark.by if mark else None) == by
