"""Commands that an operator gives in the course of a day."""

from bridge.operate.requests import Operator
from tests.days.day import Day
from tests.days.judge import true_status
from tests.days.rows import Row
from tests.days.shown import Sidecar


def test_retry_starts_a_try_after_swarms_own_rollback():
    row = Row.named("rollback,revoked,away-9m")
    day = Day(row, Sidecar(row, checks_reuse=True))
    while len(day.record.updates) < 3 and day.at < day.record.deadline:
        day.pass_second()
    day.run_until(day.at + 25)
    assert len(day.record.updates) == 3

    day.bridge.retry(["db"])
    day.run_until(day.at + 5)

    assert [update.after for update in day.record.updates[3:]] == [("db2",)], day.record.timeline


def test_status_confirms_no_version_that_swarms_rollback_has_brought():
    row = Row.named(
        "start-first,3-attempts,check-30-30-3,unhealthy,pool-12m,leak,wrong,second-key-revoked,"
        "bad-release,after-10s,redeploys"
    )
    day = Day(row, Sidecar(row, checks_reuse=True))
    day.run_until(700)

    assert {task.values[0] for task in day.record.second("api", 700).tasks} == {"db2"}
    assert not list(true_status(day.record))


def test_rotation_after_a_failed_restart_leaves_the_last_working_task():
    row = Row.named("3-tasks,pool")
    day = Day(row, Sidecar(row, checks_reuse=True))
    day.bridge.vault.leases.database_away = True
    day.stack.force()
    day.run_until(60)

    assert all(second.works for second in day.record.seconds["api"]), day.record.timeline


def test_status_raises_no_alarm_for_a_healthy_release_during_the_proof():
    row = Row.named("check-30-30-3,release,after-100s")
    day = Day(row, Sidecar(row, checks_reuse=True))
    day.run_until(150)

    assert not day.record.second("api", 150).runs
    assert day.bridge.status()[0] == 0


def test_retry_of_two_secrets_is_not_undone_for_the_failure_before_it():
    row = Row.named("rollback,slow-start,unhealthy,pool,revoked,second-key-revoked,forces")
    day = Day(row, Sidecar(row, checks_reuse=True))
    day.run_until(1400)
    assert not day.record.seconds["api"][-1].works
    sent = len(day.record.updates)

    day.bridge.retry(["db", "key"])
    day.run_until(day.at + 600)

    assert [set(update.after) for update in day.record.updates[sent:]] == [{"db2", "key2"}]
    assert day.record.ended_at


def test_a_leak_after_a_failed_rotation_waits_for_no_other_bake():
    row = Row.named("check-30-10-10,role,wrong,second-key")
    day = Day(row, Sidecar(row, checks_reuse=True))
    updates = day.record.updates
    while not any("key2" in update.after for update in updates) and day.at < day.record.deadline:
        day.pass_second()
    assert updates[-1].after == ("db1", "key2")

    operator = Operator(day.bridge.swarm, day.bridge.desired, clock=day.bridge.clock)
    operator.rotate("db", "", at_once=True, first=False)
    day.run_until(day.at + 10)

    assert any("db3" in update.after for update in updates)
