"""Notifies people of changes by mail, chat, pager or webhook.

``report/notifications`` decides what to send. Each receiver has its own thread with a bounded
queue and retries, so a hanging receiver delays neither other receivers nor a cycle.

These are daemon threads, because Apprise's own thread pools block the exit. Apprise's log
is discarded, because it quotes URLs.
"""

import queue
import threading
import time
from collections.abc import Callable
from contextlib import suppress

import tenacity

from bridge.config import Configuration
from bridge.errors import MessageRefused, NotDelivered
from bridge.model.configuration.notification import Message, Receiver
from bridge.model.cycle.plan import CycleReport
from bridge.model.reporting.events import Event
from bridge.report.notifications.problems import cycle_facts
from bridge.report.notifications.routing import INITIAL_RECEIVER_STATE, ReceiverState, messages_of
from bridge.runtime.counters import NOTIFICATIONS, Counters, NotificationOutcome
from bridge.runtime.logs import Log, describe_traceback
from bridge.servers.receiver import send

MAX_QUEUED_MESSAGES = 100
"""Maximum number of queued messages for one receiver; further messages are dropped."""

MAX_RETRY_SECONDS = 3600.0
"""Seconds for which a message is retried. After that, `status` is more useful.

Each message is tried at least once. The time counts from when it was queued, so after an outage of
days each old message does not block the queue for another hour, and only old messages are given up.
"""

RETRY_PAUSES = tenacity.wait_exponential_jitter(initial=1, max=300)
"""Backoff between two delivery attempts."""

SHUTDOWN_SEND_SECONDS = 1.0
"""Seconds allowed for sending the queued messages at shutdown."""

Deliver = Callable[[Receiver, Message], object]
"""Sends one message, or raises ``NotDelivered``."""


class DeliveryQueue:
    """Delivers one receiver's messages in order, in a thread of its own.

    Args:
        log: A structlog logger.
        clock: Monotonic seconds.
    """

    def __init__(
        self,
        receiver: Receiver,
        counts: Counters[NotificationOutcome],
        log: Log,
        deliver: Deliver = send,
        pauses: tenacity.wait.wait_base = RETRY_PAUSES,
        *,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._receiver = receiver
        self._counts = counts
        self._log = log
        self._deliver = deliver
        self._clock = clock
        self._retry_until = 0.0
        self._queue: queue.Queue[tuple[Message, float]] = queue.Queue(MAX_QUEUED_MESSAGES)
        self._given_up = threading.Event()
        self._dropping = False
        self._failing = False
        self._retrying = tenacity.Retrying(
            retry=tenacity.retry_if_exception_type(NotDelivered)
            & tenacity.retry_if_not_exception_type(MessageRefused),
            stop=lambda _: self._given_up.is_set() or self._clock() >= self._retry_until,
            wait=pauses,
            sleep=tenacity.sleep_using_event(self._given_up),
            reraise=True,
        )
        name = f"notify {receiver.url_file}"
        self._thread = threading.Thread(target=self._run, name=name, daemon=True)
        self._thread.start()

    def enqueue(self, message: Message) -> None:
        """Queue a message without blocking; drop it if the queue is full."""
        try:
            self._queue.put_nowait((message, self._clock()))
        except queue.Full:
            self._counts.add(NotificationOutcome.DROPPED)
            if not self._dropping:
                self._log.warning(
                    Event.NOTIFICATIONS_DROPPED,
                    receiver=self._receiver.url_file,
                    message=f"{MAX_QUEUED_MESSAGES} wait already",
                )
            self._dropping = True
        else:
            self._dropping = False

    def request_stop(self) -> None:
        """Tell the thread to exit once the queue is empty."""
        self._queue.shutdown()

    def wait(self, seconds: float) -> None:
        """Wait for the thread to exit, then stop its retries; a request in flight is left alone."""
        self._thread.join(seconds)
        self._given_up.set()

    def _run(self) -> None:
        with suppress(queue.ShutDown):
            while not self._given_up.is_set():
                self._deliver_or_give_up(*self._queue.get())

    def _deliver_or_give_up(self, message: Message, queued_at: float) -> None:
        self._retry_until = queued_at + MAX_RETRY_SECONDS
        try:
            self._retrying(self._attempt_delivery, message)
            self._counts.add(NotificationOutcome.DELIVERED)
        except Exception as error:  # noqa: BLE001 - the next message may still be delivered
            self._counts.add(NotificationOutcome.GIVEN_UP)
            # A failed attempt has logged its ``NotDelivered``, so only other errors are logged.
            self._log_failure(f"unexpected error: {describe_traceback(error)}")

    def _attempt_delivery(self, message: Message) -> None:
        try:
            self._deliver(self._receiver, message)
        except NotDelivered as error:
            self._counts.add(NotificationOutcome.FAILED)
            self._log_failure(str(error))
            raise
        if self._failing:
            self._failing = False
            self._log.info(Event.NOTIFICATIONS_RESUMED, receiver=self._receiver.url_file)

    def _log_failure(self, error_message: str) -> None:
        """Log a failed delivery once, until a delivery succeeds."""
        if not self._failing:
            self._failing = True
            self._log.warning(
                Event.NOTIFICATION_FAILED, receiver=self._receiver.url_file, message=error_message
            )


class NotificationSink:
    """The sink that notifies people of changes. Only the leader sends messages.

    Args:
        log: A structlog logger.
        counts: Counts the deliveries.
        deliver: Sends one message, or raises ``NotDelivered``.
    """

    name = "notifications"

    def __init__(
        self,
        log: Log,
        counts: Counters[NotificationOutcome] = NOTIFICATIONS,
        deliver: Deliver = send,
    ) -> None:
        self._log = log
        self._counts = counts
        self._deliver = deliver
        self._instance = ""
        self._delivery_queues: dict[Receiver, DeliveryQueue] = {}
        self._states: dict[Receiver, ReceiverState] = {}

    def configure(self, configuration: Configuration) -> None:
        """Apply a configuration; an unchanged receiver keeps its state."""
        self._instance = configuration.desired.instance
        receivers = configuration.settings.notify
        for removed in self._delivery_queues.keys() - set(receivers):
            self._delivery_queues.pop(removed).request_stop()
            del self._states[removed]
        for receiver in receivers:
            if receiver not in self._delivery_queues:
                delivery_queue = DeliveryQueue(receiver, self._counts, self._log, self._deliver)
                self._delivery_queues[receiver] = delivery_queue
                self._states[receiver] = INITIAL_RECEIVER_STATE

    def publish(self, report: CycleReport) -> None:
        """Queue the messages that a cycle causes for each receiver."""
        if not self._delivery_queues:
            return
        facts = cycle_facts(report, self._instance)
        for receiver, delivery_queue in self._delivery_queues.items():
            messages, self._states[receiver] = messages_of(receiver, self._states[receiver], facts)
            for message in messages:
                delivery_queue.enqueue(message)

    def close(self) -> None:
        """Send the queued messages, waiting at most ``SHUTDOWN_SEND_SECONDS`` seconds."""
        for delivery_queue in self._delivery_queues.values():
            delivery_queue.request_stop()
        deadline = time.monotonic() + SHUTDOWN_SEND_SECONDS
        for delivery_queue in self._delivery_queues.values():
            delivery_queue.wait(max(0.0, deadline - time.monotonic()))
