"""Several leased credentials at once, and the labels of a generation."""

from dataclasses import replace

import pytest

from bridge.decide.context import Context
from bridge.decide.credentials.generations import generations_by_name, with_credentials_to_issue
from bridge.decide.next_cycle.remember import next_memory
from bridge.decide.versions.target import find_target
from bridge.model.configuration.desired import Desired
from bridge.model.configuration.probe import Engine, Precheck
from bridge.model.cycle.actions import CredentialStep, MintGeneration, RollService, TendGeneration
from bridge.model.cycle.memory import Backoff, Memory
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason, State
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.stored.leased import (
    REVOKE_BEFORE_ROLLOUT,
    REVOKE_WITHOUT_GRACE,
    GenerationView,
    Gone,
    Leased,
)
from bridge.model.stored.marks import QuarantineCause
from bridge.model.stored.refusals import RefusedWrite
from bridge.model.stored.requests import OperatorRequest, Pause, RequestCommand
from bridge.model.text.times import timestamp
from bridge.model.versions.documents import RoleDocument, Unknown, Unreadable
from bridge.model.versions.labels import (
    ACCESSOR,
    EXPIRED_OR_REVOKED,
    LEASE,
    PREFIX,
    RETIRING,
    REVOKE_AT_ONCE,
    TRIES,
    VANISHED,
)
from bridge.sources.database.source import DatabaseRole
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
)
from tests.support.rollout_rules import serial_rollout
from tests.unit.decide.credentials.stage_scenes import GONE, old, quarantine_label, vanished_before

NAMES = ("one", "two", "three", "four")
ROLES = {name: DatabaseRole("", "database", name) for name in NAMES}
ROLLOUT = serial_rollout(bake=2.0, timeout=600.0)


def desired_with(*services: str, names: tuple[str, ...] = NAMES) -> Desired:
    """Return a configuration of leased secrets, all for the same services."""
    secrets = [leased(*services, name=name, role=ROLES[name]) for name in names]
    return desired_of(secrets=secrets, rollout=ROLLOUT)


def world_with(
    views: dict[str, GenerationView] | None = None,
    names: tuple[str, ...] = NAMES,
    more: tuple[DockerSecret, ...] = (),
) -> World:
    """Return a world in which the service uses one generation of each secret."""
    secrets = [generation_secret(1, name=name, role=ROLES[name]) for name in names]
    services = [service_of("api", *(f"{name}_v1" for name in names))]
    paths = {ROLES[name]: ROLE_TTLS for name in names}
    return leased_world([*secrets, *more], services, views, lives=paths)


def issued(plan: Plan) -> dict[str, Reason]:
    """Return the reason for each secret of which a plan issues a generation."""
    return {issue.secret: issue.reason for issue in actions_of(plan, MintGeneration)}


# --- rotating together ---------------------------------------------------------------------------


def test_credential_due_soon_is_issued_with_one_that_is_due() -> None:
    """A service that has both is updated once; "soon" is within ``rollout.timeout``."""
    views = {"one_v1": old(4100.0), "two_v1": old(3500.0), "three_v1": old(3300.0)}
    plan = plan_of(desired_with("api"), world_with(views))
    assert issued(plan) == {"one": Reason.ROTATION_DUE, "two": Reason.ROTATION_DUE}


def test_credential_of_other_services_is_not_issued_early() -> None:
    secrets = [
        leased("api", name="one", role=ROLES["one"]),
        leased("web", name="two", role=ROLES["two"]),
    ]
    views = {"one_v1": old(4100.0), "two_v1": old(3900.0)}
    desired = desired_of(secrets=secrets, rollout=ROLLOUT)
    plan = plan_of(desired, world_with(views, ("one", "two")))
    assert issued(plan) == {"one": Reason.ROTATION_DUE}


def test_paused_credential_is_not_issued_early() -> None:
    views = {"one_v1": old(4100.0), "two_v1": old(3900.0)}
    world = world_with(views, ("one", "two"))
    world = replace(world, swarm=replace(world.swarm, pauses={"two": Pause("t")}))
    plan = plan_of(desired_with("api", names=("one", "two")), world)
    assert issued(plan) == {"one": Reason.ROTATION_DUE}


