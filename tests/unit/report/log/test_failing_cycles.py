"""A failing cycle is logged once while the error lasts, and so is the recovery."""

from typing import Any

from bridge.errors import SwarmRefused, SwarmUnreachable
from bridge.report.log.changes import LifecycleLog


class _Log:
    def __init__(self) -> None:
        self.lines: list[tuple[str, dict[str, Any]]] = []

    def info(self, event: str, **fields: Any) -> None:
        self.lines.append((event, fields))

    warning = error = info

    def take_events(self) -> list[str]:
        """Return the events since the last time."""
        events = [event for event, _ in self.lines]
        self.lines.clear()
        return events


def test_errors_of_one_type_are_logged_once() -> None:
    log = _Log()
    lifecycle = LifecycleLog(log)
    lifecycle.log_cycle_error(SwarmUnreachable("no answer"))
    lifecycle.log_cycle_error(SwarmRefused("not a manager"))
    assert log.take_events() == ["swarm_unreachable"]
    lifecycle.log_cycle_error(KeyError("x"))
    lifecycle.log_cycle_error(KeyError("y"))
    assert log.take_events() == ["cycle_failed"]
    lifecycle.record_successful_cycle()
    lifecycle.record_successful_cycle()
    assert log.take_events() == ["cycles_resumed"]
    lifecycle.log_cycle_error(KeyError("x"))
    assert log.take_events() == ["cycle_failed"]


def test_the_message_of_an_unexpected_error_is_not_logged() -> None:
    """I6: a library may quote a value in it."""
    log = _Log()
    LifecycleLog(log).log_cycle_error(ValueError("canary"))
    assert "canary" not in repr(log.lines)


def test_leadership_is_logged_if_the_leader_is_known() -> None:
    log = _Log()
    lifecycle = LifecycleLog(log)
    lifecycle.log_leadership("", leads=True)
    lifecycle.log_leadership("host", leads=False)
    lifecycle.log_leadership("", leads=False)  # no leader is known
    assert log.lines == [
        ("leads", {}),
        ("stands_by", {"leader": "host"}),
    ]
