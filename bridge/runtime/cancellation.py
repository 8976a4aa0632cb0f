"""Cancels waits and requests after a stop, or when the leader lease is lost.

A request may hang until its timeout while it resolves a name, connects or awaits the response, and
a signal does not interrupt it there. So each request runs in its own thread, and the caller can
stop waiting for it. The effect depends on the request:

- A *read* or a *wait* is abandoned at once. Its thread may still get a response, which is ignored,
  and exits with the process.
- A *write* that was not sent yet is not sent.
- A *write in flight* has an unknown outcome until it is answered (I13), and some writes cannot be
  undone. So it gets ``GRACE`` seconds after the stop. So does a block that must not be split, such
  as creating a credential and its Docker secret.
- If a write is still unanswered then, the process exits *without* releasing the leader lease, as
  after ``kill -9``. No other bridge can thus take over while that write may still take effect.
"""

import contextlib
import threading
from collections.abc import Callable, Generator
from concurrent.futures import Future
from dataclasses import dataclass, field
from math import inf
from queue import SimpleQueue

from bridge.errors import Cancelled
from bridge.runtime.clock import boot_clock
from bridge.runtime.wakeup import Wakeup

GRACE = 5.0
"""Seconds that a write in flight gets after a stop.

Docker kills a process 10 s after SIGTERM, and the lease must be released before that.
"""

LEASE_CHECK_INTERVAL = 1.0
"""Seconds between two checks of the lease during a wait."""


@dataclass(slots=True)
class _SharedCancellationState:
    """The state that all cancellations of one loop share.

    Attributes:
        at: When the stop was requested.
        waiting: The wakeups of the waiting threads.
        graces: The start time and length in seconds of each active grace period.
    """

    at: float | None = None
    unfinished: bool = False
    waiting: list[Wakeup] = field(default_factory=list)
    graces: list[tuple[float, float]] = field(default_factory=list)  # the outermost first