def test_rollout_waits_for_a_provisional_generation_of_the_same_service() -> None:
    """The first of the two is ready, but gets no update of its own."""
    newer = generation_secret(2, name="one", role=ROLES["one"], good=False, age=1.0)
    provisional = generation_secret(2, name="two", role=ROLES["two"], good=False, age=1.0)
    world = world_with({}, ("one", "two"), (newer,))
    desired = desired_with("api", names=("one", "two"))
    assert [len(roll.swaps) for roll in actions_of(plan_of(desired, world), RollService)] == [1]
    views = {"two_v2": seen(life(1.0), custody(1.0, renewed=False))}
    world = world_with(views, ("one", "two"), (newer, provisional))
    assert not actions_of(plan_of(desired, world), RollService)
    world = world_with({}, ("one", "two"), (newer, provisional))
    assert [len(roll.swaps) for roll in actions_of(plan_of(desired, world), RollService)] == [2]


# --- many at once --------------------------------------------------------------------------------


@pytest.mark.parametrize("count", [2, 3, 4])
def test_vanished_leases_are_replaced_together(count: int) -> None:
    """I17."""
    gone = [f"{name}_v1" for name in NAMES[:count]]
    world, memory = world_with(dict.fromkeys(gone, GONE)), vanished_before(*gone)
    plan = plan_of(desired_with("api"), world, memory)
    assert issued(plan) == dict.fromkeys(NAMES[:count], Reason.LEASE_VANISHED)


def test_no_replacement_waits_for_another_to_become_good() -> None:
    """I8."""
    gone = [f"{name}_v1" for name in NAMES]
    labels = {VANISHED: timestamp(NOW - 60)}
    newer = generation_secret(2, name="one", role=ROLES["one"], good=False, labels=labels)
    world = world_with(dict.fromkeys(gone, GONE), more=(newer,))
    plan = plan_of(desired_with("api"), world, vanished_before(*gone))
    assert issued(plan) == dict.fromkeys(NAMES[1:], Reason.LEASE_VANISHED)


def test_rollout_waits_for_the_second_lookup_of_another_lost_credential() -> None:
    newer = generation_secret(2, name="one", role=ROLES["one"], good=False, age=1.0)
    desired = desired_with("api", names=("one", "two"))
    world = world_with({"one_v1": GONE, "two_v1": GONE}, ("one", "two"), (newer,))
    assert not actions_of(plan_of(desired, world, vanished_before("one_v1")), RollService)
    world = world_with({"one_v1": GONE}, ("one", "two"), (newer,))
    assert actions_of(plan_of(desired, world, vanished_before("one_v1")), RollService)


def test_nothing_is_retired_while_many_leases_are_missing() -> None:
    """I9."""
    newer = generation_secret(2, name="four", role=ROLES["four"])
    views = {f"{name}_v1": GONE for name in NAMES[:3]}
    world = world_with(views, more=(newer,))
    world = replace(
        world,
        swarm=replace(
            world.swarm, services=(service_of("api", "one_v1", "two_v1", "three_v1", "four_v2"),)
        ),
    )
    world = replace(world, swarm=replace(world.swarm, tasks=()))
    memory = vanished_before(*views)
    assert not _retired(plan_of(desired_with("api"), world, memory))
    alive = world.vault.generations["id-four_v1"]
    generations = {**world.vault.generations, "id-one_v1": alive, "id-two_v1": alive}
    calm = replace(world, vault=replace(world.vault, generations=generations))
    assert _retired(plan_of(desired_with("api"), calm, memory)) == {"four_v1"}


def _retired(plan: Plan) -> set[str]:
    steps = actions_of(plan, TendGeneration)
    return {action.docker_name for action in steps if action.step == CredentialStep.RETIRE}


# --- memory between cycles -----------------------------------------------------------------------


def test_missing_lease_is_remembered_until_it_is_found() -> None:
    desired = desired_with("api", names=("one",))
    gone = world_with({"one_v1": seen(Gone(), at=NOW)}, ("one",))
    memory = next_memory(desired, Memory(), gone, (), NOW)
    assert memory.vanished == {"id-one_v1": NOW}
    later = world_with({"one_v1": seen(Gone(), at=NOW + 9)}, ("one",))
    assert next_memory(desired, memory, later, (), NOW).vanished == {"id-one_v1": NOW}
    assert not next_memory(desired, memory, world_with({}, ("one",)), (), NOW).vanished


