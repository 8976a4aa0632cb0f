"""Admission and verdicts while a service has an unproven version."""

from dataclasses import replace

import pytest

from bridge.model.cycle.actions import Annotate, CreateSecret, RollService
from bridge.model.reasons import Reason, State
from bridge.model.stored.leased import REVOKE_WITHOUT_GRACE
from bridge.model.stored.marks import Quarantine, QuarantineCause, RollRecord
from bridge.model.stored.requests import Pause
from bridge.model.swarm.service import UpdateState
from bridge.model.versions.labels import REVOKE_AT_ONCE
from tests.support.builders import (
    NOW,
    PATH,
    ROLE,
    ROLE_TTLS,
    actions_of,
    after,
    desired_of,
    document,
    generation_secret,
    leased,
    leased_world,
    life,
    plan_of,
    reference,
    seen,
    service_of,
    shown,
    task_of,
    wanted,
    world_of,
)
from tests.support.rollout_rules import serial_rollout
from tests.unit.decide.rollout.candidate_scenes import (
    BOTH,
    DIED,
    GOOD,
    KEY,
    MOVES,
    plan_for,
    quarantine,
    rolled,
    sent,
    versions,
)


@pytest.mark.parametrize("back", [False, True])
def test_another_secret_waits_until_a_version_has_proved_itself(back: bool) -> None:
    """Swarm's own rollback would return to that version, even if it is itself a rollback target."""
    db = versions("db", GOOD, rolled("db_v1", back=back))
    key = versions("key", GOOD, {})
    plan = plan_for(db, key, "db_v2", "key_v1", **MOVES)
    assert sent(plan) == []
    (hold,) = plan.holds
    assert (hold.secret, hold.reason, hold.waits) == ("key", Reason.WAITING_FOR_TURN, True)
    assert "the rollout of db_v2 to api is not finished" in hold.message
    assert sent(plan_for(db, key, "db_v2", "key_v1", at=1)) == []  # it bakes
    assert sent(plan_for(db, key, "db_v2", "key_v1", at=3)) == [["key_v2"]]


@pytest.mark.parametrize(("seconds", "expected"), [(29, []), (31, [["key_v2"]])])
def test_another_secret_waits_only_for_the_start_of_a_long_bake(seconds, expected):
    secrets = [*versions("db", GOOD, rolled("db_v1")), *versions("key", GOOD, {})]
    service = service_of("api", "db_v2", "key_v1")
    world = world_of({PATH: document(2), KEY: document(2)}, secrets, [service])
    plan, _ = after(replace(BOTH, rollout=serial_rollout(bake=300.0)), world, *range(seconds + 1))
    assert sent(plan) == expected


@pytest.mark.parametrize(
    ("running", "age", "stops_first", "expected"),
    [
        ("db_v2", 200, False, [["key_v2"]]),
        ("db_v2", 20, False, []),
        ("db_v2", 200, True, []),
        ("db_v1", 200, False, []),
    ],
)
def test_another_secret_joins_an_update_that_has_stalled(running, age, stops_first, expected):
    secrets = [*versions("db", GOOD, rolled("db_v1")), *versions("key", GOOD, {})]
    update = {"update": UpdateState.UPDATING, "desired_tasks": 2, "stops_first": stops_first}
    service = service_of("api", "db_v2", "key_v1", **update)
    late = {"state": "starting", "created": NOW - age, "state_at": NOW - age}
    tasks = [
        task_of(service, running, "key_v1"),
        task_of(service, "db_v2", "key_v1", number=2, **late),
    ]
    world = world_of({PATH: document(2), KEY: document(2)}, secrets, [service], tasks)
    assert sent(plan_of(BOTH, world)) == expected


def test_newer_version_of_the_candidate_takes_other_changes_along() -> None:
    """Otherwise, rotating one secret constantly would keep the others waiting."""
    db, key = versions("db", GOOD, rolled("db_v1"), {}), versions("key", GOOD, {})
    assert sent(plan_for(db, key, "db_v2", "key_v1", **MOVES)) == [["db_v3", "key_v2"]]


def test_replacement_of_a_rollback_target_is_sent_alone() -> None:
    """The replacement may be the only cure, and would not be tried as a suspect with another."""
    db, key = (
        versions("db", rolled(back=True), quarantine(QuarantineCause.FAILURE), {}),
        versions("key", GOOD, {}),
    )
    plan = plan_for(db, key, "db_v1", "key_v1", **MOVES)
    assert sent(plan) == [["db_v3"]]
    assert [(hold.secret, hold.reason) for hold in plan.holds] == [("key", Reason.WAITING_FOR_TURN)]


