"""Passwords of static roles, which are taken in turn."""

from dataclasses import replace

import pytest

from bridge.decide.cycle import decide
from bridge.decide.next_cycle.remember import next_memory
from bridge.model.configuration.desired import (
    Content,
    Format,
)
from bridge.model.cycle.actions import (
    Annotate,
    CredentialStep,
    MintGeneration,
    NoteState,
    RemoveSecret,
    RollService,
    TendGeneration,
)
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason
from bridge.model.stored.leased import REVOKE_WITHOUT_GRACE
from bridge.model.stored.marks import Quarantine, QuarantineCause, quarantine_label_name
from bridge.model.stored.requests import OperatorRequest, RequestCommand
from bridge.model.swarm.service import Service
from bridge.model.text.times import timestamp
from bridge.model.versions.documents import (
    KvDocument,
    KvVersion,
    StaticDocument,
    StaticRole,
    Unreadable,
)
from bridge.model.versions.labels import EXPIRED_OR_REVOKED, PREFIX, RETIRING, REVOKE_AT_ONCE
from bridge.report.next_step import next_step
from bridge.sources.kv.source import KvPath
from tests.support.builders import NOW, actions_of, service_of, world_of
from tests.unit.decide.credentials.static_scenes import (
    ALONE,
    DAY,
    PAIR,
    YEAR,
    configured,
    issues,
    password,
    planned,
    world,
)
from tests.unit.decide.versions.failing_scenes import API, DONE, ended


def steps(plan: Plan) -> list[CredentialStep]:
    return [action.step for action in actions_of(plan, TendGeneration)]


def test_first_generation_takes_the_existing_password() -> None:
    plan = planned(world({"a": 1e6, "b": 1e6}))
    assert issues(plan) == [("a", False, Reason.NEW_GENERATION)]


def test_the_idle_role_is_next_and_rotated_first() -> None:
    due = configured(rotate_every=DAY)
    observed = world({"a": 2 * DAY, "b": 3 * DAY}, password(1, "a", 2 * DAY), on="db_v1")
    assert issues(planned(observed, due)) == [("b", True, Reason.ROTATION_DUE)]
    requested = replace(
        observed,
        swarm=replace(
            observed.swarm,
            operator_requests={
                "db": OperatorRequest(do=RequestCommand.ROTATE, at="t", why="it leaked", to=1)
            },
        ),
    )
    (action,) = actions_of(planned(requested), MintGeneration)
    assert (action.role, action.rotate) == ("b", True)
    assert action.why == "an operator asked for it: it leaked"


@pytest.mark.parametrize(("on", "role"), [("db_v1", "b"), ("db_v2", "a")])
@pytest.mark.parametrize("by", [QuarantineCause.OPERATOR, QuarantineCause.SUSPECT])
def test_the_idle_role_is_next_where_the_newest_is_set_aside(
    by: QuarantineCause, on: str, role: str
) -> None:
    newest = password(2, "b", 100.0, good=False)
    mark = {quarantine_label_name(): Quarantine(by, timestamp(NOW - 50), "").write()}
    secrets = password(1, "a", DAY), replace(newest, labels={**newest.labels, **mark})
    requests = {"db": OperatorRequest(do=RequestCommand.ROTATE, at="t", to=2)}
    observed = world({"a": DAY, "b": 100.0}, *secrets, on=on, operator_requests=requests)
    assert issues(planned(observed)) == [(role, True, Reason.ROTATION_ASKED)]


def test_the_role_of_a_former_source_has_no_turn():
    """`api` is left on the pair's first role, which has failed; `web` still has the former role."""
    failed = password(2, "a", 100.0, good=False)
    mark = {
        quarantine_label_name(): Quarantine(
            QuarantineCause.FAILURE, timestamp(NOW - 50), ""
        ).write()
    }
    secrets = password(1, "old", DAY, source="alone"), replace(failed, labels=failed.labels | mark)
    ages = {PAIR: {"a": 100.0, "b": DAY}, ALONE: {"old": DAY}}
    documents = {
        source: StaticDocument({r: StaticRole(timestamp(NOW - s), YEAR) for r, s in roles.items()})
        for source, roles in ages.items()
    }
    services = [service_of("api", "db_v2"), service_of("web", "db_v1")]
    requests = {"db": OperatorRequest(do=RequestCommand.ROTATE, at="t", to=2)}
    observed = world_of(documents, secrets, services, operator_requests=requests)
    assert issues(planned(observed)) == [("b", True, Reason.ROTATION_ASKED)]