# --- maximum expiry, and unreadable sources ------------------------------------------------------


def test_leaving_an_invalid_or_expiring_credential_is_urgent() -> None:
    desired = desired_with("api", names=("one",))
    cases = [
        (old(4700.0), {}, False),
        (old(4900.0), {}, True),
        (GONE, {}, True),
        (old(100.0), {RETIRING: timestamp(NOW)}, True),
    ]
    for view, labels, urgent in cases:
        secret = generation_secret(1, name="one", role=ROLES["one"], labels=labels)
        world = leased_world([secret], [], {"one_v1": view}, lives={ROLES["one"]: ROLE_TTLS})
        memory = vanished_before("one_v1") if view is GONE else Memory()
        target = find_target(desired.secrets[0], "default", world, memory, NOW)
        context = Context(desired, world, memory, NOW)
        [result] = with_credentials_to_issue([target], generations_by_name(context), context)
        assert bool(result.urgent) is urgent


def test_unreadable_role_stops_issuing_but_not_renewals() -> None:
    """I9."""
    unreadable = Unreadable(Reason.PERMISSION_DENIED, "no")
    views = {"db_v1": seen(life(500.0, 100.0), custody())}
    services = [service_of("api", "db_v1")]
    world = leased_world([generation_secret(1)], services, views, lives=unreadable)
    plan = plan_of(desired_of(secrets=[leased("api", rotate_every=10.0)]), world)
    assert not issued(plan)
    assert lease_steps(plan) == {"db_v1": ["RENEW_LEASE"]}
    assert Reason.PERMISSION_DENIED in {hold.reason for hold in plan.holds}


def test_unreadable_rotate_on_path_is_reported() -> None:
    trigger = KvPath("", "kv", "go")
    for answer, reported in (
        (Unreadable(Reason.PERMISSION_DENIED, "forbidden"), True),
        (Unreadable(Reason.PATH_MISSING, "nothing"), False),  # nobody has asked yet
        (Unreadable(Reason.VAULT_UNREACHABLE, "away"), False),
    ):
        world = leased_world([generation_secret(1)], lives={ROLE: ROLE_TTLS, trigger: answer})
        plan = plan_of(desired_of(secrets=[leased("api", rotate_on=trigger)]), world)
        assert any("rotate_on" in hold.message for hold in plan.holds) is reported
        assert not issued(plan)


def test_new_role_gets_a_generation_before_the_former_is_retired() -> None:
    other = DatabaseRole("", "database", "other")
    secret = leased("api", role=other)
    lives = {other: RoleDocument(600.0, 6000.0)}
    first = leased_world([generation_secret(1)], [service_of("api", "db_v1")], lives=lives)
    plan = plan_of(desired_of(secrets=[secret]), first)
    assert issued(plan) == {"db": Reason.NEW_GENERATION}
    assert actions_of(plan, MintGeneration)[0].version == 2
    assert not _retired(plan)
    secrets = [generation_secret(1), generation_secret(2, role=other)]
    moved = leased_world(secrets, [service_of("api", "db_v2")], lives=lives)
    assert _retired(plan_of(desired_of(secrets=[secret]), moved)) == {"db_v1"}


@pytest.mark.parametrize("over", [False, True])
def test_a_secret_that_moved_back_to_its_former_role_keeps_one_credential(over: bool) -> None:
    """Also while its stack is away for a moment: each role's generation was good once."""
    former = generation_secret(1, labels={EXPIRED_OR_REVOKED: timestamp(NOW)} if over else {})
    other = DatabaseRole("", "database", "other")
    lives = {ROLE: ROLE_TTLS, other: ROLE_TTLS}
    world = leased_world([former, generation_secret(2, role=other)], lives=lives)
    plan = plan_of(desired_of(secrets=[leased("api")]), world)
    assert _retired(plan) == (set() if over else {"db_v2"})


OTHER = DatabaseRole("", "database", "other")


