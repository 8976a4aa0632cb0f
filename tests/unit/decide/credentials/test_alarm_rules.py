"""Who holds a credential, what keeps its successor away, and when that raises the alarm."""

from dataclasses import replace

import pytest

from bridge.decide.context import Context
from bridge.decide.credentials.deadlines import (
    OBSTACLE_ENTRY_REMOVED,
    OBSTACLE_NO_SUCCESSOR,
    ReplacementObstacle,
    credential_deadlines,
    plan_expiry_alarms,
)
from bridge.decide.credentials.generations import generations_by_name
from bridge.decide.credentials.lifetimes import Lifetime
from bridge.decide.credentials.stage import Generation, GenerationStage
from bridge.decide.decision import Decision
from bridge.model.configuration.desired import FileFields, Mapping
from bridge.model.cycle.actions import RollService
from bridge.model.cycle.conditions import Hold
from bridge.model.cycle.memory import Memory
from bridge.model.reasons import Reason
from bridge.model.stored.alias import alias_labels
from bridge.model.stored.audit_head import AuditHead
from bridge.model.stored.marks import Quarantine, QuarantineCause, quarantine_label_name
from bridge.model.stored.refusals import RefusedWrite
from bridge.model.stored.requests import Pause
from bridge.model.versions.documents import Unknown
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
    plan_of,
    second_generation_action,
    secret_of,
    seen,
    service_of,
    task_of,
    unmanaged_secret,
    wanted,
)
from tests.support.rollout_rules import serial_rollout
from tests.unit.decide.credentials import pipeline_scenes as pipeline
from tests.unit.decide.credentials import static_scenes as static
from tests.unit.decide.credentials.certificate_scenes import KEEPS
from tests.unit.decide.rollout.damage_scenes import ENDED
from tests.unit.decide.rollout.placement_scenes import THEN, record

DYNAMIC = desired_of(secrets=[leased("api")], rollout=serial_rollout(timeout=600.0))
PIPELINE = desired_of(secrets=[replace(wanted("db", "api"), content=pipeline.HELD)])
PIPELINE_PATHS = {PATH: document(2), ROLE: ROLE_TTLS}
API = service_of("api", "db_v1")
MOVED_ON = service_of("api", "db_v2")
FIRST, SECOND = generation_secret(1), generation_secret(2)
ALIAS = replace(unmanaged_secret("db"), labels=alias_labels("default", "db", "", FIRST.id))


def of_first(world, desired=DYNAMIC, **decided):
    """Return the deadlines of db_v1, given the cycle's other decisions."""
    context = Context(desired, world, Memory(), NOW)
    deadlines = credential_deadlines(generations_by_name(context), Decision(**decided), context)
    return [deadline for deadline in deadlines if deadline.generation.stored.id == FIRST.id]


@pytest.mark.parametrize(
    ("fields", "holders"),
    [
        ({}, ["api"]),
        ({"lost": True}, []),
        ({"desired_state": "shutdown"}, []),
        ({"state": "failed"}, []),
        ({"service_id": "removed"}, []),
    ],
)
def test_only_a_task_that_stays_holds_a_credential(fields, holders):
    world = leased_world([FIRST, SECOND], [MOVED_ON], tasks=[task_of(MOVED_ON, "db_v1", **fields)])
    assert [deadline.service for deadline in of_first(world)] == holders


@pytest.mark.parametrize(
    ("services", "name", "holders"), [([], "db", [""]), ([API], "db", ["api"]), ([], "other", [])]
)
def test_a_configured_alias_holds_a_credential_that_no_service_has(services, name, holders):
    desired = desired_of(secrets=[leased(name=name)])
    deadlines = of_first(leased_world([FIRST, ALIAS], services), desired)
    assert [deadline.service for deadline in deadlines] == holders


def test_a_plain_value_from_before_the_lease_has_no_deadline():
    plain = [secret_of(1), pipeline.version(2)]
    assert not of_first(leased_world(plain, [API], lives=PIPELINE_PATHS), PIPELINE)


def hold(reason, service="", **fields):
    return Hold(secret="db", service=service, reason=reason, message="why", **fields)


def prospect(world, desired=DYNAMIC, **decided):
    """Return "leaving", "coming", or what keeps the successor of db_v1 away."""
    (deadline,) = of_first(world, desired, **decided)
    if deadline.obstacle:
        return deadline.obstacle.reason or "none"
    return "leaving" if deadline.is_being_replaced else "coming"


REFUSED = {"refusals": {"db": RefusedWrite(Reason.VAULT_REFUSED, "no", THEN)}}
ISSUE = {"chains": ((second_generation_action(Reason.ROTATION_DUE),),)}
WAIT = {"holds": (hold(Reason.TRYING_AGAIN, waits=True),)}


