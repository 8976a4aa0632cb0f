"""The bridge's own service is rolled last, and only an answer from Vault proves its version."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

import pytest

from bridge.model.cycle.actions import Annotate, RollService, backoff_key_of
from bridge.model.cycle.memory import Backoff, Memory
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason
from bridge.model.stored.marks import RollRecord
from bridge.model.swarm.service import UpdateState
from bridge.model.text.times import timestamp
from bridge.model.versions.documents import KvDocument, Unreadable
from bridge.model.versions.labels import GOOD, ROLL
from bridge.sources.kv.source import KvPath
from tests.support.builders import (
    NOW,
    PATH,
    actions_of,
    after,
    desired_of,
    document,
    plan_of,
    reference,
    secret_of,
    service_of,
    task_of,
    wanted,
    world_of,
)
from tests.support.rollout_rules import serial_rollout
from tests.unit.decide.rollout.rollout_scenes import rolls

OWN = KvPath("", "secret", "ops/bridge")
REFUSED = Unreadable(Reason.LOGIN_REFUSED, "Vault refused the AppRole login", everywhere=True)
AWAY = Unreadable(Reason.VAULT_UNREACHABLE, "no answer", everywhere=True)
MANY = serial_rollout(max_in_flight=3, bake=2.0)


def notes(plan: Plan, reason: Reason) -> list[Annotate]:
    annotations = (a for c in plan.chains for a in c if isinstance(a, Annotate))
    return [note for note in annotations if note.reason == reason]


# --- scheduling -----------------------------------------------------------------------------------


def _both(age: float = 90.0, api: str = "db_v1", container: str = "c1", **changes: Any) -> World:
    """Return a world in which the bridge's service, listed first, and ``api`` are to be rolled.

    Args:
        age: Seconds since the version for ``api`` was mirrored; that of the bridge is 60 s old.
        api: The version that ``api`` is on.
        container: The container that the bridge runs in.
    """
    own, other = service_of("bridge", "id_v1"), service_of("api", api, **changes)
    done = {GOOD: "t"}
    record = RollRecord(before=(), index=10, at=timestamp(NOW - 5), done="")
    in_flight = {f"{ROLL}{other.id}": record.write()} if api == "db_v2" else {}
    secrets = [
        secret_of(1, name="id", path=OWN, labels=done),
        secret_of(2, name="id", path=OWN, age=60.0),
        secret_of(1, labels=done),
        secret_of(2, age=age, labels=in_flight),
    ]
    tasks = [task_of(own, "id_v1", container="c1"), task_of(other, api)]
    documents: Mapping[Any, Any] = {OWN: document(2), PATH: document(2)}
    return world_of(documents, secrets, [own, other], tasks, container=container)


DESIRED = desired_of(secrets=[wanted("id", "bridge", path=OWN), wanted("db", "api")], rollout=MANY)


def test_own_service_is_rolled_last() -> None:
    plan = plan_of(DESIRED, _both())
    assert rolls(plan) == ["api"]
    (held,) = [hold for hold in plan.holds if hold.service == "bridge"]
    assert held.reason == Reason.WAITING_FOR_TURN
    assert held.message == "it is the bridge's own service, and comes after api"


def test_without_waves_a_stuck_service_keeps_no_shared_secret_from_the_own_one() -> None:
    own, api = service_of("bridge", "db_v1"), service_of("api", "db_v1")
    secrets = [secret_of(1, labels={GOOD: "t"}), secret_of(2)]
    tasks = [task_of(own, "db_v1", container="c1"), task_of(api, "db_v1")]
    world = world_of(document(2), secrets, [own, api], tasks, container="c1")
    desired = desired_of("bridge", "api")
    (update,) = actions_of(plan_of(desired, world), RollService)
    refused = {backoff_key_of(update): Backoff(tries=3, until=NOW + 60, message="refused")}
    assert rolls(plan_of(desired, world, Memory(backoffs=refused))) == ["bridge"]


def test_own_service_waits_for_a_rollout_in_flight() -> None:
    world = _both(api="db_v2", update=UpdateState.UPDATING, desired_tasks=2)
    assert rolls(plan_of(DESIRED, world)) == []


def test_own_service_does_not_wait_for_later_rotations() -> None:
    """Constant rotation of other secrets must not hold up the bridge's own credential."""
    later = _both(age=30.0)
    assert rolls(plan_of(DESIRED, later)) == ["bridge", "api"]
    one_by_one = replace(DESIRED, rollout=serial_rollout(max_in_flight=1))
    assert rolls(plan_of(one_by_one, later)) == ["bridge"]
    in_flight = _both(age=30.0, api="db_v2", update=UpdateState.UPDATING, desired_tasks=2)
    assert rolls(plan_of(DESIRED, in_flight)) == ["bridge"]


