"""Issuing a new generation of a leased credential, and choosing the usable ones."""

from dataclasses import replace
from typing import Any

import pytest

from bridge.decide.next_cycle.remember import next_memory
from bridge.model.configuration.window import Window
from bridge.model.cycle.actions import (
    MintGeneration,
    NoteState,
    RollService,
    TendGeneration,
    backoff_key_of,
)
from bridge.model.cycle.memory import Backoff, Memory, Outcome, Result
from bridge.model.cycle.plan import Plan
from bridge.model.reasons import Reason
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.stored.leased import GenerationView, Gone
from bridge.model.stored.marks import QuarantineCause
from bridge.model.stored.requests import OperatorRequest, Pause, RequestCommand
from bridge.model.text.times import timestamp
from bridge.model.versions.documents import KvDocument, KvVersion, RoleDocument, Unknown
from bridge.model.versions.labels import EXPIRED_OR_REVOKED, RETIRING, TRIES, VANISHED
from bridge.sources.kv.source import KvPath
from tests.support.builders import (
    NOW,
    ROLE,
    ROLE_TTLS,
    actions_of,
    custody,
    desired_of,
    generation_secret,
    lease_steps,
    leased,
    leased_world,
    life,
    plan_of,
    seen,
    service_of,
    shown,
)
from tests.support.rollout_rules import serial_rollout
from tests.unit.decide.credentials.stage_scenes import (
    API,
    GONE,
    TIMEOUT,
    issued_by,
    old,
    plan_for,
    quarantine_label,
    rotate,
    vanished_before,
)

GO = KvPath("", "kv", "go")


def held(plan: Plan) -> set[Reason]:
    """Return the reasons of a plan's holds."""
    return {hold.reason for hold in plan.holds}


# --- due by the rules ----------------------------------------------------------------------------


def test_first_generation_is_issued_at_once() -> None:
    assert issued_by(plan_for([])) == (1, Reason.NEW_GENERATION)


def test_nothing_is_issued_while_the_credential_is_valid() -> None:
    assert not issued_by(plan_for([generation_secret(1)], "db_v1"))


@pytest.mark.parametrize(("age", "due"), [(3999.0, False), (4001.0, True)])
def test_generation_is_issued_before_the_maximum_expiry(age: float, due: bool) -> None:
    """``rotate_before`` is a share of the maximum lifetime."""
    plan = plan_for([generation_secret(1, age=age)], "db_v1", {"db_v1": old(age)})
    assert issued_by(plan) == ((2, Reason.ROTATION_DUE) if due else None)


def test_maximum_expiry_of_the_custody_token_counts_too() -> None:
    token = custody(100.0, longest=140.0)
    plan = plan_for([generation_secret(1)], "db_v1", {"db_v1": seen(life(), token)})
    assert issued_by(plan) == (2, Reason.ROTATION_DUE)


def test_short_renewal_reveals_the_maximum_expiry() -> None:
    """The mount may cap what the role gives."""
    capped = seen(life(1000.0, 100.0, renewed=True, granted=200.0), custody(1000.0))
    plan = plan_for([generation_secret(1, age=1000.0)], "db_v1", {"db_v1": capped})
    assert issued_by(plan) == (2, Reason.ROTATION_DUE)


@pytest.mark.parametrize(("age", "due"), [(99.0, False), (100.0, True)])
def test_generation_is_issued_at_rotate_every(age: float, due: bool) -> None:
    secret = leased("api", rotate_every=100.0)
    plan = plan_for([generation_secret(1, age=age)], "db_v1", {"db_v1": old(age)}, secret=secret)
    assert issued_by(plan) == ((2, Reason.ROTATION_DUE) if due else None)


@pytest.mark.parametrize(("written", "due"), [(NOW - 200, False), (NOW - 50, True)])
def test_write_to_rotate_on_requests_a_generation(written: float, due: bool) -> None:
    trigger = KvDocument(timestamp(1.0), 3, {3: KvVersion(timestamp(written))})
    plan = plan_for(
        [generation_secret(1)],
        "db_v1",
        secret=leased("api", rotate_on=GO),
        lives={ROLE: ROLE_TTLS, GO: trigger},
    )
    assert issued_by(plan) == ((2, Reason.ROTATION_DUE) if due else None)


