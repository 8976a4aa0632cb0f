"""Raise an alarm for services that will still use a credential when it expires.

Say that `api` uses `db_v3`, which expires at noon. While a replacement is expected, the alarm
(``LeaseEnding``) comes only shortly before noon. If `db` is paused, so that no replacement will
come, the alarm comes earlier. Every output takes the alarm from the holds and findings made here.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from math import inf

from bridge.decide.context import Context
from bridge.decide.credentials.deadlines import (
    OBSTACLE_ENTRY_REMOVED,
    OBSTACLE_NO_SUCCESSOR,
    CredentialDeadline,
)
from bridge.decide.credentials.stage import GenerationStage
from bridge.decide.credentials.usable import invalidity_text
from bridge.decide.decision import Decision, merge_decisions
from bridge.model.configuration.desired import LeaseRules
from bridge.model.cycle.conditions import Hold, LeaseCondition
from bridge.model.cycle.findings import StatusFinding
from bridge.model.cycle.ranks import Rank
from bridge.model.reasons import VAULT_UNAVAILABLE, Reason, State
from bridge.model.swarm.view import group_by_key
from bridge.model.text.times import timestamp
from bridge.model.vault.view import ALL_SECRETS, NOT_QUERIED, VaultErrors
from bridge.model.versions.documents import Unreadable
from bridge.model.versions.source import InvalidatedBy

ALARM_TTL_SHARE = 1 / 3
"""The share of its TTL that a lease has left when a failing lookup or renewal raises the alarm.

A renewal is due when two thirds are left.
"""

_ALARM_REASONS = frozenset((Reason.LEASE_ENDING, Reason.LEASE_UNSTABLE))
_ALARM_NOW = -inf
_NO_ALARM = inf
_MAX_NAMES_IN_MESSAGE = 5
_HOUR = 3600.0


def plan_expiry_alarms(
    deadlines: Sequence[CredentialDeadline], decided: Decision, context: Context
) -> Decision:
    """Return a hold for each expiry alarm that is due, and wake-up times for the later alarms."""
    if not deadlines:
        return Decision()
    alarmed = {hold.secret for hold in decided.holds if hold.reason in _ALARM_REASONS}
    rules = {secret.name: secret.lease for secret in context.desired.secrets}
    decisions = []
    alike_groups = group_by_key(
        ((d.generation.stored.id, d.obstacle, d.is_being_replaced), d) for d in deadlines
    )
    for alike in alike_groups.values():
        name = alike[0].secret
        alarm_at = _alarm_time(alike[0], rules.get(name, LeaseRules()), context.rollout.timeout)
        # The secret as a whole may have an alarm already.
        if alarm_at <= context.now and name not in alarmed:
            decisions.append(Decision(holds=tuple(_expiry_alarm_holds(alike, context))))
        times = [alarm_at]
        expires_at = alike[0].lifetime.expires_at
        if expires_at and (alike[0].obstacle or alarm_at <= context.now):
            times += (expires_at - _HOUR, expires_at)  # the text changes
        wake = tuple(at for at in times if context.now < at < _NO_ALARM)
        decisions.append(Decision(wake=wake).with_wakeups_assigned_to(name))
    return merge_decisions(decisions)


def _alarm_time(deadline: CredentialDeadline, rules: LeaseRules, timeout: float) -> float:
    lifetime, obstacle = deadline.lifetime, deadline.obstacle
    source = deadline.generation.stored.identity.source
    if deadline.is_being_replaced:
        return _NO_ALARM
    if obstacle == OBSTACLE_ENTRY_REMOVED or (obstacle and lifetime.is_invalid):
        return _ALARM_NOW
    if lifetime.expires_at is None:
        # It may end at any moment, unless it is being renewed.
        is_pending = (
            lifetime.lookup_failure is None
            or lifetime.lookup_failure.reason == Reason.LOOKING_AGAIN
        )
        return _ALARM_NOW if obstacle and not is_pending else _NO_ALARM
    if obstacle is None and source.is_renewed_by_vault:
        return _NO_ALARM  # a single static role gets its next password only when Vault rotates it
    return lifetime.expires_at - _alarm_lead_time(deadline, rules, timeout)


def _alarm_lead_time(deadline: CredentialDeadline, rules: LeaseRules, timeout: float) -> float:
    """Return how many seconds before a credential's known expiry the alarm is raised."""
    lifetime, source = deadline.lifetime, deadline.generation.stored.identity.source
    time_for_rollouts = min(2 * timeout, lifetime.length / 2)
    if deadline.obstacle is None:
        return time_for_rollouts / 2  # the forced rollout may still succeed
    if deadline.obstacle.reason == Reason.RELEASE_FAILED:
        time_for_rollouts *= 2  # warn before the forced rollout stops a healthy task
    if lifetime.lookup_failure and source.has_lease:
        return lifetime.length * ALARM_TTL_SHARE  # a short outage wakes nobody
    if deadline.obstacle == OBSTACLE_NO_SUCCESSOR or source.is_renewed_by_vault:
        return time_for_rollouts  # the successor comes from outside, and may come late
    return max(time_for_rollouts, rules.rotate_before * lifetime.length / 2)


