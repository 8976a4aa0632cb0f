"""A service that is scaled to 0 proves nothing about a version until it has tasks again."""

import json
from dataclasses import replace

from bridge.decide.next_cycle.remember import next_memory
from bridge.decide.status.standing import standing_of
from bridge.model.configuration.desired import Desired, Retain
from bridge.model.cycle.actions import Annotate, RemoveSecret, RollService
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason, State
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.stored.marks import RollRecord
from bridge.model.swarm.service import Service, Task
from bridge.model.versions.labels import GOOD, QUARANTINE, ROLL
from bridge.sources.kv.source import KvPath
from tests.support.builders import (
    NOW,
    actions_of,
    after,
    desired_of,
    document,
    generation_secret,
    lease_steps,
    leased,
    leased_world,
    plan_of,
    secret_of,
    service_of,
    shown,
    task_of,
    wanted,
    without_gap_marks,
    world_of,
)
from tests.support.rollout_rules import serial_rollout
from tests.unit.decide.rollout.untried_scenes import PROVED, record

OTHER = KvPath("", "secret", "apps/other")


def untried(service: str = "api", before: str = "db_v1") -> dict[str, str]:
    """Return the label of a rollout that finished without a task."""
    return record(service, before, done="2026-11-03T00:00:09Z", untried=True)


def written(plan: Plan) -> dict[str, RollRecord]:
    """Return the records that a plan writes, by the name of the Docker secret."""
    return {
        note.docker_name: roll_record
        for note in actions_of(plan, Annotate)
        for key, value in note.put.items()
        if key.startswith(ROLL) and (roll_record := RollRecord.read(value))
    }


def is_good(plan: Plan) -> bool:
    """Return whether a plan marks a version good."""
    return any(GOOD in note.put for note in actions_of(plan, Annotate))


def one_service(service: Service, labels: dict[str, str], tasks: tuple[Task, ...] = ()) -> World:
    """Return a world with two versions and one service, without tasks unless some are given."""
    return world_of(
        document(2), [secret_of(1, labels=PROVED), secret_of(2, labels=labels)], [service], tasks
    )


def test_a_version_that_no_task_has_run_is_not_good() -> None:
    """The record keeps the rollback target. Nothing more happens, even after a restart."""
    empty = service_of("api", "db_v2", index=11, desired_tasks=0)
    plan, _ = after(desired_of("api"), one_service(empty, record()), 0, 5)
    closed = written(plan)["db_v2"]
    assert closed.done
    assert closed.baseline_ids == {"id-db_v1"}
    for memory in (Memory(), after(desired_of("api"), one_service(empty, untried()), 0, 5)[1]):
        rests = plan_of(desired_of("api"), one_service(empty, untried()), memory, NOW + 9)
        assert not rests.chains
        assert not rests.rolling
        assert rests.conditions[0].state == State.SYNCED
    newest = one_service(empty, untried()).swarm.versions_of("default", "db")[0]
    assert standing_of(newest, rests.conditions[0]) == "untried"


def test_one_service_with_tasks_proves_a_version_for_all() -> None:
    """Services that are scaled to 0 are no obstacle, but each must have the version."""
    runs, empty = service_of("a", "db_v2"), service_of("b", "db_v2", desired_tasks=0)
    done = {f"{ROLL}id-a": RollRecord(before=(), index=5, at="t", done="t").write()}
    secrets = [secret_of(1), secret_of(2, labels={**done, **untried("b")})]
    desired = desired_of("a", "b")
    assert is_good(plan_of(desired, world_of(document(2), secrets, [runs, empty])))
    behind = service_of("b", "db_v1", desired_tasks=0)
    assert not is_good(plan_of(desired, world_of(document(2), secrets, [runs, behind])))


def _scaled_up(*tasks: Task, labels: dict[str, str]) -> World:
    return one_service(service_of("api", "db_v2", index=12, template_hash="f"), labels, tasks)