def test_rotate_request_issues_one_generation() -> None:
    secrets = [generation_secret(1)]
    assert issued_by(plan_for(secrets, "db_v1", **rotate())) == (2, Reason.ROTATION_ASKED)
    secrets = [generation_secret(2), generation_secret(1)]
    assert not issued_by(plan_for(secrets, "db_v2", **rotate()))


def test_number_whose_name_is_taken_is_skipped() -> None:
    taken = DockerSecret("x", "DB_v2", NOW)
    assert issued_by(plan_for([generation_secret(1), taken], "db_v1", **rotate())) == (
        3,
        Reason.ROTATION_ASKED,
    )


# --- when it waits -------------------------------------------------------------------------------


@pytest.mark.parametrize("good", [True, False])
def test_nothing_is_issued_while_a_rotation_is_open(good: bool) -> None:
    """Else more than two credentials would be alive at once."""
    secrets = [generation_secret(1), generation_secret(2, good=good)]
    plan = plan_for(secrets, "db_v1", {"db_v2": old(4500.0)}, **rotate(2))
    assert not issued_by(plan)


def test_nothing_is_issued_during_a_pause() -> None:
    more = {"pauses": {"db": Pause("t")}, **rotate()}
    assert not issued_by(plan_for([generation_secret(1)], "db_v1", **more))
    plan = plan_for([generation_secret(1)], "db_v1", {"db_v1": old(5000.0)}, **more)
    assert not issued_by(plan)
    assert Reason.LEASE_ENDING in held(plan)
    plan = plan_for([generation_secret(1)], "db_v1", {"db_v1": GONE}, **more)
    assert not issued_by(plan)


def test_maximum_expiry_overrides_an_open_rotation() -> None:
    """This begins two timeouts before it; a newer generation with time left is used instead."""
    secrets = [generation_secret(1, age=4900.0), generation_secret(2, good=False)]
    views = {"db_v1": old(4900.0), "db_v2": old(4850.0)}
    assert issued_by(plan_for(secrets, "db_v1", views)) == (3, Reason.FORCED_BY_EXPIRY)
    assert not issued_by(plan_for(secrets, "db_v1", views | {"db_v2": old(4700.0)}))


def test_a_short_life_is_half_used_before_it_is_forced() -> None:
    """Otherwise one rollout would follow another."""
    lives = RoleDocument(60.0, 100.0)
    for age, due in ((45.0, None), (51.0, (3, Reason.FORCED_BY_EXPIRY))):
        views = {f"db_v{n}": seen(life(age, 40.0, granted=60.0), custody()) for n in (1, 2)}
        secrets = [generation_secret(1), generation_secret(2, good=False)]
        assert issued_by(plan_for(secrets, "db_v1", views, lives=lives)) == due


def test_nothing_is_issued_while_vault_does_not_answer() -> None:
    """I9, I13."""
    away = Unknown(Reason.VAULT_UNREACHABLE, "no answer")
    plan = plan_for([generation_secret(1)], "db_v1", {"db_v1": seen(away, away)}, **rotate())
    assert not issued_by(plan)
    assert Reason.VAULT_UNREACHABLE in held(plan)


# --- vanished leases -----------------------------------------------------------------------------


@pytest.mark.parametrize("view", [GONE, seen(Gone()), seen(life(), Gone())])
def test_vanished_lease_is_replaced_after_confirmation(view: GenerationView) -> None:
    secrets, views = [generation_secret(1)], {"db_v1": view}
    first = plan_for(secrets, "db_v1", views)
    assert not issued_by(first)
    assert first.doubtful
    same = vanished_before("db_v1", at=NOW)
    assert not issued_by(plan_for(secrets, "db_v1", views, memory=same))
    second = plan_for(secrets, "db_v1", views, memory=vanished_before("db_v1"))
    assert issued_by(second) == (2, Reason.LEASE_VANISHED)
    assert actions_of(second, MintGeneration)[0].labels[VANISHED] == timestamp(NOW)