@pytest.mark.parametrize(
    ("was_down", "expected"), [(False, [["db_v3"]]), (True, [["db_v3", "key_v2"]])]
)
def test_all_changes_share_the_update_of_a_service_that_was_down_before(was_down, expected) -> None:
    """Two of its values may be bad, so that each change alone would fail."""
    baseline = (reference("db_v1", "db").write(),)
    record = RollRecord(before=baseline, index=5, at="t", unhealthy=was_down)
    failed = {"vault-bridge.roll.id-api": record.write(), **quarantine(QuarantineCause.SUSPECT)}
    secrets = [*versions("db", GOOD, failed, {}), *versions("key", GOOD, {})]
    service = service_of("api", "db_v2", "key_v1", update=UpdateState.PAUSED)
    world = world_of({PATH: document(3), KEY: document(2)}, secrets, [service], [])
    assert sent(after(BOTH, world, 0)[0]) == expected


def test_lost_file_does_not_wait_for_a_candidate() -> None:
    """A stack deploy removed the file, so tasks fail and the candidate would be blamed."""
    done = RollRecord(before=(), index=5, at="t", done="t").write()
    key = versions("key", {**GOOD, "vault-bridge.roll.id-api": done})
    db = versions("db", GOOD, rolled("db_v1"))
    assert sent(plan_for(db, key, "db_v2", **MOVES)) == [["key_v1"]]


def test_expiring_or_leaked_credential_does_not_wait_for_a_candidate() -> None:
    """The service would be locked out."""
    key = wanted("key", "api", path=KEY)
    desired = desired_of(secrets=[leased("api"), key], rollout=serial_rollout(bake=2.0))
    secrets = [generation_secret(1), generation_secret(2, good=False)]
    secrets += versions("key", GOOD, rolled("key_v1"))
    service = service_of("api", "db_v1", "key_v2", **MOVES)
    lives = {ROLE: ROLE_TTLS, KEY: document(2)}
    calm = plan_of(desired, leased_world(secrets, [service], lives=lives))
    assert sent(calm) == []
    views = {"db_v1": seen(life(left=100.0, age=5900.0))}
    forced = plan_of(desired, leased_world(secrets, [service], views, lives=lives))
    assert sent(forced) == [["db_v2"]]
    assert {notice.reason for notice in forced.notices} == {Reason.FORCED_BY_EXPIRY}
    # `rotate --now`: it has leaked
    secrets[0] = generation_secret(1, labels={REVOKE_AT_ONCE: REVOKE_WITHOUT_GRACE})
    leaked = plan_of(desired, leased_world(secrets, [service], lives=lives))
    assert sent(leaked) == [["db_v2"]]


# --- verdicts -------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("stays", "mark", "by"),
    [
        (rolled("db_v1"), {}, QuarantineCause.SUSPECT),  # under way when the other came
        # its credential may have expired
        ({**GOOD, **rolled(back=True)}, {}, QuarantineCause.SUSPECT),
        # the service had no rollback target
        (quarantine(QuarantineCause.FAILURE), {}, QuarantineCause.SUSPECT),
        ({**GOOD, **rolled("db_v1")}, {}, QuarantineCause.FAILURE),
        (GOOD, {}, QuarantineCause.FAILURE),
        # I11: once alone
        (rolled("db_v1"), quarantine(QuarantineCause.SUSPECT, tried=True), QuarantineCause.FAILURE),
    ],
)
def test_version_that_swarm_rolled_back_is_a_suspect_if_another_is_unproven(
    stays: dict[str, str], mark: dict[str, str], by: QuarantineCause
) -> None:
    """The rollback restores the spec before the latest update, and that spec may be the cause."""
    db, key = versions("db", GOOD, stays), versions("key", GOOD, {**rolled("key_v1"), **mark})
    plan = plan_for(db, key, "db_v2", "key_v1", update=UpdateState.ROLLBACK_COMPLETED)
    (note,) = (note for note in actions_of(plan, Annotate) if note.docker_name == "key_v2")
    assert Quarantine.read(note.put["vault-bridge.aside.id-api"]).by == by


# --- when an operator's rollback target fails -----------------------------------------------------


