"""Each lease is renewed, revoked, or left untouched."""

from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Any

import pytest

from bridge.decide.credentials.renew import RENEW_AT_TTL_SHARE
from bridge.decide.credentials.revoke import REVOCATION_OVERDUE_AFTER, VAULT_RETRY_PERIOD
from bridge.decide.next_cycle.remember import next_memory
from bridge.model.configuration.desired import DesiredSecret, Retain
from bridge.model.cycle.actions import (
    Annotate,
    CredentialStep,
    RemoveSecret,
    RollService,
    TendGeneration,
)
from bridge.model.cycle.memory import Memory, Outcome, Result
from bridge.model.cycle.plan import Plan
from bridge.model.reasons import Reason
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.stored.leased import GenerationView, Gone
from bridge.model.stored.marks import QuarantineCause, RollRecord
from bridge.model.stored.requests import OperatorRequest, RequestCommand
from bridge.model.swarm.service import Service, Task, UpdateState
from bridge.model.text.times import timestamp
from bridge.model.versions.documents import Unknown
from bridge.model.versions.labels import EXPIRED_OR_REVOKED, GOOD, RETIRING, REVOKE_AT_ONCE, ROLL
from tests.support.builders import (
    NOW,
    actions_of,
    custody,
    desired_of,
    document,
    generation_secret,
    lease_steps,
    leased,
    leased_world,
    life,
    plan_of,
    secret_of,
    seen,
    service_of,
    task_of,
    wanted,
)
from tests.support.rollout_rules import serial_rollout
from tests.unit.decide.credentials.stage_scenes import GONE, quarantine_label, vanished_before

API = leased("api", grace=30.0, overlap_max=1000.0)
AWAY = Unknown(Reason.VAULT_UNREACHABLE, "no answer")
RETIRED = {RETIRING: timestamp(NOW - 5)}
_NONE = document(0)
ENDED_ALREADY = {**RETIRED, EXPIRED_OR_REVOKED: timestamp(NOW - 1)}


def plan_for(
    secrets: Iterable[DockerSecret],
    services: Iterable[Service],
    views: Mapping[str, GenerationView] | None = None,
    *,
    secret: DesiredSecret = API,
    memory: Memory = Memory(),
    retain: Retain = Retain(1, 0.0),
    **more: Any,
) -> Plan:
    """Plan for the secret ``db``."""
    world = leased_world(secrets, services, views, **more)
    desired = desired_of(secrets=[secret], retain=retain, rollout=serial_rollout(bake=1e6))
    return plan_of(desired, world, memory)


def marked(plan: Plan, label: str = RETIRING) -> set[str]:
    """Return the Docker secrets that are given a label."""
    names = {note.docker_name for note in actions_of(plan, Annotate) if label in note.put}
    if label == RETIRING:
        tended = actions_of(plan, TendGeneration)
        names |= {action.docker_name for action in tended if action.step == CredentialStep.RETIRE}
    return names


def steps(plan: Plan) -> list[TendGeneration]:
    """Return the actions that shorten or revoke a lease or token."""
    ends = (CredentialStep.SHORTEN, CredentialStep.REVOKE, CredentialStep.RELEASE)
    return [action for action in actions_of(plan, TendGeneration) if action.step in ends]


def next_steps(plan: Plan) -> list[float]:
    """Return the time of each generation's next step, oldest first."""
    return [lease.next_at or 0.0 for lease in plan.conditions[0].leases]


ON_TWO = service_of("api", "db_v2")
TWO = (generation_secret(1), generation_secret(2))


# --- renewal -------------------------------------------------------------------------------------


def test_swarm_may_roll_a_service_back_to_a_credential_that_has_a_successor() -> None:
    """A stack deploy moved it, its former task has ended, and others work on the new one."""
    secrets = [generation_secret(1), generation_secret(2)]
    moved = service_of("api", "db_v2", previous=frozenset({"id-db_v1"}))
    coming = [task_of(moved, "db_v2", state="starting")]
    for update, expected in ((UpdateState.UPDATING, set()), (UpdateState.COMPLETED, {"db_v1"})):
        plan = plan_for(secrets, [replace(moved, update=update)], tasks=coming)
        assert marked(plan) == expected