def _lost_again(*replaced_ago: float, **more: Any) -> Plan:
    """Plan for the loss of ``db_v3``, after earlier losses were replaced some seconds ago."""
    times = ",".join(timestamp(NOW - ago) for ago in replaced_ago)
    secrets = [generation_secret(3, labels={VANISHED: times})]
    return plan_for(secrets, "db_v3", {"db_v3": GONE}, memory=vanished_before("db_v3"), **more)


@pytest.mark.parametrize(("earlier", "pause"), [(2, 30), (3, 60), (4, 120), (5, 180), (19, 180)])
def test_repeated_losses_lengthen_the_pause_to_three_minutes(earlier: int, pause: int) -> None:
    """I17."""
    before = [3000 - number for number in range(earlier - 1)]
    plan = _lost_again(*before, pause - 1)
    assert not issued_by(plan)
    hold = next(h for h in plan.holds if h.reason == Reason.LEASE_UNSTABLE)
    assert hold.until == NOW + 1
    assert issued_by(_lost_again(*before, pause)) == (4, Reason.LEASE_VANISHED)


def test_any_request_ends_the_pause_after_repeated_losses() -> None:
    assert issued_by(_lost_again(20, 10, **rotate(3))) == (4, Reason.ROTATION_ASKED)
    written = timestamp(NOW - 1)
    lives = {ROLE: ROLE_TTLS, GO: KvDocument(written, 1, {1: KvVersion(written)})}
    plan = _lost_again(20, 10, secret=leased("api", rotate_on=GO), lives=lives)
    assert issued_by(plan) == (4, Reason.LEASE_VANISHED)


@pytest.mark.parametrize(
    ("ago", "reported"), [((3000, 2000, 1000), True), ((3700, 2000, 1000), False)]
)
def test_repeated_losses_are_reported_after_their_replacement(
    ago: tuple[int, ...], reported: bool
) -> None:
    times = ",".join(timestamp(NOW - seconds) for seconds in ago)
    plan = plan_for([generation_secret(4, labels={VANISHED: times})], "db_v4")
    assert not plan.holds
    assert (Reason.LEASE_UNSTABLE in {notice.reason for notice in plan.notices}) == reported


def test_request_in_a_lockout_passes_a_closed_window() -> None:
    """The newest generation is good for others; the service failed on it and lost its own."""
    stranded = quarantine_label(QuarantineCause.SERVICE, "id-api", ago=0)
    secrets = [generation_secret(1), generation_secret(2, labels=stranded)]
    world = leased_world(secrets, [service_of("api", "db_v1")], {"db_v1": GONE}, **rotate(2))
    desired = desired_of(
        secrets=[API], rollout=serial_rollout(windows=(Window.read("22:00-04:00"),))
    )
    plan = plan_of(desired, world, vanished_before("db_v1"))
    assert issued_by(plan) == (3, Reason.ROTATION_ASKED)


def test_tries_in_a_lockout_are_at_most_three_minutes_apart() -> None:
    labels = {TRIES: "9", **quarantine_label(QuarantineCause.SERVICE, "id-api", ago=0)}
    secrets = [generation_secret(1), generation_secret(10, good=False, labels=labels)]
    plan = plan_for(secrets, "db_v1", {"db_v1": GONE}, memory=vanished_before("db_v1"))
    (hold,) = (hold for hold in plan.holds if hold.reason == Reason.ROLL_FAILED and hold.until)
    assert hold.until == NOW + 180


def test_a_new_request_ends_the_backoff_after_a_refusal_once() -> None:
    def world_with(**requests: Any) -> Any:
        services = [service_of("api", "db_v1")]
        return leased_world([generation_secret(1)], services, {"db_v1": GONE}, **requests)

    desired, memory = desired_of(secrets=[API]), vanished_before("db_v1")
    for world in (world_with(), world_with(**rotate(1))):
        (action,) = actions_of(plan_of(desired, world, memory), MintGeneration)
        refusal = Outcome(action, Result.FAILED, "no", reason=Reason.PERMISSION_DENIED)
        memory = next_memory(desired, memory, world, [refusal], NOW)
        assert not issued_by(plan_of(desired, world, memory))


