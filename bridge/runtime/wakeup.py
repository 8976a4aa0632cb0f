"""Wakes a waiting thread on an event or a stop, safely even from a signal handler."""

from contextlib import suppress
from threading import Lock


class Wakeup:
    """Wakes a sleeping thread from another thread or from a signal handler.

    It is a lock that ``wake`` releases. ``threading.Event`` is not safe here: a signal handler may
    have interrupted one of its methods, and its inner lock is not reentrant.
    """

    def __init__(self) -> None:
        self._nothing_new = Lock()
        self._nothing_new.acquire()

    def wake(self) -> None:
        """Wake the sleeping thread. If none is sleeping, the next ``wait`` returns at once."""
        with suppress(RuntimeError):  # already released by an earlier wakeup
            self._nothing_new.release()

    def wait(self, seconds: float) -> bool:
        """Sleep for up to ``seconds``; return whether a wakeup arrived."""
        return self._nothing_new.acquire(timeout=max(seconds, 0.0))

    def clear(self) -> None:
        """Discard a pending wakeup."""
        self._nothing_new.acquire(blocking=False)
