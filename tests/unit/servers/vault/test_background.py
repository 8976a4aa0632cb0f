"""Only conflicting actions wait for a slow write to Vault."""

import threading
from contextlib import closing
from dataclasses import replace
from functools import partial
from unittest.mock import Mock

import pytest

from bridge.errors import Cancelled
from bridge.model.cycle.actions import CredentialStep, TendGeneration
from bridge.model.reasons import Reason
from bridge.runtime.cancellation import Cancellation
from bridge.servers.vault import background
from tests.contract.vault_sessions import approle, granted, session
from tests.support.answers import answers

RENEW = TendGeneration(
    secret="db",
    secret_id="1",
    docker_name="db_v1",
    step=CredentialStep.RENEW_LEASE,
    reason=Reason.LEASE_KEPT,
    why="",
)
SHORTEN, ROTATE = (
    replace(RENEW, step=CredentialStep.SHORTEN),
    replace(RENEW, step=CredentialStep.ROTATE),
)


@pytest.fixture
def answer(monkeypatch):
    monkeypatch.setattr(background, "FOREGROUND_WAIT_SECONDS", 0)
    monkeypatch.setattr(background, "MIN_RENEWAL_RETRY_SECONDS", 0)
    event = threading.Event()
    yield event
    event.set()


@pytest.mark.parametrize(
    ("running", "other", "waits"),
    [
        (RENEW, SHORTEN, True),
        (RENEW, RENEW, False),
        (replace(RENEW, max_retry_delay=600), RENEW, True),
        (SHORTEN, replace(RENEW, secret_id="2"), False),
        (ROTATE, replace(ROTATE, secret_id="2"), True),
        (ROTATE, replace(RENEW, secret="other", secret_id="2"), False),
    ],
)
def test_only_a_conflicting_action_waits(answer, running, other, waits):
    writes, woken = background.BackgroundWrites(Mock()), threading.Event()
    with writes.enabled(woken.set):
        with pytest.raises(background.WriteStillRunning):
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
    with writes.enabled(lambda: None), pytest.raises(background.WriteStillRunning):
        writes.run(running, answer.wait, str)
    assert cancellation.has_abandoned_write == kept


def test_a_rotation_from_before_a_change_of_leader_still_blocks(answer):
    writes, woken = background.BackgroundWrites(Mock()), threading.Event()
    with writes.enabled(woken.set):
        with pytest.raises(background.WriteStillRunning):
            writes.run(ROTATE, answer.wait, str)
        writes.drop_results()
        assert writes.blocks(ROTATE)
        answer.set()
        assert woken.wait(60)
        assert list(writes.finished()) == []
        assert not writes.blocks(ROTATE)


def test_a_write_is_not_sent_if_leadership_is_lost_during_its_login(answer, tmp_path):
    with answers() as server, closing(session(server, tmp_path, approle(tmp_path))) as vault:
        server.reply = lambda _: replace(granted(60), before=answer.wait)
        writes = background.BackgroundWrites(vault, leads=lambda: not answer.is_set())
        woken = threading.Event()
        with writes.enabled(woken.set):
            with pytest.raises(background.WriteStillRunning):
                writes.run(SHORTEN, partial(writes.session.leases.shorten, "a/1", 1), str)
            answer.set()
            assert woken.wait(60)
            assert server.requests_to("sys/leases") == []
            [(_, finish)] = writes.finished()
            with pytest.raises(Cancelled):
                finish()
