"""The results of rows, and the comparison of two runs."""

import json

import pytest

from tests.days.__main__ import main
from tests.days.accepted import excuses_of
from tests.days.ceilings import CEILINGS, exceeded
from tests.days.day import play
from tests.days.outcomes import outcome_of, result_of, summary
from tests.days.record import Record, Second, Task, Update
from tests.days.rows import Row


def record_of(name, *, ended_at=50, is_alerted=False, **facts):
    task = Task("t1", "running", ("db2",), works=True)
    second = Second(0, (task,), twin_works=True, has_cause=False, status=0, is_alerted=is_alerted)
    return Record(Row.named(name), {"api": [second]}, deadline=100, ended_at=ended_at, **facts)


UPDATE = Update(90, "api", ("db1",), ("db2",))


@pytest.mark.parametrize(
    ("name", "facts", "result"),
    [
        ("calm", {}, "clean"),
        ("calm", {"is_alerted": True}, "failed"),
        ("kill", {"is_alerted": True}, "clean"),
        ("kill", {"ended_at": 101, "failures": [(5, "api", ("db2",))]}, "failed"),
        ("slow-start", {"ended_at": 101, "updates": [UPDATE]}, "failed"),
        ("slow-start", {"ended_at": 101, "updates": [UPDATE] * 2}, "excused"),
        ("revoked,kill", {"ended_at": 101}, "counted"),
        ("revoked,away-9m", {"ended_at": 101}, "failed"),  # a named case
        ("revoked,kill", {"ended_at": None}, "failed"),
        ("wrong,kill", {"waits": [(0, "db", 0)]}, "failed"),
        ("leak,slow", {"updates": [UPDATE], "replaced_alone_at": 30}, "clean"),
        ("leak,slow", {"updates": [UPDATE], "replaced_alone_at": 29}, "failed"),
    ],
)
def test_the_result_depends_on_the_promises_that_bind_a_row(name, facts, result):
    assert result_of(record_of(name, **facts)) == result


@pytest.mark.parametrize(
    ("name", "excuse"), [("broken", "a neighbour stays broken"), ("revoked,kill", "several faults")]
)
def test_one_row_too_many_exceeds_a_ceiling(name, excuse):
    excuses = excuses_of(record_of(name, ended_at=101))
    assert excuses == {(excuse, "an end")}
    allowed = {f"row{number}": excuses for number in range(CEILINGS[excuse, "an end"])}
    assert not exceeded(allowed)
    assert len(exceeded(allowed | {name: excuses})) == 1


def test_the_summary_counts_by_the_number_of_faults():
    names = ("calm", "force", "wrong,kill")
    outcomes = {name: outcome_of(record_of(name, ended_at=101)) for name in names}
    assert [line.split() for line in summary(outcomes)] == [
        ["faults", "clean", "excused", "counted", "failed"],
        ["0", "0", "0", "0", "2"],
        ["2", "0", "0", "1", "0"],
    ]


def test_a_row_with_races_takes_the_same_course_each_time():
    row = Row.named("3-tasks,start-first,check-10-5-3,exits-0,wrong")
    assert outcome_of(play(row)) == outcome_of(play(row))


def test_a_comparison_names_the_facts_that_differ(tmp_path, capsys):
    before, after = tmp_path / "before.json", tmp_path / "after.json"
    before.write_text(json.dumps({"kill": outcome_of(record_of("kill"))}))
    after.write_text(json.dumps({"kill": outcome_of(record_of("kill", is_alerted=True))}))

    assert main(["--compare", str(before), str(after)])
    assert capsys.readouterr().out.endswith("1 of 1 rows differ\n     1 in alert for api\n")
    assert not main(["--compare", str(before), str(before)])
