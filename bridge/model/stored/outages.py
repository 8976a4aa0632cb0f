"""The labels that say since when a service has no task, and whether it was up before an update."""

from __future__ import annotations

from dataclasses import dataclass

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