def _plan_after_move(secrets, on=None, views=None, memory=Memory()):
    """Decide for a secret that has moved from ``ROLE`` to ``OTHER``."""
    services = [service_of("api", on) if on else service_of("api")]
    world = leased_world(secrets, services, views, lives={OTHER: ROLE_TTLS})
    return plan_of(desired_of(secrets=[leased("api", role=OTHER)], rollout=ROLLOUT), world, memory)


@pytest.mark.parametrize(
    ("former", "reason"),
    [
        (seen(), None),
        (seen(life(renewable=False)), None),
        (seen(life(1000.0, 100.0, renewable=False)), Reason.FORCED_BY_EXPIRY),
        (GONE, Reason.LEASE_VANISHED),
    ],
)
def test_lease_of_a_former_role_is_replaced_after_a_rollback_to_it(former, reason):
    """I17: the only generation of the configured role is set aside."""
    labels = quarantine_label(QuarantineCause.OPERATOR, "id-api")
    secrets = [generation_secret(1), generation_secret(2, role=OTHER, good=False, labels=labels)]
    plan = _plan_after_move(secrets, "db_v1", {"db_v1": former}, vanished_before("db_v1"))
    assert issued(plan).get("db") == reason


def test_lost_lease_of_a_former_role_is_replaced_for_a_service_that_failed_on_the_new_one():
    labels = quarantine_label(QuarantineCause.FAILURE, "id-api", ago=700.0)
    secrets = [generation_secret(1), generation_secret(2, role=OTHER, labels=labels, age=800.0)]
    assert not issued(_plan_after_move(secrets, "db_v1"))
    assert issued(_plan_after_move(secrets, "db_v1", {"db_v1": GONE}, vanished_before("db_v1")))


def test_former_mount_that_does_not_answer_holds_no_replacement():
    refused = Unknown(Reason.VAULT_REFUSED, "permission denied")
    secrets = [generation_secret(1), generation_secret(2, role=OTHER)]
    views = {"db_v1": seen(refused, refused), "db_v2": GONE}
    plan = _plan_after_move(secrets, "db_v1", views, vanished_before("db_v2"))
    assert issued(plan) == {"db": Reason.LEASE_VANISHED}


def test_good_credential_of_a_former_role_is_not_the_spare_that_goes():
    """I4 and I14: of three that nothing uses, the one that was never tried is retired."""
    secrets = [
        generation_secret(1, labels=quarantine_label(QuarantineCause.OPERATOR, "id-api")),
        generation_secret(2, good=False),
        generation_secret(3, role=OTHER, good=False),
    ]
    assert _retired(_plan_after_move(secrets)) == {"db_v2"}


def test_hold_on_one_secret_delays_no_other() -> None:
    """I8."""
    away = Unknown(Reason.VAULT_UNREACHABLE, "no answer")
    failed = generation_secret(
        2,
        name="two",
        role=ROLES["two"],
        good=False,
        labels=quarantine_label(QuarantineCause.FAILURE, "id-api"),
    )
    views = {"one_v1": seen(away, away), "three_v1": old(4500.0)}
    plan = plan_of(desired_with("api"), world_with(views, more=(failed,)))
    assert issued(plan) == {"three": Reason.ROTATION_DUE}


# --- the labels ----------------------------------------------------------------------------------


def test_labels_are_read_as_far_as_they_make_sense() -> None:
    both = {LEASE: "l", ACCESSOR: "a", f"{PREFIX}role": "app"}
    assert Leased.read({}) is None
    assert Leased.read({LEASE: "l", f"{PREFIX}role": "app"}) is None
    assert Leased.read({**both, ACCESSOR: ""}) is None
    assert Leased.read(both) == Leased(role="app", lease="l", accessor="a")
    more = {RETIRING: "t", REVOKE_AT_ONCE: "now", TRIES: "2", VANISHED: "t1,t2"}
    credential = Leased.read({**both, **more})
    assert credential == Leased(
        role="app",
        lease="l",
        accessor="a",
        retiring="t",
        gone_at="",
        at_once="now",
        tries=2,
        earlier_losses=("t1", "t2"),
    )
    assert credential.is_retiring_or_invalid
    damaged = Leased.read({**both, TRIES: "-1"})
    assert damaged is not None
    assert damaged.tries == 1


