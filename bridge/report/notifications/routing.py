"""Decides which messages a receiver gets, from a cycle and from its earlier notifications.

Say that `db_v2` fails on `api`. The receiver gets one message, however many cycles show the
failure. Once `db_v3` has been rolled out successfully, it gets *recovered*. The rules are:

- There is *one message for each change and cause*, which names all secrets with that cause.
  Further secrets follow in another message, after ``min_interval``. If the cause is Vault or the
  swarm as a whole, there is no further message.
- *Held* is reported after ``held_after``, everything else at once.
- *Inherited problems*, which existed when this process became the leader, are reported after
  ``held_after``. The previous leader has usually reported them, and a bridge that restarts
  repeatedly must not report them each time. If they are resolved earlier, they are presumed
  reported and *recovered* follows, since an alert may be open. An inherited hold is not presumed
  reported, since it may never have lasted for ``held_after``. An expiring credential is always
  reported at once.
- *Recovered* follows a reported problem once it is resolved and its secret is not rolling. If the
  cause persists elsewhere, it waits for ``min_interval``, so that one message covers many. If the
  cause is an outage of Vault or the swarm, it waits until that is over for all secrets.
- If Vault no longer has a credential's lease, the credential is replaced at once, so it may never
  show up as a lasting problem. Its message opens an incident all the same, and *recovered* follows
  the rollout of the replacement.
- Only the leader sends messages. The exception is an outage of the swarm, in which every bridge
  reports when the first credential expires.
- A roll that fails again on a newer version gets another message.
- If the clock is set back, times in the future count as now, so that nothing waits for hours.

The module is pure. If its state is lost, it behaves like a process that has just become the leader.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field, replace
from math import inf

from bridge.model.configuration.notification import Message, Receiver, Topic
from bridge.model.reasons import Reason
from bridge.model.swarm.view import group_by_key
from bridge.report.notifications.messages import event_message, problem_message, recovery_message
from bridge.report.notifications.problems import (
    SWARM_UNAVAILABLE,
    CycleFacts,
    OneOffEvent,
    Problem,
    ProblemSubject,
)


@dataclass(kw_only=True, slots=True)
class ReceiverState:
    """One receiver's reported and pending notifications. Times are seconds since the epoch.

    ``messages_of`` copies the state that it is given, and its steps change only that copy.

    Attributes:
        began: When this process became the leader; None while it is not.
        since: When each current problem was first observed.
        descriptions: The description of each current problem.
        inherited: The inherited problems: those that already existed when this process became the
            leader.
        notified: Problems that were reported, or whose message is queued.
        presumed: The inherited problems that count as reported only because the previous leader is
            assumed to have reported them. They are also in ``notified``.
        recovered_at: For each secret or service with a reported problem, when it recovered. The
            entry is removed once the recovery has been reported.
        sent: When the last message for each event and cause was sent.
        pending_events: One-off events that are not reported yet.
        partly_recovered: Whether problems were still open at the last *recovered* message, so that
            another such message must follow.
    """

    began: float | None = None
    since: Mapping[Problem, float] = field(default_factory=dict)
    descriptions: Mapping[Problem, str] = field(default_factory=dict)
    inherited: frozenset[Problem] = frozenset()
    notified: frozenset[Problem] = frozenset()
    presumed: frozenset[Problem] = frozenset()
    recovered_at: dict[ProblemSubject, float] = field(default_factory=dict)
    sent: dict[tuple[Topic, str], float] = field(default_factory=dict)
    pending_events: tuple[OneOffEvent, ...] = ()
    partly_recovered: bool = False


INITIAL_RECEIVER_STATE = ReceiverState()


def messages_of(
    receiver: Receiver, former: ReceiverState, facts: CycleFacts
) -> tuple[tuple[Message, ...], ReceiverState]:
    """Return the messages that a receiver gets after a cycle, and the receiver's new state."""
    state = _copy_for_cycle(former, facts)
    problems: Mapping[Problem, str] = facts.problems
    rolling: Collection[str] = facts.rolling
    if facts.failed and state.began is not None:
        # A failed cycle observes nothing, so assume that all earlier problems persist.
        problems = {
            p: description
            for p, description in state.descriptions.items()
            if p.cause != SWARM_UNAVAILABLE
        } | dict(problems)
        rolling = {problem.subject.secret for problem in state.notified}
    elif not facts.leads:
        return _outage_recovery_messages(receiver, state, facts), INITIAL_RECEIVER_STATE

    _note_current_problems(receiver, state, problems, facts)
    lost = {name for name, condition in facts.conditions.items() if condition.has_lost_credential}
    if state.began is None:
        # This process has just become the leader, and the previous one may have reported these. A
        # lost credential that is being replaced may be no problem now, but needs its *recovered*.
        dangers = (
            Problem(ProblemSubject(Topic.LEASE_DANGER, name, ""), Reason.LEASE_VANISHED)
            for name in filter(receiver.concerns, lost & facts.rolling)
        )
        return (), replace(state, began=facts.at, inherited=frozenset((*state.since, *dangers)))

    _note_recoveries(state, {*rolling, *lost}, facts.at)
    messages = (
        *_notify_problems(receiver, state, facts),
        *_notify_recoveries(receiver, state, facts),
        *_notify_one_off_events(receiver, state, facts),
    )
    return messages, state