@pytest.mark.parametrize(("left", "renewed"), [(461.0, False), (399.0, True), (10.0, True)])
def test_a_lease_is_renewed_when_two_thirds_of_it_are_left(left: float, renewed: bool) -> None:
    views = {"db_v1": seen(life(600 - left, left), custody())}
    plan = plan_for([generation_secret(1)], [service_of("api", "db_v1")], views)
    assert lease_steps(plan) == ({"db_v1": ["RENEW_LEASE"]} if renewed else {})
    if not renewed:
        assert plan.wake_at is not None
        assert NOW < plan.wake_at <= NOW + left - 600 * RENEW_AT_TTL_SHARE


def test_not_all_leases_are_renewed_at_one_time() -> None:
    wakes = set()
    for number in range(1, 9):
        service = service_of("api", f"db_v{number}")
        wakes.add(plan_for([generation_secret(number)], [service]).wake_at)
    assert len(wakes) > 4


def test_a_lease_is_not_renewed_more_often_than_needed() -> None:
    """However little Vault grants."""
    short = seen(life(10.0, 0.4, granted=0.5, renewed=True), custody())
    plan = plan_for([generation_secret(1)], [service_of("api", "db_v1")], {"db_v1": short})
    assert "RENEW_LEASE" not in lease_steps(plan).get("db_v1", [])


def test_lease_at_its_maximum_expiry_is_not_renewed() -> None:
    views = {"db_v1": seen(life(5900.0, 100.0, granted=100.0, renewed=True), custody())}
    plan = plan_for([generation_secret(1)], [service_of("api", "db_v1")], views)
    assert "RENEW_LEASE" not in lease_steps(plan).get("db_v1", [])


def test_a_lease_is_renewed_though_it_was_given_less_than_its_role_gives() -> None:
    """The role may have been raised since; if the mount caps the lease, renewing does no harm."""
    views = {"db_v1": seen(life(1000.0, 40.0, granted=100.0, renewed=True), custody())}
    plan = plan_for([generation_secret(1)], [service_of("api", "db_v1")], views)
    assert lease_steps(plan) == {"db_v1": ["RENEW_LEASE"]}


def test_both_leases_are_kept_while_services_are_between_them() -> None:
    views = {name: seen(life(500.0, 100.0), custody()) for name in ("db_v1", "db_v2")}
    secrets = [generation_secret(1), generation_secret(2, good=False)]
    plan = plan_for(secrets, [service_of("api", "db_v1")], views)
    assert lease_steps(plan) == {"db_v1": ["RENEW_LEASE"], "db_v2": ["RENEW_LEASE"]}
    retry_pauses = [action.max_retry_delay for action in actions_of(plan, TendGeneration)]
    assert retry_pauses == [100.0 / 8] * 2


def test_requested_generation_is_not_reported_as_scheduled_for_later() -> None:
    """Its scheduled time, by ``rotate_before``, may be weeks away."""
    services = [service_of("api", "db_v1")]
    secrets = [generation_secret(1, labels={GOOD: timestamp(NOW - 5)})]
    (later,) = plan_for(secrets, services).conditions[0].leases
    assert later.next_at is not None
    request = OperatorRequest(do=RequestCommand.ROTATE, at=timestamp(NOW), to=1)
    (now,) = plan_for(secrets, services, operator_requests={"db": request}).conditions[0].leases
    assert (now.next, now.next_at) == (later.next, None)


def test_a_periodic_custody_is_renewed_too() -> None:
    token = custody(500.0, period=600.0, expires_at=NOW + 100, granted=600.0)
    plan = plan_for(
        [generation_secret(1)], [service_of("api", "db_v1")], {"db_v1": seen(life(), token)}
    )
    assert lease_steps(plan) == {"db_v1": ["RENEW_CUSTODY"]}


def test_a_provisional_custody_is_made_permanent_whatever_else_is_wanted() -> None:
    """Even if nothing will use it: it may be needed until it is marked as retiring."""
    views = {"db_v1": seen(life(), custody(renewed=False))}
    paused = plan_for([generation_secret(1)], [service_of("api", "db_v1")], views)
    assert lease_steps(paused) == {"db_v1": ["MAKE_PERMANENT"]}


def test_retiring_lease_is_not_renewed() -> None:
    secrets = [generation_secret(1, labels=RETIRED), generation_secret(2)]
    views = {"db_v1": seen(life(590.0, 10.0), custody(renewed=False, period=20.0))}
    assert not lease_steps(plan_for(secrets, [ON_TWO], views))