def test_one_revocation_counts_once_although_it_is_replaced_twice() -> None:
    counted = timestamp(NOW - 100)
    labels = {VANISHED: counted, **quarantine_label(QuarantineCause.OPERATOR)}
    secrets = [generation_secret(1), generation_secret(2, good=False, labels=labels)]
    plan = plan_for(secrets, "db_v1", {"db_v1": GONE}, memory=vanished_before("db_v1"))
    assert issued_by(plan) == (3, Reason.LEASE_VANISHED)
    assert actions_of(plan, MintGeneration)[0].labels[VANISHED] == counted


def test_leases_that_vanished_long_ago_do_not_count() -> None:
    times = [timestamp(NOW - ago) for ago in (3700, 1000)]
    secrets = [generation_secret(3, labels={VANISHED: ",".join(times)})]
    plan = plan_for(secrets, "db_v3", {"db_v3": GONE}, memory=vanished_before("db_v3"))
    assert issued_by(plan) == (4, Reason.LEASE_VANISHED)
    labels = actions_of(plan, MintGeneration)[0].labels
    assert labels[VANISHED] == f"{timestamp(NOW - 1000)},{timestamp(NOW)}"


# --- failed generations --------------------------------------------------------------------------


@pytest.mark.parametrize(("tries", "pause"), [(1, TIMEOUT), (2, 2 * TIMEOUT)])
def test_pause_after_a_failed_generation_grows(tries: int, pause: float) -> None:
    """I11."""
    for ago, due in ((pause - 1, False), (pause + 1, True)):
        labels = {TRIES: str(tries), **quarantine_label(QuarantineCause.FAILURE, "id-api", ago=ago)}
        secrets = [generation_secret(1), generation_secret(2, good=False, labels=labels)]
        plan = plan_for(secrets, "db_v1")
        assert issued_by(plan) == ((3, Reason.NEW_GENERATION) if due else None)
        if due:
            issue = actions_of(plan, MintGeneration)[0]
            assert issue.labels[TRIES] == str(tries + 1)
        else:
            assert Reason.ROLL_FAILED in held(plan)


def test_tries_stop_after_three_failed_generations() -> None:
    labels = {TRIES: "3", **quarantine_label(QuarantineCause.FAILURE, "id-api", ago=1e5)}
    secrets = [generation_secret(1), generation_secret(4, good=False, labels=labels)]
    plan = plan_for(secrets, "db_v1")
    assert not issued_by(plan)
    assert Reason.GENERATIONS_FAILED in held(plan)
    assert issued_by(plan_for(secrets, "db_v1", **rotate(4))) == (5, Reason.ROTATION_ASKED)


@pytest.mark.parametrize("by", [QuarantineCause.SERVICE, QuarantineCause.FAILURE])
@pytest.mark.parametrize("left", [1200.0, 600.0, 75.0])
def test_three_more_are_tried_before_the_one_in_use_expires(
    by: QuarantineCause, left: float
) -> None:
    for early, ago, due in ((5, 100, False), (-5, 100, True), (-5, 2, False)):
        labels = {TRIES: "3", **quarantine_label(by, "id-api", ago=ago)}
        secrets = [generation_secret(1), generation_secret(4, good=False, labels=labels)]
        plan = plan_for(secrets, "db_v1", {"db_v1": old(ROLE_TTLS.max_ttl - left - early)})
        assert issued_by(plan) == ((5, Reason.NEW_GENERATION) if due else None)


