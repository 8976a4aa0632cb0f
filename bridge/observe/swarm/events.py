"""Listens to the swarm's events. They only wake the loop, which then reads the swarm itself."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable, Generator, Mapping
from typing import Any, Protocol

from bridge.errors import NotGranted, SwarmUnreachable
from bridge.model.backoff import backoff_delay
from bridge.model.cycle.leadership import leader_lease_config_name
from bridge.model.reporting.events import Event as Told
from bridge.runtime.logs import describe_traceback, logger
from bridge.runtime.wakeup import Wakeup
from bridge.servers.swarm import Swarm

SHORTEST_PAUSE = 1.0
LONGEST_PAUSE = 60.0
"""Longest pause in seconds before the stream is opened again."""

Event = Mapping[str, Any]


def is_leader_lease_event(event: Event, instance: str) -> bool:
    """Return whether an event is a write of the leader's lease."""
    attributes = (event.get("Actor") or {}).get("Attributes") or {}
    name = leader_lease_config_name(instance)
    return event.get("Type") == "config" and attributes.get("name") == name


class EventHandler(Protocol):
    """Receives the events of the stream."""

    def opened(self) -> None:
        """Handle the opening of a stream, which does not contain earlier events."""

    def closed(self) -> None:
        """Handle the closing of the stream."""

    def heard(self, event: Event) -> None:
        """Handle one event."""


class EventListener:
    """Listens to the swarm's events in a background thread, which survives every error.

    Args:
        connect: Opens a connection to listen on; called again after each error.
        wakeup: Signalled for each relevant event.
        is_relevant: Returns whether an event should wake the loop.
        follower: Gets each event before the wakeup, and learns when a stream opens and closes.
    """

    def __init__(
        self,
        connect: Callable[[], Swarm],
        wakeup: Wakeup,
        is_relevant: Callable[[Event], bool],
        follower: EventHandler | None = None,
    ) -> None:
        self._connect = connect
        self._wakeup = wakeup
        self._is_relevant = is_relevant
        self._handler = follower
        self._finished = threading.Event()
        self._reported: type[Exception] | None = None
        self._log = logger()

    @contextlib.contextmanager
    def listening(self) -> Generator[None]:
        """Listen until the block exits."""
        threading.Thread(target=self._listen, daemon=True).start()
        try:
            yield
        finally:
            self._finished.set()

    def _listen(self) -> None:
        tries = 1
        while not self._finished.is_set():
            try:
                opened = self._consume_stream()
            except Exception as error:  # noqa: BLE001 - without events, changes are seen late
                self._log_error(error)
                opened = False
            tries = 1 if opened else tries + 1
            self._finished.wait(backoff_delay(tries, SHORTEST_PAUSE, LONGEST_PAUSE))

    def _consume_stream(self) -> bool:
        """Wake the loop for the events of one stream; return whether the stream ever opened."""
        opened = False
        connection = self._connect()
        try:
            for event in connection.events():
                self._notify_handler(event, first=not opened)
                opened, self._reported = True, None
                if self._finished.is_set():
                    break
                if self._is_relevant(event):
                    self._wakeup.wake()
        except SwarmUnreachable:
            pass  # the next read of the swarm reports it
        except NotGranted as error:
            self._log_events_forbidden_once(error)
        finally:
            if self._handler:
                self._handler.closed()
            connection.close()
        return opened

    def _notify_handler(self, event: Event, *, first: bool) -> None:
        """Notify the follower; the first event signals an open stream, and may be empty."""
        if self._handler is None:
            return
        if first:
            self._handler.opened()
        if event:
            self._handler.heard(event)

    def _log_events_forbidden_once(self, error: NotGranted) -> None:
        """Log once that the bridge may not listen, which no read of the swarm would reveal."""
        if self._reported is not NotGranted:
            self._log.warning(
                Told.EVENTS_NOT_GRANTED,
                message=f"{error}; what others do is seen with the next look only",
            )
        self._reported = NotGranted

    def _log_error(self, error: Exception) -> None:
        """Log an unexpected error, unless its type equals that of the previous one."""
        if self._reported is not type(error):
            self._log.error(
                Told.EVENTS_FAILED,
                error=describe_traceback(error),
            )
        self._reported = type(error)
