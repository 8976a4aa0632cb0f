"""Tells the swarm's operators what to do next about a secret.

The terminal, the status page and notifications all use these sentences.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace

from bridge.decide.status.advice import (
    advice_for_unconfirmed_users,
    advice_steps_for,
)
from bridge.model.advice.sentences import (
    format_steps,
    sentences_with_then_or,
    step_sentence_with_command,
)
from bridge.model.advice.step import Setting
from bridge.model.cycle.conditions import Condition, ServiceCondition
from bridge.model.reasons import Reason, ReasonFamily, State
from bridge.model.stored.leased import UnconfirmedUser
from bridge.model.text.times import timestamp


def next_step(
    condition: Condition, *, name: str = "", service: str | None = None, cause: Reason | None = None
) -> str:
    """Return the "To do" text for a secret; empty if there is nothing to do.

    The text lists the operator's steps. It also mentions a pause that would delay their effect, and
    says when the credential in use expires.

    Args:
        name: The name or placeholder for the secret in commands; by default the secret's name.
        service: The service to name in commands. By default it is the affected service, if only one
            is affected.
        cause: The reason to give steps for; by default the root cause of the secret's state.
    """
    sentences = step_sentences(condition, name=name, service=service, cause=cause)
    return with_credential_expiry_sentence(". ".join(sentences), condition)


def next_step_for_service(condition: Condition, service: ServiceCondition) -> str:
    """Return the "To do" text for one of a secret's services, whose problem may be its own."""
    cause = condition.cause or service.reason
    if service.reason.family == ReasonFamily.BLOCKED:
        cause = service.reason  # its tasks do not start, whatever is wrong with the secret
    return next_step(condition, service=service.name, cause=cause)


def step_sentences(
    condition: Condition, *, name: str = "", service: str | None = None, cause: Reason | None = None
) -> list[str]:
    """Return a sentence for each step that an operator should take about a secret.

    ``next_step`` explains the arguments. Unlike that function, this one adds no sentence on when
    the credential expires.
    """
    if service is None:
        service = sole_affected_service(condition, cause or condition.root_reason)
    steps = advice_steps_for(condition, cause, service=service)
    return sentences_with_then_or(
        steps, lambda step: step_sentence_with_command(step, name or condition.name, service)
    )


def without_lease_ids(condition: Condition) -> Condition:
    """Return the condition without lease ids, for output that other programs may store."""
    unrevoked = tuple(replace(credential, lease="") for credential in condition.unrevoked)
    return replace(condition, unrevoked=unrevoked) if unrevoked else condition


def services_affected_by(condition: Condition, cause: Reason) -> list[str]:
    """Return the names of a secret's services that have the reason ``cause``."""
    names = []
    for service in condition.services:
        reasons = [service.reason]
        if cause in condition.held_by:  # the service's failure outranks its hold
            reasons += [finding.reason for finding in service.outranked]
        if cause in reasons:
            names.append(service.name)
    return names


def sole_affected_service(condition: Condition, cause: Reason) -> str:
    """Return the name of the only service that has the reason ``cause``.

    The result is empty if no service has that reason, or if several have it.
    """
    names = services_affected_by(condition, cause)
    return names[0] if len(names) == 1 else ""


def with_credential_expiry_sentence(step: str, condition: Condition) -> str:
    """Append a sentence on the expiry of the credential in use to the advice in ``step``.

    The sentence says when the credential expires, or that it is lost already. Nothing is
    appended if ``step`` is empty, or if the credential is valid and has no deadline.
    """
    if step and condition.has_lost_credential:
        return f"{step}. This is urgent: services need a new credential"
    if step and condition.deadline is not None:
        return f"{step}. The credential in use expires at {timestamp(condition.deadline)}"
    return step


def remedy(
    reason: Reason, secret: str, service: str = "", *, kind: str, configured: Iterable[Setting] = ()
) -> str:
    """Return what an operator should do about a reason; empty if there is nothing to do.

    The commands in the text have the secret's name filled in.

    Args:
        service: Name of the affected service; empty if there is none, or several.
        kind: Source type, see ``DesiredSecret.kind``; empty if it does not matter.
        configured: The configuration keys that are already set for the secret, so that the advice
            does not suggest adding them.
    """
    condition = Condition(
        name=secret,
        state=State.HELD,
        reason=reason,
        message="",
        vault_version=None,
        running_version=None,
        kind=kind,
        configured=frozenset(configured),
    )
    return next_step(condition, service=service)


def unconfirmed_users_warning(users: Sequence[UnconfirmedUser]) -> str:
    """Return the warning that former users may still have access; empty without such users."""
    warnings = []
    if names := [user.name for user in users if user.may_log_in]:
        leases = "leases of the users" if names[1:] else "lease of the user"
        verb = "did not" if any(user.logs_in for user in users) else "did not appear to"
        warnings.append(
            f"Vault has revoked the {leases} {', '.join(names)}, who may still log in: the role's"
            f" `revocation_statements` {verb} drop or lock a user"
        )
    if names := [user.name for user in users if user.sessions_on]:
        warnings.append(
            f"open sessions of the user {' and the user '.join(names)} outlive the revocation, and"
            " may still read and write"
        )
    return "; ".join(warnings)


def unconfirmed_users_lines(secret: str, users: Sequence[UnconfirmedUser]) -> Iterator[str]:
    """Yield that warning and its "To do" as lines for a terminal; nothing without such users."""
    if warning := unconfirmed_users_warning(users):
        yield f"{secret}: {warning}"
        yield f"  To do: {format_steps(advice_for_unconfirmed_users(users), secret)}"