@pytest.mark.parametrize("good", [False, True])
def test_a_service_that_is_locked_out_gets_one_try_for_each_timeout(good: bool) -> None:
    for ago, due in ((NOW % TIMEOUT, False), (NOW % TIMEOUT + 1, True)):
        labels = {TRIES: "9", **quarantine_label(QuarantineCause.SERVICE, "id-api", ago=ago)}
        secrets = [generation_secret(1), generation_secret(10, good=good, labels=labels)]
        plan = plan_for(secrets, "db_v1", {"db_v1": GONE}, memory=vanished_before("db_v1"))
        assert issued_by(plan) == ((11, Reason.NEW_GENERATION) if due else None)


def test_no_more_than_two_unused_credentials_are_kept() -> None:
    """I14."""
    left = [
        generation_secret(number, labels=quarantine_label(QuarantineCause.OPERATOR))
        for number in (2, 3, 4)
    ]
    for on, ending in (("db_v1", {"db_v2"}), ("db_v4", {"db_v2"})):
        plan = plan_for([generation_secret(1), *left], on)
        assert {action.docker_name for action in actions_of(plan, TendGeneration)} == ending


def test_tries_go_on_where_only_suspects_are_left() -> None:
    labels = {TRIES: "3", **quarantine_label(QuarantineCause.SUSPECT, "id-api", ago=1e5)}
    secrets = [generation_secret(number, good=False, labels=labels) for number in (3, 4)]
    assert issued_by(plan_for(secrets, "db_v4")) == (5, Reason.NEW_GENERATION)


def test_suspect_waits_for_its_trial_while_it_has_a_rollback_target() -> None:
    labels = quarantine_label(QuarantineCause.SUSPECT, "id-api", ago=1e5)
    secrets = [generation_secret(1), generation_secret(2, good=False, labels=labels)]
    assert not issued_by(plan_for(secrets, "db_v2"))


@pytest.mark.parametrize("more", [{}, rotate(2)])
def test_suspect_without_a_rollback_target_is_replaced(more: dict[str, Any]) -> None:
    labels = quarantine_label(QuarantineCause.SUSPECT, "id-api", ago=TIMEOUT + 1)
    secrets = [generation_secret(1), generation_secret(2, good=False, labels=labels)]
    plan = plan_for(secrets, "db_v2", {"db_v1": GONE}, memory=vanished_before("db_v1"), **more)
    issued = issued_by(plan)
    assert issued
    assert issued[0] == 3


# --- an operator's rollback ----------------------------------------------------------------------


def after_rollback(age: float = 100.0) -> list[DockerSecret]:
    """Return two generations of which an operator rolled the newer one back."""
    labels = quarantine_label(QuarantineCause.OPERATOR)
    return [generation_secret(1, age=age), generation_secret(2, labels=labels)]


def test_rollback_stays_until_the_credential_in_use_expires() -> None:
    assert not issued_by(
        plan_for(after_rollback(), "db_v1", {"db_v1": old(4500.0), "db_v2": old(100.0)})
    )
    ending = {"db_v1": old(4900.0), "db_v2": old(100.0)}
    assert issued_by(plan_for(after_rollback(4900.0), "db_v1", ending)) == (
        3,
        Reason.FORCED_BY_EXPIRY,
    )


def test_lease_that_vanishes_after_a_rollback_is_replaced() -> None:
    plan = plan_for(after_rollback(), "db_v1", {"db_v1": GONE}, memory=vanished_before("db_v1"))
    assert issued_by(plan) == (3, Reason.LEASE_VANISHED)


def test_rollback_to_a_retired_generation_is_held_until_the_one_in_use_expires() -> None:
    secrets = [
        generation_secret(1, labels={RETIRING: timestamp(NOW)}),
        generation_secret(2, labels=quarantine_label(QuarantineCause.OPERATOR)),
    ]
    assert not issued_by(plan_for(secrets, "db_v2"))
    plan = plan_for(secrets, "db_v2", {"db_v2": old(4900.0)})
    assert issued_by(plan) == (3, Reason.FORCED_BY_EXPIRY)


# --- which ones may be used ----------------------------------------------------------------------


def rolled(plan: Plan) -> list[str]:
    """Return the Docker secrets that a plan updates services to."""
    return [swap.to_name for roll in actions_of(plan, RollService) for swap in roll.swaps]