@pytest.mark.parametrize("view", [seen(AWAY, AWAY), seen(life(590.0, 10.0), AWAY), GONE])
def test_unconfirmed_lease_is_not_renewed_or_revoked(view: GenerationView) -> None:
    plan = plan_for([generation_secret(1)], [service_of("api", "db_v1")], {"db_v1": view})
    assert not lease_steps(plan)
    assert not marked(plan)


def test_foreign_lease_is_never_touched() -> None:
    foreign = Unknown(Reason.FOREIGN_LEASE, "it is not ours", foreign=True)
    views = {"db_v1": seen(foreign, foreign)}
    used = plan_for(TWO, [ON_TWO, service_of("other", "db_v1")], views)
    assert not lease_steps(used)
    assert Reason.FOREIGN_LEASE in {hold.reason for hold in used.holds}
    plan = plan_for(TWO, [ON_TWO], views)
    assert not lease_steps(plan)
    # nothing uses it: its Docker secret may go
    assert marked(plan, EXPIRED_OR_REVOKED) == {"db_v1"}


# --- retiring (I4) -------------------------------------------------------------------------------


def test_an_unused_lease_is_marked_and_then_shortened_once_the_newer_one_is_good() -> None:
    plan = plan_for(TWO, [ON_TWO])
    assert marked(plan) == {"db_v1"}
    [step] = steps(plan)
    assert (step.step, step.docker_name, step.grace) == (CredentialStep.SHORTEN, "db_v1", 30.0)
    chain = next(c for c in plan.chains if step in c)
    assert [getattr(action, "step", "") for action in chain] == [
        CredentialStep.RETIRE,
        CredentialStep.SHORTEN,
    ]


_OLD = service_of("old", "db_v1")
_RECORD = RollRecord(
    before=({"SecretID": "id-db_v1", "SecretName": "db_v1", "File": {"Name": "db"}},),
    index=9,
    at="t",
).write()


@pytest.mark.parametrize(
    ("services", "tasks", "labels"),
    [
        ([_OLD], None, {}),
        ([ON_TWO], [task_of(_OLD, "db_v1", desired_state="shutdown")], {}),
        ([ON_TWO], [task_of(_OLD, "db_v1", state="pending")], {}),
        ([ON_TWO], [task_of(_OLD, "db_v1", state="failed")], {}),
        ([ON_TWO], [task_of(_OLD, "db_v1", lost=True, desired_state="shutdown")], {}),
        ([ON_TWO, service_of("other")], None, {f"{ROLL}id-other": _RECORD}),
        ([replace(ON_TWO, is_inconsistent=True)], None, {}),
    ],
    ids=["spec", "shutting-down", "pending", "to-be-restarted", "ghost", "record", "torn"],
)
def test_lease_that_may_be_in_use_is_not_retired(
    services: list[Service], tasks: list[Task] | None, labels: dict[str, str]
) -> None:
    """I4."""
    other = DockerSecret("id-x_v1", "x_v1", NOW, {**secret_of(1, name="x").labels, **labels})
    plan = plan_for([*TWO, other], services, tasks=tasks)
    assert not marked(plan)
    assert not steps(plan)


def test_lease_is_not_retired_before_its_successor_is_good() -> None:
    """I4: services may yet be rolled back."""
    secrets = [generation_secret(1), generation_secret(2, good=False)]
    plan = plan_for(secrets, [ON_TWO])
    assert not marked(plan)
    vanished = plan_for(TWO, [ON_TWO], {"db_v2": GONE}, memory=vanished_before("db_v2"))
    assert not marked(vanished)


@pytest.mark.parametrize(
    ("good", "down", "ends"),
    [(900.0, 5000.0, False), (1100.0, 1001.0, True), (5000.0, 20.0, False), (5000.0, 0.0, False)],
    ids=["still-new", "over", "cut-off-for-a-moment", "just-seen"],
)
def test_tasks_on_lost_nodes_keep_a_lease_for_a_while(good: float, down: float, ends: bool) -> None:
    """``overlap_max`` counts from when the newer one was good, and the node was lost.

    A batch task that takes days to finish still runs on a node that is cut off for seconds.
    """
    newer = generation_secret(2, labels={GOOD: timestamp(NOW - good)})
    lost = task_of(_OLD, "db_v1", lost=True, desired_state="shutdown")
    tasks = [lost, task_of(ON_TWO, "db_v2")]
    memory = Memory(met={(lost.id, 0.0): NOW - down} if down else {})
    plan = plan_for([generation_secret(1), newer], [ON_TWO], tasks=tasks, memory=memory)
    assert marked(plan) == ({"db_v1"} if ends else set())
    if ends:
        assert [step.absent for step in steps(plan)] == [frozenset({lost.id})]


