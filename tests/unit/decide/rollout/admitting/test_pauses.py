"""Which changes a pause holds, and which go ahead."""

from dataclasses import replace

import pytest

from bridge.model.cycle.actions import RollService
from bridge.model.cycle.plan import Plan
from bridge.model.reasons import Reason, State
from bridge.model.stored.marks import Quarantine, QuarantineCause, quarantine_label_name
from bridge.model.stored.requests import OperatorRequest, Pause, RequestCommand
from bridge.model.versions.labels import GOOD, OPERATOR_REQUEST
from tests.support.builders import (
    PATH_CREATED,
    actions_of,
    desired_of,
    document,
    plan_of,
    secret_of,
    service_of,
    world_of,
)

EARLIER, PAUSED, LATER = (f"2026-11-10T0{hour}:00:00Z" for hour in (1, 2, 3))


def _plan(on: str, labels: dict[str, str], paused: str | None = "") -> Plan:
    """Return the plan for a service on one of two versions; ``paused=None`` has no state config."""
    secrets = [secret_of(1, labels={GOOD: PATH_CREATED}), secret_of(2, labels=labels)]
    world = world_of(document(2), secrets, [service_of("api", on)])
    pauses = {} if paused is None else {paused: Pause(PAUSED, "a freeze")}
    swarm = replace(world.swarm, pauses=pauses, has_state=paused is not None)
    return plan_of(desired_of("api"), replace(world, swarm=swarm))


def _quarantine(by: QuarantineCause, service_id: str = "") -> dict[str, str]:
    return {quarantine_label_name(service_id): Quarantine(by, LATER, "it failed").write()}


def _rolls(plan: Plan) -> list[str]:
    return [swap.to_name for roll in actions_of(plan, RollService) for swap in roll.swaps]


@pytest.mark.parametrize("paused", ["", "db", None])
@pytest.mark.parametrize(
    "by", [QuarantineCause.FAILURE, QuarantineCause.SERVICE, QuarantineCause.SUSPECT]
)
def test_pause_does_not_hold_the_rollback_of_a_failed_version(
    by: QuarantineCause, paused: str | None
) -> None:
    """Nothing moves forward meanwhile, and the condition says why."""
    assert _rolls(_plan("db_v2", _quarantine(by, "id-api"), paused)) == ["db_v1"]
    held = _plan("db_v1", {}, paused)
    assert _rolls(held) == []
    reason = Reason.STATE_LOST if paused is None else Reason.PAUSED
    assert (held.conditions[0].state, held.conditions[0].reason) == (State.HELD, reason)


@pytest.mark.parametrize(("at", "rolls"), [(EARLIER, []), (PAUSED, ["db_v1"]), (LATER, ["db_v1"])])
def test_of_a_pause_and_a_rollback_the_later_one_counts(at: str, rolls: list[str]) -> None:
    request = {OPERATOR_REQUEST: OperatorRequest(do=RequestCommand.ROLLBACK, at=at, to=1).write()}
    assert _rolls(_plan("db_v2", _quarantine(QuarantineCause.OPERATOR) | request)) == rolls


def test_pause_holds_the_rollback_after_a_restore_of_vault() -> None:
    """No service follows the restore before an operator has checked it."""
    assert _rolls(_plan("db_v2", _quarantine(QuarantineCause.RESTORE))) == []


def test_pause_is_reported_together_with_a_rollback() -> None:
    """Whoever writes a better version to Vault must know that it will not be rolled."""
    plan = _plan("db_v1", _quarantine(QuarantineCause.OPERATOR))
    assert plan.conditions[0].reason == Reason.SET_ASIDE
    assert {hold.reason for hold in plan.holds} == {Reason.SET_ASIDE, Reason.PAUSED}
