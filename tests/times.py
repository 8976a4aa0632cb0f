"""A plugin for pytest, which measures the tests and records the slow ones in ``slow.txt``.

It counts processor time, which a busy machine changes less than the time on the clock. A test is
stopped as soon as it is known to be slow, so this run does not say whether the tests pass.
"""

import os
import signal
import time
from collections import Counter, defaultdict

import pytest

from tests.selections import SLOW_RECORD

LIMIT = 0.04
"""The seconds that the cases of a fast test take on average, at most."""

GRACE = 0.25
"""Seconds for which a slow test goes on, so that it is rarely stopped inside an import."""

HEADER = f"""\
# The slow tests without servers, which `make test` leaves to `make test-simulations`.
# `make times` writes this file. A line whose test is gone does no harm.
#
# A test is slow if its cases take more than {LIMIT} s of processor time on average.
# A file is listed whole if three quarters of its tests are slow.

"""

_seconds_left = Counter()  # by test, in the process that runs its file
_is_slow = defaultdict(dict)  # by file and test, in the process that gets the reports


class _Stopped(BaseException):
    """Passes the handlers of the code under test."""


def pytest_collection_finish(session):
    for case in session.items:
        _seconds_left[_test_of(case)] += LIMIT


@pytest.hookimpl(wrapper=True)
def pytest_runtest_setup(item):
    if _seconds_left[_test_of(item)] < 0:
        pytest.skip("slow")
    return (yield from _measured(item))


@pytest.hookimpl(wrapper=True, trylast=True)
def pytest_runtest_call(item):
    signal.signal(signal.SIGPROF, _stop)
    signal.setitimer(signal.ITIMER_PROF, max(_seconds_left[_test_of(item)], 0) + GRACE)
    try:
        return (yield from _measured(item))
    except BaseException:
        # A stopped test may end with any error, such as one of its clean-up.
        if _seconds_left[_test_of(item)] < 0:
            pytest.skip("slow")
        raise
    finally:
        signal.setitimer(signal.ITIMER_PROF, 0)


def _measured(case):
    began = _processor_time()
    try:
        return (yield)
    finally:
        _seconds_left[_test_of(case)] -= _processor_time() - began
        if _seconds_left[_test_of(case)] < 0:
            case.user_properties.append(("slow", True))


def _stop(*_):
    raise _Stopped


def _processor_time():
    times = os.times()
    return time.process_time() + times.children_user + times.children_system


def _test_of(case):
    return case.nodeid.removeprefix("tests/").partition("[")[0]


def pytest_runtest_logreport(report):
    test = _test_of(report)
    tests = _is_slow[test.partition("::")[0]]
    tests[test] = tests.get(test, False) or ("slow", True) in report.user_properties


def pytest_sessionfinish(session):
    if hasattr(session.config, "workerinput"):
        return
    if session.exitstatus not in (pytest.ExitCode.OK, pytest.ExitCode.TESTS_FAILED):
        return  # a file may be measured in part
    lines = {
        line
        for line in SLOW_RECORD.read_text().splitlines()
        if (file := line.partition("::")[0]) not in _is_slow
        and (SLOW_RECORD.parent / file).is_file()
    }
    for file, tests in _is_slow.items():
        slow = [test for test, is_slow in tests.items() if is_slow]
        lines.update([file] if len(slow) >= 0.75 * len(tests) else slow)
    SLOW_RECORD.write_text(HEADER + "".join(f"{line}\n" for line in sorted(lines)))
