"""Makes the tries of prechecks and probes in threads, so that no cycle waits for a server (I8)."""

from collections import defaultdict
from collections.abc import Callable, Hashable
from concurrent.futures import Future
from dataclasses import dataclass
from typing import Any

from bridge.runtime.cancellation import start_in_thread


@dataclass(frozen=True, kw_only=True, slots=True)
class Try[T]:
    """One call that has begun.

    Attributes:
        deadline: When it counts as failed, even if it still runs.
        failed: Returns its result from the cause, if it has none of its own.
    """

    future: Future[T]
    began: float
    deadline: float
    failed: Callable[[str], T]
    clock: Callable[[], float]

    @property
    def is_running(self) -> bool:
        """Whether it has no result yet."""
        return not self.future.done() and self.clock() < self.deadline

    def result(self) -> T:
        """Return the result of a try that is not running."""
        if not self.future.done():
            return self.failed("it timed out")
        if error := self.future.exception():
            return self.failed(f"the try failed ({type(error).__name__})")  # its text may be secret
        return self.future.result()


class Runner:
    """Starts tries, and counts those that are running at each server.

    Args:
        clock: Monotonic seconds.

    Attributes:
        wake: Called in any thread when a try has ended.
    """

    def __init__(self, clock: Callable[[], float]) -> None:
        self.clock = clock
        self.wake: Callable[[], object] = lambda: None
        self._tries: dict[Hashable, list[Try[Any]]] = defaultdict(list)

    def running_at(self, server: Hashable) -> int:
        """Return the number of tries that are running at a server."""
        self._tries[server] = [each for each in self._tries[server] if each.is_running]
        return len(self._tries[server])

    def start[T](
        self, server: Hashable, call: Callable[[], T], seconds: float, failed: Callable[[str], T]
    ) -> Try[T]:
        """Begin a call, which has ``seconds`` for its result."""
        now, future = self.clock(), start_in_thread(call)
        future.add_done_callback(lambda _: self.wake())
        started = Try(
            future=future, began=now, deadline=now + seconds, failed=failed, clock=self.clock
        )
        self._tries[server].append(started)
        return started