def _outage_recovery_messages(
    receiver: Receiver, former: ReceiverState, facts: CycleFacts
) -> tuple[Message, ...]:
    """Return the *recovered* message that a standby sends when an outage of the swarm is over.

    The result is empty unless this bridge has reported the outage to the receiver.
    """
    causes = {
        p.subject: (p.cause,) for p in sorted(former.notified) if p.cause == SWARM_UNAVAILABLE
    }
    if not causes or Topic.RECOVERED not in receiver.events:
        return ()
    # Only the leader knows whether all is well, so this closes no incident.
    return (replace(recovery_message(causes, facts.at, facts.instance), for_pagers=False),)


def _copy_for_cycle(state: ReceiverState, facts: CycleFacts) -> ReceiverState:
    """Return a copy without times in the future, as after the clock was set back."""
    at = facts.at
    return replace(
        state,
        # In an outage of the swarm a standby notifies too, since there may be no leader left.
        began=at if facts.outage and state.began is None else state.began,
        since={problem: min(since, at) for problem, since in state.since.items()},
        recovered_at={subject: min(since, at) for subject, since in state.recovered_at.items()},
        sent={group: min(sent, at) for group, sent in state.sent.items()},
    )


def _note_current_problems(
    receiver: Receiver, state: ReceiverState, problems: Mapping[Problem, str], facts: CycleFacts
) -> None:
    current = {
        problem: text
        for problem, text in problems.items()
        if problem in state.descriptions or _concerns(receiver, problem.subject.secret, facts)
    }
    state.descriptions = current
    state.since = {problem: state.since.get(problem, facts.at) for problem in current}
    resolved = {p for p in state.inherited - current.keys() if _is_notified_at_once(receiver, p)}
    presumed = (state.presumed & state.notified) | (resolved - state.notified)
    # A problem that was only presumed reported has returned, so it may still need a message.
    recurring = presumed.intersection(current)
    state.inherited = state.inherited.intersection(current) | recurring
    state.notified = (state.notified | resolved) - recurring
    state.presumed = presumed - recurring


def _concerns(receiver: Receiver, secret: str, facts: CycleFacts) -> bool:
    """A field of ``files: all`` also goes by the name of its path, which a failed cycle lacks."""
    condition = facts.conditions.get(secret)
    path = condition.delivery.field_of if condition else ""
    return receiver.concerns(secret) or receiver.concerns(path or secret)


def _is_notified_at_once(receiver: Receiver, problem: Problem) -> bool:
    """Return whether a receiver is notified of a problem as soon as it occurs."""
    event = problem.subject.event
    return event != Topic.HELD and event in receiver.events


def _note_recoveries(state: ReceiverState, rolling: Collection[str], at: float) -> None:
    """Record the time at which each secret or service with a reported problem has recovered.

    A secret in ``rolling`` is still being rolled out, and does not count as recovered yet. The
    exception is a problem that affected all secrets, such as an outage: its recovery counts at
    once.

    If a problem returns before its recovery was reported, the recovery is forgotten.
    """
    present = {problem.subject for problem in state.since}
    state.recovered_at = {
        subject: since for subject, since in state.recovered_at.items() if subject not in present
    }
    for problem in state.notified:
        subject = problem.subject
        if subject not in present and (
            problem.affects_all_secrets or subject.secret not in rolling
        ):
            state.recovered_at.setdefault(subject, at)