def test_failure_on_an_operator_s_rollback_target_is_reported() -> None:
    """The steps name the commands that help. The version is good, so it is not quarantined."""
    db = versions(
        "db", {**GOOD, **rolled(back=True)}, quarantine(QuarantineCause.OPERATOR, everywhere=True)
    )
    plan = plan_for(db, versions("key", GOOD), "db_v1", "key_v1", **DIED)
    condition = plan.conditions[0]
    assert (condition.state, condition.reason) == (State.DEGRADED, Reason.SERVICE_UNHEALTHY)
    assert "Swarm stopped the update" in condition.message
    assert "have db_v2 again: `vault-bridge resume db`" in shown(plan)
    assert plan.finished


def test_failure_on_an_operator_s_rollback_target_restores_the_former_version() -> None:
    """An older version is not chosen, since nobody knows whether it still works."""
    key, rollback_target = versions("key", GOOD), {**GOOD, **rolled(back=True)}
    before = {**GOOD, **rolled(done="t"), **quarantine(QuarantineCause.OPERATOR, everywhere=True)}
    plan = plan_for(versions("db", GOOD, rollback_target, before), key, "db_v2", "key_v1", **DIED)
    (mark,) = actions_of(plan, Annotate)
    assert (mark.docker_name, mark.reason) == ("db_v2", Reason.SERVICE_UNHEALTHY)

    failed = {**rollback_target, **mark.put}
    plan = plan_for(versions("db", GOOD, failed, before), key, "db_v2", "key_v1", **DIED)
    assert sent(plan) == [["db_v3"]]
    assert actions_of(plan, RollService)[0].reason == Reason.GOING_BACK

    plan = plan_for(versions("db", GOOD, failed, before), key, "db_v3", "key_v1")
    assert sent(plan) == []
    condition = plan.conditions[0]
    assert (condition.state, condition.reason) == (State.DEGRADED, Reason.ROLL_FAILED)
    assert "it has db_v3 again" in condition.message
    assert "undo the rollback: `vault-bridge resume db`" in shown(plan)

    fails_too = {**before, **quarantine(QuarantineCause.SERVICE)}
    plan = plan_for(versions("db", GOOD, failed, fails_too), key, "db_v3", "key_v1")
    assert sent(plan) == [["db_v1"]]


def test_failure_on_a_good_version_is_cleared_once_the_service_recovers() -> None:
    """One dead task does not count once all tasks have baked since."""
    db = versions(
        "db", {**GOOD, **rolled(back=True)}, quarantine(QuarantineCause.OPERATOR, everywhere=True)
    )
    service = service_of("api", "db_v1", "key_v1")
    paths = {PATH: document(2), KEY: document(1)}
    world = world_of(paths, [*db, *versions("key", GOOD)], [service])
    dead = [replace(task, state="failed", error="exit 3") for task in world.swarm.tasks]
    _, memory = after(BOTH, world, 1)
    unhealthy = replace(world, swarm=replace(world.swarm, tasks=tuple(dead)))
    plan, memory = after(BOTH, unhealthy, 2, memory=memory)
    assert plan.conditions[0].reason == Reason.SERVICE_UNHEALTHY
    plan, _ = after(BOTH, world, 3, 4, 6, memory=memory)
    assert [note.reason for note in actions_of(plan, Annotate)] == [Reason.CONVERGED]
    assert plan.conditions[0].reason == Reason.SET_ASIDE


def test_service_stays_on_a_quarantined_version_that_swarm_returned_it_to() -> None:
    """The service works there, and is not sent again and again to the version that it failed on."""
    db = versions(
        "db",
        {**GOOD, **quarantine(QuarantineCause.SERVICE)},
        quarantine(QuarantineCause.OPERATOR, everywhere=True),
    )
    plan = plan_for(
        db, versions("key", GOOD), "db_v2", "key_v1", update=UpdateState.ROLLBACK_COMPLETED
    )
    assert sent(plan) == []
    (hold,) = plan.holds
    assert hold.reason == Reason.NO_WAY_BACK
    assert "api failed on db_v1 (it died)" in hold.message
    assert "have db_v2 again: `vault-bridge resume db`" in shown(plan)


def test_suspect_is_tried_if_there_is_no_rollback_target() -> None:
    """The suspect may be the cure."""
    db = versions("db", quarantine(QuarantineCause.FAILURE), quarantine(QuarantineCause.SUSPECT))
    assert sent(plan_for(db, versions("key", GOOD), "db_v1", "key_v1")) == [["db_v2"]]


