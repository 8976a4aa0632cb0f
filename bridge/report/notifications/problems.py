"""Extracts from a cycle the current problems and one-off events that may need a notification."""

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
from bridge.model.reporting.outage import Outage, describe_outage
from bridge.report.status.table import first_expiry_sentence

SWARM_UNAVAILABLE = "SwarmUnreachable"
"""The cause if cycles fail because the swarm gives no usable answer."""

DEADLINE_WARNING_SECONDS = 3600.0
"""An outage of the swarm endangers leases once a credential expires within this many seconds."""

_NOTICES_OF_DANGER = (Reason.FORCED_BY_EXPIRY, Reason.LEASE_UNSTABLE)
_GLOBAL_REASONS = VAULT_UNAVAILABLE | {Reason.STATE_LOST, Reason.MANY_MISSING}


@dataclass(frozen=True, slots=True, order=True)
class ProblemSubject:
    """The secret and service that have a problem, and the kind of notification for it.

    Attributes:
        event: The kind of notification, such as ``failed`` or ``held``.
        secret: Name of the secret; empty for all secrets.
        service: Name of the service; empty for the whole secret.
    """

    event: Topic
    secret: str
    service: str


@dataclass(frozen=True, slots=True, order=True)
class Problem:
    """A problem that lasts over several cycles, such as a failed service or a held secret.

    Each cycle builds an equal object until the problem is resolved, so it is reported only once.

    Attributes:
        cause: A ``Reason``, or ``SWARM_UNAVAILABLE``.
        version: For a degraded service, the secret's newest version, so that the failure of a later
            version is a new problem. Otherwise 0.
    """

    subject: ProblemSubject
    cause: str
    version: int = 0

    @property
    def affects_all_secrets(self) -> bool:
        """Whether the cause affects all secrets, as an outage of Vault or of the swarm does."""
        return self.cause == SWARM_UNAVAILABLE or self.cause in _GLOBAL_REASONS


@dataclass(frozen=True, slots=True)
class OneOffEvent:
    """A one-off event of a cycle, such as a completed rotation; ``message`` describes it."""

    event: Topic
    secret: str
    cause: str
    message: str


@dataclass(frozen=True, kw_only=True, slots=True)
class CycleFacts:
    """The results of one cycle from which the notifications of all receivers are derived.

    Attributes:
        at: When the cycle finished, seconds since the epoch.
        instance: Name of the bridge's instance.
        leads: Whether this bridge led; not known after a cycle that failed.
        failed: Whether the cycle failed, so that nothing else is known.
        problems: Current problems, with their descriptions.
        one_off_events: One-off events, in order.
        rolling: Secrets that are being rolled, whose state may still change.
        first_expiry: A sentence that names the lease which would expire first if renewals stopped;
            empty if no lease is in use.
        outage: Whether the swarm is unreachable while the bridge has leased credentials. Even a
            standby sends notifications about such an outage.
        conditions: The secrets' conditions by name, from which their next steps follow.
    """

    at: float
    instance: str
    leads: bool
    failed: bool
    problems: Mapping[Problem, str]
    one_off_events: tuple[OneOffEvent, ...]
    rolling: frozenset[str]
    first_expiry: str
    outage: bool = False
    conditions: Mapping[str, Condition] = field(default_factory=dict)


def cycle_facts(report: CycleReport, instance: str) -> CycleFacts:
    """Extract from a cycle's report what notifications need: its problems and one-off events."""
    conditions = report.plan.conditions if report.plan else ()
    events = (
        _one_off_event(each, report.world, instance) for each in report.outcomes if report.world
    )
    return CycleFacts(
        at=report.at,
        instance=instance,
        leads=report.leads,
        failed=report.plan is None and bool(report.error),
        problems=problems_of(report),
        one_off_events=tuple(filter(None, events)),
        rolling=frozenset(
            c.name for c in conditions if State.ROLLING in (c.state, *(s.state for s in c.services))
        ),
        first_expiry=first_expiry_sentence(conditions, report.at),
        outage=report.outage is not None,
        conditions={condition.name: condition for condition in conditions},
    )