def _expiry_alarm_holds(alike: Sequence[CredentialDeadline], context: Context) -> Iterator[Hold]:
    """Yield the holds that warn of one credential's expiry, one for each service or alias with it.

    ``alike`` has the deadlines of those services, or of the alias. Each hold's message lists the
    services. If Vault is unavailable and the expiry is unknown, a single hold is yielded for the
    whole secret.
    """
    first = alike[0]
    obstacle, failure = first.obstacle, first.lifetime.lookup_failure
    is_undated = first.lifetime.expires_at is None and not first.lifetime.is_invalid
    if is_undated and obstacle and obstacle.reason in VAULT_UNAVAILABLE:
        # That is true of all leased secrets at once, and equal messages are shown as one.
        message = f"{obstacle.text}; the credential in use {_expiry_text(first, context)}"
        yield Hold(
            secret=first.secret, reason=Reason.LEASE_ENDING, message=message, cause=obstacle.reason
        )
        return
    names = [deadline.service or "its alias" for deadline in alike]
    holders = ", ".join(names[:_MAX_NAMES_IN_MESSAGE])
    if names[_MAX_NAMES_IN_MESSAGE:]:
        holders += f" and {len(names) - _MAX_NAMES_IN_MESSAGE} more"
    message = (
        f"the credential of {first.generation.stored.docker_name} {_expiry_text(first, context)},"
        f" and {holders} still {'have' if names[1:] else 'has'} it"
    )
    if obstacle:
        message += f"; {obstacle.text}"
    if failure and obstacle == OBSTACLE_ENTRY_REMOVED:
        message += f"; {failure.reason}: {failure.message}"
    for deadline in alike:
        yield Hold(
            secret=first.secret,
            reason=Reason.LEASE_ENDING,
            message=message,
            service=deadline.service,
            cause=obstacle.reason if obstacle else None,
            steps=obstacle.steps if obstacle else (),
        )


def _expiry_text(deadline: CredentialDeadline, context: Context) -> str:
    lifetime, expires_at = deadline.lifetime, _displayed_expiry(deadline, context)
    if expires_at is not None and expires_at <= context.now:
        return (
            f"{'expired' if lifetime.is_invalid else 'was due to expire'} at "
            f"{timestamp(expires_at)}"
        )
    if lifetime.is_invalid:
        return invalidity_text(deadline.generation, context)
    if deadline.generation.stage == GenerationStage.DOUBTFUL:
        return "was not found in Vault"
    if expires_at is not None:
        return f"expires at {timestamp(expires_at)}"
    if lifetime.lookup_failure:
        return "may expire at any moment (the bridge cannot look up when)"
    if context.vault.inferred:
        return "will expire (`status --vault` says when)"
    return "expires at its maximum TTL (the bridge cannot look up when)"


def _displayed_expiry(deadline: CredentialDeadline, context: Context) -> float | None:
    """Return a credential's expiry as messages show it; None if it is unknown.

    It is rounded down to the minute, so that the text does not change with each lookup. A
    certificate's expiry, and any expiry within the next hour, is not rounded.
    """
    expires_at = deadline.generation.expiry_to_report(deadline.lifetime.expires_at)
    is_exact = deadline.generation.stored.identity.source.invalidation == InvalidatedBy.EXPIRY
    if expires_at is None or is_exact or expires_at <= context.now + _HOUR:
        return expires_at
    return expires_at // 60 * 60  # it may be shown for weeks, and each new text is written to Vault


# --- Findings -------------------------------------------------------------------------------------


