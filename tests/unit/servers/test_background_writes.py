"""What waits for a slow write to Vault, and what does not."""

import threading
from dataclasses import replace
from unittest.mock import Mock

import pytest

from bridge.model.cycle.actions import Tend, TendGeneration
from bridge.model.reasons import Reason
from bridge.runtime.cancellation import Cancellation
from bridge.servers.vault import background

RENEW = TendGeneration(
    secret="db",
    secret_id="1",
    docker_name="db_v1",
    step=Tend.RENEW_LEASE,
    reason=Reason.LEASE_KEPT,
    why="",
)
SHORTEN, ROTATE = replace(RENEW, step=Tend.SHORTEN), replace(RENEW, step=Tend.ROTATE)


@pytest.fixture
def answer(monkeypatch):
    monkeypatch.setattr(background, "FOREGROUND", 0)
    monkeypatch.setattr(background, "RENEW_AGAIN", 0)
    event = threading.Event()
    yield event
    event.set()


@pytest.mark.parametrize(
    ("running", "other", "waits"),
    [
        (RENEW, SHORTEN, True),
        (RENEW, RENEW, False),
        (replace(RENEW, patience=600), RENEW, True),
        (SHORTEN, replace(RENEW, secret_id="2"), False),
        (ROTATE, replace(ROTATE, secret_id="2"), True),
        (ROTATE, replace(RENEW, secret="other", secret_id="2"), False),
    ],
)
def test_only_a_conflicting_action_waits(answer, running, other, waits):
    writes, woken = background.BackgroundWrites(Mock()), threading.Event()
    with writes.enabled(woken.set):
        with pytest.raises(background.StillRunning):
            writes.run(running, answer.wait, str)
        assert writes.blocks(other) == waits
        assert list(writes.finished()) == []
        answer.set()
        assert woken.wait(60)
        assert [(action, finish()) for action, finish in writes.finished()] == [(running, "True")]
        assert not writes.blocks(other)


@pytest.mark.parametrize(("running", "kept"), [(ROTATE, True), (RENEW, False)])
def test_the_leaders_lease_is_kept_while_an_irreversible_write_may_land(answer, running, kept):
    cancellation = Cancellation()
    writes = background.BackgroundWrites(Mock(), cancellation)
    with writes.enabled(lambda: None), pytest.raises(background.StillRunning):
        writes.run(running, answer.wait, str)
    assert cancellation.unfinished == kept
