"""Several writes close together cost a service neither time nor its working tasks."""

import pytest

from bridge.model.reasons import Reason, State
from tests.days.day import Day
from tests.days.rows import Row
from tests.days.shown import Sidecar
from tests.model.harness.operated import Operated, entry
from tests.support.fakes import POISON


def during_a_long_bake(action):
    bench = Operated(entry("crt"), entry("pw"), action=action, crt={"crt": "c1"}, pw={"pw": "p1"})
    bench.configure_rollout(bake=120.0)
    bench.patch("crt", crt="c2")
    bench.seconds_pass(10)
    return bench


def test_a_password_waits_for_no_long_bake_and_shortens_none():
    bench = during_a_long_bake("pause")
    bench.patch("pw", pw="p2")
    bench.seconds_pass(40)
    assert bench.values == ["c2", "p2"]
    assert bench.condition("crt").state == State.ROLLING
    bench.seconds_pass(220)
    assert {bench.condition(name).state for name in ("crt", "pw")} == {State.SYNCED}


@pytest.mark.parametrize("action", ["pause", "rollback"])
def test_a_typo_during_a_long_bake_does_not_take_the_baking_version_away(action):
    bench = during_a_long_bake(action)
    bench.patch("pw", pw=POISON)
    bench.seconds_pass(260)
    assert ["c2", POISON] in bench.specs
    assert all(crt == "c2" for crt, _ in bench.specs[1:])
    assert bench.values == ["c2", "p1"]
    assert not any(version.quarantined for version in bench.look().versions_of("default", "crt"))


@pytest.mark.parametrize(
    ("name", "writes"),
    [
        ("2-tasks,delay-10s,check-10-5-3,unhealthy", (4, 8)),
        ("2-tasks,rollback,check-10-5-3,unhealthy", (4, 8)),
        ("3-tasks,pause,check-10-5-3,unhealthy,no-alias", (4, 60)),
    ],
)
def test_three_quick_typos_cost_no_more_tasks_than_one_and_the_correction_arrives(name, writes):
    row = Row.named(f"{name},wrong")
    day = Day(row, Sidecar(row, checks_reuse=True))
    while day.at < 220:
        day.pass_second()
        if day.at in writes:
            day.bridge.write("db", f"db{day.at + 1}")
        elif day.at == writes[-1] + 70:
            day.bridge.write("db", "db1")  # the only right value
    working = [sum(task.works for task in each.tasks) for each in day.record.seconds["api"]]
    assert min(working) >= row.count - (row.update != "delay-10s")
    assert day.bridge.plan.conditions[0].reason in (Reason.UP_TO_DATE, Reason.BAKING)


def test_the_successor_of_a_revoked_value_does_not_wait_for_a_task_that_is_late():
    row = Row.named("3-tasks,start-first,check-30-10-10,unhealthy,second-key-revoked")
    day = Day(row, Sidecar(row, checks_reuse=True))
    day.run_until(150)
    assert day.record.seconds["api"][-1].works
