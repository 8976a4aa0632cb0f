"""An incident is open exactly while something is wrong, and no message blocks the next."""

import json
from contextlib import closing
from dataclasses import replace

import pytest
from apprise.plugins import pagerduty

from bridge.model.configuration.notification import Message, Receiver, Topic
from bridge.model.reasons import Reason
from bridge.publish.notifications import DeliveryQueue
from bridge.report.notifications.messages import event_message
from bridge.runtime import logs
from bridge.runtime.counters import Counters, NotificationOutcome
from bridge.servers.receiver import send, url_warnings
from tests.support.inbox import WebInbox
from tests.unit.report.notifications.routing_scenes import FINE, Watched, failed, held


@pytest.fixture
def inbox():
    with closing(WebInbox()) as web_inbox:
        yield web_inbox


@pytest.fixture
def pager(inbox, tmp_path, monkeypatch):
    """The documented URL, with PagerDuty's address and limit played by the inbox."""
    monkeypatch.setitem(pagerduty.PAGERDUTY_API_LOOKUP, "us", f"http://{inbox.address}/")
    inbox.accepts = lambda body: len(json.loads(body).get("payload", {}).get("summary", "")) <= 1024
    (tmp_path / "url").write_text("pagerduty://0123@u+0123?action=map&dedup=vault-bridge")
    return Receiver(url_file=str(tmp_path / "url"))


def actions(pager, inbox, messages):
    inbox.got.clear()
    for message in messages:
        send(pager, message)
    return [event["event_action"] for event in inbox.got]


def test_only_the_last_recovery_resolves_the_incident(pager, inbox):
    watched = Watched()
    assert actions(pager, inbox, watched.after(1, failed("a", "b"))) == ["trigger"]
    (partly,) = watched.after(2, failed("b")) + watched.after(400, failed("b"))
    assert "Not resolved: b on api" in partly.body
    assert actions(pager, inbox, [partly]) == []
    assert actions(pager, inbox, watched.after(401, FINE)) == ["resolve"]
    assert watched.after(900, FINE) == []


def test_a_new_leader_resolves_nothing_while_an_older_problem_lasts(pager, inbox):
    watched, sealed = Watched(begun=False), held(Reason.PERMISSION_DENIED, "b")
    watched.after(0, replace(failed("a"), holds=sealed.holds))
    assert actions(pager, inbox, watched.after(1, sealed)) == []
    assert actions(pager, inbox, watched.after(2, FINE)) == ["resolve"]


def test_a_good_rotation_opens_no_incident(pager, inbox):
    rotated = event_message(Topic.ROTATED, "", {"a": "v1 was replaced by v2"}, 0, "default")
    assert actions(pager, inbox, [rotated]) == []


def test_a_long_message_fits_at_once_and_keeps_its_remedy(pager, inbox):
    (message,) = Watched().after(1, failed(*(f"{'é' * 50}{n}" for n in range(10))))
    assert len(message.body) > 1024
    send(pager, message)
    assert len(inbox.paths) == 1
    assert message.body[message.body.index("To do") :] in inbox.got[0]["payload"]["summary"]


def test_a_url_that_cannot_resolve_is_reported(pager, tmp_path):
    assert url_warnings(pager) == ()
    (tmp_path / "url").write_text("pagerduty://0123@u+0123")
    assert "action=map" in url_warnings(pager)[0]


def test_a_rejected_message_does_not_block_the_queue(inbox, tmp_path):
    inbox.accepts = lambda body: len(body) < 1000 and b"never" not in body
    (tmp_path / "url").write_text(f"json://{inbox.address}/")
    courier = DeliveryQueue(
        Receiver(url_file=str(tmp_path / "url")), Counters(NotificationOutcome), logs.logger()
    )
    for title in ("never", "long"):
        courier.enqueue(Message(Topic.FAILED, title, "x" * 2000))
    courier.request_stop()
    courier.wait(30)
    assert inbox.titles == ["long"]