TWO = [generation_secret(1), generation_secret(2, good=False)]


def test_services_move_to_the_newest_valid_generation() -> None:
    assert rolled(plan_for(TWO, "db_v1")) == ["db_v2"]


def test_custody_is_made_permanent_before_any_rollout() -> None:
    provisional = seen(life(), custody(renewed=False))
    plan = plan_for(TWO, "db_v1", {"db_v2": provisional})
    assert not rolled(plan)
    assert lease_steps(plan)["db_v2"] == ["MAKE_PERMANENT"]
    assert Reason.CUSTODY_PROVISIONAL in held(plan)


@pytest.mark.parametrize(
    "view",
    [
        seen(Unknown(Reason.VAULT_UNREACHABLE, "no answer")),
        seen(life(), Unknown(Reason.VAULT_UNREACHABLE, "no answer")),
        seen(life(), Unknown(Reason.FOREIGN_LEASE, "not ours", foreign=True)),
        seen(Gone()),
    ],
)
def test_services_move_forward_only_to_a_confirmed_lease(view: GenerationView) -> None:
    assert not rolled(plan_for(TWO, "db_v1", {"db_v2": view}))


def test_services_are_rolled_back_while_vault_is_down() -> None:
    """The generation that they leave has failed."""
    away = Unknown(Reason.VAULT_UNREACHABLE, "no answer")
    failed = generation_secret(
        2, good=False, labels=quarantine_label(QuarantineCause.FAILURE, "id-api")
    )
    views = {"db_v1": seen(away, away), "db_v2": seen(away, away)}
    assert rolled(plan_for([generation_secret(1), failed], "db_v2", views)) == ["db_v1"]


def test_no_rollback_goes_to_a_missing_lease_whose_token_cannot_be_looked_up() -> None:
    denied = Unknown(Reason.PERMISSION_DENIED, "permission denied")
    failed = generation_secret(
        2, good=False, labels=quarantine_label(QuarantineCause.FAILURE, "id-api")
    )
    secrets = [generation_secret(1), failed]
    assert rolled(plan_for(secrets, "db_v2", {"db_v1": seen(life(), denied)})) == ["db_v1"]

    views = {"db_v1": seen(Gone(), denied)}
    assert not rolled(plan_for(secrets, "db_v2", views))
    assert not rolled(plan_for(secrets, "db_v2", views, memory=vanished_before("db_v1")))


def test_retired_or_vanished_generation_is_not_rolled_out() -> None:
    for labels in ({RETIRING: timestamp(NOW)}, {"vault-bridge.ended": timestamp(NOW)}):
        secrets = [generation_secret(1), generation_secret(2, labels=labels)]
        assert not rolled(plan_for(secrets, "db_v1"))
    gone = plan_for(TWO, "db_v1", {"db_v2": GONE}, memory=vanished_before("db_v2"))
    assert not rolled(gone)


def test_services_leave_a_vanished_lease_although_an_older_one_is_valid() -> None:
    """The lease vanished during its rollout, or just after."""
    for secrets in (TWO, [generation_secret(1), generation_secret(2)]):
        plan = plan_for(secrets, "db_v2", {"db_v2": GONE}, memory=vanished_before("db_v2"))
        assert issued_by(plan) == (3, Reason.LEASE_VANISHED) or rolled(plan) == ["db_v1"]


# --- a renewal that is refused -------------------------------------------------------------------


def test_lease_that_vault_refuses_to_renew_is_replaced_in_time() -> None:
    """Its user or its role was dropped, so its present expiry is final."""
    first = plan_for([generation_secret(1, age=350.0)], "db_v1", {"db_v1": old(350.0, 250.0)})
    assert not issued_by(first)
    backoffs = _refused_renewal()
    plan = plan_for(
        [generation_secret(1, age=450.0)],
        "db_v1",
        {"db_v1": old(450.0, 150.0)},
        memory=Memory(backoffs=backoffs),
    )
    assert issued_by(plan) == (2, Reason.ROTATION_DUE)
    assert Reason.RENEWAL_FAILED in held(plan)


