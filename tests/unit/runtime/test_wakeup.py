"""A queue that a signal handler may write to."""

from __future__ import annotations

import signal
import threading
import time
from queue import Empty

import pytest

from bridge.runtime.wakeup import Mailbox


def test_get_with_an_expired_timeout_does_not_block() -> None:
    """``queue.SimpleQueue`` blocks forever here within a few thousand tries."""
    deadline = time.monotonic() + 0.3
    while time.monotonic() < deadline:
        for seconds in (1e-6, 0.0, -1.0):
            with pytest.raises(Empty):
                Mailbox[int]().get(seconds)


def test_items_arrive_in_order_and_wake_the_reader() -> None:
    box = Mailbox[int]()
    box.put(1)
    box.put(2)
    assert [box.get(0.0), box.get(60.0)] == [1, 2]
    threading.Timer(0.05, box.put, (3,)).start()
    assert box.get(60.0) == 3
    with pytest.raises(Empty):
        box.get(0.01)


def test_a_signal_handler_may_put_something_at_any_moment() -> None:
    box, count = Mailbox[int](), 300
    before = signal.signal(signal.SIGALRM, lambda *_: box.put(1))
    signal.setitimer(signal.ITIMER_REAL, 0.0005, 0.0005)
    try:
        assert sum(box.get(60.0) for _ in range(count)) == count
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0.0)
        signal.signal(signal.SIGALRM, before)
