"""Wakes the loop early: on events of the swarm, and when it has to stop."""

from __future__ import annotations

import contextlib
import queue

from bridge.runtime.mailbox import Mailbox


class Wakeup:
    """Wakes a sleeping thread from another thread or from a signal handler.

    ``threading.Event`` is not safe here: its lock is not reentrant, and a signal handler may have
    interrupted one of its methods.
    """

    def __init__(self) -> None:
        self._rung: Mailbox[None] = Mailbox()

    def ring(self) -> None:
        """Wake the sleeper; if nobody sleeps, the next ``wait`` returns at once."""
        self._rung.put(None)

    def wait(self, seconds: float) -> bool:
        """Sleep; returns whether the bell rang."""
        try:
            self._rung.get(seconds)
        except queue.Empty:
            return False
        return True

    def silence(self) -> None:
        """Forget earlier rings."""
        with contextlib.suppress(queue.Empty):
            while True:
                self._rung.get(0.0)
