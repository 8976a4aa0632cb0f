"""Messages are delivered in the background, so a hanging or failing delivery holds nothing up."""

import queue
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import tenacity

from bridge.config import Configuration, load
from bridge.errors import NotDelivered
from bridge.model.configuration.notification import Message, Receiver, Topic
from bridge.model.cycle.plan import CycleReport
from bridge.publish.notifications import (
    MAX_QUEUED_MESSAGES,
    MAX_RETRY_SECONDS,
    DeliveryQueue,
    NotificationSink,
)
from bridge.runtime.counters import Counters, NotificationOutcome
from tests.unit.report.notifications.routing_scenes import FINE, NOWHERE, failed

CANARY = "canary-of-a-url"
RECEIVER = Receiver(url_file="/url")


class _Log:
    def __init__(self) -> None:
        self.lines: list[tuple[str, dict[str, Any]]] = []

    def warning(self, event: str, **fields: Any) -> None:
        self.lines.append((event, fields))

    info = warning


class _Service:
    """A fake delivery function; the test supplies each attempt's outcome, and can wait for it."""

    def __init__(self) -> None:
        self.outcomes: queue.Queue[Exception | None] = queue.Queue()
        self.tried: list[str] = []
        self.begun: queue.Queue[str] = queue.Queue()

    def __call__(self, receiver: Receiver, message: Message) -> None:
        self.tried.append(message.title)
        self.begun.put(message.title)
        outcome = self.outcomes.get()
        if outcome:
            raise outcome


class _Couriers:
    def __init__(self) -> None:
        self.log, self.counts, self.service = _Log(), Counters(NotificationOutcome), _Service()
        pauses = tenacity.wait_none()
        self.courier = DeliveryQueue(RECEIVER, self.counts, self.log, self.service, pauses)

    def post(self, title: str) -> None:
        self.courier.enqueue(Message(Topic.HELD, title, "body"))

    def finish(self) -> None:
        self.service.outcomes.put(None)
        self.courier.request_stop()
        self.courier.wait(60)


@pytest.fixture
def couriers() -> Iterator[_Couriers]:
    fixture = _Couriers()
    yield fixture
    fixture.finish()


def test_a_message_is_tried_again_until_it_is_accepted_and_logged_once(couriers: _Couriers) -> None:
    for outcome in (NotDelivered("no"), NotDelivered("no"), None, None):
        couriers.service.outcomes.put(outcome)
    couriers.post("one")
    couriers.post("two")
    couriers.finish()
    assert couriers.service.tried == ["one", "one", "one", "two"]
    assert couriers.counts.counts() == {
        NotificationOutcome.DELIVERED: 2,
        NotificationOutcome.FAILED: 2,
        NotificationOutcome.GIVEN_UP: 0,
        NotificationOutcome.DROPPED: 0,
    }
    assert [event for event, _ in couriers.log.lines] == [
        "notification_failed",
        "notifications_resumed",
    ]


def test_unexpected_error_drops_one_message_and_is_not_quoted(couriers: _Couriers) -> None:
    for outcome in (ValueError(CANARY), None):
        couriers.service.outcomes.put(outcome)
    couriers.post("one")
    couriers.post("two")
    couriers.finish()
    assert couriers.service.tried == ["one", "two"]
    assert couriers.counts.counts()[NotificationOutcome.GIVEN_UP] == 1
    assert "ValueError at " in couriers.log.lines[0][1]["message"]
    assert CANARY not in repr(couriers.log.lines)


def test_queue_is_bounded(couriers: _Couriers) -> None:
    couriers.post("first")
    couriers.service.begun.get()
    for number in range(MAX_QUEUED_MESSAGES + 3):
        couriers.post(f"{number}")
    assert couriers.counts.counts()[NotificationOutcome.DROPPED] == 3
    assert [event for event, _ in couriers.log.lines] == ["notifications_dropped"]
    for _ in range(MAX_QUEUED_MESSAGES + 1):
        couriers.service.outcomes.put(None)


