"""The judgements of ``make test-machines``, without machines."""

import pytest

from tests.machines import judge
from tests.machines.record import Claim, Period, Record, Request, Snapshot, Task
from tests.machines.scene import KV

KV_USERS = {"first": 1, "second": 2}


def snapshot(at: float, spec: int, first_task: str = "shutdown") -> Snapshot:
    """Return a service whose task of version 1 was told to stop, and is in the given state."""
    task = Task(id="t", node="n", state=first_task, desired_state="shutdown", versions={KV: 1})
    return Snapshot(at=at, versions={KV: spec}, updating=False, tasks=(task,), nodes={})


def rotation() -> Record:
    """Return a faultless rotation from version 1 to 2, which ends at second 10."""
    return Record(
        snapshots=[snapshot(0, 1, "running"), snapshot(5, 2, "running"), snapshot(11, 2)],
        claims={Claim("good", KV, 2): 10, Claim("unused", KV, 1): 10},
        requests=[
            Request(at=5, machine="worker", users={KV: "first"}),
            Request(at=11, machine="worker", users={KV: "second"}),
        ],
    )


def test_faultless_rotation_has_no_violation():
    assert not judge.violations(rotation(), KV_USERS)


@pytest.mark.parametrize("later", [snapshot(12, 1), snapshot(12, 2, "running")])
def test_unused_version_in_a_spec_or_task_is_a_violation(later):
    record = rotation()
    record.snapshots.append(later)
    assert len(judge.violations(record, KV_USERS)) == 1


@pytest.mark.parametrize("answer", [{"users": {KV: "first"}}, {"refused": ("second",)}])
def test_login_that_is_refused_or_has_an_unused_version_is_a_violation(answer):
    record = rotation()
    record.requests.append(Request(at=12, machine="worker", **answer))
    assert len(judge.violations(record, KV_USERS)) == 1


@pytest.mark.parametrize(
    ("word", "bad_versions", "count"),
    [("set_aside", set(), 1), ("set_aside", {3}, 0), ("good", {3}, 1)],
)
def test_verdict_must_match_the_value(word, bad_versions, count):
    record = rotation()
    record.bad_versions = bad_versions
    record.claims[Claim(word, KV, 3)] = 12
    assert len(judge.violations(record, KV_USERS)) == count


@pytest.mark.parametrize(("specs", "count"), [((3, 3, 2), 0), ((3, 2, 3), 1)])
def test_bad_value_may_be_rolled_out_once(specs, count):
    record = rotation()
    record.bad_versions = {3}
    record.snapshots += [snapshot(at, spec) for at, spec in enumerate(specs, 12)]
    assert len(judge.violations(record, KV_USERS)) == count


@pytest.mark.parametrize(("failed_at", "count"), [((1, 11), 0), ((1, 11, 12), 1), ((21,), 0)])
def test_rotation_may_fail_as_many_requests_as_the_control(failed_at, count):
    record = Record(requests=[Request(at=at, machine="worker", error="reset") for at in failed_at])
    periods = [Period("control", 0, 10), Period("rotation", 10, 20), Period("cut", 20, 30)]
    assert len(judge.excess_failures(record, periods, "control", ["rotation"])) == count
