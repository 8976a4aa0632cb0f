"""Credentials that no longer work although Vault has them, and those that Vault cannot shorten."""

from dataclasses import replace

import pytest

from bridge.decide.context import Context
from bridge.decide.credentials.generations import generations_by_name
from bridge.decide.credentials.stage import GenerationStage
from bridge.decide.next_cycle.remember import next_memory
from bridge.decide.status.answer import outcomes_of
from bridge.model.cycle.actions import Annotate, MintGeneration, RollService, TendGeneration
from bridge.model.cycle.memory import Memory, Outcome, Result
from bridge.model.reasons import Reason, State
from bridge.model.stored.marks import QuarantineCause, RollRecord
from bridge.model.swarm.service import UpdateState
from bridge.model.text.times import timestamp
from bridge.model.versions.documents import Unknown
from bridge.model.versions.labels import CRASHES, DEAD, RETIRING, REVOKE_AT_ONCE, ROLL, TRIES
from bridge.sources.database.source import DatabaseRole
from tests.support.builders import (
    NOW,
    actions_of,
    desired_of,
    generation_secret,
    lease_steps,
    leased,
    leased_world,
    life,
    plan_of,
    seen,
    service_of,
    task_of,
)
from tests.support.rollout_rules import serial_rollout
from tests.unit.decide.credentials.stage_scenes import issued_by, plan_for, quarantine_label, rotate

DESIRED = desired_of(
    secrets=[leased("api", grace=30.0)], rollout=serial_rollout(bake=2.0, timeout=600.0)
)
IS_DEAD = {DEAD: "its user is gone"}
ON_ONE = [service_of("api", "db_v1", update_started=NOW - 5000)]
RENEWAL_DUE = {"db_v1": seen(life(350.0, 250.0))}


def after_failure(world, reason, later=0.5):
    """Plan again after the only step of the first plan has failed."""
    (step,) = actions_of(plan_of(DESIRED, world), TendGeneration)
    failure = Outcome(step, Result.FAILED, "because", reason=reason)
    memory = next_memory(DESIRED, Memory(), world, [failure], NOW)
    return plan_of(DESIRED, world, memory, NOW + later)


def marked(plan, label):
    return [note.docker_name for note in actions_of(plan, Annotate) if label in note.put]


# --- evidence ------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("reason", "dead"),
    [
        (Reason.LEASE_VANISHED, True),
        (Reason.DATABASE_UNREACHABLE, False),
        (Reason.VAULT_REFUSED, False),
    ],
)
def test_only_a_renewal_that_misses_the_user_proves_a_credential_dead(reason, dead) -> None:
    plan = after_failure(leased_world([generation_secret(1)], ON_ONE, RENEWAL_DUE), reason)
    assert (issued_by(plan) == (2, Reason.LEASE_VANISHED)) == dead
    assert marked(plan, DEAD) == (["db_v1"] if dead else [])


def test_refused_login_is_marked_and_replaced() -> None:
    world = leased_world([generation_secret(1)], ON_ONE)
    plan = plan_of(DESIRED, replace(world, refused_logins={"id-db_v1": "it is locked"}))
    assert issued_by(plan) == (2, Reason.LEASE_VANISHED)
    assert marked(plan, DEAD) == ["db_v1"]


@pytest.mark.parametrize("fate", [life(), Unknown(Reason.VAULT_UNREACHABLE, "no answer")])
def test_mark_counts_after_a_restart_whatever_vault_answers(fate) -> None:
    plan = plan_for([generation_secret(1, labels=IS_DEAD)], "db_v1", {"db_v1": seen(fate)})
    assert plan.conditions[0].state != State.SYNCED
    assert not any(o.has_reached_all_tasks for o in outcomes_of(plan.conditions[0]))
    assert not lease_steps(plan)


def test_dead_credential_is_no_rollback_target() -> None:
    failed = generation_secret(2, good=False, labels=quarantine_label(QuarantineCause.FAILURE))
    assert actions_of(plan_for([generation_secret(1), failed], "db_v2"), RollService)
    dead = generation_secret(1, labels=IS_DEAD)
    assert not actions_of(plan_for([dead, failed], "db_v2"), RollService)


def test_dead_credential_is_renewed_while_in_use_and_then_revoked_without_grace() -> None:
    dead = generation_secret(1, labels=IS_DEAD)
    assert lease_steps(plan_for([dead], "db_v1", RENEWAL_DUE)) == {"db_v1": ["RENEW_LEASE"]}
    assert lease_steps(plan_for([dead, generation_secret(2)], "db_v2")) == {
        "db_v1": ["RETIRE", "REVOKE"]
    }


# --- crashes -------------------------------------------------------------------------------------


def crashing(secrets, *, ran=5.0, failures=2, **changes):
    """Plan for a service whose tasks have failed on ``db_v1``, the first after ``ran`` seconds."""
    service = replace(ON_ONE[0], **changes)
    tasks = [task_of(service, "db_v1", number=9, slot=1)]
    for number in range(failures):
        ended = NOW - 20 + 10 * number
        failure = {"state": "failed", "desired_state": "shutdown", "state_at": ended}
        created = ended - (5.0 if number else ran)
        tasks.append(task_of(service, "db_v1", number=number, slot=1, created=created, **failure))
    return plan_of(DESIRED, leased_world(secrets, [service], tasks=tasks))