def _notify_problems(
    receiver: Receiver, state: ReceiverState, facts: CycleFacts
) -> Iterator[Message]:
    at = facts.at
    reported = {(p.subject.event, p.cause) for p in state.notified & state.since.keys()}
    unreported = sorted(state.since.keys() - state.notified)
    for (event, cause), group in group_by_key(
        ((p.subject.event, p.cause), p) for p in unreported
    ).items():
        if event not in receiver.events or not any(
            _is_notification_due(receiver, state, p, at) for p in group
        ):
            continue
        if group[0].affects_all_secrets and (event, cause) in reported:
            state.notified |= set(group)  # the outage is reported already
            continue
        if at - state.sent.get((event, cause), -inf) < receiver.min_interval:
            continue
        since = min(state.since[problem] for problem in group)
        descriptions = {problem.subject: state.descriptions[problem] for problem in group}
        yield problem_message(event, cause, descriptions, since, facts)
        state.notified |= set(group)
        state.sent[event, cause] = at


def _is_notification_due(
    receiver: Receiver, state: ReceiverState, problem: Problem, at: float
) -> bool:
    if problem.cause == Reason.LEASE_ENDING:
        return True  # a deploy may have caused it, or the previous leader never saw it
    waits = problem.subject.event == Topic.HELD or problem in state.inherited
    return at - state.since[problem] >= (receiver.held_after if waits else 0.0)


def _notify_recoveries(
    receiver: Receiver, state: ReceiverState, facts: CycleFacts
) -> Iterator[Message]:
    causes = _recoveries_to_report_now(receiver, state, facts.at) if state.recovered_at else {}
    if not (causes or state.partly_recovered):
        return
    state.recovered_at = {key: at for key, at in state.recovered_at.items() if key not in causes}
    state.notified = frozenset(p for p in state.notified if p.subject not in causes)
    unresolved = _subjects_with_open_incident(receiver, state)
    state.partly_recovered = bool(unresolved)
    if Topic.RECOVERED in receiver.events and (causes or not unresolved):
        yield recovery_message(causes, facts.at, facts.instance, unresolved)


def _subjects_with_open_incident(receiver: Receiver, state: ReceiverState) -> set[ProblemSubject]:
    """Return the secrets and services that still have a problem, as far as a receiver knows.

    While there are any, the incident in a paging service must not be closed. A problem counts if it
    was reported, is about to be reported, or existed before this process became the leader.
    """
    pending = (
        problem
        for problem in state.since
        if problem in state.inherited or _is_notified_at_once(receiver, problem)
    )
    return {
        problem.subject
        for problem in (*state.notified, *pending)
        if problem.subject.event in receiver.events
    }


def _recoveries_to_report_now(
    receiver: Receiver, state: ReceiverState, at: float
) -> dict[ProblemSubject, tuple[str, ...]]:
    """Return the recovered secrets and services to report now, with their problems' causes.

    If another secret or service still has the same cause, a recovery waits for the receiver's
    ``min_interval``. If that cause affects all secrets, it waits until the cause is gone.
    """
    reported = group_by_key((problem.subject, problem) for problem in sorted(state.notified))
    ongoing = {(problem.subject.event, problem.cause) for problem in state.since}
    causes: dict[ProblemSubject, tuple[str, ...]] = {}
    for subject, since in sorted(state.recovered_at.items()):
        elsewhere = [p for p in reported[subject] if (subject.event, p.cause) in ongoing]
        delay = receiver.min_interval if elsewhere else 0.0
        if not any(problem.affects_all_secrets for problem in elsewhere) and at - since >= delay:
            causes[subject] = tuple(dict.fromkeys(problem.cause for problem in reported[subject]))
    return causes


def _notify_one_off_events(
    receiver: Receiver, state: ReceiverState, facts: CycleFacts
) -> Iterator[Message]:
    # Only the latest event of each kind and secret is kept, so that unsent ones cannot pile up.
    new = (
        each
        for each in facts.one_off_events
        if each.event in receiver.events and _concerns(receiver, each.secret, facts)
    )
    latest = {(each.event, each.secret): each for each in (*state.pending_events, *new)}
    state.pending_events = ()
    groups = group_by_key(((h.event, h.cause), h) for h in latest.values())
    for (event, cause), group in groups.items():
        if facts.at - state.sent.get((event, cause), -inf) < receiver.min_interval:
            state.pending_events += group
            continue
        descriptions = {one_off_event.secret: one_off_event.message for one_off_event in group}
        yield event_message(event, cause, descriptions, facts.at, facts.instance)
        state.sent[event, cause] = facts.at
        if event == Topic.LEASE_DANGER:
            # It counts as a reported problem, so that a *recovered* message follows later.
            for subject in (ProblemSubject(event, each.secret, "") for each in group):
                state.notified |= {Problem(subject, cause)}
                state.recovered_at.pop(subject, None)
