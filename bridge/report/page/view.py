"""The content of the status page, as frozen dataclasses. The template only writes them out.

Times are seconds since the epoch, or None if not known. Texts are plain; the template escapes them.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum

from bridge.decide.status.details import AliasSummary, TaskCount
from bridge.decide.status.stored_notes import StoredNote
from bridge.model.cycle.conditions import Condition, Hold, ServiceCondition
from bridge.model.cycle.rollout import Phase
from bridge.model.reasons import Reason, State
from bridge.model.stored.history import TimeSpan
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.versions.version_name import VersionName


class Attention(StrEnum):
    """The sections of the page, by how much attention their secrets need; the most urgent first."""

    NEEDS = "needs"
    MOVES = "moves"
    WAITS = "waits"
    CURRENT = "current"


class Severity(StrEnum):
    """The severity of a headline or banner, the worst first. Each has its own icon and colour."""

    BAD = "bad"
    MOVES = "moves"
    WAITS = "waits"
    GOOD = "good"

    @property
    def rank(self) -> int:
        """The sort key that puts the worst severity first."""
        return list(Severity).index(self)


class StatusSymbol(StrEnum):
    """The status icon of a secret or a service. The members are listed worst first."""

    DEGRADED = "degraded"
    HELD = "held"
    OVERDUE = "overdue"
    ROLLING = "rolling"
    SYNCED = "synced"

    @property
    def rank(self) -> int:
        """The sort key that puts the worst status first."""
        return _RANKS[self]


_RANKS = {symbol: rank for rank, symbol in enumerate(StatusSymbol)}


def service_symbol(service: ServiceCondition) -> StatusSymbol:
    """Return a service's status icon.

    A failing service gets the icon for degraded, even if it has the version that it should have.
    """
    if service.reason == Reason.SERVICE_UNHEALTHY or service.failure:
        return StatusSymbol.DEGRADED
    return StatusSymbol(service.state.lower())


@dataclass(frozen=True, slots=True)
class LifetimeBar:
    """A bar on the status page that shows how long a credential stays valid if nobody renews it.

    Attributes:
        left: The remaining share, from 0 to 1; None if the full duration is unknown.
        low: Whether so little of a lease is left that the page highlights the bar.
    """

    left: float | None
    low: bool


@dataclass(frozen=True, kw_only=True, slots=True)
class ServiceDetails:
    """The details that the page shows for one service of a secret.

    Attributes:
        tasks: Its live tasks by version, newest first.
        remedy: Advice for the operator; empty if there is nothing to do.
    """

    condition: ServiceCondition
    tasks: tuple[TaskCount, ...]
    remedy: str


@dataclass(frozen=True, kw_only=True, slots=True)
class Rotation:
    """The history of one rotation, read from the labels of its version.

    Attributes:
        by: Who wrote the version, from Vault or the path's own metadata; may be empty.
        created: When Vault created the version.
        begun: When the first service was rolled to it.
        good: When every service had converged and baked on it.
        retired_at: When the version became unused, or its credential expired or was revoked.
        both: The period in which this version and the previous one were both valid, or both in use.
    """

    version: SecretVersion
    by: str
    created: float
    begun: float | None
    good: float | None
    retired_at: float | None
    both: TimeSpan | None


@dataclass(frozen=True, slots=True)
class TimelineSegment:
    """A bar in the timeline for one phase of a version's life; ``style`` is its CSS class."""

    x: float
    width: float
    style: str


@dataclass(frozen=True, slots=True)
class TimelineLane:
    """The timeline's row for one version."""

    label: str
    y: float
    segments: tuple[TimelineSegment, ...]
    is_quarantined: bool


@dataclass(frozen=True, kw_only=True, slots=True)
class OverlapBand:
    """The timeline's box for a period in which two versions were both valid, or both in use."""

    x: float
    width: float
    y: float
    height: float
    text: str


@dataclass(frozen=True, slots=True)
class TimelineTick:
    """A label on the time axis; ``anchor`` is SVG's ``text-anchor``."""

    x: float
    text: str
    anchor: str


@dataclass(frozen=True, slots=True)
class Timeline:
    """The drawing of a secret's rotations, in SVG units.

    The time axis is not linear: long periods without an event are compressed.
    """

    width: float
    height: float
    lanes: tuple[TimelineLane, ...]
    bands: tuple[OverlapBand, ...]
    ticks: tuple[TimelineTick, ...]


@dataclass(frozen=True, kw_only=True, slots=True)
class SecretDetails:
    """The details of a secret, which are shown when its row is opened.

    Attributes:
        leased: Whether its versions are credentials that expire.
        link: Its page in Vault's own user interface; empty if that is not configured.
        warnings: The lines on former users that may have access, and on a missing test login.
        revocation: The lines on which former values may be revoked, and which may not.
    """

    remedy: str
    services: tuple[ServiceDetails, ...]
    rotations: tuple[Rotation, ...]
    timeline: Timeline | None
    leased: bool
    marks: tuple[StoredNote, ...]
    link: str
    aliases: tuple[AliasSummary, ...] = ()
    warnings: tuple[str, ...] = ()
    revocation: tuple[str, ...] = ()