def test_first_tasks_reopen_the_rollout() -> None:
    """The service is in flight as if just rolled, and the version is good once it has baked."""
    desired, task = desired_of("api"), task_of(service_of("api"), "db_v2")
    plan = plan_of(desired, _scaled_up(labels=untried()))
    begun = written(plan)["db_v2"]
    assert (begun.done, begun.template_hash) == ("", "f")
    assert begun.baseline_ids == {"id-db_v1"}
    assert plan.conditions[0].services[0].reason == Reason.ROLLING
    open_again = {f"{ROLL}id-api": begun.write()}
    plan, _ = after(desired, _scaled_up(task, labels=open_again), 0, 5)
    closed = written(plan)["db_v2"]
    assert (bool(closed.done), closed.untried) == (True, False)


def _crashing(labels: dict[str, str], *seconds: float) -> Plan:
    """Return the plan for a service whose only task crashed, and is being restarted."""
    exited = task_of(service_of("api"), "db_v2", state="failed", desired_state="shutdown")
    exited = replace(exited, error="task: non-zero exit (3)")
    again = task_of(service_of("api"), "db_v2", number=2, state="ready")
    desired = desired_of("api", rollout=serial_rollout(bake=2.0, timeout=4.0))
    empty = one_service(service_of("api", "db_v2", index=11, desired_tasks=0), untried())
    _, memory = after(desired, empty, 0, 5000)  # the time without tasks does not count
    world = _scaled_up(exited, again, labels=labels)
    for second in seconds:
        memory = next_memory(desired, memory, world, (), NOW + 5000 + second)
    return plan_of(desired, world, memory, NOW + 5000 + seconds[-1])


def test_service_is_rolled_back_if_its_first_tasks_keep_crashing() -> None:
    """The rollback is not immediate, because their dependencies may be starting too."""
    labels = record(template_hash="f", untried=True)
    assert not actions_of(without_gap_marks(_crashing(labels, 0, 1)), Annotate)
    (mark,) = actions_of(without_gap_marks(_crashing(labels, 0, 3, 6)), Annotate)
    assert mark.reason == Reason.ROLL_FAILED
    failed = {**labels, **mark.put}
    (roll,) = actions_of(plan_of(desired_of("api"), _scaled_up(labels=failed)), RollService)
    assert roll.reason == Reason.GOING_BACK
    assert [swap.to_name for swap in roll.swaps] == ["db_v1"]


def test_task_that_completes_proves_nothing_without_a_kind() -> None:
    """It may be a server that has stopped, or a job that a rollback would run again."""
    exited = task_of(service_of("api"), "db_v2", state="complete", desired_state="shutdown")
    world = _scaled_up(exited, labels=record(untried=True))
    (service,) = world.swarm.services
    stopped = replace(world.swarm, services=(replace(service, completed=True),))
    plan, _ = after(desired_of("api"), replace(world, swarm=stopped), 0, 9, 18, 9000)
    assert plan.conditions[0].state == State.DEGRADED
    assert not plan.chains


def test_failure_on_a_version_that_others_proved_is_reported_with_the_rollback_command() -> None:
    """A dependency may be missing. But these are its first tasks on it, so the version may fail."""
    begun = written(plan_of(desired_of("api"), _scaled_up(labels={**untried(), **PROVED})))["db_v2"]
    plan = _crashing({f"{ROLL}id-api": begun.write(), **PROVED}, 0, 3, 6)
    assert not any(
        key.startswith(QUARANTINE) for note in actions_of(plan, Annotate) for key in note.put
    )
    (service,) = plan.conditions[0].services
    assert service.reason == Reason.SERVICE_UNHEALTHY
    assert "`vault-bridge rollback db`" in shown(plan)