def problems_of(report: CycleReport) -> dict[Problem, str]:
    """Return the problems to notify about after a cycle, each with its description.

    If the cycle failed, the states of the secrets are unknown, so only its failure is returned.
    """
    if report.outage:
        return _outage_problems(report.outage, report.error, report.at)
    if report.plan is None or report.world is None:
        subject = ProblemSubject(Topic.HELD, "", "")
        return {Problem(subject, SWARM_UNAVAILABLE): report.error} if report.error else {}
    problems: dict[Problem, str] = {}
    for condition in report.plan.conditions:
        problems.update(_problems_of_secret(condition))
    failed = [problem for problem in problems if problem.subject.event == Topic.FAILED]
    for problem, description in _problems_from_holds(report.plan, failed):
        problems.setdefault(problem, description)
    # Last, so that a warning hides no hold. A repeated deploy gives an equal problem.
    for notice in report.plan.notices:
        if notice.reason == Reason.STALE_DEPLOY:
            subject = ProblemSubject(Topic.STALE_DEPLOY, notice.secret, notice.service)
            problems[Problem(subject, notice.reason)] = notice.message
    return problems


def _outage_problems(outage: Outage, error: str, now: float) -> dict[Problem, str]:
    """Return the problems to notify about while the swarm is unreachable, with their descriptions.

    The outage itself is always a ``held`` problem. A receiver gets it only after the delay in its
    ``held_after`` setting.

    A ``lease_danger`` problem, which is sent at once, is added if a credential expires soon or the
    expiry times are unknown. At first the managers may only be electing a leader, so it is added
    only after ``SWARM_ELECTION_TIMEOUT``. If a credential expires within that many seconds, it is
    added without delay.
    """
    description = f"{error}. {describe_outage(outage)}"
    problems = {Problem(ProblemSubject(Topic.HELD, "", ""), SWARM_UNAVAILABLE): description}
    left = inf if outage.deadline is None else outage.deadline - now
    is_near = left < DEADLINE_WARNING_SECONDS or not outage.informed
    # Do not alert for a leader election among the managers, unless the deadline is too near.
    if is_near and (now - outage.since >= SWARM_ELECTION_TIMEOUT or left < SWARM_ELECTION_TIMEOUT):
        problems[Problem(ProblemSubject(Topic.LEASE_DANGER, "", ""), SWARM_UNAVAILABLE)] = (
            description
        )
    return problems


def _problems_from_holds(plan: Plan, failed: Collection[Problem]) -> Iterator[tuple[Problem, str]]:
    """Yield a problem and its message for each hold that needs an operator.

    Warnings that a lease is in danger are included too. A hold is left out if it only results from
    one of the failures in ``failed``, which have their own notification. If many paths vanish from
    Vault at once, they all get the cause ``ManyMissing``, and thus one notification.
    """
    failing = {(problem.subject.secret, problem.subject.service) for problem in failed}
    holds = [h for h in plan.holds if not (h.waits or _is_reported_as_failure(h, failing))]
    many = any(hold.reason == Reason.MANY_MISSING for hold in holds)
    dangers = (n for n in plan.notices if n.reason in _NOTICES_OF_DANGER)
    for hold in (*holds, *dangers):
        is_lost = hold.reason == Reason.CREDENTIAL_ENDED and not hold.service
        is_danger = is_lost or hold.reason.family == ReasonFamily.LEASE
        event = Topic.LEASE_DANGER if is_danger else Topic.HELD
        if hold.reason == Reason.RELEASE_ROLLED_BACK:
            event = Topic.FAILED  # the service's team wrongly believes that its release is live
        cause = Reason.MANY_MISSING if many and hold.reason in GONE_FROM_VAULT else hold.reason
        yield Problem(ProblemSubject(event, hold.secret, hold.service), cause), hold.message


def _problems_of_secret(condition: Condition) -> Iterator[tuple[Problem, str]]:
    """Yield a problem for each degraded service, and one if the secret is overdue."""
    newest = max(condition.versions, default=0)
    for service in condition.services:
        if service.state == State.DEGRADED:
            subject = ProblemSubject(Topic.FAILED, condition.name, service.name)
            yield Problem(subject, service.reason, newest), service.message
    if condition.overdue:
        own_message = condition.message if condition.reason == Reason.OVERDUE else ""
        problem = Problem(ProblemSubject(Topic.OVERDUE, condition.name, ""), Reason.OVERDUE)
        yield problem, own_message or "the content in use is overdue for rotation"


def _is_reported_as_failure(hold: Hold, failing: Collection[tuple[str, str]]) -> bool:
    """Return whether a hold needs no notification, because a failed rollout already has one.

    That is so if the held service itself has failed, or is held because the version failed on
    another service. A hold for an expiring lease always needs its own notification.

    Args:
        failing: The names of the secret and the service of each failed rollout.
    """
    if hold.reason == Reason.LEASE_ENDING:
        return False  # the failure does not name the deadline
    if hold.reason == Reason.FAILED_ELSEWHERE:
        return any(secret == hold.secret for secret, _ in failing)
    return bool(hold.service) and (hold.secret, hold.service) in failing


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
