"""The schedule and the judgements of ``make chaos``, without servers."""

from collections import Counter
from dataclasses import replace

import pytest

from tests.chaos import judge, layout
from tests.chaos.record import Claim, Kill, Outage, Record, Snapshot, Task, Use
from tests.chaos.schedule import LOSSES, QUORUM, Kind, draw

END = 200


def healthy() -> Record:
    """Return a run in which one set of tasks logs in with version 1 of every secret."""
    specs = {name: dict.fromkeys(s.secrets, 1) for name, s in layout.SERVICES.items()}
    tasks = tuple(
        Task(f"{name}{slot}", name, True, specs[name])
        for name, service in layout.SERVICES.items()
        for slot in range(service.replicas)
    )
    uses = [
        Use(at, task.id, secret, f"x-{secret}-1#a", "ok")
        for at in (0, END)
        for task in tasks
        for secret in task.versions
    ]
    return Record(uses=uses, snapshots=[Snapshot(END, specs, frozenset(), tasks)])


def refuse_orders(record: Record) -> None:
    record.uses += [Use(at, "api0", "orders", "x-orders-1#a", "refused") for at in (10, END)]


def claim(at: float, secret: str = "orders", **fields) -> Claim:
    fields = {"state": "Synced", "running_version": 1, **fields}
    return Claim(asked=at, answered=at, source="status", secret=secret, **fields)


def test_healthy_run_has_no_violation():
    record = healthy()
    record.claims = [claim(100, secret) for secret in layout.SECRETS]
    assert not [*judge.refused_logins(record), *judge.unrecovered(record)]
    assert not [*judge.false_claims(record), *judge.unsynced(record, ["status"], 100)]
    assert not list(judge.leftover_users(record, ["x-orders-1"]))


@pytest.mark.parametrize(("killed_at", "violations"), [(None, 1), (9, 0), (11, 1)])
def test_only_an_earlier_kill_excuses_a_refusal(killed_at, violations):
    record = healthy()
    refuse_orders(record)
    if killed_at:
        record.kills["x-orders-1#a"] = Kill(killed_at, "orders")
    assert len(list(judge.refused_logins(record))) == violations


def test_dead_unrotated_and_outdated_credentials_are_not_recovered():
    record = healthy()
    refuse_orders(record)
    record.outdated.add("x-queue-1#a")
    record.written["token"] = {2: (50, "x-token-2#a")}
    assert {v.secrets for v in judge.unrecovered(record)} == {("orders",), ("queue",), ("token",)}


def test_endless_rollouts_do_not_extend_the_bound_for_ever():
    record = Record(snapshots=[Snapshot(at, {}, frozenset({"api"}), ()) for at in range(1000)])
    assert judge.bound(record, 0) == layout.POLL + 2 * layout.TIMEOUT + judge.MOST_FOR_ROLLOUTS


def test_user_without_a_running_task_is_left_over():
    (violation,) = judge.leftover_users(healthy(), ["x-orders-1", "x-orders-2"])
    assert violation.secrets == ("orders",)


@pytest.mark.parametrize(
    ("at", "outages", "violations"),
    [(20, [], 0), (40, [], 1), (70, [Outage(15, 40)], 0), (90, [Outage(15, 40)], 1)],
)
def test_synced_is_false_once_the_bridge_could_have_noticed(at, outages, violations):
    record = healthy()
    refuse_orders(record)
    record.outages, record.claims = outages, [claim(at)]
    assert len(list(judge.false_claims(record))) == violations


@pytest.mark.parametrize(
    ("down_node", "message", "violations"),
    [
        ("m2", "task left on m2", 0),
        ("m2", "", 2),
        ("m2", "task left on m22", 2),
        ("m2", "task other on m2", 2),
        (None, "task left on m2", 2),
    ],
)
def test_synced_excludes_only_a_named_task_on_a_node_that_is_down(down_node, message, violations):
    task = Task("left", "api", False, {"orders": 1}, down_node)
    record = Record(
        uses=[Use(at, "left", "orders", "x-orders-1#a", "refused") for at in (10, END)],
        snapshots=[Snapshot(END, {}, frozenset(), (task,))],
        claims=[claim(100, running_version=2, message=message)],
    )
    assert len(list(judge.false_claims(record))) == violations
    record.claims = [claim(100, running_version=2, message=message, unused=(1,))]
    assert len(list(judge.false_claims(record))) == violations + 1


def test_synced_is_false_while_vault_has_a_newer_version():
    record = healthy()
    record.written["token"] = {2: (50, "x-token-2#a")}
    record.claims = [claim(55, "token"), claim(100, "token")]
    assert [violation.at for violation in judge.false_claims(record)] == [100]