def test_failed_generation_is_revoked_at_once_when_unused() -> None:
    failed = generation_secret(
        2, good=False, labels=quarantine_label(QuarantineCause.FAILURE, "id-api")
    )
    secrets = [generation_secret(1), failed]
    plan = plan_for(secrets, [service_of("api", "db_v1")])
    assert [(s.step, s.docker_name) for s in steps(plan)] == [(CredentialStep.REVOKE, "db_v2")]
    assert not steps(plan_for(secrets, [ON_TWO]))


def test_skipped_generation_is_retired() -> None:
    secrets = [generation_secret(n, good=n == 1) for n in (1, 2, 3)]
    plan = plan_for(secrets, [service_of("api", "db_v1")])
    assert marked(plan) == {"db_v2"}


@pytest.mark.parametrize("how", ["now", "first"])
def test_an_operator_may_want_no_grace(how: str) -> None:
    secrets = [generation_secret(1, labels={REVOKE_AT_ONCE: how}), generation_secret(2)]
    [step] = steps(plan_for(secrets, [ON_TWO]))
    assert (step.step, step.even_used) == (CredentialStep.REVOKE, how == "first")


def test_revoke_first_revokes_a_credential_in_use() -> None:
    """``--revoke-first``, the sole exception of I4."""
    request = OperatorRequest(
        do=RequestCommand.ROTATE, at=timestamp(NOW), why="", to=1, at_once=True, first=True
    )
    services = [service_of("api", "db_v1")]
    first = plan_for([generation_secret(1)], services, operator_requests={"db": request})
    assert marked(first) == {"db_v1"}
    assert marked(first, REVOKE_AT_ONCE) == {"db_v1"}
    labels = {REVOKE_AT_ONCE: "first", RETIRING: request.at}
    [step] = steps(plan_for([generation_secret(1, labels=labels)], services))
    assert (step.step, step.even_used) == (CredentialStep.REVOKE, True)


@pytest.mark.parametrize(
    ("secrets", "services"),
    [
        (
            [generation_secret(1), generation_secret(2, good=False)],
            [service_of("worker", "db_v1"), service_of("api", "db_v2")],
        ),
        (
            [
                generation_secret(1),
                generation_secret(2, labels=quarantine_label(QuarantineCause.OPERATOR)),
            ],
            [service_of("api", "db_v1")],
        ),
        (
            [generation_secret(1), generation_secret(2), generation_secret(3, good=False)],
            [service_of("api", "db_v2")],
        ),
    ],
    ids=["in-a-roll", "rolled-back", "another-is-made-already"],
)
def test_revoke_first_retires_every_generation_up_to_the_request(
    secrets: list[DockerSecret], services: list[Service]
) -> None:
    """Nobody can tell which of them leaked; the newest need not be the one in use."""
    request = OperatorRequest(
        do=RequestCommand.ROTATE, at=timestamp(NOW), why="", to=2, at_once=True, first=True
    )
    plan = plan_for(secrets, services, operator_requests={"db": request})
    assert marked(plan) == {"db_v1", "db_v2"}
    assert marked(plan, REVOKE_AT_ONCE) == {"db_v1", "db_v2"}


def test_later_request_does_not_weaken_revoke_first() -> None:
    """The lease is still revoked although services use it."""
    labels = {REVOKE_AT_ONCE: "first", RETIRING: timestamp(NOW)}
    request = OperatorRequest(
        do=RequestCommand.ROTATE, at=timestamp(NOW), why="", to=1, at_once=True
    )
    services = [service_of("api", "db_v1")]
    plan = plan_for(
        [generation_secret(1, labels=labels)], services, operator_requests={"db": request}
    )
    assert not marked(plan, REVOKE_AT_ONCE)
    assert [step.even_used for step in steps(plan)] == [True]


