"""The faults of the bridge that the table has found, and that are not mended yet.

Each row is a strict expected failure, for the listed promises only. Once it passes, delete it here,
and keep one row of its fault in ``cases.py``.
"""

from __future__ import annotations

from typing import NamedTuple

import pytest

from tests.days.rows import Row


class Fault(NamedTuple):
    """A fault, the rows that show it for each commit, and those among the pairs that meet it."""

    cause: str
    promises: set[str]
    rows: tuple[str, ...]
    in_pairs: tuple[str, ...] = ()


FAULTS = (
    Fault(
        "A wrong value is acquitted and rolled out again. Its rollback has begun with another slot"
        " than the one whose task has exited, so the bridge takes Swarm to have given up.",
        {"one try", "no harm"},
        (
            "2-tasks,3-attempts,check-10-5-3,one-probe,wrong",
            "2-tasks,3-attempts,check-30-30-3,one-probe,wrong",
        ),
    ),
    Fault(
        "The replacement of a leaked credential waits behind an unrelated slow rollout.",
        {"isolation"},
        ("leak,slow",),
        in_pairs=(
            "global,start-first,3-attempts,leak,slow,slow-pull,during,forces",
            "2-tasks,rollback,3-attempts,check-10-5-3,pool-12m,leak,wrong,slow,new-leader,during,redeploys",
            "delay-10s,check-30-10-10,unhealthy,pool,leak,wrong,slow,scaling,redeploys",
            "global,delay-10s,check-10-5-3,pool,leak,wrong,slow,deploy,after-10s,redeploys",
            "2-tasks,monitor-180s,pool-12m,leak,wrong,slow,force,after-100s,forces",
        ),
    ),
    Fault(
        "The critical alert takes the pull of an image for a start that is late.",
        {"quiet"},
        ("check-10-5-3,slow-pull,during",),
    ),
    Fault(
        "`--force` on a revoked password takes a second slot before Swarm pauses. The bridge then"
        " holds the good password until `retry`, to spare the last working task.",
        {"an end"},
        ("3-tasks,check-30-10-10,pool,revoked,slow,force,during,forces",),
    ),
    Fault(
        "Services wait for their turn on a revoked credential, after their tasks have exited with"
        " 0. Once `--force` restarts them, `status` exits with 0 although they still have no task.",
        {"an alarm"},
        ("global,monitor-180s,slow-start,exits-0,role,revoked,shared,new-leader,during,forces",),
    ),
    Fault(
        "The critical alert ends before a task is up, when a deploy and the bridge's next update"
        " have replaced the tasks that were starting.",
        {"an alarm"},
        ("start-first,3-attempts,slow-start,exits-0,wrong,second-key-revoked,deploys,after-10s",),
    ),
)

FAULT_OF = {Row.named(name): fault for fault in FAULTS for name in fault.rows + fault.in_pairs}


class ExpectedBreach(AssertionError):
    """A row has broken only the promises that its fault lists."""


def marked(names):
    """Return the names of rows as the parameters of a test, with the expected failures marked."""
    parameters = []
    for name in names:
        marks = []
        if fault := FAULT_OF.get(Row.named(name)):
            marks.append(pytest.mark.xfail(reason=fault.cause, raises=ExpectedBreach, strict=True))
        parameters.append(pytest.param(name, marks=marks))
    return parameters


def assert_no_breach(broken, record):
    text = "\n".join((*record.timeline, *map(str, broken)))
    fault = FAULT_OF.get(record.row)
    if broken and fault and all(breach.promise in fault.promises for breach in broken):
        raise ExpectedBreach(text)
    assert not broken, text
