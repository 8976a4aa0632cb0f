"""A wall clock that is set changes no span of seconds, in either direction."""

from collections.abc import Callable
from dataclasses import replace

import pytest

from bridge.decide.cycle import decide
from bridge.decide.next_cycle.remember import next_memory
from bridge.model.configuration.desired import Desired, DesiredSecret
from bridge.model.cycle.actions import (
    Annotate,
    CredentialStep,
    MintGeneration,
    RollService,
    TendGeneration,
)
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason
from bridge.model.stored.marks import Quarantine, QuarantineCause, RollRecord, quarantine_label_name
from bridge.model.swarm.service import UpdateState
from bridge.model.text.times import timestamp
from bridge.model.versions.labels import ROLL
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
    secret_of,
    seen,
    service_of,
    task_of,
    wanted,
    world_of,
)
from tests.support.rollout_rules import serial_rollout
from tests.unit.decide.credentials import static_scenes as static

STEPS = pytest.mark.parametrize("step", [-7200.0, 7200.0])
WATCHED = 5.0
"""Seconds for which a world is watched before the clock is set."""

At = Callable[[float], World]


def _after_step(desired: Desired, world: At, step: float, later: float) -> Plan:
    """Watch a world, set the clock, and decide so many seconds after it was seen first.

    Args:
        world: Returns the world at the time of a read. Its labels and dates do not move.
    """
    memory = next_memory(desired, Memory(), world(NOW), (), NOW)
    memory = next_memory(desired, memory, world(NOW + WATCHED), (), NOW + WATCHED).shifted(step)
    return decide(desired, world(NOW + later + step), memory, NOW + later + step)


def _leased_at(secret: DesiredSecret, *labels: dict[str, str], on: str = "db_v2") -> At:
    """Return two generations whose TTLs count from the time of the read, as Vault's do."""

    def world(at: float) -> World:
        issued = [
            generation_secret(n, labels=more, good=not any("aside" in key for key in more))
            for n, more in enumerate(labels, 1)
        ]
        views = {
            s.name: seen(
                life(0, 500.0, started=at - 100, expires_at=at + 500),
                custody(expires_at=at + 1e6),
                at,
            )
            for s in issued
        }
        return leased_world(issued, [service_of("api", on)] if on else [], views, at=at)

    return world


@STEPS
def test_an_update_of_somebody_else_is_overdue_after_its_time(step: float) -> None:
    """Also where the engine's clock is hours off."""
    desired = desired_of("api", rollout=serial_rollout(timeout=60.0))
    for off in (-7200.0, 0.0, 7200.0):
        service = service_of("api", "db_v1", update=UpdateState.UPDATING, update_started=NOW + off)
        world = world_of(document(2), [secret_of(1), secret_of(2)], [service])
        for later, waits in ((50.0, True), (61.0, False)):
            plan = _after_step(desired, lambda _at, world=world: world, step, later)  # type: ignore[misc]
            [hold] = plan.holds
            assert (hold.reason, hold.waits) == (Reason.SERVICE_BUSY, waits)


@STEPS
def test_swarms_own_rollback_is_seen_whatever_the_engines_clock_says(step: float) -> None:
    record = RollRecord(before=(), index=9, at=timestamp(NOW), started=NOW - 100).write()
    service = service_of(
        "api", "db_v1", update=UpdateState.ROLLBACK_COMPLETED, update_started=NOW + step
    )
    secrets = [secret_of(1), secret_of(2, labels={f"{ROLL}id-api": record})]
    plan = decide(desired_of("api"), world_of(document(2), secrets, [service]), Memory(), NOW)
    assert not actions_of(plan, RollService)
    assert [note.reason for note in actions_of(plan, Annotate)] == [Reason.ROLL_FAILED]


@STEPS
def test_a_lost_node_counts_until_overlap_max_is_over(step: float) -> None:
    secret = leased("api", overlap_max=1000.0)
    good = {"vault-bridge.good": timestamp(NOW)}
    base_world = _leased_at(secret, {}, good)

    def world(at: float) -> World:
        base = base_world(at)
        lost = task_of(base.swarm.services[0], "db_v1", number=2, lost=True)
        tasks = (*base.swarm.tasks, lost)
        return replace(base, swarm=replace(base.swarm, tasks=tasks))

    desired = desired_of(secrets=[secret])
    assert "db_v1" not in lease_steps(_after_step(desired, world, step, 990.0))
    assert lease_steps(_after_step(desired, world, step, 1001.0))["db_v1"] == ["RETIRE", "SHORTEN"]


