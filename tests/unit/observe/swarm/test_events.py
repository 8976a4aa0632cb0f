"""Events wake the loop, whatever errors the listener's thread meets."""

import io
from collections.abc import Callable, Iterator
from typing import Any, cast

import pytest

from bridge.errors import SwarmUnreachable
from bridge.observe.swarm import events as listen
from bridge.observe.swarm.cache import SwarmCache
from bridge.observe.swarm.events import Event, EventListener
from bridge.runtime import logs
from bridge.runtime.wakeup import Wakeup
from bridge.servers.swarm import Swarm

Stream = Callable[[], Iterator[Any]]


class _Events:
    """A connection that opens the given streams in turn."""

    def __init__(self, *streams: Stream) -> None:
        self._streams = iter(streams)
        self.opened = 0

    def events(self) -> Iterator[Any]:
        self.opened += 1
        return next(self._streams, _stream())()

    def close(self) -> None:
        pass


def _stream(*events: Any) -> Stream:
    return lambda: iter(events)


def _fails(error: Exception) -> Stream:
    def stream() -> Iterator[Any]:
        raise error
        yield

    return stream


def _wakes(events: _Events, is_relevant: Callable[[Event], bool] = lambda _: True) -> bool:
    """Listen until the wakeup is signalled; return whether it was."""
    wakeup = Wakeup()
    cache = SwarmCache("default")
    with EventListener(lambda: cast("Swarm", events), wakeup, is_relevant, cache).listening():
        return wakeup.wait(30)


@pytest.fixture(autouse=True)
def said(monkeypatch: pytest.MonkeyPatch) -> io.StringIO:
    monkeypatch.setattr(listen, "SHORTEST_PAUSE", 0.0)
    stream = io.StringIO()
    logs.configure(stream)
    return stream


def test_an_unexpected_error_is_reported_and_listening_goes_on(said: io.StringIO) -> None:
    events = _Events(_fails(RuntimeError("canary")), _fails(RuntimeError("canary")), _stream({}))
    assert _wakes(events)
    assert said.getvalue().count("events_failed") == 1
    assert "canary" not in said.getvalue()


def test_an_event_that_is_not_understood_is_reported_and_listening_goes_on(
    said: io.StringIO,
) -> None:
    events = _Events(_stream(["no event"]), _stream({"Type": "secret"}))
    assert _wakes(events, lambda event: event.get("Type") == "secret")
    assert "AttributeError" in said.getvalue()


def test_unreachable_engine_is_not_logged_by_the_listener(said: io.StringIO) -> None:
    assert _wakes(_Events(_fails(SwarmUnreachable("away")), _stream({})))
    assert said.getvalue() == ""


class _Follower:
    """Records the calls that it receives."""

    def __init__(self) -> None:
        self.calls: list[Any] = []

    def opened(self) -> None:
        self.calls.append("opened")

    def closed(self) -> None:
        self.calls.append("closed")

    def on_event(self, event: Event) -> None:
        self.calls.append(event)


def test_follower_is_notified_before_the_wakeup() -> None:
    """The follower also gets irrelevant events, and the opening and closing of each stream."""
    first, second = {"Type": "config"}, {"Type": "secret"}
    events = _Events(_stream({}, first), _fails(SwarmUnreachable("away")), _stream({}, second))
    follower, wakeup = _Follower(), Wakeup()
    is_relevant: Callable[[Event], bool] = lambda event: event.get("Type") == "secret"  # noqa: E731
    with EventListener(lambda: cast("Swarm", events), wakeup, is_relevant, follower).listening():
        assert wakeup.wait(30)
        calls = list(follower.calls)
    expected = ["opened", first, "closed", "closed", "opened", second]
    assert calls[: len(expected)] == expected