@pytest.mark.parametrize(("at", "is_false"), [(END - 0.1, True), (END + 0.1, False)])
def test_unused_is_false_if_the_version_is_used_afterwards(at, is_false):
    record = healthy()
    record.claims = [claim(at, state="Rolling", unused=(1,))]
    assert bool(list(judge.false_claims(record))) == is_false


@pytest.mark.parametrize("seconds", [30, 900])
def test_schedules_hold_only_faults_that_a_bridge_can_survive(seconds):
    for seed in range(20):
        faults = draw(seed, seconds)
        assert faults == draw(seed, seconds)
        assert any(fault.kind == Kind.REDEPLOY for fault in faults) or seconds < 900
        assert any(fault.targets == layout.DYNAMIC for fault in faults)
        for outage in (fault for fault in faults if fault.kind in QUORUM):
            during = {fault.kind for fault in faults if outage.at <= fault.at <= outage.end}
            assert during.isdisjoint({Kind.KILL_LEADER, Kind.DEPLOY, Kind.REDEPLOY})


@pytest.mark.parametrize("seed", [1, 2, 3])
def test_long_schedule_has_every_kind_of_fault(seed):
    assert {fault.kind for fault in draw(seed, 900)} == set(Kind) - {Kind.KILL_GUARD}


@pytest.mark.parametrize("seed", [1, 2, 3])
def test_long_schedule_takes_more_than_two_credentials_from_a_secret(seed):
    faults = draw(seed, 900)
    losses = Counter(s for fault in faults if fault.kind in LOSSES for s in fault.targets)
    assert max(losses.values()) > 2


@pytest.mark.parametrize(("losses", "pause"), [(2, 0), (3, 30), (4, 60), (9, 180)])
def test_repeated_losses_extend_the_bound_by_a_few_minutes_at_most(losses, pause):
    record = Record(kills={f"user{number}": Kill(0, "orders") for number in range(losses)})
    assert judge.bound(record, 0) == pause + layout.POLL + 2 * layout.TIMEOUT


def with_tasks(record: Record, at: float, service: str, version: int | None) -> Task:
    """Add a snapshot in which a service has a new task, which logs in; None is the alias."""
    last = record.snapshots[-1]
    versions = dict.fromkeys(layout.SERVICES[service].secrets, version)
    task = Task(f"{service}-{at}", service, True, versions)
    tasks = (*(other for other in last.tasks if other.service != service), task)
    record.snapshots.append(Snapshot(at, last.specs | {service: versions}, frozenset(), tasks))
    record.uses += [Use(at, task.id, secret, f"x-{secret}-1#a", "ok") for secret in versions]
    return task


@pytest.mark.parametrize(("silent_for", "is_recovered"), [(25, True), (35, False)])
def test_a_timer_may_be_silent_for_its_delay_and_a_finished_job_for_ever(silent_for, is_recovered):
    record = healthy()
    (last,) = record.snapshots
    resting = ("timer", "migrate")
    record.snapshots = [
        replace(last, tasks=tuple(replace(t, running=t.service not in resting) for t in last.tasks))
    ]
    record.uses = [
        replace(use, at=use.at - silent_for) if use.task.startswith(resting) else use
        for use in record.uses
    ]
    assert (not list(judge.unrecovered(record))) == is_recovered


def test_a_job_is_disturbed_by_a_run_on_a_version_or_by_being_stopped():
    record = Record(snapshots=[Snapshot(0, {}, frozenset(), ())])
    deployed = with_tasks(record, 10, "migrate", None)
    assert not list(judge.disturbed_jobs(record))
    record.stopped_runs[deployed.id] = 11
    with_tasks(record, 20, "migrate", 2)
    assert [violation.at for violation in judge.disturbed_jobs(record)] == [11, 20]


@pytest.mark.parametrize(
    ("version", "refused_at", "violations"),
    [(1, None, 2), (1, 290, 0), (1, 10, 2), (None, None, 0)],
)
def test_a_rollback_is_needless_unless_something_failed_lately(version, refused_at, violations):
    record = healthy()
    with_tasks(record, 280, "timer", 2)
    with_tasks(record, 300, "timer", version)
    if refused_at:
        record.uses.append(Use(refused_at, "api0", "orders", "x-orders-1#a", "refused"))
    assert len(list(judge.needless_rollbacks(record))) == violations


def test_the_last_deploy_must_bring_every_service_of_its_stack_to_the_aliases():
    record = healthy()
    for service in ("portal", "timer", "consumer"):
        with_tasks(record, END + 5, service, None)
    (violation,) = judge.not_on_aliases(record, END + 1)
    assert "migrate" in violation.message
    with_tasks(record, END + 6, "migrate", None)
    assert not list(judge.not_on_aliases(record, END + 1))
