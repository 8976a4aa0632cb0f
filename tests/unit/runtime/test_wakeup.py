"""A wakeup that a signal handler may send."""

import signal
import threading
import time

from bridge.runtime.wakeup import Wakeup


def test_a_wait_with_an_expired_timeout_does_not_block() -> None:
    """``queue.SimpleQueue`` blocks forever here within a few thousand tries."""
    deadline = time.monotonic() + 0.3
    while time.monotonic() < deadline:
        for seconds in (1e-6, 0.0, -1.0):
            assert not Wakeup().wait(seconds)


def test_a_wakeup_ends_one_wait_whether_it_comes_before_or_during_it() -> None:
    wakeup = Wakeup()
    wakeup.wake()
    wakeup.wake()
    assert wakeup.wait(0.0)
    threading.Timer(0.05, wakeup.wake).start()
    assert wakeup.wait(60.0)
    assert not wakeup.wait(0.01)
    wakeup.wake()
    wakeup.clear()
    assert not wakeup.wait(0.0)


def test_a_signal_handler_may_wake_at_any_moment() -> None:
    wakeup = Wakeup()
    before = signal.signal(signal.SIGALRM, lambda *_: wakeup.wake())
    signal.setitimer(signal.ITIMER_REAL, 0.0005, 0.0005)
    try:
        assert all(wakeup.wait(60.0) for _ in range(300))
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0.0)
        signal.signal(signal.SIGALRM, before)