@pytest.mark.parametrize(
    ("swarm", "decided", "expected"),
    [
        ({}, {}, "coming"),
        ({}, ISSUE, "coming"),
        ({}, {"holds": (hold(Reason.WINDOW_CLOSED),)}, "coming"),
        ({}, {"holds": (hold(Reason.PAUSED),)}, Reason.PAUSED),
        ({}, {"holds": (hold(Reason.PAUSED, "api"),)}, Reason.PAUSED),
        ({}, {"holds": (hold(Reason.PAUSED, cause=Reason.STATE_LOST),)}, Reason.STATE_LOST),
        ({"pauses": {"db": Pause(THEN)}}, {}, Reason.PAUSED),
        ({"has_state": False}, {}, Reason.STATE_LOST),
        ({"audit": AuditHead(error="full")}, {}, "coming"),
        ({"audit": AuditHead(error="full", holds=True)}, {}, Reason.AUDIT_UNWRITABLE),
        (REFUSED, {}, "coming"),
        (REFUSED, ISSUE, Reason.VAULT_REFUSED),
        (REFUSED, WAIT, Reason.VAULT_REFUSED),
    ],
)
def test_a_successor_is_coming_unless_something_outlasts_the_expiry(swarm, decided, expected):
    assert prospect(leased_world([FIRST], [API], **swarm), **decided) == expected


def set_aside(by):
    return {quarantine_label_name(API.id): Quarantine(by, THEN, "exit (3)").write()}


@pytest.mark.parametrize(
    ("second", "decided", "expected"),
    [
        ({}, {}, "coming"),
        (set_aside(QuarantineCause.SUSPECT), {}, "coming"),
        (set_aside(QuarantineCause.FAILURE), {}, "none"),
        (ENDED, {}, "none"),
        (ENDED, ISSUE, "coming"),
        (ENDED, WAIT, "coming"),
        (ENDED, {"holds": (hold(Reason.WAITING_FOR_TURN, "api", waits=True),)}, "coming"),
    ],
)
def test_a_dead_credential_needs_a_successor_that_the_service_may_have(second, decided, expected):
    secrets = [generation_secret(1, labels=ENDED), generation_secret(2, labels=second)]
    assert prospect(leased_world(secrets, [API]), **decided) == expected


@pytest.mark.parametrize(
    ("holds", "expected"), [((), "none"), ((hold(Reason.WINDOW_CLOSED),), Reason.WINDOW_CLOSED)]
)
def test_a_pipelines_lease_has_no_sure_successor_and_lifts_no_hold(holds, expected):
    world = leased_world([pipeline.version(1)], [API], lives=PIPELINE_PATHS)
    assert prospect(world, PIPELINE, holds=holds) == expected


OPEN = record("api", "db_v1")


@pytest.mark.parametrize(
    ("service", "second", "third", "holds", "expected"),
    [
        (MOVED_ON, OPEN, {}, (), "leaving"),
        (MOVED_ON, OPEN, OPEN | set_aside(QuarantineCause.FAILURE), (), "leaving"),
        (MOVED_ON, OPEN | set_aside(QuarantineCause.FAILURE), {}, (), "none"),
        (MOVED_ON, OPEN, {}, (hold(Reason.CANNOT_START, "api"),), Reason.CANNOT_START),
        (MOVED_ON, {}, {}, (), "none"),
        (API, OPEN, {}, (), "coming"),
    ],
)
def test_a_task_is_leaving_only_while_its_update_goes_on(service, second, third, holds, expected):
    secrets = [FIRST, generation_secret(2, labels=second), generation_secret(3, labels=third)]
    world = leased_world(secrets, [service], tasks=[task_of(service, "db_v1")])
    assert prospect(world, holds=holds) == expected


def test_a_service_is_leaving_from_the_cycle_that_sends_its_update():
    world = leased_world([FIRST, SECOND], [API])
    (update,) = actions_of(plan_of(DYNAMIC, world), RollService)
    assert prospect(world, chains=((update,),)) == "leaving"


@pytest.mark.parametrize(
    ("services", "target", "expected"),
    [(("missing", "api"), "db", "coming"), (("api",), "other", Reason.UNMAPPED)],
)
def test_a_renamed_entry_replaces_the_credential_in_its_file(services, target, expected):
    mappings = tuple(Mapping(name, (FileFields(target),)) for name in services)
    desired = desired_of(secrets=[replace(leased(name="new"), services=mappings)])
    assert prospect(leased_world([FIRST], [API]), desired) == expected


