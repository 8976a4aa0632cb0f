"""Diagnoses leave room for requests, and everything leaves room for a pause."""

import pytest

from bridge.model.stored.requests import (
    PAUSE,
    REQUEST_PREFIX,
    OperatorRequest,
    Pause,
    RequestCommand,
    read_operator_requests,
    read_pauses,
)
from bridge.model.stored.state_size import MAX_BYTES, StateConfigFull, fit_labels_to_limit
from bridge.model.versions.labels import REFUSED, REFUSED_WRITE

PAUSED = {PAUSE: Pause("t", "an incident").write()}


def many(prefix, count, value="x" * 1000):
    return {f"{prefix}{n}": value for n in range(count)}


def test_refusals_are_stored_as_far_as_they_fit_and_leave_room_for_requests():
    refusals = many(REFUSED_WRITE, 3000)
    stored = fit_labels_to_limit({}, refusals)
    assert 900 < len(stored) < 1000
    assert fit_labels_to_limit(stored, refusals) == stored  # so no cycle writes again
    with pytest.raises(StateConfigFull):
        fit_labels_to_limit(stored, stored | many(REFUSED, 2))
    requested = stored | many(REQUEST_PREFIX, 200)
    assert fit_labels_to_limit(stored, requested) == requested


def test_a_full_config_refuses_requests_but_may_shrink():
    full = many(REQUEST_PREFIX, 1400)
    with pytest.raises(StateConfigFull, match="the limit is 1,300,000"):
        fit_labels_to_limit(full, many(REQUEST_PREFIX, 1401))
    assert fit_labels_to_limit(full, many(REQUEST_PREFIX, 1399)) == many(REQUEST_PREFIX, 1399)
    assert fit_labels_to_limit(full, full | PAUSED) == full | PAUSED


def test_a_pause_makes_room_and_cancels_nothing():
    queued = OperatorRequest(do=RequestCommand.ROTATE, at="t", why="y" * 2000)
    request = OperatorRequest(do=RequestCommand.RETRY, at="t", then=(queued,))
    full = many(f"{PAUSE}.", 1500, Pause("t", "x" * 1000).write()) | many(REFUSED_WRITE, 5)
    full |= {f"{REQUEST_PREFIX}db": request.write(), f"{PAUSE}.damaged": "{"}
    after = fit_labels_to_limit(full, full | PAUSED)
    assert sum(len(key + value) for key, value in after.items()) < MAX_BYTES
    assert len(read_pauses(after)) == 1502
    assert read_pauses(after)[""].why == "an incident"
    assert read_operator_requests(after)["db"].then[0].do == RequestCommand.ROTATE