def test_own_service_does_not_wait_for_an_update_that_the_engine_refuses() -> None:
    world = _both()
    (update,) = [a for c in plan_of(DESIRED, world).chains for a in c if isinstance(a, RollService)]
    memory = Memory(
        backoffs={backoff_key_of(update): Backoff(tries=3, until=NOW + 60, message="refused")}
    )
    assert rolls(plan_of(DESIRED, world, memory)) == ["bridge"]


@pytest.mark.parametrize("container", ["", "another"])
def test_a_bridge_that_runs_elsewhere_has_no_own_service(container: str) -> None:
    assert rolls(plan_of(DESIRED, _both(container=container))) == ["bridge", "api"]


# --- the bridge's own credential ------------------------------------------------------------------


def _rolled(
    answer: KvDocument | Unreadable, holds: str = "db_v2", container: str = "c2", **quarantine: str
) -> World:
    """Return a world in which all tasks of the bridge's service have come up on version 2."""
    service = service_of(
        "bridge",
        "db_v2",
        index=11,
        desired_tasks=2,
        update=UpdateState.COMPLETED,
        update_completed=NOW - 1,
    )
    record = RollRecord(
        before=(reference("db_v1").write(),), index=10, at=timestamp(NOW - 20), done=""
    )
    labels = {f"{ROLL}{service.id}": record.write(), **quarantine}
    secrets = [secret_of(1, labels={GOOD: "t"}), secret_of(2, labels=labels)]
    tasks = [
        task_of(service, "db_v2", container="c1", written=NOW - 9),
        task_of(service, holds, number=2, container="c2", written=NOW - 9),
    ]
    return world_of(answer, secrets, [service], tasks, container=container)


BRIDGE = desired_of("bridge", rollout=MANY)


def _is_good(world: World) -> bool:
    plan, _ = after(BRIDGE, world, 0.0, 3.0, 6.0)
    return bool(notes(plan, Reason.CONVERGED))


def test_own_version_is_good_once_vault_has_answered_the_bridge_that_runs_on_it() -> None:
    assert _is_good(_rolled(document(2)))
    assert not _is_good(_rolled(AWAY))
    plan, _ = after(BRIDGE, _rolled(AWAY), 0.0, 3.0, 6.0)
    (service,) = plan.conditions[0].services
    assert service.reason == Reason.BAKING
    assert "Vault has yet to answer" in service.message


def test_vault_s_answer_to_a_bridge_elsewhere_proves_nothing() -> None:
    assert _is_good(_rolled(AWAY, container="another"))
    assert not notes(plan_of(BRIDGE, _rolled(REFUSED, container="another")), Reason.ROLL_FAILED)


def test_credential_that_vault_refuses_is_rolled_back() -> None:
    (quarantine,) = notes(plan_of(BRIDGE, _rolled(REFUSED)), Reason.ROLL_FAILED)
    assert "cannot log in: Vault refused the AppRole login" in quarantine.why
    plan = plan_of(BRIDGE, _rolled(REFUSED, **quarantine.put))
    assert rolls(plan) == ["bridge"]
    (roll,) = [a for c in plan.chains for a in c if isinstance(a, RollService)]
    assert roll.reason == Reason.GOING_BACK


def test_refusal_of_the_former_credential_does_not_blame_the_new_one() -> None:
    """The leader is the last task on the former version, whose credential has expired."""
    assert not notes(plan_of(BRIDGE, _rolled(REFUSED, holds="db_v1")), Reason.ROLL_FAILED)


def test_one_answer_from_vault_proves_the_own_version() -> None:
    world = _rolled(document(2))
    vault = replace(world.vault, paths={**world.vault.paths, OWN: replace(AWAY, everywhere=False)})
    assert _is_good(replace(world, vault=vault))