@pytest.mark.parametrize(
    ("reason", "expected"),
    [
        (Reason.VAULT_UNREACHABLE, Reason.VAULT_UNREACHABLE),
        (Reason.LOOKING_AGAIN, "coming"),
    ],
)
def test_a_failed_lookup_is_an_obstacle_and_a_pending_one_is_not(reason, expected):
    views = {"db_v1": seen(Unknown(reason, "why"))}
    assert prospect(leased_world([FIRST], [API], views)) == expected


@pytest.mark.parametrize(("role", "reason"), [(ROLE, None), (KEEPS, Reason.CERTIFICATE_INVALID)])
def test_only_a_certificate_that_no_successor_outlasts_blames_its_issuer(role, reason):
    world = leased_world([generation_secret(1, role=role)], [API])
    context = Context(desired_of(secrets=[leased("api", role=role)]), world, Memory(), NOW)
    final = Generation(
        stored=context.own_versions[0], stage=GenerationStage.ALIVE, final="none lasts longer"
    )
    (deadline,) = credential_deadlines({"db": [final]}, Decision(), context)
    assert deadline.obstacle.reason == reason


SOURCES = {
    "dynamic": (DYNAMIC, leased_world([FIRST], [API])),
    "single": (
        replace(static.configured(static.ALONE), rollout=DYNAMIC.rollout),
        static.world({"a": 100.0}, static.password(1, "a", 100.0, source="alone"), on="db_v1"),
    ),
}
HELD = ReplacementObstacle("it is paused", Reason.PAUSED)
AWAY = Unknown(Reason.VAULT_UNREACHABLE, "it does not answer")
PENDING = Unknown(Reason.LOOKING_AGAIN, "it is being looked up")


def alarms(source, obstacle, lifetime, *, is_leaving=False, holds=()):
    desired, world = SOURCES[source]
    (deadline,) = of_first(world, desired)
    deadline = replace(deadline, obstacle=obstacle, lifetime=lifetime, is_being_replaced=is_leaving)
    return plan_expiry_alarms(
        [deadline], Decision(holds=holds), Context(desired, world, Memory(), NOW)
    )


def ending_in(seconds, failure=None):
    return Lifetime(expires_at=NOW + seconds, length=60000.0, lookup_failure=failure)


@pytest.mark.parametrize(
    ("source", "obstacle", "failure", "notice"),
    [
        ("dynamic", None, None, 600),
        ("dynamic", OBSTACLE_NO_SUCCESSOR, None, 1200),
        ("dynamic", HELD, None, 10000),
        ("dynamic", HELD, AWAY, 20000),
        ("single", HELD, None, 1200),
        ("single", HELD, AWAY, 1200),
    ],
)
def test_the_more_certain_an_expiry_the_earlier_its_alarm(source, obstacle, failure, notice):
    assert not alarms(source, obstacle, ending_in(notice + 1, failure)).holds
    assert alarms(source, obstacle, ending_in(notice - 1, failure)).holds


@pytest.mark.parametrize(
    ("source", "obstacle", "lifetime", "is_raised"),
    [
        ("single", None, ending_in(1), False),
        ("dynamic", OBSTACLE_ENTRY_REMOVED, ending_in(50000), True),
        ("dynamic", HELD, Lifetime(is_invalid=True), True),
        ("dynamic", None, Lifetime(is_invalid=True), False),
        ("dynamic", HELD, Lifetime(), False),
        ("dynamic", HELD, Lifetime(lookup_failure=PENDING), False),
        ("dynamic", HELD, Lifetime(lookup_failure=AWAY), True),
        ("dynamic", None, Lifetime(lookup_failure=AWAY), False),
    ],
)
def test_some_alarms_come_at_once_and_some_never(source, obstacle, lifetime, is_raised):
    assert bool(alarms(source, obstacle, lifetime).holds) == is_raised


def test_no_alarm_is_raised_during_the_update_or_twice():
    raised = Hold(secret="db", reason=Reason.LEASE_ENDING, message="it expires")
    assert not alarms("dynamic", None, ending_in(1), is_leaving=True).holds
    assert not alarms("dynamic", None, ending_in(1), holds=(raised,)).holds


@pytest.mark.parametrize(
    ("obstacle", "left", "seconds"),
    [(None, 5000, [4400]), (None, 100, [100]), (OBSTACLE_NO_SUCCESSOR, 5000, [1400, 3800, 5000])],
)
def test_the_bridge_wakes_when_an_alarm_begins_or_its_text_changes(obstacle, left, seconds):
    wake = alarms("dynamic", obstacle, ending_in(left)).wake
    assert sorted(at - NOW for at in wake) == seconds