def crash_count(plan):
    return [issue.labels.get(CRASHES) for issue in actions_of(plan, MintGeneration)]


def test_crashes_on_a_good_lease_get_a_new_generation_and_prove_nothing() -> None:
    plan = crashing([generation_secret(1)])
    assert crash_count(plan) == ["1"]
    assert not marked(plan, DEAD)
    assert not plan.conditions[0].has_lost_credential


def test_a_single_crash_or_a_failing_deploy_gets_no_generation() -> None:
    assert not issued_by(crashing([generation_secret(1)], failures=1))
    assert not issued_by(crashing([generation_secret(1)], update=UpdateState.PAUSED))


@pytest.mark.parametrize(
    ("good", "frame", "issued"), [(True, "", True), (False, "", False), (True, "former", False)]
)
def test_a_paused_update_to_a_proven_version_does_not_explain_crashes(good, frame, issued) -> None:
    record = RollRecord(
        before=(),
        index=10,
        at="t",
        is_rollback=True,
        template_hash=frame or ON_ONE[0].template_hash,
    )
    other = generation_secret(1, name="other", good=good, labels={ROLL + "id-api": record.write()})
    plan = crashing([generation_secret(1), other], update=UpdateState.PAUSED)
    assert bool(issued_by(plan)) == issued


def test_crashes_that_return_get_three_generations_until_a_task_has_run_for_long() -> None:
    assert crash_count(crashing([generation_secret(1, labels={CRASHES: "2"})])) == ["3"]
    third = generation_secret(1, labels={CRASHES: "3"})
    assert crash_count(crashing([third])) == []
    assert crash_count(crashing([third], ran=900.0)) == ["1"]


def did_not_help(ago, tries=1):
    labels = {
        CRASHES: "1",
        TRIES: str(tries),
        **quarantine_label(QuarantineCause.SERVICE, "id-api", ago=ago),
    }
    return [generation_secret(1, age=9000.0), generation_secret(2, good=False, labels=labels)]


@pytest.mark.parametrize(("tries", "pause"), [(1, 1200.0), (2, 2400.0), (4, 9600.0)])
def test_generation_that_does_not_cure_the_crashes_is_retried_ever_more_rarely(tries, pause):
    """I17: the credential in use may be dead, so the tries never end."""
    assert not issued_by(crashing(did_not_help(pause - 5, tries)))
    assert crash_count(crashing(did_not_help(pause, tries))) == ["1"]


def test_generation_that_does_not_cure_the_crashes_is_retried_as_usual_once_they_stop() -> None:
    assert not issued_by(crashing(did_not_help(700.0)))
    assert crash_count(crashing(did_not_help(700.0), failures=0)) == ["1"]


# --- credentials that nothing uses ---------------------------------------------------------------


@pytest.mark.parametrize("reason", [Reason.VAULT_REFUSED, Reason.VAULT_UNREACHABLE])
def test_lease_that_vault_does_not_shorten_is_revoked_after_its_grace(reason) -> None:
    secrets = [generation_secret(1, labels={RETIRING: timestamp(NOW)}), generation_secret(2)]
    world = leased_world(secrets, [service_of("api", "db_v2")])
    waiting = after_failure(world, reason, later=29.0)
    assert "REVOKE" not in lease_steps(waiting).get("db_v1", [])
    assert waiting.wake_at == NOW + 30.0
    assert lease_steps(after_failure(world, reason, later=30.0)) == {"db_v1": ["REVOKE"]}


def test_rotate_now_marks_the_credential_of_a_former_role() -> None:
    former = generation_secret(1, role=DatabaseRole("", "database", "former"))
    for secrets in ([former], [former, generation_secret(2)]):
        plan = plan_for(secrets, "db_v1", **rotate(len(secrets), at_once=True))
        assert "db_v1" in marked(plan, REVOKE_AT_ONCE)


def test_rotate_now_ends_an_unused_credential_although_its_successor_is_not_good() -> None:
    def steps(labels, on):
        secrets = [generation_secret(1, labels=labels), generation_secret(2, good=False)]
        return lease_steps(plan_for(secrets, on))

    assert steps({}, "") == {}
    assert steps({REVOKE_AT_ONCE: "now"}, "db_v1") == {}
    assert steps({REVOKE_AT_ONCE: "now"}, "") == {"db_v1": ["RETIRE", "REVOKE"]}


def test_dead_credential_of_a_former_role_is_withheld_too() -> None:
    former = generation_secret(1, role=DatabaseRole("", "database", "former"), labels=IS_DEAD)
    world = leased_world([former, generation_secret(2, good=False)], [service_of("api", "db_v2")])
    generations = generations_by_name(Context(DESIRED, world, Memory(), NOW))["db"]
    alive = [each.stored.id for each in generations if each.stage == GenerationStage.ALIVE]
    assert (len(generations), alive) == (2, ["id-db_v2"])