def test_rotate_now_does_not_revoke_a_credential_in_use() -> None:
    request = OperatorRequest(
        do=RequestCommand.ROTATE, at=timestamp(NOW), why="", to=1, at_once=True
    )
    services = [service_of("api", "db_v1")]
    plan = plan_for([generation_secret(1)], services, operator_requests={"db": request})
    assert marked(plan, REVOKE_AT_ONCE) == {"db_v1"}
    assert not marked(plan)
    labelled = generation_secret(1, labels={REVOKE_AT_ONCE: "now"})
    assert not steps(plan_for([labelled], services, operator_requests={"db": request}))


@pytest.mark.parametrize("pending", [True, False])
def test_operators_rollback_target_is_not_retired(pending: bool) -> None:
    """Nothing uses it between the request and the rollout."""
    labels = {} if pending else quarantine_label(QuarantineCause.OPERATOR)
    secrets = [generation_secret(1), generation_secret(2, labels=labels)]
    requests = (
        {"db": OperatorRequest(do=RequestCommand.ROLLBACK, at=timestamp(NOW), why="", to=1)}
        if pending
        else {}
    )
    plan = plan_for(secrets, [ON_TWO], operator_requests=requests)
    assert not marked(plan)
    assert not steps(plan)


# --- revocation ----------------------------------------------------------------------------------


def retiring(view: GenerationView | None, **more: Any) -> Plan:
    """Plan for one retiring generation and one in use."""
    secrets = [generation_secret(1, labels=RETIRED), generation_secret(2)]
    return plan_for(secrets, [ON_TWO], {"db_v1": view} if view else None, **more)


def test_expiry_of_a_shortened_lease_is_awaited() -> None:
    plan = retiring(seen(life(100.0, 20.0)))
    assert not lease_steps(plan)
    assert next_steps(plan)[0] == NOW + 20
    assert (plan.rolling, plan.moving) == (True, False)


def test_retiring_lease_that_was_not_shortened_is_shortened_again() -> None:
    """The mark is written first; the action after it may have been lost (I10)."""
    assert [step.step for step in steps(retiring(None))] == [CredentialStep.SHORTEN]


def test_custody_token_is_revoked_after_its_lease_and_before_the_ended_mark() -> None:
    plan = retiring(seen(Gone(), custody()))
    assert [step.step for step in steps(plan)] == [CredentialStep.RELEASE]
    assert not marked(plan, EXPIRED_OR_REVOKED)
    plan = retiring(GONE)
    assert marked(plan, EXPIRED_OR_REVOKED) == {"db_v1"}
    assert not lease_steps(plan)


@pytest.mark.parametrize(
    ("lease", "goes_on"),
    [
        (life(1000.0, -REVOCATION_OVERDUE_AFTER - 1), True),
        (life(1000.0, -VAULT_RETRY_PERIOD - 1), False),
        (life(1000.0, 20.0, failed="out of retries"), False),
    ],
)
def test_lease_that_vault_cannot_revoke_is_reported_and_not_retried(
    lease: Any, goes_on: bool
) -> None:
    """``sync`` waits for Vault's next few retries, but not for all of them."""
    plan = retiring(seen(lease))
    assert not lease_steps(plan)
    assert Reason.REVOCATION_FAILED in {hold.reason for hold in plan.holds}
    (record,) = actions_of(plan, Annotate)
    secrets = [generation_secret(1, labels={**RETIRED, **record.put}), generation_secret(2)]
    assert plan_for(secrets, [ON_TWO], {"db_v1": seen(lease)}).finished == (not goes_on)


def test_generation_is_not_marked_ended_without_vaults_answer() -> None:
    for view in (seen(AWAY, AWAY), seen(Gone(), AWAY)):
        plan = retiring(view)
        assert not lease_steps(plan)
        assert not marked(plan, EXPIRED_OR_REVOKED)


def test_vanished_lease_is_cleared_up_only_once_replaced() -> None:
    memory = vanished_before("db_v1")
    gone = {"db_v1": seen(Gone(), custody())}
    used = plan_for([generation_secret(1)], [service_of("api", "db_v1")], gone, memory=memory)
    assert not lease_steps(used)
    secrets = [generation_secret(1), generation_secret(2, good=False)]
    coming = plan_for(secrets, [ON_TWO], gone, memory=memory)
    assert not lease_steps(coming)
    replaced = plan_for(TWO, [ON_TWO], gone, memory=memory)
    assert lease_steps(replaced) == {"db_v1": ["RELEASE"]}
    expected = plan_for(TWO, [ON_TWO], {"db_v1": GONE}, memory=memory)
    assert marked(expected, EXPIRED_OR_REVOKED) == {"db_v1"}