def test_shutdown_does_not_wait_for_a_hanging_delivery() -> None:
    couriers = _Couriers()
    couriers.post("one")
    couriers.service.begun.get()
    couriers.courier.request_stop()
    couriers.courier.wait(0.0)
    couriers.service.outcomes.put(NotDelivered("it is given up then"))
    couriers.courier.wait(60)
    assert couriers.service.tried == ["one"]
    assert couriers.counts.counts()[NotificationOutcome.GIVEN_UP] == 1


def _configuration(folder: Path, *urls: str) -> Configuration:
    entries = "".join(f"  - {{url_file: {url}}}\n" for url in urls)
    notify = f"notify:\n{entries}" if urls else ""
    file = folder / "bridge.yaml"
    file.write_text(
        "vault: {address: 'http://127.0.0.1:1', auth: {method: token, token_file: t}}\n" + notify
    )
    return load(str(file), {})


def test_receivers_are_independent_and_a_reload_repeats_nothing(
    tmp_path: Path,
) -> None:
    delivered: queue.Queue[tuple[str, str]] = queue.Queue()
    hangs = threading.Event()

    def deliver(receiver: Receiver, message: Message) -> None:
        if receiver.url_file.endswith("hangs"):
            hangs.wait(60)
        delivered.put((receiver.url_file.rpartition("/")[2], message.title))

    def report(at: float, **fields: Any) -> CycleReport:
        return CycleReport(at=at, took=0.1, world=NOWHERE, **fields)

    sink = NotificationSink(_Log(), Counters(NotificationOutcome), deliver)
    sink.configure(_configuration(tmp_path, "hangs", "one"))
    sink.publish(report(1.0, plan=FINE))
    sink.publish(report(2.0, plan=failed("db")))
    title = "Roll failed: db (RollFailed) [vault-bridge default]"
    assert delivered.get(timeout=60) == ("one", title)
    sink.configure(_configuration(tmp_path, "two", "one"))
    sink.publish(report(3.0, plan=failed("db")))
    sink.publish(report(4.0, plan=FINE))
    recovered = "Recovered: db (RollFailed) [vault-bridge default]"
    # An entry that was changed is a new one, and may have an alert open.
    assert {delivered.get(timeout=60), delivered.get(timeout=60)} == {
        ("one", recovered),
        ("two", recovered),
    }
    hangs.set()
    assert delivered.get(timeout=60) == ("hangs", title)
    sink.close()
    assert delivered.empty()


def test_without_notify_there_is_no_thread(tmp_path: Path) -> None:
    before = threading.active_count()
    sink = NotificationSink(_Log(), Counters(NotificationOutcome))
    sink.configure(_configuration(tmp_path))
    sink.publish(CycleReport(at=1.0, took=0.1, world=NOWHERE, plan=FINE))
    assert threading.active_count() == before
    sink.close()


def test_message_queued_for_an_hour_is_tried_once() -> None:
    """After an outage of days, a receiver gets the new messages rather than the old ones."""
    now = [0.0]
    counts, service = Counters(NotificationOutcome), _Service()
    pauses = tenacity.wait_none()
    courier = DeliveryQueue(RECEIVER, counts, _Log(), service, pauses, clock=lambda: now[0])
    for title in ("first", "second"):
        courier.enqueue(Message(Topic.HELD, title, "body"))
    service.begun.get(timeout=60)
    now[0] = MAX_RETRY_SECONDS
    courier.enqueue(Message(Topic.HELD, "third", "body"))
    for outcome in (NotDelivered("no"), NotDelivered("no"), NotDelivered("no"), None):
        service.outcomes.put(outcome)
    courier.request_stop()
    courier.wait(60)
    assert service.tried == ["first", "second", "third", "third"]
    totals = counts.counts()
    assert (totals[NotificationOutcome.GIVEN_UP], totals[NotificationOutcome.DELIVERED]) == (2, 1)
