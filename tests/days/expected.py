"""The faults of the bridge that the table has found, and that are not mended yet.

Each row is a strict expected failure, for the listed promises only. Once it passes, delete it here,
and keep one row of its fault in ``cases.py``.
"""

from typing import NamedTuple

import pytest

from tests.days.rows import Row


class Fault(NamedTuple):
    cause: str
    promises: set[str]
    rows: tuple[str, ...]


FAULTS: tuple[Fault, ...] = (
    Fault(
        "An update or a restart replaces a task during a slow pull, which begins again. Only the"
        " second pull stops the clock, so the critical alert comes on for two minutes when it ends,"
        " although no task has failed. The pair plays no part.",
        {"quiet"},
        (
            "rollback,3-attempts,check-10-5-3,exits-0,pool,role,slow-pull,during,redeploys,two-paths",
            "rollback,check-30-10-10,pool-12m,leak,shared,slow-pull,after-10s,forces",
        ),
    ),
    Fault(
        "A pair arrives with a leak's wrong successor. It is tried last, after three updates that"
        " take 400 s each to fail, and so is confirmed six minutes too late.",
        {"an end"},
        (
            (
                "global,start-first,3-attempts,check-30-10-10,exits-0,pool,leak,wrong,shared,deploy,"
                "after-100s,pair"
            ),
        ),
    ),
)

FAULT_OF = {Row.named(name): fault for fault in FAULTS for name in fault.rows}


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
