"""Writes the messages below the table of ``status``: each cause once, with its next steps."""

from collections.abc import Hashable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from itertools import chain
from typing import Literal

from bridge import encode
from bridge.model.configuration.desired import AskedBy
from bridge.model.cycle.conditions import Condition, Hold, ServiceCondition
from bridge.model.reasons import Owner, Reason, State
from bridge.model.swarm.view import group_by_key
from bridge.model.text.names import abbreviated_list
from bridge.model.vault.view import NOT_QUERIED
from bridge.report.instance_holds import (
    condition_from_instance_hold,
    instance_holds_not_in_conditions,
)
from bridge.report.next_step import (
    services_affected_by,
    step_sentences,
    with_credential_expiry_sentence,
)


@dataclass(frozen=True, slots=True)
class _Message:
    """A message about a secret, or about some of its services."""

    secret: Condition
    services: tuple[str, ...]
    text: str
    reason: Reason
    state: State
    names_services: bool = field(default=False, kw_only=True)

    @property
    def subject_names(self) -> str:
        """The names of the secret and the services concerned."""
        name = self.secret.shown_name or "all secrets"
        if self.names_services or not self.services:
            return name
        return f"{name} on {abbreviated_list(self.services)}"

    @property
    def may_have_next_steps(self) -> bool:
        """Whether the secret's next steps may be printed below this message."""
        if self.reason == Reason.REVOCATION_FAILED and self.secret.unrevoked:
            return True  # neither a pending request nor a rollout locks that user
        if Reason.WISHED in (self.secret.reason, self.secret.cause):
            return False  # the step might repeat the pending request
        if State.ROLLING in (self.state, self.secret.state):
            return self.secret.cause == Reason.STALE_DEPLOY
        if self.state == State.SYNCED:
            return self.secret.state == State.SYNCED and self.reason == self.secret.reason
        return self.text != NOT_QUERIED.message

    def root_cause_first(self) -> tuple[bool, bool]:
        """Return the sort key that puts the message on the secret's root cause first."""
        return self.reason != self.secret.root_reason, self.reason != self.secret.reason


def message_and_step_lines(*conditions: Condition, holds: Iterable[Hold] = ()) -> Iterator[str]:
    """Yield the secrets' messages, with each secret's "To do" below the message of its cause.

    Secrets with the same message, as in an outage, share one line. If a service waits for the same
    reason as its secret, only the secret's message is yielded.
    """
    return _message_lines(_all_messages(conditions, holds), "one line")


def detail_lines(condition: Condition, holds: Iterable[Hold]) -> Iterator[str]:
    """Yield the messages about one secret, with each next step on a line of its own."""
    return _message_lines(_all_messages([condition], holds), "separate lines")


_ORDINARY_WAITS = (Reason.WAITING_FOR_WAVE, Reason.WOULD_RERUN, Reason.SERVICE_BUSY)
"""Reasons that count as normal progress in the state ``Rolling``, although they have next steps."""


def overview_lines(conditions: Sequence[Condition], holds: Iterable[Hold]) -> Iterator[str]:
    """Yield the messages and next steps of many secrets, shortened for the overview of ``status``.

    Each secret gets at most one message on the normal progress of its rollout, and only the first
    of its advised steps. There are two exceptions, for which all steps are shown:

    - ``KindUnknown``, whose first step only reads the service's log;
    - a hold on all secrets, for which no ``status NAME`` could show the other steps.
    """
    messages = []
    with_progress = set()
    for message in _all_messages(conditions, holds):
        is_ordinary = message.reason.owner == Owner.NOBODY or message.reason in _ORDINARY_WAITS
        if message.state == State.ROLLING and is_ordinary:
            if message.secret.name in with_progress:
                continue
            with_progress.add(message.secret.name)
        messages.append(message)
    return _message_lines(messages, "only first")


_StepLayout = Literal["one line", "separate lines", "only first"]
"""How the sentences of a secret's steps become lines."""


def _all_messages(conditions: Sequence[Condition], holds: Iterable[Hold]) -> list[_Message]:
    holds = tuple(holds)
    of_instance = map(
        condition_from_instance_hold, instance_holds_not_in_conditions(conditions, holds)
    )
    own = chain(*map(_messages_of_condition, (*of_instance, *conditions)))
    restore_warnings = chain(*map(_hidden_warnings_about_restored_file, conditions))
    return [
        *own,
        *dict.fromkeys(_messages_for_unmentioned_holds(conditions, holds)),
        *restore_warnings,
    ]


def _hidden_warnings_about_restored_file(condition: Condition) -> Iterator[_Message]:
    """Yield the warning that a deploy removed a secret's file, and the bridge put the file back.

    It is yielded only if the secret's condition shows a more important problem instead. Otherwise
    the condition's own message gives the warning.
    """
    reason = Reason.STALE_DEPLOY
    # Only a deploy that took a file away has steps of its own.
    names = {own.service for own in condition.own_steps if own.reason == reason}
    text = next((each.message for each in condition.outranked if each.reason == reason), None)
    if text is None or not names or condition.root_reason == reason:
        return
    listed = [s.name for s in condition.services if s.name in names and s.asked_by == AskedBy.FILE]
    if listed:  # the secret's one list of steps belongs to the other finding
        edit = f"remove {abbreviated_list(listed)} from the `services` of {condition.name}"
        text += f". To take it away for good, first {edit} or remove that entry"
    yield _Message(condition, (), text, reason, State.SYNCED)