class Cancellation:
    """Interrupts callers that wait for a server, once a stop is requested or the lease is lost.

    Args:
        lost: Polled during a wait; returns whether to cancel although no stop was requested. Not
            called for a write in flight.
        abandons_writes: Whether a write in flight is abandoned like a read.

    Attributes:
        progress: When the latest request returned, on this cancellation's clock.
    """

    def __init__(
        self,
        lost: Callable[[], bool] = lambda: False,
        clock: Callable[[], float] = boot_clock,
        *,
        abandons_writes: bool = False,
    ) -> None:
        self._lost = lost
        self._clock = clock
        self._abandons_writes = abandons_writes
        self._in_place = False
        self._state = _SharedCancellationState()
        self.progress = clock()

    def with_condition(
        self, lost: Callable[[], bool], *, abandons_writes: bool = False
    ) -> Cancellation:
        """Return a cancellation that fires with this one, and also when ``lost`` is true."""
        other = Cancellation(lost, self._clock, abandons_writes=abandons_writes)
        other._state = self._state
        return other

    def for_background_thread(self, lost: Callable[[], bool] = lambda: False) -> Cancellation:
        """Return a cancellation that fires with this one, for a thread that nobody waits for.

        It runs calls directly in that thread and never abandons them: the thread may hang, and
        exits with the process. It starts no call while ``lost``, evaluated in that thread, is true.
        """
        other = Cancellation(lost, self._clock)
        other._state, other._in_place = self._state, True
        return other

    def cancel(self) -> None:
        """Request a stop; safe in a signal handler, and from any thread."""
        if self._state.at is None:
            self._state.at = self._clock()
        for wakeup in tuple(self._state.waiting):
            wakeup.wake()

    @property
    def is_stop_requested(self) -> bool:
        """Whether a stop was requested."""
        return self._state.at is not None

    @property
    def has_abandoned_write(self) -> bool:
        """Whether a write was abandoned before it was answered."""
        return self._state.unfinished

    def record_abandoned_write(self) -> None:
        """Record that a write was abandoned, and may still take effect."""
        self._state.unfinished = True

    @contextlib.contextmanager
    def grace(self, seconds: float = GRACE) -> Generator[None]:
        """Let a block run for ``seconds`` after a stop, or after its own start if that is later."""
        grace = self._clock(), seconds
        self._state.graces.append(grace)
        try:
            yield
        finally:
            self._state.graces.remove(grace)

    @contextlib.contextmanager
    def with_grace_period(self) -> Generator[None]:
        """Give a block that must not be split a grace period in which to finish.

        Raises:
            Cancelled: The operation was cancelled before the block started.
        """
        self.raise_if_cancelled()
        with self.grace():
            yield

    def raise_if_cancelled(self) -> None:
        """Raise if the caller must stop.

        Raises:
            Cancelled: A stop was requested and any grace period has passed, or the lease is lost
                outside a grace period.
        """
        if self._seconds_until_cancellation() <= 0:
            raise Cancelled("it was asked to stop")
        if not self._state.graces and self._lost():
            raise Cancelled("the leader's lease is lost")

    def sleep(self, seconds: float) -> None:
        """Sleep. Raises ``Cancelled``."""
        self.raise_if_cancelled()
        deadline = self._clock() + seconds
        with self._woken_by_cancel() as wakeup:
            while (left := deadline - self._clock()) > 0:
                self._wait_until_next_check(wakeup, left)
                self.raise_if_cancelled()

    def run[T](self, call: Callable[[], T], *, write: bool = False) -> T:
        """Call a function that may hang, and return its result.

        Args:
            write: Whether the call may change something, so that it gets a grace period after a
                stop.

        Raises:
            Cancelled: The call was not started, or was abandoned.
        """
        self.raise_if_cancelled()
        if self._in_place:
            return call()
        write = write and not self._abandons_writes
        with self._woken_by_cancel() as wakeup, self.grace() if write else contextlib.nullcontext():
            result = start_in_thread(call)
            result.add_done_callback(lambda _: wakeup.wake())
            self._wait_until_next_check(wakeup)
            while not result.done():
                try:
                    self.raise_if_cancelled()
                except Cancelled:
                    self._state.unfinished |= write
                    raise
                self._wait_until_next_check(wakeup)
            self.progress = self._clock()
            return result.result()

    def _seconds_until_cancellation(self) -> float:
        """Return the seconds until cancellation; infinity if no stop was requested."""
        at = self._state.at
        if at is None:
            return inf
        # The outermost grace period limits all nested ones.
        entered, seconds = self._state.graces[0] if self._state.graces else (at, 0.0)
        return max(at, entered) + seconds - self._clock()

    @contextlib.contextmanager
    def _woken_by_cancel(self) -> Generator[Wakeup]:
        wakeup = Wakeup()
        self._state.waiting.append(wakeup)
        try:
            yield wakeup
        finally:
            self._state.waiting.remove(wakeup)

    def _wait_until_next_check(self, wakeup: Wakeup, seconds: float = inf) -> None:
        """Wait up to ``seconds``, until woken, or until it is time to check for cancellation."""
        wakeup.wait(min(seconds, LEASE_CHECK_INTERVAL, self._seconds_until_cancellation()))


_idle_threads: list[SimpleQueue[Callable[[], None]]] = []
"""The inboxes of threads whose call has returned. A new thread costs as much CPU as a request."""


def start_in_thread[T](call: Callable[[], T]) -> Future[T]:
    """Start a call in a thread that, unlike those of an executor, does not delay the exit."""
    result: Future[T] = Future()

    def work() -> None:
        try:
            result.set_result(call())
        except BaseException as error:  # noqa: BLE001 - raised where the result is taken
            result.set_exception(error)

    try:
        inbox = _idle_threads.pop()
    except IndexError:
        inbox = SimpleQueue()
        threading.Thread(target=_work_through, args=(inbox,), daemon=True).start()
    inbox.put(work)
    return result


def _work_through(inbox: SimpleQueue[Callable[[], None]]) -> None:
    while True:
        inbox.get()()  # no variable keeps the call, which may hold a secret value
        _idle_threads.append(inbox)
