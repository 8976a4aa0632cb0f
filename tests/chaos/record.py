"""Everything that a run has seen and done. Times are seconds since the epoch."""

import math
from dataclasses import dataclass, field


@dataclass(frozen=True, slots=True)
class Use:
    """One login of a task. ``result`` is ``ok``, ``refused`` or ``other``."""

    at: float
    task: str
    secret: str
    credential: str
    result: str


@dataclass(frozen=True, slots=True)
class Task:
    """A task.

    Attributes:
        versions: The version of each secret, or None for an alias.
        down_node: The host name of its node, if Swarm calls that down.
    """

    id: str
    service: str
    running: bool
    versions: dict[str, int | None]
    down_node: str | None = None


@dataclass(frozen=True, slots=True)
class Snapshot:
    """The engine's answer to a request sent ``at`` a time.

    Attributes:
        specs: The versions that each service's spec names, as in ``Task``.
        updating: The services that Swarm is updating or rolling back.
    """

    at: float
    specs: dict[str, dict[str, int | None]]
    updating: frozenset[str]
    tasks: tuple[Task, ...]


@dataclass(frozen=True, kw_only=True, slots=True)
class Claim:
    """The bridge's word on one secret, from ``status`` or the status in Vault."""

    asked: float
    answered: float
    source: str
    secret: str
    state: str
    reason: str = ""
    message: str = ""
    vault_version: int | None = None
    running_version: int | None = None
    unused: tuple[int, ...] = ()


@dataclass(frozen=True, slots=True)
class Kill:
    """A credential that the schedule made invalid.

    Attributes:
        hidden_for: Seconds for which Vault may not show that, as with a dropped user.
    """

    at: float
    secret: str
    hidden_for: float = 0.0


@dataclass(slots=True)
class Outage:
    """A time in which the bridge cannot see or act."""

    start: float
    end: float = math.inf


@dataclass(slots=True)
class Record:
    """The record of a run.

    Attributes:
        kills: By credential.
        written: The time and credential of each KV version, by secret and version.
        outdated: The credentials that were in use when a rotation was requested.
        finished_runs: The ids of the tasks that ran to their end, and exited with 0.
        stopped_runs: When a task was stopped before the end of its run, by its id.
        state_losses: The outages in which the state config was gone.
        steps: The time and description of all that the schedule did.
    """

    start: float = 0.0
    uses: list[Use] = field(default_factory=list)
    snapshots: list[Snapshot] = field(default_factory=list)
    claims: list[Claim] = field(default_factory=list)
    kills: dict[str, Kill] = field(default_factory=dict)
    outages: list[Outage] = field(default_factory=list)
    state_losses: list[Outage] = field(default_factory=list)
    written: dict[str, dict[int, tuple[float, str]]] = field(default_factory=dict)
    outdated: set[str] = field(default_factory=set)
    finished_runs: set[str] = field(default_factory=set)
    stopped_runs: dict[str, float] = field(default_factory=dict)
    steps: list[tuple[float, str]] = field(default_factory=list)

    def clock(self, moment: float) -> str:
        """Return a time as the schedule prints it."""
        return f"{moment - self.start:.1f} s"

    def latest_claims(self, source: str) -> dict[str, Claim]:
        return {claim.secret: claim for claim in self.claims if claim.source == source}
