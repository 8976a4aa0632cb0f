"""The state that a process keeps between cycles: backoffs, confirmations and rollout progress.

Losing it only causes delays. Durable state is stored in the labels of Docker secrets.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from enum import StrEnum

from bridge.model.cycle.actions import Action
from bridge.model.reasons import Reason
from bridge.model.stored.content_dates import ContentDates
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.stored.refusals import ContentVerdict
from bridge.model.versions.documents import Life
from bridge.model.versions.source import Identity


@dataclass(frozen=True, kw_only=True, slots=True)
class TaskWatch:
    """This process's observations of one service's tasks during a rollout.

    Attributes:
        wanted: Ids of the Docker secrets that the tasks should hold.
        template_hash: The template hash: a fingerprint of the TaskTemplate without its secrets.
        good: Ids of the running tasks that hold all of ``wanted``.
        since: The time from which all tasks in ``good`` were up, and no task was missing or had
            other secrets.
        best: The highest number of tasks in ``good`` at any one read.
        idle: The seconds for which the rollout was seen to make no progress: the service has not
            converged, and ``best`` has not increased.
        read_at: The time of the latest read of the tasks.
        died: Whether a task has failed while Swarm's update was not monitoring it.
        lost: Ids of the service's tasks that were observed on nodes that were down.
        stuck: Observed seconds during which no task could start. They are excluded from ``idle``.
        started: For each slot, the id of the latest task with all of ``wanted`` that a node has
            prepared or started. The key is ``Task.slot_key``.
        vanished: For each slot, how often the task in ``started`` was replaced and no longer listed
            at the next read. That happens if Swarm keeps no task history.
        up_since: The time from which each running task counts as up, by task id; no earlier than
            any failure.
        failed: Ids of the tasks with all of ``wanted`` that have failed.
        crashed_at: The time of the first crash after the bake was over but before the version was
            proved; None without such a crash.
    """

    wanted: frozenset[str]
    template_hash: str = ""
    good: frozenset[str]
    since: float
    best: int
    idle: float
    read_at: float
    died: bool = False
    lost: frozenset[str] = frozenset()
    stuck: float = 0.0
    started: Mapping[tuple[int, str], str] = field(default_factory=dict)
    vanished: Mapping[tuple[int, str], int] = field(default_factory=dict)
    up_since: Mapping[str, float] = field(default_factory=dict)
    failed: frozenset[str] = frozenset()
    crashed_at: float | None = None

    @property
    def has_unlisted_crash_loop(self) -> bool:
        """Whether several tasks of one slot were replaced and dropped from Swarm's task list.

        That is how a crash loop looks if Swarm keeps no task history. One such task is not enough,
        since it may only have left a drained node. In a global service, a node counts as a slot.
        """
        return any(count > 1 for count in self.vanished.values())

    def shifted(self, seconds: float) -> TaskWatch:
        """Return a copy with ``seconds`` added to all times, after the clock has jumped."""
        return replace(
            self,
            since=self.since + seconds,
            read_at=self.read_at + seconds,
            up_since=_shift_times(self.up_since, seconds),
            crashed_at=None if self.crashed_at is None else self.crashed_at + seconds,
        )


@dataclass(frozen=True, kw_only=True, slots=True)
class TimeOnAliasedVersion:
    """How long a service's tasks have run on a version of a secret that has an alias.

    The seconds add up across rollouts, since a deploy may interrupt a rollout.

    Attributes:
        earlier: The total from earlier rollouts that a deploy interrupted.
        current: The time in the current rollout.
        read_at: The time of the latest read of the tasks.
        starting: The seconds, across all rollouts, in which tasks were starting on the version and
            none ran.
        interruptions: The number of rollouts that a deploy interrupted.
        is_in_spec: Whether the service had the version at the latest read.
    """

    earlier: float = 0.0
    current: float = 0.0
    read_at: float
    starting: float = 0.0
    interruptions: int = 0
    is_in_spec: bool = False

    def shifted(self, seconds: float) -> TimeOnAliasedVersion:
        """Return a copy with ``seconds`` added to its timestamp, after the clock has jumped."""
        return replace(self, read_at=self.read_at + seconds)


@dataclass(frozen=True, kw_only=True, slots=True)
class Backoff:
    """The delay after a failed action, which doubles with each consecutive failure.

    Attributes:
        tries: The number of consecutive failures.
        until: The time from which the action may be retried.
        message: The latest error.
        reason: The reason to report for the delayed change.
        passes: Whether the failure is transient. Otherwise an operator must act.
        unknown: Whether the write got no answer, so that it may have taken effect or still may
            (I13).
        secrets: Names of the action's secrets.
        service: The name of the service that the action updates; empty if none.
        issuer: The ``issuer`` of a failed ``MintGeneration``. A new issuer cancels the backoff.
        request: The ``request`` of a failed ``MintGeneration``. A new request cancels the backoff,
            unless the failed action may have taken effect.
        since: For a ``MintGeneration``: the first failure with this ``reason`` and ``request``.
        leases_left: The number of these failures that may have left a credential valid.
        is_slowed: Whether the retry is delayed by hours, because failures left credentials valid.
        version_id: For a ``TendGeneration``: the id of the generation; else empty.
    """

    tries: int
    until: float
    message: str
    reason: Reason = Reason.TRYING_AGAIN
    passes: bool = True
    unknown: bool = False
    secrets: tuple[str, ...] = ()
    service: str = ""
    issuer: str = ""
    request: str = ""
    since: float | None = None
    leases_left: int = 0
    is_slowed: bool = False
    version_id: str = ""

    def shifted(self, seconds: float) -> Backoff:
        """Return a copy with ``seconds`` added to all times, after the clock has jumped."""
        since = None if self.since is None else self.since + seconds
        return replace(self, until=self.until + seconds, since=since)


@dataclass(frozen=True, slots=True)
class PendingConfirmation:
    """A note that a path or version seems gone from Vault, kept until a second read agrees.

    One read is no proof, because a lagging Vault standby or a restore in progress briefly gives the
    same answer.

    Attributes:
        as_of: The start of the first read that missed it.
    """

    reason: Reason
    as_of: float

    def shifted(self, seconds: float) -> PendingConfirmation:
        """Return a copy with ``seconds`` added to its timestamp, after the clock has jumped."""
        return replace(self, as_of=self.as_of + seconds)


@dataclass(frozen=True, kw_only=True, slots=True)
class Memory:
    """The state that a process keeps from one cycle to the next.

    Attributes:
        first_observed: Vault's current version and when it was first observed, by secret name.
        watches: The observations of services in a rollout, by service id.
        verdicts: Content that this process refused, by secret name, until the state config has it.
        backoffs: Delays after failures, by ``backoff_key_of``.
        rolls: The times at which each service was rolled to each Docker secret, by
            ``(service id, secret id)``.
        pending_confirmations: Pending confirmations of something missing in Vault, by secret name.
        vanished: The start of the first lookup that did not find a generation's lease, by Docker
            secret id.
        dates: The times of dated events on this process's clock, by ``(object id, original date)``.
            See ``event_time``.
        met: The times at which objects were first observed, by ``(object id, date)``. For a service
            update, these are the service's id and the engine's start time of the update. For a
            Docker secret, or a task on a lost node, the date is 0.
        trials: How long tasks have run on versions that have an alias and are not yet good, by
            service id and version id.
        start_delays: The seconds for which a task waited before its container started, as for its
            image; by service id and task id. Brief waits are left out.
        values: Names of the generations whose value this process keeps for an alias.
        lives: The last known lifetime of each lease and static password, by Docker secret id.
    """

    first_observed: Mapping[str, tuple[Identity, float]] = field(default_factory=dict)
    watches: Mapping[str, TaskWatch] = field(default_factory=dict)
    verdicts: Mapping[str, ContentVerdict] = field(default_factory=dict)
    backoffs: Mapping[str, Backoff] = field(default_factory=dict)
    rolls: Mapping[tuple[str, str], tuple[float, ...]] = field(default_factory=dict)
    pending_confirmations: Mapping[str, PendingConfirmation] = field(default_factory=dict)
    vanished: Mapping[str, float] = field(default_factory=dict)
    dates: Mapping[tuple[str, float], float] = field(default_factory=dict)
    met: Mapping[tuple[str, float], float] = field(default_factory=dict)
    trials: Mapping[tuple[str, str], TimeOnAliasedVersion] = field(default_factory=dict)
    start_delays: Mapping[tuple[str, str], float] = field(default_factory=dict)
    values: frozenset[str] = frozenset()
    lives: Mapping[str, Life] = field(default_factory=dict)

    def event_time(self, owner: str, date: float, now: float) -> float:
        """Convert an event's time from another machine's clock to this process's clock.

        ``owner`` is the id of the object that carries the time ``date``. That time is compared with
        this process's clock once, when it is first observed. After that only elapsed time counts,
        even if somebody adjusts either clock. A future date counts as now.
        """
        return self.dates.get((owner, date), min(date, now))

    def event_times(
        self, events: Iterable[tuple[str, float]], now: float
    ) -> dict[tuple[str, float], float]:
        """Convert the times of many events to this process's clock, keyed by object id and time."""
        # Not by calling ``event_time``: this runs for every dated label in every cycle.
        return {event: self.dates.get(event, min(event[1], now)) for event in events}

    def first_observed_at(self, owner: str, now: float, date: float = 0.0) -> float:
        """Return when this process first saw a Docker secret, task or service update.

        ``owner`` is the object's id, and ``date`` is an update's start time. The result is ``now``
        if the process has not seen it before.
        """
        return self.met.get((owner, date), now)

    def shifted(self, by: float) -> Memory:
        """Return a copy with ``by`` seconds added to all times, after the clock has jumped."""
        return replace(
            self,
            first_observed={
                name: (identity, time + by)
                for name, (identity, time) in self.first_observed.items()
            },
            watches=_shifted_records(self.watches, by),
            backoffs=_shifted_records(self.backoffs, by),
            rolls={key: tuple(time + by for time in times) for key, times in self.rolls.items()},
            pending_confirmations=_shifted_records(self.pending_confirmations, by),
            vanished=_shift_times(self.vanished, by),
            dates=_shift_times(self.dates, by),
            met=_shift_times(self.met, by),
            trials=_shifted_records(self.trials, by),
            lives=_shifted_records(self.lives, by),
        )


