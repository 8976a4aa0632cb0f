"""The order in which services get an unproven version."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

import pytest

from bridge.check.swarm import check_waves
from bridge.decide.preview.forecast import forecast_changes
from bridge.model.configuration.desired import Waves, wave_index_of
from bridge.model.cycle.actions import RollService
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.plan import Plan
from bridge.model.reasons import Reason, State
from bridge.model.stored.marks import Quarantine, QuarantineCause
from bridge.model.stored.requests import Approval
from bridge.model.swarm.service import UpdateState
from bridge.report.next_step import next_step
from bridge.sources.kv.source import KvPath
from tests.support.builders import (
    NOW,
    PATH,
    actions_of,
    created,
    desired_of,
    document,
    generation_secret,
    leased,
    leased_world,
    life,
    plan_of,
    secret_of,
    seen,
    service_of,
    wanted,
    world_of,
)
from tests.support.rollout_rules import serial_rollout
from tests.unit.decide.rollout.wave_scenes import done, under_way

CANARY: Waves = (("worker",), ("api", "web_*"))
EARLY = {"update_started": NOW - 1000, "monitor": 1.0}


def in_waves(
    services: Mapping[str, Any],
    labels: Mapping[str, str] | None = None,
    memory: Memory = Memory(),
    **swarm: Any,
) -> Plan:
    """Return the plan for services on a version of ``db``, of which the second is mirrored."""
    specs = [
        service_of(name, f"db_{on}", **EARLY) if isinstance(on, str) else on
        for name, on in services.items()
    ]
    world = world_of(document(2), [secret_of(1), secret_of(2, labels=labels)], specs, **swarm)
    desired = desired_of(*services, rollout=serial_rollout(max_in_flight=9, bake=2.0, waves=CANARY))
    return plan_of(desired, world, memory)


def rolls(plan: Plan) -> list[str]:
    """Return the names of the services that a plan rolls."""
    return [action.service_name for action in actions_of(plan, RollService)]


def reasons(plan: Plan) -> dict[str, tuple[State, Reason]]:
    """Return state and reason of each service."""
    return {s.name: (s.state, s.reason) for s in plan.conditions[0].services}


ALL = {"api": "v1", "other": "v1", "web_1": "v1", "worker": "v1"}
WAITS = (State.ROLLING, Reason.WAITING_FOR_WAVE)
HELD = (State.HELD, Reason.WAITING_FOR_WAVE)


def test_names_and_patterns_say_which_wave_a_service_is_in() -> None:
    waves = {name: wave_index_of(name, CANARY) for name in ("worker", "web_1", "api", "apis")}
    assert waves == {"worker": 0, "web_1": 1, "api": 1, "apis": 2}


def test_the_canary_goes_first_and_each_wave_follows_a_good_one() -> None:
    plan = in_waves(ALL)
    assert rolls(plan) == ["worker"]
    assert {name for name, what in reasons(plan).items() if what == WAITS} == {*ALL} - {"worker"}

    baking = in_waves({**ALL, "worker": "v2"}, under_way("worker"))
    assert rolls(baking) == []
    assert reasons(baking)["api"] == WAITS

    second = in_waves({**ALL, "worker": "v2"}, done("worker"))
    assert sorted(rolls(second)) == ["api", "web_1"]

    half = in_waves({**ALL, "worker": "v2", "api": "v2"}, done("worker", "api"))
    assert rolls(half) == ["web_1"]  # services in no wave come last

    last = dict.fromkeys(("worker", "api", "web_1"), "v2")
    assert rolls(in_waves({**ALL, **last}, done(*last))) == ["other"]


def test_a_canary_without_the_secret_is_no_obstacle() -> None:
    """Neither is a job, which is never rolled."""
    assert sorted(rolls(in_waves({"api": "v1", "web_1": "v1", "other": "v1"}))) == ["api", "web_1"]
    job = service_of("worker", "db_v1", **EARLY, runs_once=True)
    assert rolls(in_waves({"worker": job, "api": "v1"})) == ["api"]


@pytest.mark.parametrize(
    ("since", "what"),
    [(9999.0, "ServiceBusy"), (1.0, "")],
    ids=["for ever", "for a while"],
)
def test_stuck_canary_holds_the_others_with_its_reason(since: float, what: str) -> None:
    """An operator can release them."""
    stuck = service_of("worker", "db_v1", **EARLY, update=UpdateState.UPDATING)
    memory = Memory(met={(stuck.id, stuck.update_started): NOW - since})
    services = {**ALL, "worker": stuck}
    plan = in_waves(services, memory=memory)
    assert rolls(plan) == []
    assert reasons(plan)["api"] == (HELD if what else WAITS)
    (hold,) = (hold for hold in plan.holds if hold.service == "api")
    assert "db_v2 must first work on worker" in hold.message
    assert what in hold.message
    if what:
        assert "approve db --all-waves" in next_step(plan.conditions[0], cause=hold.reason)

    plain = Approval(version=2, created=created(2), at="t")
    assert rolls(in_waves(services, approvals={"db": plain})) == []
    whole = replace(plain, all_waves=True)
    assert sorted(rolls(in_waves(services, approvals={"db": whole}))) == ["api", "other", "web_1"]


def test_forecast_promises_no_rollout_behind_a_stuck_wave() -> None:
    stuck = service_of("worker", "db_v1", **EARLY, update=UpdateState.UPDATING)
    memory = Memory(met={(stuck.id, stuck.update_started): NOW - 9999.0})
    services = [stuck, service_of("api", "db_v1", **EARLY)]
    world = world_of(document(2), [secret_of(1), secret_of(2)], services)
    desired = desired_of("worker", "api", rollout=serial_rollout(bake=2.0, waves=CANARY))
    forecast = forecast_changes(desired, world, plan_of(desired, world, memory), memory, NOW)
    assert forecast.changes == ()
    assert {hold.service: hold.reason for hold in forecast.holds} == {
        "worker": Reason.SERVICE_BUSY,
        "api": Reason.WAITING_FOR_WAVE,
    }


@pytest.mark.parametrize("by", list(QuarantineCause))
def test_a_version_that_the_canary_has_left_goes_to_nobody_else(by: QuarantineCause) -> None:
    """Whatever the verdict, the version has not proved itself."""
    mark = {"vault-bridge.aside.id-worker": Quarantine(by, "2026-11-03T00:00:00Z", "why").write()}
    plan = in_waves(ALL, mark)
    others = {name: what for name, what in reasons(plan).items() if name != "worker"}
    assert "api" not in rolls(plan)
    failed = {
        QuarantineCause.FAILURE: Reason.FAILED_ELSEWHERE,
        QuarantineCause.SUSPECT: Reason.TRIED_ALONE,
    }
    held = failed.get(by, Reason.WAITING_FOR_WAVE)
    assert {reason for _, reason in others.values()} == {held}


def test_canary_that_becomes_unhealthy_after_its_bake_stops_the_waves() -> None:
    unhealthy = service_of("worker", "db_v2", **EARLY, desired_tasks=2)
    services = {**ALL, "worker": unhealthy}
    tasks = [
        replace(task, service_id=f"id-{name}", id=name)
        for name in ("api", "other", "web_1")
        for task in world_of(document(1), [], [service_of("x", "db_v1")]).swarm.tasks
    ]
    plan = in_waves(services, done("worker"), tasks=tasks)
    assert rolls(plan) == []
    assert reasons(plan)["api"] == HELD


def test_good_version_ignores_waves() -> None:
    """A service that comes late, or that was moved away, is rolled at once."""
    good = {"vault-bridge.good": "2026-11-03T00:02:00Z"}
    assert sorted(rolls(in_waves(ALL, good))) == sorted(ALL)
    drifted = in_waves({**ALL, "worker": "v1"}, done("worker", "api"))
    assert "worker" in rolls(drifted)
    assert "api" in rolls(drifted)


def test_a_secret_has_waves_of_its_own_and_services_get_each_secret_in_its_turn() -> None:
    other = KvPath("", "secret", "apps/other")
    own = replace(wanted("key", "api", "worker", path=other), waves=(("api",),))
    desired = desired_of(
        secrets=[wanted("db", "api", "worker"), own],
        rollout=serial_rollout(max_in_flight=9, bake=2.0, waves=CANARY),
    )
    both = (("db", PATH), ("key", other))
    secrets = [secret_of(n, name=name, path=path) for n in (1, 2) for name, path in both]
    services = [service_of(name, "db_v1", "key_v1", **EARLY) for name in ("api", "worker")]
    plan = plan_of(desired, world_of({PATH: document(2), other: document(2)}, secrets, services))
    moved = {a.service_name: [s.to_name for s in a.swaps] for a in actions_of(plan, RollService)}
    assert moved == {"worker": ["db_v2"], "api": ["key_v2"]}


def test_expiring_credential_does_not_wait_for_waves() -> None:
    secret = leased("api", "worker")
    rollout = serial_rollout(max_in_flight=9, bake=2.0, timeout=600.0, waves=CANARY)
    desired = desired_of(secrets=[secret], rollout=rollout)
    services = [service_of(name, "db_v1", **EARLY) for name in ("api", "worker")]
    both = [generation_secret(1), generation_secret(2, good=False)]
    calm = plan_of(desired, leased_world(both, services))
    assert rolls(calm) == ["worker"]
    expiring = {"db_v1": seen(life(left=100.0, age=5900.0))}
    forced = plan_of(desired, leased_world(both, services, expiring))
    assert rolls(forced) == ["worker", "api"]
    assert {n.reason for n in forced.notices if n.service == "api"} == {Reason.FORCED_BY_EXPIRY}


@pytest.mark.parametrize(("part", "services", "most"), [(0.25, 8, 2), (0.25, 3, 1), (1.0, 3, 3)])
def test_a_percentage_is_a_part_of_the_services_that_are_concerned(
    part: float, services: int, most: int
) -> None:
    names = [f"s{number}" for number in range(services)]
    idle = [service_of(f"idle{number}", "key_v1", **EARLY) for number in range(9)]
    other = KvPath("", "secret", "apps/other")
    key = wanted("key", *(service.name for service in idle), path=other)
    desired = desired_of(
        secrets=[wanted("db", *names), key], rollout=serial_rollout(part_in_flight=part)
    )
    good = {"vault-bridge.good": "2026-11-03T00:02:00Z"}
    secrets = [secret_of(1), secret_of(2), secret_of(1, name="key", path=other, labels=good)]
    world = world_of(
        {PATH: document(2), other: document(1)},
        secrets,
        [*(service_of(name, "db_v1", **EARLY) for name in names), *idle],
    )
    assert len(rolls(plan_of(desired, world))) == most


def test_a_plan_shows_the_waves_in_their_order() -> None:
    """This includes the waves that are not rolled in the next cycle."""
    desired = desired_of(*ALL, rollout=serial_rollout(max_in_flight=1, waves=CANARY))
    services = [service_of(name, "db_v1", **EARLY) for name in ALL]
    world = world_of(document(2), [secret_of(1), secret_of(2)], services)
    forecast = forecast_changes(desired, world, plan_of(desired, world), Memory(), NOW)
    waves = [(change.service, change.wave) for change in forecast.changes if change.service]
    assert waves == [("worker", 1), ("api", 2), ("web_1", 2), ("other", 3)]


def test_a_check_finds_names_that_no_service_has() -> None:
    """A canary with a typo in its name would hold nobody."""
    own = replace(wanted("key", "api"), waves=(("a*",), ("gone",)))
    desired = desired_of(secrets=[own], rollout=serial_rollout(waves=(("wroker",), ("api",))))
    view = world_of(document(1), [], [service_of("api"), service_of("worker")]).swarm
    findings = [
        (finding.where, finding.message.split(",")[0]) for finding in check_waves(desired, view)
    ]
    assert findings == [
        ("rollout", "no service is called wroker"),
        ("secrets.key.rollout", "no service is called gone"),
    ]