def test_service_does_not_alternate_between_versions_that_it_left() -> None:
    """The service was unhealthy on both, through its own fault or that of another secret."""
    left = {**GOOD, **quarantine(QuarantineCause.SERVICE)}
    for held in ("db_v1", "db_v2"):
        db = versions("db", left, left, quarantine(QuarantineCause.FAILURE))
        plan = plan_for(db, versions("key", GOOD), held, "key_v1")
        assert sent(plan) == []
        assert [hold.reason for hold in plan.holds] == [Reason.NO_WAY_BACK]


def test_quarantine_is_lifted_if_a_service_without_a_rollback_target_recovers() -> None:
    mark = quarantine(QuarantineCause.SERVICE)
    db = versions("db", {**GOOD, **mark, **rolled(back=True)}, quarantine(QuarantineCause.FAILURE))
    key = versions("key", GOOD, rolled("key_v1"))
    assert not actions_of(plan_for(db, key, "db_v1", "key_v2", at=1), Annotate)
    notes = {
        n.docker_name: n for n in actions_of(plan_for(db, key, "db_v1", "key_v2", at=3), Annotate)
    }
    assert {note.reason for note in notes.values()} == {Reason.CONVERGED}
    assert (notes["db_v1"].drop, notes["key_v2"].drop) == (frozenset(mark), frozenset())


@pytest.mark.parametrize("paused", [True, False])
def test_version_is_judged_while_another_secret_cannot_be_rolled_back(paused: bool) -> None:
    """The other secret's rollback is paused, or has no target."""
    first = GOOD if paused else {**GOOD, **quarantine(QuarantineCause.FAILURE)}
    db = versions(
        "db", first, {**quarantine(QuarantineCause.OPERATOR, everywhere=True), **rolled("db_v1")}
    )
    key = versions("key", GOOD, rolled("key_v1"))
    world = world_of(
        {PATH: document(2), KEY: document(2)},
        [*db, *key],
        [service_of("api", "db_v2", "key_v2", **DIED)],
        pauses={"db": Pause("t", "")} if paused else {},
    )
    plan = plan_of(BOTH, world)
    (note,) = actions_of(plan, Annotate)
    assert (note.docker_name, note.reason) == ("key_v2", Reason.ROLL_FAILED)
    assert plan.conditions[1].state == State.DEGRADED


@pytest.mark.parametrize("works", [False, True])
def test_version_in_the_previous_spec_keeps_its_record_until_the_newer_one_works(
    works: bool,
) -> None:
    """Without the record, nobody would judge the service after Swarm rolls it back."""
    done = RollRecord(before=(), index=9, at="t", done="t").write()
    newer = {**GOOD, "vault-bridge.roll.id-api": done} if works else rolled("db_v1")
    db = versions("db", GOOD, rolled("db_v1"), newer)
    previous = frozenset({"id-db_v2", "id-key_v1"})
    plan = plan_for(db, versions("key", GOOD), "db_v3", "key_v1", previous=previous)
    dropped = [label for note in actions_of(plan, Annotate) for label in note.drop]
    assert dropped == (["vault-bridge.roll.id-api"] if works else [])


RETRIED = {"vault-bridge.failed": "t"}


def test_rollback_skips_versions_that_failed_before() -> None:
    """``retry`` lifts all their quarantines, and only the newest is tried again."""
    key = versions("key", GOOD)
    db = versions("db", GOOD, RETRIED, RETRIED)
    assert sent(plan_for(db, key, "db_v1", "key_v1")) == [["db_v3"]]
    again = {**RETRIED, **quarantine(QuarantineCause.FAILURE), **rolled("db_v1")}
    db = versions("db", GOOD, RETRIED, again)
    assert sent(plan_for(db, key, "db_v3", "key_v1")) == [["db_v1"]]


def test_an_operator_may_choose_a_version_that_failed() -> None:
    db = versions(
        "db", GOOD, RETRIED, {**GOOD, **quarantine(QuarantineCause.OPERATOR, everywhere=True)}
    )
    assert sent(plan_for(db, versions("key", GOOD), "db_v3", "key_v1")) == [["db_v2"]]


