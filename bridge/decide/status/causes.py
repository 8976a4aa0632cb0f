"""Finds the root cause behind a secret's status, which decides the advice that an operator gets.

Say that a credential is about to expire because a pause holds its replacement. The status shows the
reason ``LeaseEnding``, but the cause is ``Paused``, so the advice is to run `resume`.
"""

from __future__ import annotations

from collections.abc import Iterator

from bridge.decide.context import Context
from bridge.decide.credentials.expiry import first_expiry, has_lost_credential
from bridge.decide.status.advice_facts import why_correction_is_unusable
from bridge.decide.status.findings import SecretFindings
from bridge.decide.status.status_row import StatusRow
from bridge.model.cycle.conditions import Hold
from bridge.model.cycle.findings import StatusFinding, top_ranked
from bridge.model.cycle.ranks import Rank
from bridge.model.reasons import NEEDS_NOBODY, Alert, EffectOfExpiry, Reason, ReasonFamily, State
from bridge.model.vault.view import NOT_QUERIED


def root_cause_of(subject: StatusRow, findings: SecretFindings, context: Context) -> Reason | None:
    """Return the root cause of a secret's status; None if the shown reason is itself the root."""
    shown = findings.shown
    if shown.reason == Reason.UP_TO_DATE:
        return None
    for cause in _candidate_causes(subject, findings, context):
        if cause not in (None, shown.reason):
            return cause
    return None


def _candidate_causes(
    subject: StatusRow, findings: SecretFindings, context: Context
) -> Iterator[Reason | None]:
    """Yield the possible causes, the most urgent first; a check that finds none may yield None."""
    shown = findings.shown
    if subject.target and shown.state in (State.HELD, State.DEGRADED):
        yield _why_no_working_value(subject, findings, context)
    yield _failed_revocation(subject, shown)
    if _unmanaged_alias(subject, shown):
        yield Reason.ALIAS_UNMANAGED
    if _stale_deploys_being_repaired(subject, shown):
        yield Reason.STALE_DEPLOY
    yield _why_credential_expires(subject, findings)
    if shown.state == State.DEGRADED:
        yield why_correction_is_unusable(subject.name, subject.lasting_holds())


def with_causes_in_message(message: str, subject: StatusRow, shown: StatusFinding) -> str:
    """Add the causes to a status message: stale deploys, dead credentials, an unmanaged alias."""
    parts = [notice.message for notice in _stale_deploys_being_repaired(subject, shown)]
    if shown.rank == Rank.SERVICE_ROLLING or shown.reason == Reason.SERVICE_UNHEALTHY:
        parts += _dead_credential_messages(subject)
    parts.append(message)
    if alias := _unmanaged_alias(subject, shown):
        parts.append(alias.message)
    return "; ".join(filter(None, parts))


def _dead_credential_messages(subject: StatusRow) -> Iterator[str]:
    """Yield a message for each invalid credential that a service has, or is recovering from."""
    dead = {v.id: v for user in subject.services if (v := user.dead_credential)}
    for version in dead.values():
        fate = "was revoked, or has expired"
        if version.leased and version.leased.dead:
            fate = "no longer works"
        elif version.leased and version.leased.retiring:
            fate = "is retired"
        yield f"the credential of {version.docker_name} {fate}"


def _unmanaged_alias(subject: StatusRow, shown: StatusFinding) -> Hold | None:
    """Return the secret's ``AliasUnmanaged`` notice, if a deploy may have caused the finding.

    Deploys that name an unmanaged alias give services a value that the bridge does not have.
    """
    if shown.reason.family != ReasonFamily.DEPLOY:
        return None
    return next(reversed(subject.notices_for(Reason.ALIAS_UNMANAGED)), None)


def _stale_deploys_being_repaired(subject: StatusRow, shown: StatusFinding) -> list[Hold]:
    """Return the secret's ``StaleDeploy`` notices, if its rollout is repairing a stale deploy."""
    if shown.state != State.ROLLING:
        return []
    if any(hold.reason == Reason.RELEASE_ROLLED_BACK for hold in subject.holds):
        return []  # Swarm has undone the deploy, and that has its own steps
    notices = subject.notices_for(Reason.STALE_DEPLOY)
    return notices if any(notice.waits for notice in notices) else []