def _message_lines(messages: Sequence[_Message], layout: _StepLayout) -> Iterator[str]:
    by_secret = group_by_key((m.secret.name, m) for m in messages if m.may_have_next_steps)
    leading = {name: min(own, key=_Message.root_cause_first) for name, own in by_secret.items()}
    # The messages on a write that affects several secrets form one group, as do equal messages.
    writes = shared_bad_writes({m.secret.name: m.secret for m in messages}.values())
    shared = {secrets[0].bad_write for secrets in writes}
    by_cause: dict[Hashable, list[_Message]] = {}
    for message in messages:
        cause: Hashable = message.text, message.reason, message.state
        if message.reason == message.secret.reason and message.secret.bad_write in shared:
            cause = message.secret.bad_write
        by_cause.setdefault(cause, []).append(message)
    for alike in by_cause.values():
        yield from _lines_of_one_cause(alike)
        secrets = [m.secret for m in alike if leading.get(m.secret.name) is m]
        # The first step only reads the log. The later ones set the service's `kind`, so show all.
        needs_all = layout == "only first" and alike[0].reason == Reason.KIND_UNKNOWN
        yield from _step_lines(secrets, "separate lines" if needs_all else layout)


def _lines_of_one_cause(messages: Sequence[_Message]) -> list[str]:
    lines = []
    for (text, reason), same in group_by_key(((m.text, m.reason), m) for m in messages).items():
        separator = "; " if any(message.services for message in same) else ", "
        subjects = abbreviated_list([message.subject_names for message in same], separator)
        lines.append(f"{subjects}: {text} ({reason})")
    secrets = list({message.secret.name: message.secret for message in messages}.values())
    if len(secrets) > 1 and len(lines) > 1:
        return [f"{bad_write_title(secrets)}:", *(f"  {line}" for line in lines)]
    return lines


def shared_bad_writes(conditions: Iterable[Condition]) -> list[Sequence[Condition]]:
    """Return the secrets of each bad write that affects several."""
    by_write = group_by_key((c.bad_write, c) for c in conditions if c.bad_write)
    return [secrets for secrets in by_write.values() if len(secrets) > 1]


def bad_write_title(secrets: Sequence[Condition]) -> str:
    """Return the heading for several secrets that have the same ``bad_write``."""
    write = f"version {secrets[0].vault_version} of {secrets[0].source}"
    return f"One write, {write}, affects {len(secrets)} secrets"


def _step_lines(conditions: Sequence[Condition], layout: _StepLayout) -> Iterator[str]:
    """Yield the "To do" lines for secrets that have the same message, without repeating advice."""
    name = "NAME" if conditions[1:] else ""
    services = {name for c in conditions for name in services_affected_by(c, c.root_reason)}
    service = services.pop() if len(services) == 1 else ""
    steps = ((_steps_as_lines(c, layout, name, service), c.name) for c in conditions)
    for (first, *others), names in group_by_key(pair for pair in steps if pair[0]).items():
        yield (
            f"  To do{f' for {abbreviated_list(names)}' if len(names) < len(conditions) else ''}: "
            f"{first}"
        )
        yield from (f"    {line}" for line in others)


def _steps_as_lines(
    condition: Condition, layout: _StepLayout, name: str, service: str
) -> tuple[str, ...]:
    lines = step_sentences(condition, name=name, service=service)
    if not lines:
        return ()
    name = name or condition.name  # a hold on all secrets has none, and so no `status NAME`
    if layout == "one line":
        lines = [". ".join(lines)]
    elif layout == "only first" and len(lines) > 1 and name:
        lines = [f"{lines[0]}. More steps: `{encode.shell('vault-bridge', 'status', name)}`"]
    return *lines[:-1], with_credential_expiry_sentence(lines[-1], condition)


def _messages_for_unmentioned_holds(
    conditions: Iterable[Condition], holds: Iterable[Hold]
) -> Iterator[_Message]:
    """Yield messages for the important holds that a secret's own message does not mention.

    A hold for a failed revocation is always important. If the secret is ``Degraded``, its message
    is about the failure. Then a hold for an expiring lease is important too, and so is any hold on
    the whole secret.
    """
    by_name = {condition.name: condition for condition in conditions}
    for hold in holds:
        secret = by_name.get(hold.secret)
        if secret is None or hold.waits or hold.message == secret.message:
            continue
        concerns_secret = not hold.service or hold.reason == Reason.LEASE_ENDING
        is_behind_failure = secret.state == State.DEGRADED and concerns_secret
        if is_behind_failure or hold.reason == Reason.REVOCATION_FAILED:
            yield _Message(secret, (), hold.message, hold.reason, State.HELD)


def _service_message_text(service: ServiceCondition) -> str:
    if service.reason == Reason.FIELDS_CHANGED and service.asked_by == AskedBy.FILE:
        # A synced secret has no step to warn that its `services` list is about to undo a deploy.
        return f"{service.message}. To keep the present fields, edit the entry's `services`"
    return service.message


def _messages_of_condition(condition: Condition) -> Iterator[_Message]:
    reason = condition.reason
    service_messages = {service.message_with_name for service in condition.services}
    service_messages |= {service.message for service in condition.services}
    has_own_message = bool(condition.message) and condition.message not in service_messages
    if has_own_message:
        yield _Message(condition, (), condition.message, reason, condition.state)
    reported = (
        s for s in condition.services if s.message and not (has_own_message and s.reason == reason)
    )
    for cause, alike in group_by_key(
        ((_service_message_text(s), s.reason, s.state), s) for s in reported
    ).items():
        names = tuple(service.name for service in alike)
        yield _Message(condition, names, *cause, names_services=alike[0].is_named)
    hidden = (
        ((f.message, f.reason), s.name) for s in condition.services if (f := s.hidden_failure)
    )
    for (text, reason), names in group_by_key(hidden).items():
        yield _Message(condition, names, text, reason, State.DEGRADED)