def _shift_times[Key](times: Mapping[Key, float], seconds: float) -> dict[Key, float]:
    return {key: time + seconds for key, time in times.items()}


def _shifted_records[
    Key,
    Record: (TaskWatch, TimeOnAliasedVersion, Backoff, PendingConfirmation, Life),
](records: Mapping[Key, Record], seconds: float) -> dict[Key, Record]:
    return {key: record.shifted(seconds) for key, record in records.items()}


class Result(StrEnum):
    """How an action ended, for example done, failed or without an answer."""

    DONE = "done"
    MOVED = "moved"  # a concurrent write came first, or a precheck is running: read again at once
    UNKNOWN = "unknown"  # the write got no answer (I13): read before retrying
    REFUSED = "refused"  # the content was refused, and would be again
    FAILED = "failed"  # retry later


@dataclass(frozen=True, slots=True)
class Outcome:
    """An action with its result.

    Attributes:
        verdict: The record of the refusal, if a Vault version's content was refused.
        reason: The cause of a failure; ``TRYING_AGAIN`` if nothing more specific is known.
        set_aside: Why a new credential was quarantined after its test login (``precheck``); empty
            if it was not.
        content_dates: The dates with which a version was created; None if all its content is new.
        created: If the action created a version: the Docker secret that carries the version's
            labels, which is created last.
        lease_left: Whether a credential that could not be used may still be valid.
    """

    action: Action
    result: Result
    message: str = ""
    verdict: ContentVerdict | None = None
    reason: Reason = Reason.TRYING_AGAIN
    set_aside: str = field(default="", kw_only=True)
    content_dates: ContentDates | None = field(default=None, kw_only=True)
    created: DockerSecret | None = field(default=None, kw_only=True, compare=False)
    lease_left: bool = field(default=False, kw_only=True)
