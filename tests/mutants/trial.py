"""A plugin for pytest, which tries each planted change.

The tests are collected once, and run once with all changes off. That run must pass, and shows in
which tests a change would alter a value. Each change then gets a fork, which runs only those tests,
the cheapest first, until one fails.
"""

import json
import signal
import time
from collections import defaultdict
from concurrent.futures import ProcessPoolExecutor
from multiprocessing import get_context
from pathlib import Path

import pytest
from _pytest.runner import runtestprotocol

from tests.mutants import switches

DRAW = "draw.json"
"""The file in the copy that lists each change's number and description."""

_tests = []  # forks inherit them, since they cannot be pickled


def pytest_runtestloop(session):
    # A change that lets an expected failure pass is not caught by it.
    _tests.extend(test for test in session.items if not test.get_closest_marker("xfail"))
    if session.testsfailed or not _tests:
        raise session.Failed("the tests could not be collected")
    print(f"Running {len(_tests)} tests on the unchanged code ...", flush=True)
    failed, affected = _in_fork(_run_unchanged)
    if failed:
        pytest.exit(f"{failed} fails on the unchanged code; run it with pytest", returncode=1)
    draw = json.loads(Path(DRAW).read_text())
    caught = 0
    for number, description in draw:
        print(f"{number}. {description}", flush=True)
        if test := _in_fork(_first_failure, number, sorted(affected[number])):
            caught += 1
            print(f"    caught by {test}", flush=True)
        else:
            print(f"    SURVIVED; tests that it affects: {len(affected[number])}", flush=True)
    print(f"{caught} of {len(draw)} changes were caught")
    return True


def _in_fork(function, *arguments):
    with ProcessPoolExecutor(1, get_context("fork")) as pool:
        return pool.submit(function, *arguments).result()


def _run_unchanged():
    """Return any test that fails, and for each change the seconds and indexes of its tests."""
    affected = defaultdict(list)
    for index, test in enumerate(_tests):
        switches.noted.clear()
        switches.compares = True
        began = time.process_time()
        if not _passes(test):
            # A comparison evaluates a formula twice, which is wrong if that has a side effect.
            switches.compares = False
            if not _passes(test):
                return test.nodeid, affected
        for number in switches.noted:
            affected[number].append((time.process_time() - began, index))
    return None, affected


def _first_failure(number, affected):
    switches.turned_on = number
    signal.signal(signal.SIGPROF, lambda *_: pytest.fail("an endless loop"))
    for seconds, index in affected:
        signal.setitimer(signal.ITIMER_PROF, 10 + 10 * seconds)
        if not _passes(_tests[index]):
            return _tests[index].nodeid
    return None


def _passes(test):
    return not any(report.failed for report in runtestprotocol(test, log=False))