def services_at_risk_in_vault_outage(
    deadlines: Iterable[CredentialDeadline], alarms: Mapping[str, Hold], context: Context
) -> Iterator[tuple[str, Reason]]:
    """Yield ``(service name, reason)`` for each credential that may expire while Vault is down.

    The reason says why Vault is unavailable. In the leader, a service is included once the outage
    has raised the expiry alarm of its secret. A command such as ``status`` does not know the
    leader's alarms, so it includes the service as soon as the leader reports the outage.
    """
    for deadline in deadlines:
        alarm = alarms.get(deadline.secret)
        reason = alarm.cause if alarm else None
        answer = context.vault.result_for(deadline.generation.stored.identity.source)
        if context.vault.inferred and isinstance(answer, Unreadable) and answer != NOT_QUERIED:
            reason = answer.reason  # a command has the leader's error, but not its alarm
        if reason and reason in VAULT_UNAVAILABLE:
            yield deadline.service, reason


def with_expiry_added_to_outage_message(
    errors: VaultErrors, deadlines: Iterable[CredentialDeadline], context: Context
) -> VaultErrors:
    """Return the errors from Vault, with the earliest credential expiry added if Vault is down.

    The leader publishes the extended message, since commands such as ``status`` cannot look up the
    expiry during the outage.
    """
    outage = errors.get(ALL_SECRETS)
    in_use = [deadline for deadline in deadlines if deadline.service]
    if outage is None or outage.reason not in VAULT_UNAVAILABLE or not in_use:
        return errors
    first = min(
        in_use, key=lambda deadline: (deadline.lifetime.expires_at or _ALARM_NOW, deadline.secret)
    )
    expiry = _expiry_text(first, context)
    message = f"{outage.message}; the leader reports that the credential of {first.secret} {expiry}"
    return {ALL_SECRETS: replace(outage, message=message)}


def has_lost_credential(deadlines: Iterable[CredentialDeadline]) -> bool:
    """Return whether a service has a credential that no longer works."""
    return any(deadline.service and deadline.lifetime.is_invalid for deadline in deadlines)


def earliest_credential_expiry(
    deadlines: Iterable[CredentialDeadline], context: Context
) -> float | None:
    """Return the earliest known expiry of the credentials that are not being replaced, or None."""
    times = []
    for deadline in deadlines:
        is_only_renamed = deadline.secret in context.unconfigured_versions and not deadline.obstacle
        if not (deadline.is_being_replaced or is_only_renamed):
            times.append(_displayed_expiry(deadline, context))
    return min(filter(None, times), default=None)


def lease_conditions_of_removed_entry(
    leases: Iterable[LeaseCondition], deadlines: Iterable[CredentialDeadline]
) -> tuple[LeaseCondition, ...]:
    """Return the status of each lease of a secret that was removed from the configuration."""
    by_number = {d.generation.stored.identity.version: d for d in deadlines}
    return tuple(
        _lease_condition_of_removed_entry(lease, by_number.get(lease.version)) for lease in leases
    )


def _lease_condition_of_removed_entry(
    lease: LeaseCondition, deadline: CredentialDeadline | None
) -> LeaseCondition:
    """Correct a lease's status for the fact that its secret was removed from the configuration.

    The result shows the credential's real expiry, and announces no replacement.
    """
    if deadline is None or deadline.obstacle != OBSTACLE_ENTRY_REMOVED:
        return lease
    lifetime = deadline.lifetime
    if lease.static:
        lease = replace(lease, lease_expires_at=lifetime.expires_at)
    if lease.static or lifetime.is_invalid:
        lease = replace(lease, next="nothing replaces it", next_at=None)
    return lease if lifetime.lookup_failure else replace(lease, max_expiry=lifetime.expires_at)


def finding_for_expiry_alarm(
    alarm: Hold, deadlines: Sequence[CredentialDeadline], context: Context, *, is_only_outage: bool
) -> StatusFinding:
    """Turn the alarm that a secret's credential expires into a finding for the secret's status.

    Args:
        is_only_outage: Whether an outage of Vault is the only problem: the secret is held for it,
            and no service fails.
    """
    if alarm.cause == Reason.LEASE_VANISHED:
        # That says more than the alarm, and is the documented reason for a pipeline's lease.
        alarm = replace(alarm, reason=Reason.LEASE_VANISHED)
    if alarm.cause not in VAULT_UNAVAILABLE:
        return alarm.as_finding(Rank.EXPIRES, State.HELD)
    is_guess = earliest_credential_expiry(deadlines, context) is None and not has_lost_credential(
        deadlines
    )
    rank = Rank.MAY_EXPIRE if is_guess and is_only_outage else Rank.EXPIRES_IN_OUTAGE
    return alarm.as_finding(rank, State.HELD)
