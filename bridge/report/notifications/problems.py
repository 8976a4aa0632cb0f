"""Extracts from a cycle the current problems and one-off events that may need a notification."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field
from math import inf

from bridge.decide.next_cycle.cadence import SWARM_ELECTION_TIMEOUT
from bridge.model.configuration.notification import Topic
from bridge.model.cycle.actions import Annotate, MintGeneration
from bridge.model.cycle.conditions import Condition, Hold
from bridge.model.cycle.memory import Outcome, Result
from bridge.model.cycle.plan import CycleReport, Plan
from bridge.model.cycle.world import World
from bridge.model.reasons import GONE_FROM_VAULT, VAULT_UNAVAILABLE, Reason, ReasonFamily, State
from bridge.model.reporting.events import Event
from bridge.model.reporting.outage import Outage
from bridge.report.outage import describe_outage
from bridge.report.status.table import first_expiry_sentence

SWARM_UNAVAILABLE = "SwarmUnreachable"
"""The cause if cycles fail because the swarm gives no usable answer."""

DEADLINE_WARNING_SECONDS = 3600.0
"""Seconds before its deadline from which an outage of the swarm endangers leases."""

_NOTICES_OF_DANGER = (Reason.FORCED_BY_EXPIRY, Reason.LEASE_UNSTABLE)
_GLOBAL_REASONS = VAULT_UNAVAILABLE | {Reason.STATE_LOST, Reason.MANY_MISSING}


@dataclass(frozen=True, slots=True, order=True)
class ProblemSubject:
    """The subject of a problem: a topic, and the secret and service that it concerns.

    Attributes:
        secret: Name of the secret; empty for all secrets.
        service: Name of the service; empty for the whole secret.
    """

    event: Topic
    secret: str
    service: str


@dataclass(frozen=True, slots=True, order=True)
class Problem:
    """One problem, for as long as it lasts.

    Attributes:
        cause: A ``Reason``, or ``SWARM_UNAVAILABLE``.
        version: The newest version when a roll failed. A failure of another one is a new problem.
    """

    place: ProblemSubject
    cause: str
    version: int = 0

    @property
    def affects_all_secrets(self) -> bool:
        """Whether its cause affects all secrets."""
        return self.cause == SWARM_UNAVAILABLE or self.cause in _GLOBAL_REASONS

    whole = affects_all_secrets  # released name


@dataclass(frozen=True, slots=True)
class OneOffEvent:
    """A one-off event of a cycle, such as a completed rotation; ``words`` describes it."""

    event: Topic
    secret: str
    cause: str
    words: str


@dataclass(frozen=True, kw_only=True, slots=True)
class CycleFacts:
    """The facts of a cycle, for all receivers.

    Attributes:
        at: When the cycle finished, seconds since the epoch.
        instance: Name of the bridge's instance.
        leads: Whether this bridge led; not known after a cycle that failed.
        failed: Whether the cycle failed, so that nothing else is known.
        troubles: Current problems, with their descriptions.
        happened: One-off events, in order.
        rolling: Secrets that are being rolled, whose state may still change.
        kinds: Source type by secret name; the remedy may depend on it.
        first_end: A sentence naming the lease that expires first without renewals; empty if none.
        outage: Whether the failure concerns leased credentials, which even a standby reports.
        conditions: The secrets' conditions by name, from which their next steps follow.
    """

    at: float
    instance: str
    leads: bool
    failed: bool
    troubles: Mapping[Problem, str]
    happened: tuple[OneOffEvent, ...]
    rolling: frozenset[str]
    kinds: Mapping[str, str]
    first_end: str
    outage: bool = False
    conditions: Mapping[str, Condition] = field(default_factory=dict)


def cycle_facts(report: CycleReport, instance: str) -> CycleFacts:
    """Return the facts of a cycle."""
    conditions = report.plan.conditions if report.plan else ()
    return CycleFacts(
        at=report.at,
        instance=instance,
        leads=report.leads,
        failed=report.plan is None and bool(report.trouble),
        troubles=problems_of(report, instance),
        happened=one_off_events_of(report, instance),
        rolling=frozenset(c.name for c in conditions if _is_rolling(c)),
        kinds={condition.name: condition.kind for condition in conditions},
        first_end=first_expiry_sentence(conditions, report.at),
        outage=report.outage is not None,
        conditions={condition.name: condition for condition in conditions},
    )


def _is_rolling(condition: Condition) -> bool:
    """Return whether a secret or one of its services is rolling, which includes a rollback."""
    states = (condition.state, *(service.state for service in condition.services))
    return State.ROLLING in states


def problems_of(report: CycleReport, instance: str) -> dict[Problem, str]:
    """Return the problems at the end of a cycle, with their descriptions.

    After a cycle that failed, only that failure is known.
    """
    del instance
    if report.outage:
        return _outage_problems(report.outage, report.trouble, report.at)
    if report.plan is None or report.world is None:
        subject = ProblemSubject(Topic.HELD, "", "")
        return {Problem(subject, SWARM_UNAVAILABLE): report.trouble} if report.trouble else {}
    problems: dict[Problem, str] = {}
    for condition in report.plan.conditions:
        problems.update(_service_problems(condition))
        problems.update(_overdue_problems(condition))
    for problem, description in _hold_problems(report.plan, problems):
        problems.setdefault(problem, description)
    problems.update(_stale_deploy_problems(report.plan))  # last, so that a warning hides no hold
    return problems


def _outage_problems(outage: Outage, error: str, now: float) -> dict[Problem, str]:
    """Return an outage as a hold, and also as a danger if that cannot wait for ``held_after``."""
    description = f"{error}. {describe_outage(outage)}"
    problems = {Problem(ProblemSubject(Topic.HELD, "", ""), SWARM_UNAVAILABLE): description}
    left = inf if outage.deadline is None else outage.deadline - now
    is_near = left < DEADLINE_WARNING_SECONDS or not outage.informed
    # An election among the managers wakes nobody, unless the deadline cannot wait for it.
    if is_near and (now - outage.since >= SWARM_ELECTION_TIMEOUT or left < SWARM_ELECTION_TIMEOUT):
        problems[Problem(ProblemSubject(Topic.LEASE_DANGER, "", ""), SWARM_UNAVAILABLE)] = (
            description
        )
    return problems


def _hold_problems(plan: Plan, failed: Collection[Problem]) -> tuple[tuple[Problem, str], ...]:
    """Return the holds that need an operator. Many paths missing at once share one cause."""
    failing = {(problem.place.secret, problem.place.service) for problem in failed}
    holds = [h for h in plan.holds if not (h.waits or _is_reported_as_failure(h, failing))]
    many = any(hold.reason == Reason.MANY_MISSING for hold in holds)
    dangers = (n for n in plan.notices if n.reason in _NOTICES_OF_DANGER)
    return tuple((_hold_problem(hold, many=many), hold.message) for hold in (*holds, *dangers))


def _stale_deploy_problems(plan: Plan) -> Iterator[tuple[Problem, str]]:
    """Yield one problem for a service, however often a tool repeats the deploy."""
    for notice in plan.notices:
        if notice.reason == Reason.STALE_DEPLOY:
            subject = ProblemSubject(Topic.STALE_DEPLOY, notice.secret, notice.service)
            yield Problem(subject, notice.reason), notice.message


def _overdue_problems(condition: Condition) -> Iterator[tuple[Problem, str]]:
    if condition.overdue:
        own_message = condition.message if condition.reason == Reason.OVERDUE else ""
        description = own_message or "the content in use is older than `max_age`"
        yield (
            Problem(ProblemSubject(Topic.OVERDUE, condition.name, ""), Reason.OVERDUE),
            description,
        )


def _service_problems(condition: Condition) -> Iterator[tuple[Problem, str]]:
    newest = max(condition.versions, default=0)
    for service in condition.services:
        if service.state == State.DEGRADED:
            subject = ProblemSubject(Topic.FAILED, condition.name, service.name)
            yield Problem(subject, service.reason, newest), service.message


def _is_reported_as_failure(hold: Hold, failing: Collection[tuple[str, str]]) -> bool:
    """Return whether a hold is a failed roll, or follows from one on another service."""
    if hold.reason == Reason.LEASE_ENDING:
        return False  # the failure does not name the deadline
    if hold.reason == Reason.FAILED_ELSEWHERE:
        return any(secret == hold.secret for secret, _ in failing)
    return bool(hold.service) and (hold.secret, hold.service) in failing


def _hold_problem(hold: Hold, *, many: bool) -> Problem:
    event = Topic.LEASE_DANGER if hold.reason.family == ReasonFamily.LEASE else Topic.HELD
    if hold.reason == Reason.RELEASE_ROLLED_BACK:
        event = Topic.FAILED  # its team believes that the release is live
    cause = Reason.MANY_MISSING if many and hold.reason in GONE_FROM_VAULT else hold.reason
    return Problem(ProblemSubject(event, hold.secret, hold.service), cause)


def one_off_events_of(report: CycleReport, instance: str) -> tuple[OneOffEvent, ...]:
    """Return a cycle's one-off events that deserve a message, in order."""
    if report.world is None:
        return ()
    one_off_events = (
        _one_off_event(outcome, report.world, instance) for outcome in report.outcomes
    )
    return tuple(one_off_event for one_off_event in one_off_events if one_off_event)


def _one_off_event(outcome: Outcome, world: World, instance: str) -> OneOffEvent | None:
    action = outcome.action
    if outcome.result != Result.DONE:
        return None
    if isinstance(action, MintGeneration) and action.reason == Reason.LEASE_VANISHED:
        return OneOffEvent(Topic.LEASE_DANGER, action.secret, action.reason, action.why)
    if not isinstance(action, Annotate) or action.log_event != Event.GOOD:
        return None
    versions = world.swarm.versions_of(instance, action.secret)  # the newest first
    new = world.swarm.version_by_id.get(action.secret_id)
    older_good = (
        version
        for version in versions
        if new and version.counts_as_working and version.order < new.order
    )
    previous = next(older_good, None)
    if new is None or previous is None:
        return None  # the first version replaces nothing
    if new.content_dates.unchanged or new.identity == previous.identity:
        return None  # neither a repeated value nor `resync` is a rotation
    description = f"{previous.name} was replaced by {new.name}"
    return OneOffEvent(Topic.ROTATED, action.secret, Reason.CONVERGED, description)


# Former names, which are released.
Place = ProblemSubject
Happening = OneOffEvent
Facts = CycleFacts
facts_of = cycle_facts
troubles_of = problems_of
happenings_of = one_off_events_of
