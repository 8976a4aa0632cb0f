"""Wakes a waiting thread on an event or a stop, safely even from a signal handler."""

from __future__ import annotations

import contextlib
import queue
from collections import deque
from contextlib import suppress
from queue import Empty
from threading import Lock
from time import monotonic
from typing import Generic, TypeVar

_T = TypeVar("_T")


class Mailbox(Generic[_T]):
    """A FIFO queue whose ``put`` is safe in a signal handler.

    ``put`` may interrupt any method, since each step is atomic. ``queue.SimpleQueue`` is reentrant
    too, but before Python 3.13 its ``get`` can block forever if the timeout expires before the wait
    starts, as on a busy machine.
    """

    def __init__(self) -> None:
        self._items: deque[_T] = deque()
        self._nothing_new = Lock()
        self._nothing_new.acquire()

    def put(self, item: _T) -> None:
        """Add an item, and wake the waiting thread."""
        self._items.append(item)
        with suppress(RuntimeError):  # already released by an earlier item
            self._nothing_new.release()

    def get(self, seconds: float) -> _T:
        """Return the next item, waiting up to ``seconds`` for one. Raises ``queue.Empty``."""
        deadline = monotonic() + seconds
        while not self._items:
            if not self._nothing_new.acquire(timeout=max(deadline - monotonic(), 0.0)):
                raise Empty
        return self._items.popleft()


class Wakeup:
    """Wakes a sleeping thread from another thread or from a signal handler.

    ``threading.Event`` is not safe here: its lock is not reentrant, and a signal handler may have
    interrupted one of its methods.
    """

    def __init__(self) -> None:
        self._wakeups: Mailbox[None] = Mailbox()

    def wake(self) -> None:
        """Wake the sleeping thread. If none is sleeping, the next ``wait`` returns at once."""
        self._wakeups.put(None)

    def wait(self, seconds: float) -> bool:
        """Sleep for up to ``seconds``; return whether a wakeup arrived."""
        try:
            self._wakeups.get(seconds)
        except queue.Empty:
            return False
        return True

    def clear(self) -> None:
        """Discard pending wakeups."""
        with contextlib.suppress(queue.Empty):
            while True:
                self._wakeups.get(0.0)