@dataclass(frozen=True, kw_only=True, slots=True)
class Row:
    """The status page's row for one secret.

    Attributes:
        standing: The section of the page that shows the row.
        lease: Remaining lifetime of the running version's credential; None if it has none.
        quiet: Whether to omit the message, because the secret is current or a banner shows it.
        moved: How many tasks run on Vault's current version, and how many tasks are desired; None
            unless that version is being rolled out.
        to_do: The first of the next steps; empty if there is none, or if a banner shows it.
        notes: Short forms of the details' warnings, and of their answers on former values.
        hidden_holds: The holds that need an operator, although the secret's state needs none.
        docker_names: The names of its Docker secrets, with aliases and hand-made ones.
        services: The secret's services, the one in the worst state first.
        details: The details shown when the row is opened; None if this page omits them.
        setback: A note that the newest version failed or was rolled back; otherwise empty.
        vault_name: The name to show for Vault's current version; None to show only its number.
    """

    secret: Condition
    standing: Attention
    lease: LifetimeBar | None
    quiet: bool
    moved: tuple[int, int] | None
    services: tuple[ServiceCondition, ...]
    to_do: str
    notes: tuple[str, ...]
    hidden_holds: tuple[Hold, ...]
    docker_names: tuple[str, ...]
    details: SecretDetails | None = None
    setback: str = ""
    vault_name: VersionName | None = None

    @property
    def symbol(self) -> StatusSymbol:
        """The row's status icon. A synced secret that is overdue gets the icon for overdue."""
        if self.hidden_holds:
            return StatusSymbol.HELD
        if self.secret.overdue and self.secret.state == State.SYNCED:
            return StatusSymbol.OVERDUE
        return StatusSymbol(self.secret.state.lower())

    @property
    def search_text(self) -> str:
        """The text in which the page's search looks: names, path, services and reason."""
        services = (service.name for service in self.services)
        words = self.secret.name, str(self.secret.source or ""), *services, self.secret.reason
        return " ".join((*words, *self.docker_names)).lower()


@dataclass(frozen=True, kw_only=True, slots=True)
class Section:
    """One section of the page, such as "Needs attention", with the rows of its secrets.

    Attributes:
        count: Number of secrets in this section, including those that the query hides.
        causes: The number of rows with each reason, the most frequent first.
    """

    standing: Attention
    title: str
    count: int
    rows: tuple[Row, ...]
    causes: Mapping[str, int]


@dataclass(frozen=True, slots=True)
class Headline:
    """The sentence at the top of the status page, which says whether anything needs attention."""

    tone: Severity
    text: str
    detail: str = ""


@dataclass(frozen=True, slots=True)
class Banner:
    """A notice that concerns the whole bridge."""

    tone: Severity
    title: str
    text: str
    remedy: str = ""


@dataclass(frozen=True, slots=True)
class StatusLine:
    """A status line about the bridge, Vault or the swarm; ``at`` is when it was observed."""

    name: str
    text: str
    at: float | None = None


@dataclass(frozen=True, kw_only=True, slots=True)
class Query:
    """The search text and section filter from the status page's URL.

    Attributes:
        text: A row is shown only if each of these words occurs in ``Row.search_text``.
        standing: The only section to show; None for all sections.
        open: Names of the secrets whose details are requested.
    """

    text: str = ""
    standing: Attention | None = None
    open: frozenset[str] = frozenset()


@dataclass(frozen=True, kw_only=True, slots=True)
class PageView:
    """The content of the whole status page.

    Attributes:
        is_known: Whether the rows show the present. If not, the page greys them and hides advice.
        rows_at: When the rows were decided; None if this bridge has no state to show.
        total: How many secrets there are.
        all_details: Whether every row includes its details. If not, only the rows named in
            ``query.open`` do.
    """

    instance: str
    version: str
    now: float
    is_known: bool
    rows_at: float | None
    headline: Headline
    banners: tuple[Banner, ...]
    facts: tuple[StatusLine, ...]
    sections: tuple[Section, ...]
    total: int
    query: Query
    all_details: bool


PLAIN_REASONS: dict[str, str] = {
    Reason.UP_TO_DATE: "Up to date",
    Reason.NEW_VERSION: "About to update",
    Reason.ROLLING: "Updating",
    Reason.BAKING: "Watching new tasks",
    Reason.VERIFYING: "Verifying",
    Reason.WAITING_FOR_TURN: "Waiting for its turn",
    Reason.LOOKING_AGAIN: "Checking again",
    Reason.ALIAS_SWITCHING: "Updating the alias",
    Reason.GOING_BACK: "Rolling back",
    Reason.WISHED: "Request pending",
}
"""Plain phrases for the reasons of an ordinary rotation. Other reasons are shown by their name."""

_STATES: dict[str, str] = {
    State.SYNCED: "Up to date",
    State.ROLLING: "In progress",
    State.HELD: "On hold",
    State.DEGRADED: "Needs attention",
}


def state_in_plain_words(service: ServiceCondition) -> str:
    """Return a service's state as a plain phrase, such as "Watching new tasks" or "On hold"."""
    if (service.state, service.reason) == (State.SYNCED, Reason.SERVICE_UNHEALTHY):
        return "Unhealthy"
    if (service.state, service.reason) == (State.SYNCED, Reason.HAND_MADE_IN_USE):
        return "Has a hand-made secret"
    text = _STATES.get(service.state, service.state)
    if service.phase == Phase.ROLLING_BACK and service.state != State.SYNCED:
        text = "Rolling back"
    elif service.state == State.ROLLING:
        text = PLAIN_REASONS.get(service.reason, text)
    if service.phase == Phase.DEFERRED:
        text += ", not run yet"
    return f"{text}, failing" if service.hidden_failure else text