def test_the_good_password_stays_where_a_service_was_deployed_with_a_bad_one() -> None:
    secrets = password(1, "a", 3 * DAY), password(2, "b", 2 * DAY, good=False)
    observed = world(
        {"a": 3 * DAY, "b": 2 * DAY}, *secrets, on="db_v2", tasks=[ended(60), ended(20)]
    )
    observed = replace(observed, swarm=replace(observed.swarm, services=(API,)))
    assert issues(planned(observed, configured(rotate_every=DAY))) == []


def crashing_after_bake(*others: Service, period: float = YEAR) -> World:
    """Return a world in which ``api`` crashes on v2, and the idle role has the good v1."""
    newest = password(2, "b", 2 * DAY, good=False)
    secrets = password(1, "a", 3 * DAY), replace(newest, labels={**newest.labels, **DONE})
    ages, tasks = {"a": 3 * DAY, "b": 2 * DAY}, [ended(60), ended(20)]
    observed = world(ages, *secrets, on="db_v2", period=period, tasks=tasks)
    return replace(observed, swarm=replace(observed.swarm, services=(API, *others)))


def quarantined(plan: Plan) -> list[str]:
    return [n.docker_name for n in actions_of(plan, Annotate) if quarantine_label_name() in n.put]


@pytest.mark.parametrize("due", [True, False])
def test_generation_that_fails_after_its_bake_is_quarantined_when_its_role_is_needed(
    due: bool,
) -> None:
    plan = planned(crashing_after_bake(), configured(rotate_every=DAY if due else None))
    assert issues(plan) == []
    assert quarantined(plan) == ["db_v2"] * due


def test_password_is_not_quarantined_for_crashes_that_a_dead_credential_explains() -> None:
    observed = crashing_after_bake()
    dead = password(1, "a", DAY, name="mq", source="alone", dead="the user is gone")
    api = replace(API, references=(*API.references, *service_of("api", "mq_v1").references))
    swarm = replace(observed.swarm, secrets=(*observed.swarm.secrets, dead), services=(api,))
    plan = planned(replace(observed, swarm=swarm), configured(rotate_every=DAY))
    assert (quarantined(plan), issues(plan)) == ([], [])


@pytest.mark.parametrize(
    "seen",
    [
        crashing_after_bake(period=3 * DAY + 60),
        crashing_after_bake(service_of("migrate", "db_v2", runs_once=True)),
    ],
    ids=["the good one expires in a minute", "a job keeps the newer one"],
)
def test_no_service_is_rolled_back_to_a_password_that_it_could_not_leave(seen: World) -> None:
    plan = planned(seen, configured(rotate_every=DAY))
    assert quarantined(plan) == []
    assert issues(plan) == [("a", True, Reason.ROTATION_DUE)]


def test_pair_is_rotated_well_before_vaults_own_rotation() -> None:
    observed = world({"a": 300 * DAY, "b": DAY}, password(1, "a", 300 * DAY), on="db_v1")
    assert issues(planned(observed)) == [("b", True, Reason.ROTATION_DUE)]
    early = world({"a": 200 * DAY, "b": DAY}, password(1, "a", 200 * DAY), on="db_v1")
    assert issues(planned(early)) == []


