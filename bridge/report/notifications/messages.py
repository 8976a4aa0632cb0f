"""Writes notifications as plain text that fits a phone and contains no secret value."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace

from bridge.model.configuration.notification import Message, Topic
from bridge.model.reasons import VAULT_UNAVAILABLE, Reason
from bridge.model.swarm.view import group_by_key
from bridge.model.text.times import timestamp
from bridge.report.next_step import next_step, remedy, without_lease_ids
from bridge.report.notifications.problems import SWARM_UNAVAILABLE, CycleFacts, ProblemSubject

MAX_LINES = 10
"""Maximum number of lines in one message; further ones are only counted."""

_TITLES = {
    Topic.FAILED: "Roll failed",
    Topic.HELD: "Held",
    Topic.LEASE_DANGER: "Lease in danger",
    Topic.OVERDUE: "Overdue for rotation",
    Topic.STALE_DEPLOY: "Stale deploy",
    Topic.RECOVERED: "Recovered",
    Topic.ROTATED: "Rotated",
}


def problem_message(
    event: Topic,
    cause: str,
    descriptions: Mapping[ProblemSubject, str],
    since: float,
    facts: CycleFacts,
) -> Message:
    """Return one message for all problems that share a cause, including the remedy.

    Args:
        descriptions: The problem's description for each affected secret or service.
        since: When the first problem began, seconds since the epoch.
    """
    lines = _description_lines(
        {_subject_name(subject): text for subject, text in descriptions.items()}
    )
    lines += [facts.first_expiry] if facts.first_expiry and cause in VAULT_UNAVAILABLE else []
    last_sentence = "`vault-bridge status` shows more."
    if cause == SWARM_UNAVAILABLE:
        last_sentence = "Services keep what they have; nothing is rotated until a manager answers."
    footer = [
        "",
        *_remedy_lines(cause, descriptions, facts),
        f"Since {timestamp(since)}. {last_sentence}",
    ]
    message = _build_notification(
        event, [subject.secret for subject in descriptions], cause, [*lines, ""], facts.instance
    )
    return replace(message, remedy="\n".join(footer))


def recovery_message(
    causes: Mapping[ProblemSubject, Sequence[str]],
    at: float,
    instance: str,
    unresolved: Collection[ProblemSubject] = (),
) -> Message:
    """Return the *recovered* notification, which says that reported problems are resolved.

    Args:
        causes: For each recovered secret or service, the reasons that its problems had. If it is
            empty, the message only says that the remaining problems are resolved.
        unresolved: The secrets and services that still have a problem. If there are any, the
            message does not close the incident in a paging service.
    """
    descriptions = {
        _subject_name(subject): f"no longer {_TITLES[subject.event].lower()} ({', '.join(reasons)})"
        for subject, reasons in causes.items()
    }
    all_reasons = sorted({reason for reasons in causes.values() for reason in reasons})
    lines = _description_lines(descriptions) or ["The remaining problems are resolved."]
    if unresolved:
        lines.append(f"Not resolved: {_name_list(sorted({_subject_name(s) for s in unresolved}))}")
    lines += ["", f"At {timestamp(at)}."]
    secrets = [subject.secret for subject in causes] or [""]
    message = _build_notification(Topic.RECOVERED, secrets, ", ".join(all_reasons), lines, instance)
    return replace(message, for_pagers=not unresolved)


def event_message(
    event: Topic, cause: str, descriptions: Mapping[str, str], at: float, instance: str
) -> Message:
    """Return the message for one-off events, such as completed rotations.

    Args:
        descriptions: The event's description by secret name.
    """
    lines = [*_description_lines(descriptions), "", f"At {timestamp(at)}."]
    title_cause = "" if event == Topic.ROTATED else cause
    message = _build_notification(event, list(descriptions), title_cause, lines, instance)
    return replace(message, for_pagers=event != Topic.ROTATED)


def notification_test_message(instance: str) -> Message:
    """Return the message of ``vault-bridge notify --test``."""
    title = f"Test [vault-bridge {instance}]"
    body = "Sent by `vault-bridge notify --test`: messages of this bridge arrive here."
    return Message(Topic.ROTATED, title, body)


def _build_notification(
    event: Topic, secrets: Collection[str], cause: str, lines: Sequence[str], instance: str
) -> Message:
    names = sorted(set(secrets))
    subject = (
        (names[0] or "all secrets") if "" in names or len(names) == 1 else f"{len(names)} secrets"
    )
    suffix = f" ({cause})" if cause else ""
    title = f"{_TITLES[event]}: {subject}{suffix} [vault-bridge {instance}]"
    return Message(event, title, "\n".join(lines))


def _subject_name(subject: ProblemSubject) -> str:
    name = subject.secret or "all secrets"
    return f"{name} on {subject.service}" if subject.service else name


def _description_lines(descriptions: Mapping[str, str]) -> list[str]:
    """Return a line for each secret or service with its description, up to ``MAX_LINES``.

    If there are several and their descriptions are all equal, return only two lines: the
    description, and the list of names.
    """
    if len(descriptions) > 1 and len(set(descriptions.values())) == 1:
        return [next(iter(descriptions.values())), _name_list(sorted(descriptions))]
    lines = [f"{name}: {text}" if text else name for name, text in descriptions.items()]
    return lines[:MAX_LINES] + (
        [f"and {len(lines) - MAX_LINES} more"] if len(lines) > MAX_LINES else []
    )


def _name_list(names: Sequence[str]) -> str:
    remainder = [f"and {len(names) - MAX_LINES} more"] if len(names) > MAX_LINES else []
    return ", ".join([*names[:MAX_LINES], *remainder])


def _remedy_lines(
    cause: str, subjects: Collection[ProblemSubject], facts: CycleFacts
) -> Iterator[str]:
    """Yield a "To do" line for each distinct remedy, in the words that ``status`` uses."""
    if cause == SWARM_UNAVAILABLE:
        return
    secrets = list(dict.fromkeys(subject.secret for subject in subjects))
    services = {subject.service for subject in subjects}
    service = services.pop() if len(services) == 1 else ""
    name = secrets[0] if len(secrets) == 1 and secrets[0] else "NAME"
    steps = (
        (_advice_for_problem(Reason(cause), secret, name, service, facts), secret)
        for secret in secrets
    )
    for step, names in group_by_key(steps).items():
        if step:
            yield f"To do{f' for {_name_list(names)}' if len(names) < len(secrets) else ''}: {step}"


def _advice_for_problem(
    reason: Reason, secret: str, name: str, service: str, facts: CycleFacts
) -> str:
    """Return the advice for a notification about one secret's problem.

    Usually ``reason`` is the reason or the root cause that ``status`` shows for the secret. The
    advice is then the same "To do" text as in ``status``. That text is also used for an expiring
    lease with a known root cause, such as a pause.

    For any other ``reason``, return the steps for that reason alone.
    """
    condition = facts.conditions.get(secret)
    if condition is None:
        return remedy(reason, name, service, kind="")
    is_alarm = reason == Reason.LEASE_ENDING and condition.cause is not None
    if reason not in (condition.reason, condition.cause) and not is_alarm:
        condition = replace(condition, reason=reason, cause=None, deadline=None)
    return next_step(without_lease_ids(condition), name=name, service=service)