# --- Docker secrets ------------------------------------------------------------------------------


@pytest.mark.parametrize("labels", [{}, RETIRED, ENDED_ALREADY])
def test_no_docker_secret_goes_before_its_lease_has_ended(labels: dict[str, str]) -> None:
    """Its labels are the only record of the lease."""
    secrets = [generation_secret(1, labels=labels), generation_secret(2), generation_secret(3)]
    plan = plan_for(secrets, [service_of("api", "db_v3")])
    removed = [removal.docker_name for removal in actions_of(plan, RemoveSecret)]
    assert removed == (["db_v1"] if labels == ENDED_ALREADY else [])


def test_unconfigured_secret_keeps_its_lease_until_forget() -> None:
    views = {"db_v1": seen(life(500.0, 100.0), custody())}
    other = wanted("key")
    plan = plan_for([generation_secret(1)], [], views, secret=other, lives={other.source: _NONE})
    assert lease_steps(plan) == {"db_v1": ["RENEW_LEASE"]}
    forget = {"db": OperatorRequest(do=RequestCommand.FORGET, at=timestamp(NOW))}
    plan = plan_for(
        [generation_secret(1)],
        [],
        views,
        secret=other,
        lives={other.source: _NONE},
        operator_requests=forget,
    )
    assert marked(plan) == {"db_v1"}
    assert not actions_of(plan, RemoveSecret)
    used = plan_for(
        *([generation_secret(1)], [service_of("api", "db_v1")], views),
        secret=other,
        lives={other.source: _NONE},
        operator_requests=forget,
    )
    assert not marked(used)
    ended = plan_for(
        [generation_secret(1, labels=ENDED_ALREADY)],
        [],
        secret=other,
        lives={other.source: _NONE},
        operator_requests=forget,
    )
    assert [removal.docker_name for removal in actions_of(ended, RemoveSecret)] == ["db_v1"]


def test_near_expiry_is_awaited_alongside_a_distant_one() -> None:
    """The order of the generations does not matter."""
    secrets = [generation_secret(n, labels=RETIRED) for n in (1, 2)]
    far, near = seen(life(100, 3600), custody()), seen(life(100, 5), custody())
    for first, second in ((far, near), (near, far)):
        views = {"db_v1": first, "db_v2": second}
        secret = leased("api", grace=7200.0)
        on_three = service_of("api", "db_v3")
        plan = plan_for([*secrets, generation_secret(3)], [on_three], views, secret=secret)
        assert plan.rolling


def test_rollout_target_of_this_cycle_is_not_retired() -> None:
    """A service that was already unhealthy has just been rolled back, so nothing uses it yet."""
    secrets = [
        generation_secret(1),
        generation_secret(
            2, good=False, labels=quarantine_label(QuarantineCause.SERVICE, "id-api")
        ),
    ]
    services = [service_of("api", "db_v1"), service_of("next", "db_v1")]
    world = leased_world(secrets, services)
    plan = plan_of(desired_of(secrets=[leased("api", "next")]), world)
    (roll,) = actions_of(plan, RollService)
    assert (roll.service_name, roll.swaps[0].to_name) == ("next", "db_v2")
    assert "db_v2" not in lease_steps(plan)


def test_refused_revocation_is_reported_with_vaults_message() -> None:
    """The credential may stay valid until the revocation succeeds."""
    desired = desired_of(secrets=[API], retain=Retain(1, 0.0), rollout=serial_rollout(bake=1e6))
    secrets = [generation_secret(1, labels=RETIRED), generation_secret(2)]
    world = leased_world(secrets, [ON_TWO])
    (shorten,) = steps(plan_of(desired, world))
    for reason, reported in ((Reason.PERMISSION_DENIED, True), (Reason.VAULT_UNREACHABLE, False)):
        failed = Outcome(shorten, Result.FAILED, "1 error: permission denied", reason=reason)
        memory = next_memory(desired, Memory(), world, [failed], NOW)
        holds = plan_of(desired, world, memory, NOW + 0.5).holds
        failures = [hold for hold in holds if hold.reason == Reason.REVOCATION_FAILED]
        assert bool(failures) == reported
        assert all("permission denied" in hold.message for hold in failures)
