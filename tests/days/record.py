"""The record of a day: the tasks, the writes, and what users were shown. Second 0 is the write."""

from collections import defaultdict
from dataclasses import dataclass, field
from typing import NamedTuple

from tests.days.rows import Row


class Task(NamedTuple):
    """A task that Swarm lists as unfinished. It may do so for a moment after an exit with 0."""

    id: str
    state: str
    values: tuple[str, ...]
    works: bool
    has_exited: bool = False


class Second(NamedTuple):
    """One second of one service.

    Attributes:
        has_cause: Whether its database is away, or its release is broken.
        status: The exit code of `status`, which is asked only while tasks are missing.
    """

    at: int
    tasks: tuple[Task, ...]
    twin_works: bool
    has_cause: bool
    status: int | None
    is_alerted: bool

    @property
    def works(self):
        return any(task.works for task in self.tasks)

    @property
    def runs(self):
        return any(task.state == "running" for task in self.tasks)

    @property
    def pulls(self):
        return any(task.state == "preparing" for task in self.tasks)


class Update(NamedTuple):
    """An update of a service by the bridge, with the values before and after it."""

    at: int
    service: str
    before: tuple[str, ...]
    after: tuple[str, ...]


@dataclass
class Record:
    """All that the judge knows.

    Attributes:
        failures: The second, the service and the values of each task that ended by itself.
        writes: The seconds in which people wrote services.
        aliases: The second and the values of the pair's aliases, after each of the bridge's cycles.
        waits: The second, the secret and the exit code of each `wait --until unused`.
        synced: The second and the secret, whenever the bridge reported one as `Synced`.
        exit_codes: The second and the exit code that the leader's own report stands for.
        replaced_alone_at: The second in which a leaked value is replaced on the same day without
            the neighbour; None if that day was not played, or is no quicker.
        deadline: The second by which the rotation must have ended.
        ended_at: The second in which it did; None if it never has.
        helped_at: The second in which an operator stepped in; None if none had to.
        status_when_helped: The exit code of `status` at that time.
        followed: The advice that an operator then followed.
    """

    row: Row
    seconds: dict[str, list[Second]] = field(default_factory=lambda: defaultdict(list))
    updates: list[Update] = field(default_factory=list)
    failures: list[tuple[int, str, tuple[str, ...]]] = field(default_factory=list)
    writes: list[int] = field(default_factory=list)
    aliases: list[tuple[int, tuple[str, ...]]] = field(default_factory=list)
    waits: list[tuple[int, str, int]] = field(default_factory=list)
    synced: list[tuple[int, str]] = field(default_factory=list)
    exit_codes: list[tuple[int, int]] = field(default_factory=list)
    replaced_alone_at: int | None = None
    deadline: int = 0
    ended_at: int | None = None
    helped_at: int | None = None
    status_when_helped: int | None = None
    followed: list[str] = field(default_factory=list)
    timeline: list[str] = field(default_factory=list)

    @property
    def replaced_at(self):
        """The second in which the bridge first took `api` off `db1`; None if it never has."""
        updates = (each for each in self.updates if each.service == "api")
        return next((each.at for each in updates if "db1" not in each.after), None)

    def second(self, service, at):
        seconds = self.seconds[service]
        return seconds[max(0, at - seconds[0].at)]
