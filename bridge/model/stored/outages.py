"""The labels that remember what Swarm soon forgets about a service's tasks.

Swarm lists only the last few tasks of each replica. To tell whether its own update has taken a
service down, the bridge needs more, even after a restart. So a version's Docker secret records
since when a service has no task, whether it was up before the update, and when its tasks were
restarted.
"""

import json
from collections.abc import Mapping
from dataclasses import dataclass

from bridge.errors import PARSE_ERRORS
from bridge.model.text.times import parse_seconds, parse_seconds_or_none, timestamp


@dataclass(frozen=True, slots=True)
class PeriodWithoutTask:
    """A period in which a service has no running task, because it is starting or is down."""

    since: float
    is_down: bool

    def write(self) -> str:
        """Serialise the period without a task for the label ``no_task.<service id>``."""
        return f"{timestamp(self.since)} {'down' if self.is_down else 'starting'}"

    @classmethod
    def read(cls, text: str) -> PeriodWithoutTask | None:
        """Parse the label ``no_task.<service id>``; return None if its time is damaged."""
        time, _, state = text.partition(" ")
        since = parse_seconds_or_none(time)
        return None if since is None else cls(since, is_down=state != "starting")


@dataclass(frozen=True, slots=True)
class ServiceUpBeforeUpdate:
    """The record that a service had all its tasks when the bridge updated it.

    Attributes:
        start: The seconds that the slowest of those tasks had needed to start.
        due: The time by which a new task should be running. Release 0.7.0 stores this instead of
            ``start``, until a new task runs.
    """

    at: float
    start: float | None = None
    due: float | None = None

    def write(self) -> str:
        """Serialise this record for the label ``was_up.<service id>``."""
        at = timestamp(self.at)
        return at if self.start is None else f"{at} {self.start:.0f}"

    @classmethod
    def read(cls, text: str) -> ServiceUpBeforeUpdate:
        """Parse the label ``was_up.<service id>``.

        A damaged time is read as 0, so that the update counts as older than any outage of the
        service.
        """
        at, _, second = text.partition(" ")
        if second.isdecimal():
            return cls(parse_seconds(at), start=float(second))
        return cls(parse_seconds(at), due=parse_seconds_or_none(second))


Restarts = Mapping[str, tuple[float, ...]]
"""By slot or node: when the latest two tasks were created whose predecessors Swarm has dropped."""


def write_restarts(restarts: Restarts) -> str:
    """Serialise the times of a service's restarts for the label ``restarts.<service id>``."""
    return json.dumps(restarts, sort_keys=True)


def read_restarts(text: str) -> Restarts:
    """Parse the label ``restarts.<service id>``; return no restarts if it is damaged."""
    try:
        return {slot: tuple(map(float, times)) for slot, times in json.loads(text).items()}
    except PARSE_ERRORS:
        return {}
