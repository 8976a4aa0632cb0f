"""Cancellation abandons reads at once and gives writes a grace period."""

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager

import pytest

from bridge.errors import Cancelled
from bridge.runtime import cancellation as module
from bridge.runtime.cancellation import GRACE, Cancellation


class _Clock:
    def __init__(self) -> None:
        self.now = 1000.0

    def __call__(self) -> float:
        return self.now


@pytest.fixture
def clock() -> _Clock:
    return _Clock()


@pytest.fixture
def cancellation(clock: _Clock, monkeypatch: pytest.MonkeyPatch) -> Cancellation:
    monkeypatch.setattr(module, "LEASE_CHECK_INTERVAL", 0.01)
    return Cancellation(clock=clock)


@contextmanager
def _hanging() -> Iterator[tuple[Callable[[], str], threading.Event]]:
    """Yield a call that hangs until the block exits, and an event that is set when it starts."""
    begun, released = threading.Event(), threading.Event()

    def call() -> str:
        begun.set()
        released.wait(60)
        return "answer"

    try:
        yield call, begun
    finally:
        released.set()


def _cancel_when(begun: threading.Event, cancellation: Cancellation) -> None:
    def cancel() -> None:
        begun.wait(60)
        cancellation.cancel()

    threading.Thread(target=cancel, daemon=True).start()


def test_run_returns_results_and_raises_errors(cancellation: Cancellation) -> None:
    assert cancellation.run(lambda: 7) == 7
    with pytest.raises(KeyError):
        cancellation.run(dict[str, str]().popitem)


def test_hung_read_is_abandoned(cancellation: Cancellation) -> None:
    with _hanging() as (call, begun):
        _cancel_when(begun, cancellation)
        with pytest.raises(Cancelled):
            cancellation.run(call)
    assert not cancellation.has_abandoned_write


def test_nothing_is_begun_after_a_stop(cancellation: Cancellation) -> None:
    cancellation.cancel()
    for write in (False, True):
        with pytest.raises(Cancelled):
            cancellation.run(lambda: pytest.fail("it was begun"), write=write)
    with pytest.raises(Cancelled):
        cancellation.sleep(60)
    assert not cancellation.has_abandoned_write


def test_stop_interrupts_sleep(cancellation: Cancellation) -> None:
    woken = threading.Event()
    _cancel_when(woken, cancellation)
    woken.set()
    with pytest.raises(Cancelled):
        cancellation.sleep(1e9)


def test_write_in_flight_is_awaited_after_a_stop(cancellation: Cancellation) -> None:
    """I13: a sent write has an unknown outcome until it is answered."""
    begun, released = threading.Event(), threading.Event()

    def write() -> str:
        begun.set()
        released.wait(60)
        return "answer"

    def stop() -> None:
        begun.wait(60)
        cancellation.cancel()
        released.set()

    threading.Thread(target=stop, daemon=True).start()
    assert cancellation.run(write, write=True) == "answer"
    assert not cancellation.has_abandoned_write


def test_unanswered_write_is_abandoned_after_the_grace_period(
    cancellation: Cancellation, clock: _Clock
) -> None:
    """The abandoned write is recorded, so that no other bridge takes over too early."""
    with _hanging() as (call, begun):

        def stop() -> None:
            begun.wait(60)
            cancellation.cancel()
            clock.now += GRACE

        threading.Thread(target=stop, daemon=True).start()
        with pytest.raises(Cancelled):
            cancellation.run(call, write=True)
    assert cancellation.has_abandoned_write


def test_block_with_a_grace_period_continues_after_a_stop(
    cancellation: Cancellation, clock: _Clock
) -> None:
    """An issued credential must still reach its Docker secret."""
    with cancellation.with_grace_period():
        cancellation.cancel()
        clock.now += 4
        assert cancellation.run(lambda: 1) == 1
        assert cancellation.run(lambda: 2, write=True) == 2
        clock.now += 1
        with pytest.raises(Cancelled):
            cancellation.run(lambda: 3)
    clock.now += 1000
    with pytest.raises(Cancelled), cancellation.with_grace_period():
        pytest.fail("it was begun")
    with cancellation.grace(2):  # the lease is released after everything else
        assert cancellation.run(lambda: 4) == 4
    with pytest.raises(Cancelled):
        cancellation.run(lambda: 5)


def test_lost_lease_cancels_only_the_work_that_depends_on_it(cancellation: Cancellation) -> None:
    lost = threading.Event()
    work = cancellation.with_condition(lost.is_set)
    with _hanging() as (call, begun):

        def lose() -> None:
            begun.wait(60)
            lost.set()

        threading.Thread(target=lose, daemon=True).start()
        with pytest.raises(Cancelled):
            work.run(call)
    assert cancellation.run(lambda: 1) == 1  # so the lease can be acquired again


def test_stop_reaches_derived_cancellations(cancellation: Cancellation) -> None:
    work = cancellation.with_condition(lambda: False)
    cancellation.cancel()
    with pytest.raises(Cancelled):
        work.run(lambda: 1)


def test_hasty_cancellation_does_not_wait_for_a_write(cancellation: Cancellation) -> None:
    """A heartbeat that takes effect late does no harm."""
    hasty = cancellation.with_condition(lambda: False, abandons_writes=True)
    with _hanging() as (call, begun):
        _cancel_when(begun, cancellation)
        with pytest.raises(Cancelled):
            hasty.run(call, write=True)
    assert not cancellation.has_abandoned_write


def test_calls_share_threads_but_none_waits_for_a_call_that_hangs(cancellation):
    release = threading.Event()
    hanging = module.start_in_thread(release.wait)
    threads = {cancellation.run(threading.current_thread) for _ in range(200)}
    assert not hanging.done()
    release.set()
    assert len(threads) < 100
