"""The observations of a run. Times are seconds since the epoch, by the host's clock."""

from dataclasses import dataclass, field
from typing import Literal

_ENDED = ("complete", "shutdown", "failed", "rejected", "orphaned", "remove")


@dataclass(frozen=True, slots=True, kw_only=True)
class Task:
    """A task as the manager knows it, with the version of each secret."""

    id: str
    node: str
    state: str
    desired_state: str
    versions: dict[str, int]

    @property
    def has_ended(self) -> bool:
        """A task on a node that is down has not: it may still be running there."""
        return self.state in _ENDED

    @property
    def serves(self) -> bool:
        return self.state == self.desired_state == "running"


@dataclass(frozen=True, slots=True, kw_only=True)
class Snapshot:
    """The service as the manager knew it, no earlier than ``at``.

    Attributes:
        versions: The version of each secret in its spec.
        nodes: The state of each node, by id.
    """

    at: float
    versions: dict[str, int]
    updating: bool
    tasks: tuple[Task, ...]
    nodes: dict[str, str]

    @property
    def live_tasks(self) -> list[Task]:
        return [task for task in self.tasks if not task.has_ended]

    def uses(self, secret: str, version: int) -> bool:
        """Return whether the spec or a task that has not ended has this version."""
        users = [self.versions, *(task.versions for task in self.live_tasks)]
        return any(versions[secret] == version for versions in users)


@dataclass(frozen=True, slots=True)
class Claim:
    """A statement of the bridge about a version."""

    word: Literal["good", "unused", "set_aside"]
    secret: str
    version: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Request:
    """One request to a machine's ingress port.

    Attributes:
        users: The PostgreSQL user of each secret in the task that answered.
        refused: The users whose login PostgreSQL refused.
        error: Why there was no such answer.
    """

    at: float
    machine: str
    users: dict[str, str] = field(default_factory=dict)
    refused: tuple[str, ...] = ()
    error: str | None = None

    @property
    def failed(self) -> bool:
        return bool(self.error or self.refused)


@dataclass(slots=True)
class Record:
    """All observations so far.

    Attributes:
        claims: The time by which the bridge had made each claim.
        bad_versions: The KV versions with a login that does not work.
    """

    snapshots: list[Snapshot] = field(default_factory=list)
    claims: dict[Claim, float] = field(default_factory=dict)
    requests: list[Request] = field(default_factory=list)
    bad_versions: set[int] = field(default_factory=set)

    def requests_since(self, start: float) -> list[Request]:
        return [request for request in self.requests if request.at >= start]


@dataclass(frozen=True, slots=True)
class Period:
    """The time in which a scenario ran."""

    scenario: str
    start: float
    end: float

    def requests(self, record: Record) -> list[Request]:
        return [request for request in record.requests if self.start <= request.at < self.end]

    def failures(self, record: Record) -> list[Request]:
        return [request for request in self.requests(record) if request.failed]