def _refused_renewal() -> dict[str, Backoff]:
    views = {"db_v1": seen(life(450.0, 150.0), custody())}
    plan = plan_for([generation_secret(1)], "db_v1", views)
    renewal = next(a for a in actions_of(plan, TendGeneration))
    return {
        backoff_key_of(renewal): Backoff(
            tries=3, until=NOW + 5, message="no such role", passes=False
        )
    }


# --- operators' requests -------------------------------------------------------------------------


def refused(plan: Plan) -> str:
    """Return why a plan refuses an operator's request."""
    (note,) = actions_of(plan, NoteState)
    request = OperatorRequest.read(note.put["vault-bridge.wish.db"])
    assert request is not None
    return request.refused


def test_rollback_to_an_ended_credential_is_refused() -> None:
    over = generation_secret(
        1, labels={RETIRING: timestamp(NOW - 60), EXPIRED_OR_REVOKED: timestamp(NOW - 1)}
    )
    requests = {"db": OperatorRequest(do=RequestCommand.ROLLBACK, at="t", to=1)}
    plan = plan_for([over, generation_secret(2)], "db_v2", operator_requests=requests)
    assert "CredentialEnded" in refused(plan)
    assert actions_of(plan, RollService) == []
    requests = {"db": replace(requests["db"], refused=refused(plan))}
    advice = shown(plan_for([over, generation_secret(2)], "db_v2", operator_requests=requests))
    assert "`vault-bridge rotate db`" in advice
    assert "rollback db --to" not in advice


def test_first_generation_is_issued_despite_a_rotate_request() -> None:
    plan = plan_for([], operator_requests={"db": OperatorRequest(do=RequestCommand.ROTATE, at="t")})
    assert issued_by(plan) == (1, Reason.NEW_GENERATION)
    assert actions_of(plan, NoteState) == []


# --- windows -------------------------------------------------------------------------------------


def test_generation_waits_for_a_window_unless_the_former_expires_first() -> None:
    """Its rollout waits for the window too, and its lease would be spent waiting."""
    night = Window.read("22:00-04:00")
    rollout = serial_rollout(bake=2.0, timeout=TIMEOUT, windows=(night,))
    due, ending = 4100.0, ROLE_TTLS.max_ttl - 2 * TIMEOUT + 1
    plans = {}
    for age in (due, ending):
        secret = generation_secret(1, age=age)
        world = leased_world(
            [secret], [service_of("api", "db_v1")], {"db_v1": seen(life(age=age), custody(age))}
        )
        plans[age] = plan_of(desired_of(secrets=[API], rollout=rollout), world)
    assert issued_by(plans[due]) is None
    (hold,) = [hold for hold in plans[due].holds if hold.reason == Reason.WINDOW_CLOSED]
    assert hold.until == NOW + ending - 1 - due < night.next_opening(NOW)  # it expires before that
    assert [lease.next_at for lease in plans[due].conditions[0].leases] == [hold.until]
    assert issued_by(plans[ending]) == (2, Reason.FORCED_BY_EXPIRY)


# --- pauses --------------------------------------------------------------------------------------


def test_rotate_request_during_a_pause_is_reported_as_held() -> None:
    """As after a leak: whoever reads the plan must not find that nothing is to be done."""
    paused = {"db": Pause("t", "a freeze")}
    quiet = plan_for([generation_secret(1)], "db_v1", pauses=paused)
    assert quiet.holds == ()
    (lease,) = quiet.conditions[0].leases
    assert (lease.next, lease.next_at) != ("a new credential is issued after the pause", None)
    requests = {"db": OperatorRequest(do=RequestCommand.ROTATE, at="t", to=1, why="it leaked")}
    plan = plan_for([generation_secret(1)], "db_v1", pauses=paused, operator_requests=requests)
    (hold,) = plan.holds
    assert hold.reason == Reason.PAUSED
    assert "is to be replaced (an operator asked for it: it leaked)" in hold.message
