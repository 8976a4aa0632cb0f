"""Listens to the swarm's events. They only wake the loop, which then reads the swarm itself."""

import contextlib
import threading
from collections.abc import Callable, Generator

from bridge.errors import NotGranted, SwarmUnreachable
from bridge.model.backoff import backoff_delay
from bridge.model.reporting.events import Event
from bridge.observe.swarm.cache import Json, SwarmCache
from bridge.runtime.logs import describe_traceback, logger
from bridge.runtime.wakeup import Wakeup
from bridge.servers.swarm import Swarm

SHORTEST_PAUSE = 1.0
LONGEST_PAUSE = 60.0
"""Longest pause in seconds before the stream is opened again."""


class EventListener:
    """Listens to the swarm's events in a background thread, which survives every error.

    Args:
        connect: Opens a connection to listen on; called again after each error.
        wakeup: Signalled for each relevant event.
        is_relevant: Returns whether an event should wake the loop.
        cache: Gets each event before the wakeup, and learns when a stream opens and closes.
    """

    def __init__(
        self,
        connect: Callable[[], Swarm],
        wakeup: Wakeup,
        is_relevant: Callable[[Json], bool],
        cache: SwarmCache,
    ) -> None:
        self._connect = connect
        self._wakeup = wakeup
        self._is_relevant = is_relevant
        self._cache = cache
        self._finished = threading.Event()
        self._logged_error_type: type[Exception] | None = None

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
                if self._logged_error_type is not type(error):
                    logger().error(Event.EVENTS_FAILED, error=describe_traceback(error))
                self._logged_error_type = type(error)
                opened = False
            tries = 1 if opened else tries + 1
            self._finished.wait(backoff_delay(tries, SHORTEST_PAUSE, LONGEST_PAUSE))

    def _consume_stream(self) -> bool:
        """Wake the loop for the events of one stream; return whether the stream ever opened."""
        opened = False
        connection = self._connect()
        try:
            for event in connection.events():
                if not opened:
                    self._cache.opened()
                if event:  # the first event is empty
                    self._cache.on_event(event)
                opened, self._logged_error_type = True, None
                if self._finished.is_set():
                    break
                if self._is_relevant(event):
                    self._wakeup.wake()
        except SwarmUnreachable:
            pass  # the next read of the swarm reports it
        except NotGranted as error:
            # No read of the swarm would reveal this, so it is logged here, once.
            if self._logged_error_type is not NotGranted:
                message = f"{error}; what others do is seen with the next look only"
                logger().warning(Event.EVENTS_NOT_GRANTED, message=message)
            self._logged_error_type = NotGranted
        finally:
            self._cache.closed()
            connection.close()
        return opened