def test_rollback_waits_only_for_a_new_version_of_its_own_secret() -> None:
    """Creating another secret's version may take long; its own secret's may be the cure."""
    db, key = (
        versions("db", GOOD, {**quarantine(QuarantineCause.FAILURE), **rolled("db_v1")}),
        versions("key", GOOD),
    )
    for paths, goes in (((2, 2), [["db_v1"]]), ((3, 1), [])):
        documents = dict(zip((PATH, KEY), map(document, paths), strict=True))
        world = world_of(documents, [*db, *key], [service_of("api", "db_v2", "key_v1", **DIED)])
        plan = plan_of(BOTH, world)
        assert len(actions_of(plan, CreateSecret)) == 1
        assert sent(plan) == goes


# --- quick writes of one secret -------------------------------------------------------------------


def sent_beside_a_working_task(db, spec, state, seconds=0, **service):
    """Return the updates while one task works on db_v1, and another is new on ``spec``."""
    service = service_of(
        "api", spec, "key_v1", desired_tasks=2, monitor=5.0, written=NOW, **service
    )
    old = task_of(service, "db_v1", "key_v1")
    new = task_of(service, spec, "key_v1", number=2, state=state, slot=2, created=NOW, state_at=NOW)
    if state == "failed":
        new = replace(new, error="task: non-zero exit (3)", exit_code=3)
    paths = {PATH: document(3), KEY: document(1)}
    world = world_of(paths, [*db, *versions("key", GOOD)], [service], [old, new])
    return sent(after(BOTH, world, *range(seconds + 1))[0])


@pytest.mark.parametrize(
    ("state", "seconds", "expected"),
    [
        ("starting", 9, []),
        ("starting", 31, [["db_v1"]]),
        ("running", 1, []),
        ("running", 9, [["db_v3"]]),
    ],
)
def test_a_working_service_leaves_only_a_spec_whose_task_has_run(state, seconds, expected):
    db = versions("db", GOOD, rolled("db_v1"), {})
    updates = sent_beside_a_working_task(db, "db_v2", state, seconds, update=UpdateState.UPDATING)
    assert updates == expected


def test_a_working_service_is_rolled_back_before_it_gets_the_next_version():
    db = versions("db", GOOD, {**rolled("db_v1"), **quarantine(QuarantineCause.FAILURE)}, {})
    assert sent_beside_a_working_task(db, "db_v2", "failed", **DIED) == [["db_v1"]]


@pytest.mark.parametrize(
    ("state", "seconds", "expected"),
    [
        ("starting", 5, []),
        ("running", 4, []),
        ("running", 5, [["db_v3"]]),
        ("failed", 0, [["db_v3"]]),
    ],
)
def test_the_next_version_waits_until_the_rollback_has_a_result(state, seconds, expected):
    db = versions("db", {**GOOD, **rolled(back=True)}, quarantine(QuarantineCause.FAILURE), {})
    updates = sent_beside_a_working_task(db, "db_v1", state, seconds, update=UpdateState.UPDATING)
    assert updates == expected


# --- a service that is down -----------------------------------------------------------------------


def plan_while_down(db, key, pauses):
    service = service_of("api", "db_v2", "key_v1", desired_tasks=1, **DIED)
    crash = {"state": "failed", "desired_state": "shutdown", "error": "exit 3", "exit_code": 3}
    task = task_of(service, "db_v2", "key_v1", **crash, state_at=NOW)
    paths = {PATH: document(len(db)), KEY: document(len(key))}
    return plan_of(BOTH, world_of(paths, [*db, *key], [service], [task], pauses=pauses))


@pytest.mark.parametrize(("newer", "expected"), [([], "db_v1"), ([{}], "db_v3")])
def test_a_service_that_is_down_gets_the_new_versions_of_its_other_secrets(newer, expected):
    db = versions("db", GOOD, {**rolled("db_v1"), **quarantine(QuarantineCause.SUSPECT)}, *newer)
    assert sent(plan_while_down(db, versions("key", GOOD, {}), {})) == [[expected, "key_v2"]]


@pytest.mark.parametrize(
    ("newer", "pauses", "by"),
    [
        ([{}], {}, QuarantineCause.SUSPECT),
        ([{}], {"key": Pause("t", "")}, QuarantineCause.FAILURE),
        ([], {}, QuarantineCause.FAILURE),
    ],
)
def test_a_version_whose_rollback_brings_another_one_is_only_a_suspect(newer, pauses, by):
    db, key = versions("db", GOOD, rolled("db_v1")), versions("key", GOOD, *newer)
    notes = actions_of(plan_while_down(db, key, pauses), Annotate)
    (note,) = (note for note in notes if note.reason == Reason.ROLL_FAILED)
    assert Quarantine.read(note.put["vault-bridge.aside.id-api"]).by == by
