"""Finds the root cause behind a secret's status, which decides the advice that an operator gets.

Say that a credential is about to expire because a pause holds its replacement. The status shows the
reason ``LeaseEnding``, but the cause is ``Paused``, so the advice is to run `resume`.
"""

from __future__ import annotations

from collections.abc import Iterator

from bridge.decide.context import Context
from bridge.decide.credentials.deadlines import earliest_credential_expiry, has_lost_credential
from bridge.decide.status.advice_facts import why_new_content_is_refused
from bridge.decide.status.findings import SecretFindings
from bridge.decide.status.status_row import StatusRow
from bridge.model.cycle.conditions import Hold
from bridge.model.cycle.findings import StatusFinding, top_ranked
from bridge.model.cycle.ranks import Rank
from bridge.model.reasons import (
    NO_ALERT_REASONS,
    Alert,
    EffectOfExpiry,
    Reason,
    ReasonFamily,
    State,
)
from bridge.model.vault.view import NOT_QUERIED

_FIXED_BY_NEW_VALUE = {
    Reason.CHANGED_MEANWHILE,
    *(reason for reason in Reason if reason.family == ReasonFamily.FAILED),
}


def root_cause_of(row: StatusRow, findings: SecretFindings, context: Context) -> Reason | None:
    """Return the underlying cause of a secret's status; None if its reason is the whole cause.

    For example, the status shows that a credential will soon expire, and the root cause is the
    pause that holds its replacement.
    """
    shown = findings.shown
    if shown.reason == Reason.UP_TO_DATE:
        return None
    for cause in _possible_root_causes(row, findings, context):
        if cause not in (None, shown.reason):
            return cause
    return None


def _possible_root_causes(
    row: StatusRow, findings: SecretFindings, context: Context
) -> Iterator[Reason | None]:
    """Yield the possible causes of a secret's status, the most urgent first.

    Some items are None, which the caller skips.
    """
    shown = findings.shown
    if row.target and shown.state in (State.HELD, State.DEGRADED):
        yield _why_services_lack_working_value(row, findings, context)
    yield _why_revocation_fails(row, shown)
    if _unmanaged_alias_notice(row, shown):
        yield Reason.ALIAS_UNMANAGED
    if _notices_of_stale_deploys_being_repaired(row, shown):
        yield Reason.STALE_DEPLOY
    yield _why_credential_expires(row, findings)
    if shown.state == State.DEGRADED:
        yield why_new_content_is_refused(row.name, row.holds_except_routine_waits())


def with_causes_in_message(message: str, row: StatusRow, shown: StatusFinding) -> str:
    """Return a secret's status message, extended by the problems that may have caused the status.

    These are stale deploys, credentials that no longer work, and a Docker secret that has the
    alias's name but is not managed by the bridge.
    """
    parts = [notice.message for notice in _notices_of_stale_deploys_being_repaired(row, shown)]
    if shown.rank == Rank.SERVICE_ROLLING or shown.reason == Reason.SERVICE_UNHEALTHY:
        parts += _dead_credential_messages(row)
    parts.append(message)
    if alias := _unmanaged_alias_notice(row, shown):
        parts.append(alias.message)
    return "; ".join(filter(None, parts))


def _dead_credential_messages(row: StatusRow) -> Iterator[str]:
    """Yield a message for each credential that no longer works and still affects a service.

    The service either has the credential, or lacks tasks while it is updated to the replacement.
    """
    dead = {v.id: v for service in row.services if (v := service.dead_credential)}
    for version in dead.values():
        fate = "was revoked, or has expired"
        if version.leased and version.leased.dead:
            fate = "no longer works"
        elif version.leased and version.leased.retiring:
            fate = "is retired"
        yield f"the credential of {version.docker_name} {fate}"


def _unmanaged_alias_notice(row: StatusRow, shown: StatusFinding) -> Hold | None:
    """Return the notice that a Docker secret has the alias's name, but is not the bridge's.

    A deploy that names this Docker secret gives services a value that the bridge does not know. The
    notice is returned only if ``shown``, the finding in the secret's status, is about a deploy.
    Otherwise, or if there is no such notice, the result is None.
    """
    if shown.reason.family != ReasonFamily.DEPLOY:
        return None
    return next(reversed(row.notices_for(Reason.ALIAS_UNMANAGED)), None)


