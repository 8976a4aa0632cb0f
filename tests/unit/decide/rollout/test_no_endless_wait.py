"""Phases, and the rules that keep a service from waiting for something that cannot happen."""

from dataclasses import replace

import pytest

from bridge.decide.context import Context
from bridge.decide.rollout.step import plan_rollouts
from bridge.decide.versions.target import find_target
from bridge.errors import Exit
from bridge.model.cycle.actions import Annotate, WakeUpdater
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.rollout import Phase
from bridge.model.reasons import Reason, State
from bridge.model.stored.leased import Gone
from bridge.model.stored.marks import (
    BlockedRollout,
    Quarantine,
    QuarantineCause,
    RetriesWithoutVerdict,
    RollRecord,
)
from bridge.model.swarm.service import UpdateState
from bridge.model.text.times import timestamp
from bridge.model.versions.documents import Unknown
from bridge.report.next_step import next_step
from bridge.report.status.exits import exit_code
from tests.support.builders import (
    NOW,
    PATH,
    ROLE,
    ROLE_TTLS,
    actions_of,
    desired_of,
    document,
    generation_secret,
    leased,
    leased_world,
    life,
    plan_of,
    seen,
    service_of,
    task_of,
    wanted,
    world_of,
)
from tests.unit.decide.rollout.candidate_scenes import (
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

BLOCKED = {
    "vault-bridge.blocked.id-api": BlockedRollout(
        reason=Reason.IMAGE_MISSING, why="no image", at=timestamp(NOW), is_rollback=True
    ).write()
}
DEFERRED = {
    "vault-bridge.roll.id-api": RollRecord(
        before=(), index=1, at="t", done="t", untried=True
    ).write()
}
FAILED = quarantine(QuarantineCause.FAILURE) | rolled("db_v1")
CONFIRMED = Memory(vanished={"id-db_v1": NOW - 5})


def without_tasks(world):
    tasks = tuple(task for task in world.swarm.tasks if task.service_id != "id-api")
    return replace(world, swarm=replace(world.swarm, tasks=tasks))


@pytest.mark.parametrize(
    ("phase", "first", "second", "on", "service", "in_flight"),
    [
        (Phase.IDLE, GOOD, GOOD, "db_v2", {}, False),
        (Phase.UNKNOWN, GOOD, rolled("db_v1"), "db_v2", {"is_inconsistent": True}, True),
        (Phase.BUSY, GOOD, {}, "db_v1", MOVES, False),
        (Phase.PROGRESSING, GOOD, rolled("db_v1"), "db_v2", MOVES, True),
        (Phase.PROGRESSING, GOOD, DEFERRED, "db_v2", {}, True),
        (Phase.BAKING, GOOD, rolled("db_v1"), "db_v2", {}, True),
        (Phase.BAKING, GOOD, {}, "db_v2", {}, False),
        (Phase.DEFERRED, GOOD, DEFERRED, "db_v2", {"desired_tasks": 0}, False),
        (Phase.BLOCKED, GOOD, BLOCKED, "db_v1", {}, False),
        (Phase.FAILED, GOOD, rolled("db_v1"), "db_v2", DIED, False),
        (
            Phase.FAILED,
            quarantine(QuarantineCause.FAILURE),
            quarantine(QuarantineCause.FAILURE),
            "db_v2",
            {},
            False,
        ),
        (Phase.ROLLING_BACK, GOOD, FAILED, "db_v2", DIED, False),
        (Phase.ROLLING_BACK, GOOD | rolled(back=True), FAILED, "db_v1", MOVES, True),
        (
            Phase.ROLLING_BACK,
            GOOD,
            FAILED,
            "db_v1",
            {"update": UpdateState.ROLLBACK_STARTED},
            False,
        ),
    ],
)
def test_the_plan_carries_the_phase(phase, first, second, on, service, in_flight):
    plan = plan_for(versions("db", first, second), versions("key", GOOD), on, "key_v1", **service)
    assert (plan.rollouts["api"].phase, plan.rollouts["api"].in_flight) == (phase, in_flight)


@pytest.mark.parametrize(
    ("by", "code"),
    [(QuarantineCause.FAILURE, Exit.ROLL_FAILED), (QuarantineCause.OPERATOR, Exit.HELD)],
)
def test_an_inconsistent_read_does_not_hide_a_quarantine(by, code):
    secrets, api = (
        versions("db", GOOD, quarantine(by)),
        service_of("api", "db_v1", is_inconsistent=True),
    )
    plan = plan_of(desired_of("api"), world_of(document(2), secrets, [api]))
    assert (exit_code(plan), sent(plan)) == (code, [])
    assert plan.conditions[0].state != State.HELD  # that would announce a recovery from a failure


@pytest.mark.parametrize("torn", [False, True])
@pytest.mark.parametrize(
    ("by", "code"),
    [
        (QuarantineCause.FAILURE, Exit.ROLL_FAILED),
        (QuarantineCause.SUSPECT, Exit.ROLL_FAILED),
        (QuarantineCause.SERVICE, Exit.HELD),
    ],
)
def test_a_failure_counts_before_its_rollback_is_sent(by, code, torn):
    secrets = versions("db", GOOD, quarantine(by) | rolled("db_v1"))
    world = world_of(document(2), secrets, [service_of("api", "db_v2", is_inconsistent=torn)])
    assert exit_code(plan_of(desired_of("api"), world)) == code


def suspected_by_api(first=GOOD, second=(), on="db_v1", **api):
    services = [service_of("api", on, **api), service_of("web", "db_v1")]
    return world_of(
        document(2),
        versions("db", first, quarantine(QuarantineCause.SUSPECT) | dict(second)),
        services,
    )


def reason_of_web(world, memory=Memory()):
    plan = plan_of(desired_of("api", "web"), world, memory)
    return plan.conditions[0].services[1].reason


@pytest.mark.parametrize(
    "world",
    [
        without_tasks(suspected_by_api()),
        suspected_by_api(GOOD | rolled(back=True), **DIED),
        suspected_by_api(second=BLOCKED),
        suspected_by_api(runs_once=True),
        suspected_by_api(second=quarantine(QuarantineCause.SUSPECT, tried=True)),
    ],
    ids=["unhealthy", "fails after its rollback", "blocked", "job", "has had its try"],
)
def test_a_suspect_that_its_service_cannot_try_holds_no_other_service(world):
    assert reason_of_web(world) == Reason.NEW_VERSION


def test_a_suspect_holds_others_during_a_rollback_unless_that_is_reverted_again_and_again():
    assert (
        reason_of_web(without_tasks(suspected_by_api(GOOD | rolled(back=True), **MOVES)))
        == Reason.TRIED_ALONE
    )
    due = without_tasks(suspected_by_api(second=rolled("db_v1"), on="db_v2", **DIED))
    assert reason_of_web(due) == Reason.TRIED_ALONE
    repeated = Memory(rolls={("id-api", "id-db_v1"): (NOW - 20, NOW - 10, NOW - 5)})
    assert reason_of_web(due, repeated) == Reason.NEW_VERSION


def rollback_to(lease, memory=Memory(), **first):
    secrets = [generation_secret(1, **first), generation_secret(2, good=False, labels=FAILED)]
    world = leased_world(secrets, [service_of("api", "db_v2", **DIED)], {"db_v1": seen(lease)})
    return plan_of(desired_of(secrets=[leased("api")]), world, memory)


def reason_of_api(plan):
    (hold,) = (hold for hold in plan.holds if hold.service == "api")
    return hold.reason


def test_no_rollback_goes_to_a_lease_that_was_just_not_found():
    doubted = rollback_to(Gone())
    assert (sent(doubted), reason_of_api(doubted)) == ([], Reason.LOOKING_AGAIN)
    assert "db" in doubted.doubtful
    assert reason_of_api(rollback_to(Gone(), CONFIRMED)) == Reason.NO_WAY_BACK


def test_a_rollback_does_not_wait_for_a_vault_that_is_down():
    assert sent(rollback_to(Unknown(Reason.VAULT_UNREACHABLE, "down"))) == [["db_v1"]]


def test_revoked_credential_is_never_a_rollback_target():
    plan = rollback_to(Gone(), CONFIRMED, labels=quarantine(QuarantineCause.SERVICE))
    assert (sent(plan), reason_of_api(plan)) == ([], Reason.NO_WAY_BACK)


@pytest.mark.parametrize("other", [quarantine(QuarantineCause.SUSPECT), {}])
def test_a_suspect_that_replaces_an_expiring_credential_waits_for_nothing(other):
    secrets = [
        generation_secret(1),
        generation_secret(2, good=False, labels=quarantine(QuarantineCause.SUSPECT)),
    ]
    secrets += versions("key", GOOD, other)
    api, lives = service_of("api", "db_v1", "key_v1"), {ROLE: ROLE_TTLS, KEY: document(2)}
    world = leased_world(secrets, [api], {"db_v1": seen(life(left=100.0, age=5900.0))}, lives=lives)
    desired = desired_of(secrets=[wanted("key", "api", path=KEY), leased("api")])
    assert sent(plan_of(desired, without_tasks(world))) == [["db_v2"]]


@pytest.mark.parametrize("expiring", [False, True])
def test_a_passed_hold_gets_a_notice_only_for_an_expiring_credential(expiring):
    desired = replace(desired_of("api"), max_services=0)
    world = world_of(document(2), versions("db", GOOD, {}), [service_of("api", "db_v1")])
    target = find_target(desired.secrets[0], desired.instance, world, Memory(), NOW)
    target = replace(target, urgent={"id-db_v1": "db_v1 expires"} if expiring else {})
    context = Context(desired, world, Memory(), NOW)
    (rollout,) = plan_rollouts([target], frozenset(), context).users["db"]
    assert bool(rollout.update) == expiring
    notices = [(notice.secret, notice.service, notice.reason) for notice in rollout.notices]
    assert notices == ([("db", "api", Reason.FORCED_BY_EXPIRY)] if expiring else [])


@pytest.mark.parametrize(
    ("exited", "written"),
    [(50, -5), (0.5, -5), (50, 40)],
    ids=["outlasted its bake", "finished in its rollout", "was run again since"],
)
def test_exit_code_0_is_not_healthy_without_a_kind(exited, written):
    baked = NOW - 100
    api = service_of("api", "db_v1", completed=True, written=baked + written)
    task = task_of(
        api, "db_v1", state="complete", desired_state="shutdown", state_at=baked + exited
    )
    db = versions("db", GOOD | rolled(done=timestamp(baked)), {})
    (condition,) = plan_of(
        desired_of("api"), world_of(document(1), db[:1], [api], [task])
    ).conditions
    assert condition.state == State.DEGRADED
    assert "`kind: job`" in next_step(condition)
    assert "`kind: server`" in next_step(condition)
    assert next_step(condition).index("service logs") < next_step(condition).index("`kind: ")
    rotated = plan_of(desired_of("api"), world_of(document(2), db, [api], [task]))
    assert (sent(rotated), reason_of_api(rotated)) == ([], Reason.WOULD_RERUN)


@pytest.mark.parametrize("job", [False, True])
def test_the_paused_update_of_a_job_is_not_woken(job):
    api = service_of(
        "api", "db_v2", update=UpdateState.PAUSED, update_message="task t", runs_once=job
    )
    task = task_of(api, "db_v2", id="t", state="orphaned")
    world = world_of(document(2), versions("db", GOOD, rolled("db_v1")), [api], [task])
    assert bool(actions_of(plan_of(desired_of("api"), world), WakeUpdater)) != job


def test_a_rollback_of_this_cycle_counts_among_the_services_under_way():
    web = {"vault-bridge.roll.id-web": RollRecord(before=(), index=1, at="t").write()}
    secrets = versions("db", GOOD, FAILED) + versions("key", web, {})
    services = [service_of("api", "db_v2", **DIED), service_of("web", "key_v1", **MOVES)]
    world = world_of({PATH: document(2), KEY: document(2)}, secrets, services)
    desired = desired_of(secrets=[wanted("db", "api"), wanted("key", "web", path=KEY)])
    (hold,) = plan_of(desired, without_tasks(world)).holds
    assert hold.message.endswith("max_in_flight is 1, and 2 services are under way")


@pytest.mark.parametrize(
    ("keys", "by"), [((GOOD,), QuarantineCause.SERVICE), ((GOOD, {}), QuarantineCause.SUSPECT)]
)
def test_a_version_gets_another_try_if_the_cure_of_an_unhealthy_service_may_be_waiting(keys, by):
    record = RollRecord(before=(), index=1, at="t", unhealthy=True)
    db = versions("db", GOOD, {"vault-bridge.roll.id-api": record.write()})
    (note,) = actions_of(plan_for(db, versions("key", *keys), "db_v2", "key_v1", **DIED), Annotate)
    assert Quarantine.read(note.put["vault-bridge.aside.id-api"]).by == by


def test_the_replacement_of_a_dead_credential_joins_the_open_rollout():
    secrets = [generation_secret(1), generation_secret(2, good=False)]
    secrets += versions("key", GOOD, rolled("key_v1"))
    api, lives = service_of("api", "db_v1", "key_v2", **DIED), {ROLE: ROLE_TTLS, KEY: document(2)}
    world = leased_world(secrets, [api], {"db_v1": seen(Gone())}, lives=lives)
    desired = desired_of(secrets=[wanted("key", "api", path=KEY), leased("api")])
    plan = plan_of(desired, without_tasks(world), CONFIRMED)
    assert sent(plan) == [["db_v2"]]
    assert not any(note.drop for note in actions_of(plan, Annotate) if note.secret == "key")


def test_the_replacements_of_two_dead_credentials_wait_for_the_longer_damping():
    names = ("db", "key")
    secrets = [generation_secret(number, name=name) for name in names for number in (1, 2)]
    dead = {f"{name}_v1": seen(Gone()) for name in names}
    world = leased_world(secrets, [service_of("api", *dead)], dead)
    desired = desired_of(secrets=[leased("api", name=name) for name in names])
    memory = Memory(
        vanished={f"id-{name}": NOW - 5 for name in dead},
        rolls={
            ("id-api", "id-db_v2"): (NOW - 30, NOW - 20),
            ("id-api", "id-key_v2"): (NOW - 30, NOW - 5),
        },
    )
    plan = plan_of(desired, world, memory)
    assert (sent(plan), [hold.until for hold in plan.holds]) == ([], [NOW + 5] * 2)
    assert sent(plan_of(desired, world, memory, NOW + 5)) == [["db_v2", "key_v2"]]


@pytest.mark.parametrize(
    ("is_late", "reason"), [(True, Reason.TRIED_ALONE), (False, Reason.NEW_VERSION)]
)
def test_a_verdict_that_was_withdrawn_late_still_protects_healthy_services(is_late, reason):
    tries = RetriesWithoutVerdict(
        template_hash="before a release", at=timestamp(NOW - 5), is_late=is_late
    )
    world = suspected_by_api(second=quarantine(QuarantineCause.SERVICE, tries=tries))
    assert reason_of_web(without_tasks(world)) == reason


@pytest.mark.parametrize(
    ("former", "in_flight"), [(GOOD, False), (quarantine(QuarantineCause.FAILURE), True)]
)
def test_an_update_without_a_record_takes_a_place_only_if_it_leaves_a_failure(former, in_flight):
    api = service_of("api", "db_v1", previous=frozenset({"id-db_v2"}), **MOVES)
    plan = plan_of(desired_of("api"), world_of(document(2), versions("db", GOOD, former), [api]))
    assert plan.rollouts["api"].in_flight == in_flight
