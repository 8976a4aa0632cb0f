"""A service that somebody moved away, and one whose Docker secret lost its labels."""

from dataclasses import replace

import pytest

from bridge.model.configuration.window import Window
from bridge.model.cycle.actions import RollService
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason
from bridge.model.stored.marks import RollRecord
from bridge.model.stored.requests import OperatorRequest, RequestCommand
from bridge.model.swarm.service import UpdateState
from bridge.model.text.times import timestamp
from bridge.model.versions.documents import Unreadable
from bridge.model.versions.labels import ROLL
from bridge.report.next_step import next_step
from tests.support.builders import (
    NOW,
    actions_of,
    desired_of,
    document,
    plan_of,
    secret_of,
    service_of,
    world_of,
)
from tests.support.rollout_rules import serial_rollout

GOOD = {"vault-bridge.good": "2026-11-20T00:00:00Z"}
ROLLED = {"vault-bridge.roll.id-api": RollRecord(before=(), index=1, at="t", done="t").write()}


def moved_away() -> World:
    """Return a service that converged on version 2, and is on version 1."""
    secrets = [secret_of(1, labels=GOOD), secret_of(2, labels=GOOD | ROLLED)]
    return world_of(document(2), secrets, [service_of("api", "db_v1")])


def test_drifted_service_is_moved_back_or_held() -> None:
    world = moved_away()
    (roll,) = actions_of(plan_of(desired_of("api"), world), RollService)
    assert roll.reason == Reason.DRIFTED
    holding = desired_of("api", rollout=serial_rollout(bake=2.0, holds_drift=True))
    plan = plan_of(holding, world)
    assert not actions_of(plan, RollService)
    assert [hold.reason for hold in plan.holds] == [Reason.DRIFTED]
    newer = replace(world, swarm=replace(world.swarm, secrets=(*world.swarm.secrets, secret_of(3))))
    newer = replace(newer, vault=world_of(document(3)).vault)
    assert actions_of(plan_of(holding, newer), RollService)


def test_reference_that_a_stack_deploy_removed_is_restored_soon() -> None:
    """A service that asks by label has no reference in its stack file, so each deploy drops it."""
    world = moved_away()
    bare = replace(world, swarm=replace(world.swarm, services=(service_of("api"),), tasks=()))
    night = Window.read("Mon 00:00-00:01", "UTC")
    holding = desired_of(
        "api", rollout=serial_rollout(bake=2.0, holds_drift=True, windows=(night,))
    )
    memory = Memory(rolls={("id-api", "id-db_v2"): tuple(NOW - 300 * n for n in range(9, -1, -1))})
    assert not actions_of(plan_of(holding, bare, memory, NOW + 9), RollService)
    (roll,) = actions_of(plan_of(holding, bare, memory, NOW + 11), RollService)
    assert roll.reason == Reason.DRIFTED
    assert not actions_of(plan_of(holding, world), RollService)


def test_retry_drops_the_record_that_holds_a_drifted_service() -> None:
    world = moved_away()
    requests = {"db": OperatorRequest(do=RequestCommand.RETRY, at="t")}
    plan = plan_of(
        desired_of("api"), replace(world, swarm=replace(world.swarm, operator_requests=requests))
    )
    dropped = [getattr(action, "drop", None) for chain in plan.chains for action in chain]
    assert frozenset(ROLLED) in dropped


@pytest.mark.parametrize("away", [False, True])
def test_lost_labels_cause_no_rollback(*, away: bool) -> None:
    """Version 1 may have been revoked long ago; only Vault's current version may be rolled out."""
    lost = replace(secret_of(2, age=1e5), labels={})
    secrets = [secret_of(1, labels=GOOD), lost]
    vault = Unreadable(Reason.VAULT_UNREACHABLE, "away", everywhere=True) if away else document(2)
    world = world_of(vault, secrets, [service_of("api", "db_v2")])
    plan = plan_of(desired_of("api"), world)
    assert not actions_of(plan, RollService)
    assert "vault-bridge adopt db" in next_step(plan.conditions[0], cause=Reason.NOT_OWNED)
    world = world_of(document(1), secrets, [service_of("api", "db_v2")])
    assert actions_of(plan_of(desired_of("api"), world), RollService)


@pytest.mark.parametrize("exists", [True, False])
def test_a_rollback_by_hand_counts_only_if_its_target_exists(exists: bool) -> None:
    record = RollRecord(before=(), index=1, at=timestamp(NOW - 500), done=timestamp(NOW - 490))
    secrets = [secret_of(2, labels={**GOOD, f"{ROLL}id-api": record.write()})]
    secrets += [secret_of(1, labels=GOOD)] if exists else []
    state, previous = UpdateState.ROLLBACK_COMPLETED, frozenset({"id-db_v2"})
    api = service_of("api", "db_v1", update=state, previous=previous, update_started=NOW - 60)
    plan = plan_of(desired_of("api"), world_of(document(2), secrets, [api]))
    assert bool(actions_of(plan, RollService)) is not exists
    assert (plan.conditions[0].reason == Reason.SET_ASIDE) is exists