def test_service_is_not_rolled_back_for_lack_of_a_node() -> None:
    """No other version would be placed either."""
    error = "no suitable node (1 node not available for new tasks)"
    waits = task_of(service_of("api"), "db_v2", state="pending", error=error)
    world = _scaled_up(waits, labels=record(template_hash="f", untried=True))
    plan, _ = after(desired_of("api"), world, 0, 8, 16)
    (note,) = actions_of(plan, Annotate)
    (mark,) = (json.loads(value) for value in note.put.values())
    assert "back" not in mark
    assert plan.conditions[0].reason == Reason.CANNOT_BE_SCHEDULED


def test_rollout_to_a_version_that_no_task_has_run_is_no_repair() -> None:
    """A stack is deployed with its old file and has tasks, which may fail on the new version.

    `docker service rollback` is then an instruction against that version.
    """
    plan = plan_of(desired_of("api"), one_service(service_of("api", "db_v1"), untried()))
    assert not written(plan)["db_v2"].repairs
    proved = plan_of(
        desired_of("api"), one_service(service_of("api", "db_v1"), {**untried(), **PROVED})
    )
    assert written(proved)["db_v2"].repairs


def test_other_secrets_do_not_wait_for_a_service_without_tasks() -> None:
    """The rollback target skips all versions that no task has run."""
    desired = desired_of(secrets=[wanted("db", "api"), wanted("key", "api", path=OTHER)])
    secrets = [
        *(secret_of(1, labels=PROVED), secret_of(2, labels=untried()), secret_of(3)),
        *(secret_of(n, name="key", path=OTHER) for n in (1, 2)),
    ]
    service = service_of("api", "db_v2", "key_v1", desired_tasks=0)
    world = world_of({wanted("db").source: document(3), OTHER: document(2)}, secrets, [service])
    plan = plan_of(desired, world)
    (roll,) = actions_of(plan, RollService)
    assert [swap.to_name for swap in roll.swaps] == ["db_v3", "key_v2"]
    assert written(plan)["db_v3"].baseline_ids == {"id-db_v1"}


def _pruned(desired: Desired, service: Service, labels: dict[str, str]) -> list[str]:
    secrets = [secret_of(1, labels=PROVED), secret_of(2, labels=untried()), secret_of(3)]
    secrets[2] = secret_of(3, labels=labels)
    plan = plan_of(desired, world_of(document(3), secrets, [service]))
    return [removal.docker_name for removal in actions_of(plan, RemoveSecret)]


def test_only_the_rollback_target_is_kept_from_pruning() -> None:
    """The target is kept only until a task has proved the service's version."""
    desired = desired_of("api", retain=Retain(1, 0.0))
    empty = service_of("api", "db_v3", desired_tasks=0)
    assert _pruned(desired, empty, untried()) == ["db_v2"]
    assert _pruned(desired, empty, {**untried(), **PROVED}) == ["db_v1", "db_v2"]


def _generations(service: Service, *numbers: int) -> World:
    labels = untried(before="db_v1")
    secrets: list[DockerSecret] = [
        generation_secret(n, good=n == 1, labels=labels if n > 1 else None) for n in numbers
    ]
    return leased_world(secrets, [service])


def test_service_without_tasks_keeps_its_credential_and_the_last_that_worked() -> None:
    """The next generation is still issued on schedule."""
    desired = desired_of(secrets=[leased("api", rotate_every=50.0)])
    later = service_of("api", "db_v3", desired_tasks=0)
    assert lease_steps(plan_of(desired, _generations(later, 1, 2, 3))) == {
        "db_v2": ["RETIRE", "SHORTEN"]
    }
    empty = service_of("api", "db_v2", desired_tasks=0)
    plan = plan_of(desired, _generations(empty, 1, 2))
    assert (lease_steps(plan), plan.conditions[0].reason) == ({}, Reason.ROTATION_DUE)
    plan = plan_of(desired, _generations(empty, 2))
    assert plan.conditions[0].reason == Reason.ROTATION_DUE
    again = service_of("api", "db_v2")
    assert "db_v1" not in lease_steps(plan_of(desired, _generations(again, 1, 2)))
