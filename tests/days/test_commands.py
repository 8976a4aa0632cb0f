"""Commands that an operator gives in the course of a day."""

from tests.days.day import Day
from tests.days.judge import true_status
from tests.days.rows import Row
from tests.days.shown import Sidecar


def test_retry_starts_a_try_after_swarms_own_rollback():
    row = Row.named("rollback,revoked,away-9m")
    day = Day(row, Sidecar(row, checks_reuse=True))
    while len(day.record.updates) < 3:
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