def test_the_former_role_is_rotated_after_its_grace_once_nothing_uses_it() -> None:
    ages = {"a": DAY, "b": 100.0}
    old, new = password(1, "a", DAY), password(2, "b", 100.0)
    assert steps(planned(world(ages, old, new, on="db_v2"))) == [CredentialStep.RETIRE]
    assert steps(planned(world(ages, old, new, on="db_v1"))) == []  # it is still in use
    fresh = password(1, "a", DAY, retiring=timestamp(NOW - 10))
    assert steps(planned(world(ages, fresh, new, on="db_v2"))) == []  # the grace of 30 s
    marked = password(1, "a", DAY, retiring=timestamp(NOW - 31))
    assert steps(planned(world(ages, marked, new, on="db_v2"))) == [CredentialStep.ROTATE]
    at_once = password(1, "a", DAY, retiring=timestamp(NOW), at_once="now")
    assert steps(planned(world(ages, at_once, new, on="db_v2"))) == [CredentialStep.ROTATE]
    assert {RETIRING, REVOKE_AT_ONCE} == {"vault-bridge.retiring", "vault-bridge.at_once"}


def test_generation_is_marked_ended_after_its_role_is_rotated_and_then_removed() -> None:
    old = password(1, "a", DAY, retiring=timestamp(NOW - 31))
    plan = planned(world({"a": 1.0, "b": 100.0}, old, password(2, "b", 100.0), on="db_v2"))
    assert [EXPIRED_OR_REVOKED in note.put for note in actions_of(plan, Annotate)] == [True]
    assert steps(plan) == []
    over = password(1, "a", DAY, retiring=timestamp(NOW - 31), ended=timestamp(NOW))
    plan = planned(world({"a": 1.0, "b": 100.0}, over, password(2, "b", 100.0), on="db_v2"))
    assert [a.docker_name for a in actions_of(plan, RemoveSecret)] == ["db_v1"]


def test_password_that_vault_rotated_is_mirrored_without_another_rotation() -> None:
    observed = world({"a": 5.0, "b": 100.0}, password(1, "a", DAY), on="db_v1")
    assert issues(planned(observed)) == [("a", False, Reason.LEASE_VANISHED)]


def test_single_role_is_rotated_while_in_use() -> None:
    alone = configured(ALONE)
    old = password(1, "a", DAY, source="alone")
    assert issues(planned(world({"a": DAY}, old, on="db_v1"), alone)) == []
    by_vault = world({"a": 5.0}, old, on="db_v1")
    assert issues(planned(by_vault, alone)) == [("a", False, Reason.ROTATION_DUE)]
    observed = world(
        {"a": DAY},
        old,
        on="db_v1",
        operator_requests={"db": OperatorRequest(do=RequestCommand.ROTATE, at="t", why="", to=1)},
    )
    assert issues(planned(observed, alone)) == [("a", True, Reason.ROTATION_ASKED)]


def test_read_older_than_the_generation_proves_nothing() -> None:
    """Nor does a read of a restored Vault, but that is reported."""
    made = password(2, "b", 100.0, good=False)
    observed = world({"a": DAY, "b": 3 * DAY}, password(1, "a", DAY), made, on="db_v1")
    old = replace(observed, vault=replace(observed.vault, as_of=NOW - 101))
    plan = planned(old)
    assert plan.doubtful
    assert not [hold for hold in plan.holds if hold.reason == Reason.VERSION_WENT_BACK]
    memory = next_memory(configured(), Memory(), old, (), NOW)
    later = replace(observed, vault=replace(observed.vault, as_of=NOW + 1))
    plan = decide(configured(), later, memory, NOW + 1)
    assert [h.reason for h in plan.holds if not h.waits] == [Reason.VERSION_WENT_BACK] * 2
    assert issues(plan) == []


def test_order_of_the_roles_is_no_part_of_the_sources_identity() -> None:
    turned = replace(PAIR, roles=("b", "a"))
    assert turned == PAIR
    assert hash(turned) == hash(PAIR)
    assert replace(PAIR, roles=("a", "c")) != PAIR


def test_a_password_has_no_lease_to_be_renewed() -> None:
    """This holds even when most of the rotation period has passed."""
    for age in (DAY, 200 * DAY, 340 * DAY):
        observed = world({"a": age, "b": 360 * DAY}, password(1, "a", age), on="db_v1")
        plan = planned(observed, configured(rotate_before=0.01))
        assert not steps(plan)
        (condition,) = plan.conditions
        (lease,) = condition.leases
        assert (lease.static, lease.role) == (True, "a")
        assert "lease" not in lease.next


