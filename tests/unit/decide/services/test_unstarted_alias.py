"""A blocked rollout is not rolled back to an adopted alias that a switch has removed."""

from dataclasses import replace

from bridge.model.cycle.actions import RollService
from bridge.model.swarm.service import UpdateState
from tests.support.builders import (
    NOW,
    actions_of,
    document,
    plan_of,
    secret_of,
    service_of,
    task_of,
    world_of,
)
from tests.unit.decide.services.unstarted_scenes import DESIRED, NO_IMAGE, PROVEN, mark, opened


def test_removed_alias_is_no_rollback_target() -> None:
    secrets = tuple(replace(secret, aliases=(("", "shop_db"),)) for secret in DESIRED.secrets)
    api = service_of("api", "db_v2", update=UpdateState.UPDATING)
    tasks = [task_of(api, "db_v2", state="rejected", error=NO_IMAGE, state_at=NOW - 1)]
    blocked = secret_of(2, labels=opened("shop_db") | mark())
    world = world_of(document(2), [secret_of(1, labels=PROVEN), blocked], [api], tasks)
    (roll,) = actions_of(plan_of(replace(DESIRED, secrets=secrets), world), RollService)
    assert [swap.to_name for swap in roll.swaps] == ["db_v1"]
