"""Scheduled static roles, and the alarm for services that stay on an expiring credential."""

import pytest

from bridge.model.reasons import Reason, State
from bridge.model.swarm.service import ServiceMode
from bridge.model.versions.documents import NEVER_ROTATED, StaticDocument, StaticRole
from tests.support.builders import (
    desired_of,
    generation_secret,
    leased,
    leased_world,
    service_of,
    world_of,
)
from tests.unit.decide.credentials.deadline_scenes import HOUR, on_a, role
from tests.unit.decide.credentials.static_scenes import (
    DAY,
    PAIR,
    YEAR,
    configured,
    issues,
    password,
    planned,
)


def alarms(plan):
    return [hold.service for hold in plan.holds if hold.reason == Reason.LEASE_ENDING]


@pytest.mark.parametrize(
    ("a", "b", "switches"),
    [
        (role(DAY), role(2 * DAY), False),
        (role(2 * HOUR), role(DAY), True),
        (role(2 * HOUR), role(), True),
        (role(2 * HOUR), role(HOUR), False),
        (role(period=DAY + 2 * HOUR), role(HOUR), True),
        (role(period=DAY + 2 * HOUR), role(60), False),
    ],
)
def test_services_switch_before_the_deadline_if_that_gains_time(a, b, switches):
    plan = planned(on_a(a, b))
    assert issues(plan) == [("b", True, Reason.ROTATION_DUE)] * switches
    assert not alarms(plan)


@pytest.mark.parametrize("left", [60, -3])
def test_a_rotation_waits_for_a_role_that_vault_is_about_to_rotate(left):
    plan = planned(on_a(role(DAY), role(left)), configured(rotate_every=HOUR))
    assert not issues(plan)
    assert "until Vault has rotated b" in plan.conditions[0].message


@pytest.mark.parametrize(("a", "b"), [(HOUR, HOUR + 1), (HOUR, HOUR - 1), (100, 40)])
def test_a_deadline_that_no_switch_escapes_raises_the_alarm(a, b):
    plan = planned(on_a(role(a), role(b)))
    assert (issues(plan), alarms(plan)) == ([], ["api"])
    assert plan.conditions[0].state == State.HELD


@pytest.mark.parametrize(
    ("a", "alarm"), [(role(8 * HOUR), False), (role(4 * HOUR), True), (role(age=10), True)]
)
def test_a_held_job_raises_the_alarm_hours_before_the_expiry_and_after_it(a, alarm):
    secrets = password(1, "a", DAY), password(2, "b", HOUR)
    services = service_of("api", "db_v2"), service_of("job", "db_v1", kind=ServiceMode.JOB)
    plan = planned(
        world_of({PAIR: StaticDocument({"a": a, "b": role(age=HOUR)})}, secrets, services)
    )
    assert alarms(plan) == ["job"] * alarm
    assert plan.conditions[0].reason == (Reason.LEASE_ENDING if alarm else Reason.WOULD_RERUN)


def test_a_finished_migration_delays_no_rotation_of_a_dynamic_role():
    desired = desired_of(secrets=[leased("migrate", rotate_every=50.0)])
    migrate = service_of("migrate", "db_v1", completed=True)
    alone = leased_world([generation_secret(1, good=False)], [migrate])
    behind = leased_world(map(generation_secret, (1, 2)), [migrate, service_of("api", "db_v2")])
    for world in (alone, behind):
        assert [reason for *_, reason in issues(planned(world, desired))] == [Reason.ROTATION_DUE]


NEVER = StaticRole(NEVER_ROTATED, YEAR)


@pytest.mark.parametrize(
    ("a", "b", "first"),
    [(NEVER, NEVER, ("b", True)), (NEVER, role(), ("b", False)), (role(), NEVER, ("a", False))],
)
def test_the_first_generation_leaves_an_imported_first_role_alone(a, b, first):
    world = world_of({PAIR: StaticDocument({"a": a, "b": b})}, [], [service_of("api")])
    assert issues(planned(world)) == [(*first, Reason.NEW_GENERATION)]