def test_unconfigured_or_unreadable_role_is_not_rotated() -> None:
    """The state of its password is unknown, and services keep it."""
    new = password(2, "b", 100.0)
    plan = planned(world({"a": DAY, "b": 100.0}, password(1, "c", DAY), new, on="db_v2"))
    assert steps(plan) == []
    (hold,) = plan.holds
    assert (hold.reason, hold.waits) == (Reason.UNMAPPED, False)
    assert "c is not in the configuration" in hold.message
    denied = Unreadable(Reason.PERMISSION_DENIED, "403")
    observed = world_of({PAIR: denied}, [password(1, "a", DAY), new], [service_of("api", "db_v1")])
    plan = planned(observed)
    assert (steps(plan), issues(plan), actions_of(plan, RollService)) == ([], [], [])
    assert [(hold.service, hold.reason) for hold in plan.holds] == [
        ("", Reason.PERMISSION_DENIED),
        ("api", Reason.PERMISSION_DENIED),
        ("api", Reason.LEASE_ENDING),  # nobody knows when Vault rotates it
    ]


def test_rotate_on_write_before_mirroring_requests_no_generation() -> None:
    """The password is older than the write, but its Docker secret is not."""
    on = KvPath("", "kv", "go")
    old = replace(password(1, "a", 300 * DAY), created=NOW - 100)
    roles = {name: StaticRole(timestamp(NOW - 300 * DAY), 0.0) for name in PAIR.roles}
    for ago, requested in ((1000.0, False), (50.0, True)):
        trigger = KvDocument(timestamp(NOW - ago), 1, {1: KvVersion(timestamp(NOW - ago))})
        paths = {PAIR: StaticDocument(roles), on: trigger}
        observed = world_of(paths, [old], [service_of("api", "db_v1")])
        issued = issues(planned(observed, configured(rotate_on=on)))
        assert [reason for _, _, reason in issued] == ([Reason.ROTATION_DUE] if requested else [])


@pytest.mark.parametrize(("rotated_ago", "is_answered"), [(60.0, False), (10.0, True)])
def test_a_password_that_vault_has_set_answers_only_an_earlier_request(rotated_ago, is_answered):
    on = KvPath("", "kv", "go")
    request = KvDocument(timestamp(NOW - 30), 1, {1: KvVersion(timestamp(NOW - 30))})
    roles = {"a": StaticRole(timestamp(NOW - rotated_ago), YEAR)}
    roles["b"] = StaticRole(timestamp(NOW - DAY), YEAR)
    paths = {PAIR: StaticDocument(roles), on: request}
    observed = world_of(paths, [password(1, "a", DAY)], [service_of("api", "db_v1")])
    [action] = actions_of(planned(observed, configured(rotate_on=on)), MintGeneration)
    assert (action.role, action.rotate) == ("a", False)

    second = password(2, "a", rotated_ago)
    second = replace(second, created=NOW, labels={**second.labels, **action.labels})
    observed = world_of(paths, [second], [service_of("api", "db_v2")])
    expected = [] if is_answered else [("b", True, Reason.ROTATION_DUE)]
    assert issues(planned(observed, configured(rotate_on=on))) == expected


def test_resync_of_a_static_password_is_refused() -> None:
    request = OperatorRequest(
        do=RequestCommand.RESYNC, at="t", shape=Content(format=Format.JSON).shape
    )
    observed = world(
        {"a": DAY, "b": DAY}, password(1, "a", DAY), on="db_v1", operator_requests={"db": request}
    )
    (note,) = actions_of(planned(observed), NoteState)
    refused = OperatorRequest.read(note.put["vault-bridge.wish.db"])
    assert refused is not None
    assert "and revoking it rotates its static role" in refused.refused