@STEPS
def test_a_static_role_is_rotated_after_its_grace(step: float) -> None:
    pair = [
        static.password(1, "a", static.DAY, retiring=timestamp(NOW)),
        static.password(2, "b", 100.0),
    ]
    base_world = static.world({"a": static.DAY, "b": 100.0}, *pair, on="db_v2")
    desired = static.configured()
    grace = desired.secrets[0].lease.grace

    def steps(later: float) -> list[CredentialStep]:
        plan = _after_step(desired, lambda _at: base_world, step, later)
        return [action.step for action in actions_of(plan, TendGeneration)]

    assert steps(grace - 1) == []
    assert steps(grace + 1) == [CredentialStep.ROTATE]


@STEPS
def test_the_next_generation_after_a_failed_one_is_made_in_time(step: float) -> None:
    secret = leased("api")
    mark = Quarantine(QuarantineCause.FAILURE, timestamp(NOW), "it failed").write()
    world = _leased_at(secret, {}, {quarantine_label_name("id-api"): mark}, on="db_v1")
    desired = desired_of(secrets=[secret], rollout=serial_rollout(timeout=100.0))
    for later, issued in ((90.0, 0), (101.0, 1)):
        plan = _after_step(desired, world, step, later)
        assert len(actions_of(plan, MintGeneration)) == issued


@STEPS
def test_services_leave_a_static_role_before_vault_rotates_it(step: float) -> None:
    """The expiry is a date of Vault's; a clock that was set back would be two hours late."""
    pair = [static.password(1, "b", static.DAY), static.password(2, "a", 100.0)]
    base_world = static.world({"a": 100.0, "b": static.DAY}, *pair, on="db_v2", period=7000.0)
    desired = static.configured()
    for later, due in ((4000.0, False), (6800.0, True)):
        plan = _after_step(desired, lambda _at: base_world, step, later)
        assert bool(actions_of(plan, MintGeneration)) is due


@STEPS
def test_bake_and_timeout_keep_counting(step: float) -> None:
    """Time observed before the step counts, and no second is counted twice."""
    desired = desired_of("api", rollout=serial_rollout(bake=30.0, timeout=600.0))
    record = RollRecord(before=(), index=9, at=timestamp(NOW)).write()
    service = service_of("api", "db_v2", index=12, update=UpdateState.COMPLETED)
    secrets = [secret_of(1), secret_of(2, labels={f"{ROLL}id-api": record})]
    base_world = world_of(document(2), secrets, [service])
    for later, reason in ((20.0, Reason.BAKING), (31.0, Reason.CONVERGED)):
        plan = _after_step(desired, lambda _at: base_world, step, later)
        assert [s.reason for c in plan.conditions for s in c.services] == [reason]


@STEPS
def test_another_credential_of_a_service_is_not_waited_for_for_hours(step: float) -> None:
    """Docker secrets have the engine's date."""
    secret, other = leased("api"), wanted("key", "api")
    base_world = _leased_at(secret, {}, {}, on="db_v1")

    def world(at: float) -> World:
        base = base_world(at)
        provisional = seen(life(started=at, expires_at=at + 60), custody(renewed=False), at)
        generations = {**base.vault.generations, "id-db_v2": provisional}
        vault = replace(base.vault, generations=generations)
        vault = replace(vault, paths={**vault.paths, other.source: document(1)})
        newer = replace(base.swarm.secrets[1], created=NOW + step)
        secrets = (base.swarm.secrets[0], newer, secret_of(1, name="key"))
        swarm = replace(base.swarm, secrets=secrets)
        return replace(base, vault=vault, swarm=swarm)

    desired = desired_of(secrets=[secret, other])
    memory = next_memory(desired, Memory(), world(NOW), (), NOW)
    plan = decide(desired, world(NOW + 61), memory, NOW + 61)
    assert [s.to_name for a in actions_of(plan, RollService) for s in a.swaps] == ["key_v1"]