def _notices_of_stale_deploys_being_repaired(row: StatusRow, shown: StatusFinding) -> list[Hold]:
    """Return the secret's ``StaleDeploy`` notices, if its rollout is repairing a stale deploy."""
    if shown.state != State.ROLLING:
        return []
    if any(hold.reason == Reason.RELEASE_ROLLED_BACK for hold in row.holds):
        return []  # Swarm has undone the deploy, and that has its own steps
    notices = row.notices_for(Reason.STALE_DEPLOY)
    return notices if any(notice.waits for notice in notices) else []


def _why_services_lack_working_value(
    row: StatusRow, findings: SecretFindings, context: Context
) -> Reason | None:
    shown = findings.shown
    obstacle = _hold_blocking_next_version(row, context)
    inner = (obstacle.cause or obstacle.reason) if obstacle else None
    # Services need a new credential, so the cause is whatever blocks that credential.
    if has_lost_credential(row.deadlines) or shown.reason == Reason.LEASE_ENDING:
        if inner not in (None, Reason.WINDOW_CLOSED):
            return inner
        alarm = _first_hold_about_expiring_credential(row)
        if alarm and alarm.cause:
            return alarm.cause
    if shown.reason == Reason.SERVICE_UNHEALTHY:
        return _why_tasks_fail(row)
    # Advice to supply a new value is useless while a hold blocks new values, so report that hold.
    # A withdrawal is not the cause: the version had failed before it was withdrawn.
    if inner is None or inner.alert == Alert.NO or inner.family == ReasonFamily.WITHDRAWN:
        return None
    return inner if shown.reason in _FIXED_BY_NEW_VALUE else None


def _why_tasks_fail(row: StatusRow) -> Reason | None:
    for service, hold in row.holds_on_failing_services():
        if service.is_broken_until_updated or hold.reason == Reason.RELEASE_FAILED:
            return hold.reason
    return Reason.LEASE_VANISHED if row.has_service_with_lost_credential() else None


def _first_hold_about_expiring_credential(row: StatusRow) -> Hold | None:
    return next(
        (h for h in row.holds_except_routine_waits() if h.reason == Reason.LEASE_ENDING), None
    )


def _why_revocation_fails(row: StatusRow, shown: StatusFinding) -> Reason | None:
    """Return the reason to report if the revocation of a secret's credential fails; else None.

    ``shown`` is the finding in the secret's status. If it is about another problem that needs an
    operator, that problem comes first and the result is None. If it is about an intended hold, such
    as a pause, the failed revocation is still reported.
    """
    if shown.reason != Reason.REVOCATION_FAILED and shown.reason not in NO_ALERT_REASONS:
        return None
    for hold in row.holds_except_routine_waits():
        if hold.reason == Reason.REVOCATION_FAILED:
            return hold.cause if hold.cause == Reason.PERMISSION_DENIED else hold.reason
    return None


def _why_credential_expires(row: StatusRow, findings: SecretFindings) -> Reason | None:
    if findings.shown.rank == Rank.EXPIRES_IN_OUTAGE:
        return findings.shown.cause
    if row.alarm:
        return Reason.UNMAPPED if row.alarm.cause == Reason.UNMAPPED else None
    # An outage of Vault may have cost a failing service the credential of another secret.
    for service in findings.services:
        if service.name in row.outages and top_ranked(service.findings).state == State.DEGRADED:
            return row.outages[service.name]
    return None


def expiry_if_replacement_is_held(row: StatusRow, context: Context) -> float | None:
    """Return when the credential in use expires, if its replacement is held up."""
    if not row.deadlines or has_lost_credential(row.deadlines):
        return None
    obstacle = _hold_blocking_next_version(row, context)
    lasts_until_expiry = (
        obstacle is not None
        and obstacle.reason.expiry != EffectOfExpiry.LIFTS
        # The next try comes before the expiry.
        and obstacle.reason != Reason.ROLL_FAILED
        # An outage of Vault has one line for all secrets, which names the first expiry.
        and obstacle.reason.family != ReasonFamily.VAULT_AWAY
    )
    if row.target is None or _first_hold_about_expiring_credential(row) or lasts_until_expiry:
        return earliest_credential_expiry(row.deadlines, context)
    return None


def _hold_blocking_next_version(row: StatusRow, context: Context) -> Hold | None:
    """Return the hold that keeps a secret's next version from being mirrored or issued.

    The result is None if there is no such hold, if it is only a routine wait (``Hold.waits``), or
    if Vault was not asked.
    """
    target = row.target
    if target is None or target.hold is None or target.hold.waits:
        return None
    if context.vault.paths.get(target.secret.source) == NOT_QUERIED:
        return None  # nothing is known about Vault
    return target.hold