@pytest.mark.parametrize("retiring", ["", timestamp(NOW - 31)], ids=["forgotten", "marked"])
def test_a_password_that_a_renamed_secret_took_over_is_not_rotated_away(retiring: str) -> None:
    """I4: the first generation under the new name is the very password of the former one."""
    former = password(1, "a", DAY, retiring=retiring)
    taken = password(1, "a", DAY, name="ledger")
    desired = configured()
    desired = replace(desired, secrets=(replace(desired.secrets[0], name="ledger"),))
    forget = {"db": OperatorRequest(do=RequestCommand.FORGET, at=timestamp(NOW))}
    observed = world({"a": DAY, "b": DAY}, former, taken, on="ledger_v1", operator_requests=forget)
    plan = planned(observed, desired)
    assert steps(plan) == []
    notes = [
        (note.docker_name, EXPIRED_OR_REVOKED in note.put) for note in actions_of(plan, Annotate)
    ]
    assert notes == [("db_v1", True)]


def test_a_split_pair_is_held_with_the_commands_that_join_it() -> None:
    newest = password(2, "b", DAY, good=False)
    mark = {
        quarantine_label_name("id-api"): Quarantine(
            QuarantineCause.FAILURE, timestamp(NOW - DAY), ""
        ).write()
    }
    secrets = password(1, "a", 2 * DAY), replace(newest, labels={**newest.labels, **mark})
    observed = world({"a": 2 * DAY, "b": DAY}, *secrets)
    services = service_of("api", "db_v1"), service_of("web", "db_v2")
    plan = planned(replace(observed, swarm=replace(observed.swarm, services=services)))
    assert not issues(plan)
    assert "`vault-bridge retry db`" in next_step(plan.conditions[0], cause=Reason.RETIRING)


def test_the_free_role_is_next_where_only_a_failed_generation_is_in_use() -> None:
    mark = {
        quarantine_label_name("id-api"): Quarantine(
            QuarantineCause.SERVICE, timestamp(NOW - DAY), ""
        ).write()
    }
    made = password(1, "b", 3 * DAY, good=False), password(2, "a", 2 * DAY, good=False)
    secrets = (replace(secret, labels={**secret.labels, **mark}) for secret in made)
    observed = world({"a": 2 * DAY, "b": 3 * DAY}, *secrets, on="db_v1")
    assert issues(planned(observed)) == [("a", True, Reason.NEW_GENERATION)]


def test_a_password_that_vault_had_set_before_answers_no_rotate():
    request = OperatorRequest(do=RequestCommand.ROTATE, at=timestamp(NOW - 2), to=1, at_once=True)
    ages, wishes = {"a": 50.0, "b": DAY}, {"db": request}
    first = password(1, "a", DAY, **{REVOKE_AT_ONCE.removeprefix(PREFIX): REVOKE_WITHOUT_GRACE})
    (mirrored,) = actions_of(
        planned(world(ages, first, on="db_v1", operator_requests=wishes)), MintGeneration
    )
    assert not mirrored.rotate  # services are locked out, so they get Vault's password first

    second = password(2, "a", 50.0)
    second = replace(second, labels={**second.labels, **mirrored.labels})
    plan = planned(world(ages, second, on="db_v2", operator_requests=wishes))
    assert not actions_of(plan, NoteState)  # the request stays
    assert [
        note.docker_name for note in actions_of(plan, Annotate) if REVOKE_AT_ONCE in note.put
    ] == ["db_v2"]
    (rotated,) = actions_of(plan, MintGeneration)
    assert (rotated.role, rotated.rotate) == ("b", True)

    third = password(3, "b", 1.0, good=False)
    third = replace(third, labels={**third.labels, **rotated.labels})
    second = replace(second, labels={**second.labels, REVOKE_AT_ONCE: REVOKE_WITHOUT_GRACE})
    plan = planned(
        world({"a": 50.0, "b": 1.0}, second, third, on="db_v2", operator_requests=wishes)
    )
    assert [note.reason for note in actions_of(plan, NoteState)] == [Reason.WISHED]
    assert not issues(plan)
