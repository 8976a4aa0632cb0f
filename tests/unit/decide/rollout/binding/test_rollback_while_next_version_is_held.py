"""A service that has failed on a version is rolled back if the next version is held."""

from dataclasses import replace

import pytest

from bridge.model.configuration.window import Window
from bridge.model.cycle.actions import RollService
from bridge.model.reasons import Reason
from bridge.model.stored.marks import Quarantine, QuarantineCause, RollRecord, quarantine_label_name
from bridge.model.stored.requests import Pause
from bridge.model.swarm.service import UpdateState
from bridge.model.versions.labels import GOOD, ROLL
from tests.support.builders import (
    NOW,
    actions_of,
    desired_of,
    document,
    plan_of,
    reference,
    secret_of,
    service_of,
    task_of,
    world_of,
)
from tests.support.rollout_rules import serial_rollout

EARLY = {"update_started": NOW - 1000}
AT_NIGHT = Window.read("01:00-02:00")


def plan_after_a_failure(max_services=None, rollout=None, **swarm):
    """``api`` has failed on v2, ``web`` is still on v1, and v3 is mirrored."""
    record = RollRecord(before=(reference("db_v1").write(),), index=5, at="2026-11-03T00:00:00Z")
    failed = {
        f"{ROLL}id-api": record.write(),
        quarantine_label_name("id-api"): Quarantine(
            QuarantineCause.FAILURE, "t", "it died"
        ).write(),
    }
    secrets = [secret_of(1, labels={GOOD: "t"}), secret_of(2, labels=failed), secret_of(3)]
    api = service_of("api", "db_v2", **EARLY, update=UpdateState.PAUSED)
    web = service_of("web", "db_v1", **EARLY)
    died = task_of(api, "db_v2", state="failed", desired_state="shutdown", error="exit 1")
    world = world_of(document(3), secrets, [api, web], [died, task_of(web, "db_v1")], **swarm)
    desired = desired_of("api", "web", rollout=serial_rollout(max_in_flight=2, **(rollout or {})))
    return plan_of(replace(desired, max_services=max_services), world)


def updates(plan):
    return {roll.service_name: roll.swaps[0].to_name for roll in actions_of(plan, RollService)}


def test_without_a_hold_it_goes_straight_to_the_next_version():
    assert updates(plan_after_a_failure()) == {"api": "db_v3", "web": "db_v3"}


@pytest.mark.parametrize(
    ("obstacle", "reason"),
    [
        ({"max_services": 1}, Reason.NEEDS_APPROVAL),
        ({"pauses": {"db": Pause(at="2026-11-04T00:00:00Z", why="")}}, Reason.PAUSED),
        ({"rollout": {"windows": (AT_NIGHT,)}}, Reason.WINDOW_CLOSED),
        ({"has_state": False}, Reason.STATE_LOST),
    ],
)
def test_it_is_rolled_back_and_the_hold_stays_for_the_others(obstacle, reason):
    plan = plan_after_a_failure(**obstacle)
    assert updates(plan) == {"api": "db_v1"}
    assert {hold.reason for hold in plan.holds if hold.service == "web"} == {reason}


def test_it_does_not_wait_for_an_earlier_wave_on_the_failed_version():
    plan = plan_after_a_failure(rollout={"waves": (("web",), ("api",))})
    assert updates(plan) == {"api": "db_v1", "web": "db_v3"}