def _why_no_working_value(
    subject: StatusRow, findings: SecretFindings, context: Context
) -> Reason | None:
    shown = findings.shown
    obstacle = _obstacle_to_new_value(subject, context)
    inner = (obstacle.cause or obstacle.reason) if obstacle else None
    # Services need a new credential, so the cause is whatever blocks that credential.
    if has_lost_credential(subject.deadlines) or shown.reason == Reason.LEASE_ENDING:
        if inner not in (None, Reason.WINDOW_CLOSED):
            return inner
        alarm = _first_expiry_alarm(subject)
        if alarm and alarm.cause:
            return alarm.cause
    if shown.reason == Reason.SERVICE_UNHEALTHY:
        return _why_tasks_fail(subject)
    # Advice to supply a new value is useless while a hold blocks new values, so report that hold.
    # A withdrawal is not the cause: the version had failed before it was withdrawn.
    if inner is None or inner.alert == Alert.NO or inner.family == ReasonFamily.WITHDRAWN:
        return None
    return inner if _calls_for_new_value(shown.reason) else None


def _why_tasks_fail(subject: StatusRow) -> Reason | None:
    for user, hold in subject.holds_on_failing_services():
        if user.is_broken_until_updated or hold.reason == Reason.RELEASE_FAILED:
            return hold.reason
    return Reason.LEASE_VANISHED if subject.is_locked_out() else None


def _calls_for_new_value(reason: Reason) -> bool:
    return reason.family == ReasonFamily.FAILED or reason == Reason.CHANGED_MEANWHILE


def _first_expiry_alarm(subject: StatusRow) -> Hold | None:
    return next((h for h in subject.lasting_holds() if h.reason == Reason.LEASE_ENDING), None)


def _failed_revocation(subject: StatusRow, shown: StatusFinding) -> Reason | None:
    """Return the cause to report for a failed revocation; None if there is none to report.

    The cause is reported if the status shows that failure, or a reason that needs no operator. An
    intended hold, such as a pause, therefore cannot hide the failure.
    """
    if shown.reason != Reason.REVOCATION_FAILED and shown.reason not in NEEDS_NOBODY:
        return None
    for hold in subject.lasting_holds():
        if hold.reason == Reason.REVOCATION_FAILED:
            return hold.cause if hold.cause == Reason.PERMISSION_DENIED else hold.reason
    return None


def _why_credential_expires(subject: StatusRow, findings: SecretFindings) -> Reason | None:
    if findings.shown.rank == Rank.EXPIRES_IN_OUTAGE:
        return findings.shown.cause
    if subject.alarm:
        return Reason.UNMAPPED if subject.alarm.cause == Reason.UNMAPPED else None
    # An outage of Vault may have cost a failing service the credential of another secret.
    for user in findings.services:
        if user.name in subject.outages and top_ranked(user.findings).state == State.DEGRADED:
            return subject.outages[user.name]
    return None


def expiry_to_show(subject: StatusRow, context: Context) -> float | None:
    """Return when the credential in use expires, if its replacement is held up."""
    if not subject.deadlines or has_lost_credential(subject.deadlines):
        return None
    obstacle = _obstacle_to_new_value(subject, context)
    if subject.target is None or _first_expiry_alarm(subject) or _hold_lasts_until_expiry(obstacle):
        return first_expiry(subject.deadlines, context)
    return None


def _obstacle_to_new_value(subject: StatusRow, context: Context) -> Hold | None:
    """Return the lasting hold on mirroring or issuing the next version; None if there is none."""
    target = subject.target
    if target is None or target.hold is None or target.hold.waits:
        return None
    if context.vault.paths.get(target.secret.source) == NOT_QUERIED:
        return None  # nothing is known about Vault
    return target.hold


def _hold_lasts_until_expiry(obstacle: Hold | None) -> bool:
    if obstacle is None or obstacle.reason.expiry == EffectOfExpiry.LIFTS:
        return False
    if obstacle.reason == Reason.ROLL_FAILED:
        return False  # the next try comes before the expiry
    # An outage of Vault has one line for all secrets, which names the first expiry.
    return obstacle.reason.family != ReasonFamily.VAULT_AWAY