def test_repr_hides_lease_id_and_accessor() -> None:
    """Whoever knows a lease's id may revoke it."""
    shown = repr(Leased(role="app", lease="lease-1", accessor="accessor-1"))
    assert "lease-1" not in shown
    assert "accessor-1" not in shown


def test_failure_to_issue_is_visible_to_commands() -> None:
    """Commands run in their own processes, and have seen no failure."""
    desired = desired_of(secrets=[leased("api", rotate_every=10.0)])
    services = [service_of("api", "db_v1")]
    world = leased_world([generation_secret(1)], services)
    why = Reason.CUSTODY_REFUSED
    backoff = Backoff(
        tries=1, until=NOW + 9, message="no role", reason=why, passes=False, secrets=("db",)
    )
    failing = Memory(backoffs={"mint db": backoff})
    plan = plan_of(desired, world, failing)
    kept = plan.refusals["db"]
    assert RefusedWrite.read(kept.write()) == kept
    with_refusal = replace(world, swarm=replace(world.swarm, refusals={"db": kept}))
    assert plan_of(desired, with_refusal, failing).refusals == {"db": kept}
    (condition,) = plan_of(desired, with_refusal).conditions
    assert (condition.state, condition.reason) == (State.HELD, Reason.CUSTODY_REFUSED)
    assert condition.message.startswith("no role (since ")
    assert plan_of(desired, with_refusal).refusals == {"db": kept}  # it is about to be tried again
    quiet = desired_of(secrets=[leased("api")])
    assert plan_of(quiet, with_refusal).refusals == {}


@pytest.mark.parametrize(
    ("view", "untried"),
    [(None, False), (old(4100.0), False), (old(4900.0), True), (GONE, True)],
    ids=["the first", "in time", "late", "vanished"],
)
def test_a_credential_is_used_untried_only_where_services_are_left_with_none(
    view: GenerationView | None, untried: bool
) -> None:
    """An unreachable database delays the next generation, unless that would cause an outage."""
    precheck = Precheck(engine=Engine.POSTGRESQL, host="db", port=5432)
    desired = desired_of(secrets=[replace(leased("api"), prechecks=(precheck,))], rollout=ROLLOUT)
    secrets = [generation_secret(1)] if view else []
    services = [service_of("api", *(["db_v1"] if view else []))]
    world = leased_world(secrets, services, {"db_v1": view} if view else {})
    vanished = Memory(vanished={"id-db_v1": NOW - 10.0})
    (issue,) = actions_of(plan_of(desired, world, vanished), MintGeneration)
    assert (issue.precheck, issue.untried) == (precheck, untried)


@pytest.mark.parametrize(("first", "untried"), [(False, False), (True, True)])
def test_only_revoke_first_skips_waiting_for_the_precheck(first: bool, untried: bool) -> None:
    """``rotate --now`` leaves services a valid credential; ``--revoke-first`` does not."""
    precheck = Precheck(engine=Engine.POSTGRESQL, host="db", port=5432)
    desired = desired_of(secrets=[replace(leased("api"), prechecks=(precheck,))], rollout=ROLLOUT)
    labels = (
        {REVOKE_AT_ONCE: REVOKE_BEFORE_ROLLOUT, RETIRING: timestamp(NOW)}
        if first
        else {REVOKE_AT_ONCE: REVOKE_WITHOUT_GRACE}
    )
    request = OperatorRequest(
        do=RequestCommand.ROTATE, at=timestamp(NOW), to=1, at_once=True, first=first
    )
    secrets, services = [generation_secret(1, labels=labels)], [service_of("api", "db_v1")]
    plan = plan_of(desired, leased_world(secrets, services, operator_requests={"db": request}))
    (issue,) = actions_of(plan, MintGeneration)
    assert issue.untried == untried


def test_a_pause_is_named_as_the_reason_for_a_missing_first_generation() -> None:
    world = leased_world([], [service_of("api")], lives={ROLES["one"]: ROLE_TTLS})
    world = replace(world, swarm=replace(world.swarm, pauses={"": Pause("t")}))
    plan = plan_of(desired_with("api", names=("one",)), world)
    assert issued(plan) == {}
    assert [(c.state, c.reason) for c in plan.conditions] == [(State.HELD, Reason.PAUSED)]
