"""Finds the root cause of a secret's status, and the other facts that decide its advice.

Say that a credential is about to expire because a pause holds its replacement. The status shows the
reason ``LeaseEnding``, but the cause is ``Paused``, so the advice is to run `resume`.

The facts become fields of ``Condition``. Reports choose their advice from those fields, and never
by parsing a message.
"""

from collections.abc import Hashable, Iterable, Iterator
from dataclasses import replace
from functools import cache

from bridge.decide.context import Context
from bridge.decide.credentials.deadlines import earliest_credential_expiry, has_lost_credential
from bridge.decide.rollout.reporting.unrepaired import steps_to_end_hold_at_once
from bridge.decide.services.unstarted import steps_for_blocked_rollout
from bridge.decide.status.findings import SecretFindings
from bridge.decide.status.status_row import StatusRow
from bridge.decide.versions.approvals import approval_of_waiting_version, failed_precheck
from bridge.decide.versions.command_messages import retry_moves_a_service
from bridge.decide.versions.commands import is_rolled_back
from bridge.decide.versions.late_writes import rollback_requested_after_write
from bridge.decide.versions.notices import why_resync_is_impossible
from bridge.decide.versions.rollback_targets import default_rollback_target
from bridge.decide.versions.target import SecretTarget
from bridge.decide.versions.try_results import results_in_use
from bridge.model.advice.step import (
    ALIAS,
    BASE64URL,
    ROTATE_EVERY,
    Command,
    OwnSteps,
    Setting,
)
from bridge.model.configuration.desired import DesiredSecret
from bridge.model.cycle.conditions import Condition, Hold, ServiceCondition, UnrevokedCredential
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
from bridge.model.stored.requests import Approval, RequestCommand
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView
from bridge.model.vault.view import NOT_QUERIED


def with_advice_facts(condition: Condition, row: StatusRow, swarm: SwarmView) -> Condition:
    """Return a condition with the facts that select its advice, unless it needs no advice.

    These are its pause, the holds on its failing services, the commands that would not help, and
    the settings that it has already.
    """
    reasons = {condition.reason, *(service.reason for service in condition.services)}
    is_well = reasons == {Reason.UP_TO_DATE} and not (row.is_overdue or row.leases)
    if is_well or row.target is None:
        return condition  # as for most secrets, in each cycle
    approvals = _futile_approve_commands(row, row.target, swarm)
    return replace(
        condition,
        pause=swarm.paused_as(row.name),
        held_by=tuple(dict.fromkeys(hold.reason for _, hold in row.holds_on_failing_services())),
        futile_commands=_cached_frozenset(*_futile_commands(row.target, swarm), *sorted(approvals)),
        configured=_cached_frozenset(*settings_already_configured(row.target.secret)),
    )


def case_specific_advice(
    row: StatusRow, services: Iterable[ServiceCondition], context: Context
) -> tuple[OwnSteps, ...]:
    """Return the special advice that a secret's holds, notices and services carry.

    Each ``Reason`` has standard advice for the operator. The code that creates a hold or a finding
    may attach steps that fit the case better, and these are then shown instead.
    """
    cases = []
    if row.alarm and row.alarm.cause == Reason.UNMAPPED:
        cases.append(OwnSteps(Reason.UNMAPPED, "", row.alarm.steps))
    # An unhealthy service needs its update now. After a verdict it is rolled back, and can wait.
    lifting = {}
    for failing, hold in row.holds_on_failing_services():
        if top_ranked(failing.findings).reason == Reason.SERVICE_UNHEALTHY:
            when = None if failing.is_broken_until_updated else "the service needs the held version"
            at_once = steps_to_end_hold_at_once(hold)
            lifting[hold.reason, hold.service] = tuple(replace(s, when=when) for s in at_once)
    for hold in (*row.holds, *row.notices):
        steps = lifting.get((hold.reason, hold.service)) or hold.steps
        if steps:
            cases.append(OwnSteps(hold.reason, hold.service, steps))
    for reported in services:
        steps = reported.steps
        service = context.swarm.service_by_name.get(reported.name)
        if service and reported.reason.family == ReasonFamily.BLOCKED:
            versions = context.swarm.versions_of(context.instance, row.name)
            steps = steps_for_blocked_rollout(service, versions, reported.message)
        if steps:
            cases.append(OwnSteps(reported.reason, reported.name, steps))
    return tuple(dict.fromkeys(cases))


def unrevoked_credentials(holds: Iterable[Hold], swarm: SwarmView) -> Iterator[UnrevokedCredential]:
    """Yield the credentials whose revocation has failed."""
    for hold in holds:
        if hold.reason != Reason.REVOCATION_FAILED or hold.waits:
            continue
        version = swarm.version_by_id.get(hold.version_id)
        if version and version.leased:
            has_expired = hold.cause is None  # else Vault has refused to shorten or revoke it
            yield UnrevokedCredential(
                version=version.identity.version,
                user=version.leased.user,
                serial=version.leased.serial,
                lease=version.leased.lease if has_expired else "",
                namespace=version.identity.source.namespace,
                is_urgent=bool(version.leased.at_once)
                or (has_expired and not version.leased.retiring),
            )


@cache
def _cached_frozenset[Member: Hashable](*members: Member) -> frozenset[Member]:
    """Return a cached frozenset, to save memory: thousands of secrets share a few distinct sets."""
    return frozenset(members)


def _futile_commands(target: SecretTarget, swarm: SwarmView) -> Iterator[RequestCommand]:
    """Yield the commands that would be refused for a secret, or would change nothing."""
    name, versions = target.secret.name, target.versions
    pending = swarm.operator_requests.get(name)
    is_withdrawn = bool(versions and target.deletion_of(versions[0]))
    if is_withdrawn or not _has_something_to_retry(target, swarm):
        yield RequestCommand.RETRY
    # The command goes by the labels, which may lag behind Vault's answers.
    former = default_rollback_target(versions, pending, facts_of=target.facts_of)
    if former is None or former != default_rollback_target(versions, pending):
        yield RequestCommand.ROLLBACK
    elif former == _newest_version_in_use(versions, swarm):
        yield RequestCommand.ROLLBACK  # the newer version is held, or services have left it again
    # During a pause, ``resume`` lifts only that.
    if swarm.pause_of(name) or not is_rolled_back(versions, pending):
        yield RequestCommand.RESUME
    if (
        not target.secret.leased
        or target.is_rotation_unfinished
        or swarm.pending_request(RequestCommand.ROTATE, name)
    ):
        yield RequestCommand.ROTATE
    if why_resync_is_impossible(target.secret):
        yield RequestCommand.RESYNC


def _has_something_to_retry(target: SecretTarget, swarm: SwarmView) -> bool:
    if retry_moves_a_service(target.versions, swarm) or failed_precheck(target.secret.name, swarm):
        return True
    results = results_in_use(target.versions, swarm)
    request = swarm.operator_requests.get(target.secret.name)
    return any(tried.fails for tried in results) or bool(results and request and request.refused)


def _newest_version_in_use(
    versions: Iterable[SecretVersion], swarm: SwarmView
) -> SecretVersion | None:
    return next((v for v in versions if v.id in swarm.services_by_secret), None)


def _futile_approve_commands(row: StatusRow, target: SecretTarget, swarm: SwarmView) -> set[str]:
    """Return each form of ``approve``, plain or with a flag, that would find nothing to approve."""
    reasons = {hold.reason for hold in row.holds_except_routine_waits()}
    futile = set()
    if any(reason.family == ReasonFamily.GATE for reason in reasons):
        plain = Approval(version=0, created="", at="", why="", by="")
        forms = {
            Command("approve"): plain,
            Command("approve", flag="all-waves"): replace(plain, all_waves=True),
            Command("approve", flag="outside-windows"): replace(plain, outside_windows=True),
        }
        for command, terms in forms.items():
            if approval_of_waiting_version(terms, target.versions, swarm) is None:
                futile.add(command.name_with_flag)
    is_damaged = target.hold and target.hold.reason in (
        Reason.CONTENT_DAMAGED,
        Reason.PRECHECK_FAILED,
    )
    if is_damaged or reasons & {Reason.RESTART_UNSAFE, Reason.CONTENT_DAMAGED}:
        futile.discard("approve")
    written = target.current
    if is_damaged and written and rollback_requested_after_write(written, target.versions):
        futile.add("approve")
    return futile


def settings_already_configured(secret: DesiredSecret) -> Iterator[Setting]:
    """Yield the settings that the secret already has, so that no advice suggests them."""
    if secret.aliases:
        yield ALIAS
    if secret.lease.rotate_every is not None:
        yield ROTATE_EVERY
    if secret.content.decode == BASE64URL.value:
        yield BASE64URL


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
    causes = _possible_root_causes(row, findings, context)
    return next((cause for cause in causes if cause not in (None, shown.reason)), None)


def _possible_root_causes(
    row: StatusRow, findings: SecretFindings, context: Context
) -> Iterator[Reason | None]:
    """Yield the possible causes of a secret's status, the most urgent first.

    Some items are None, which the caller skips.
    """
    shown = findings.shown
    if row.target and shown.state in (State.HELD, State.DEGRADED):
        yield _why_services_lack_working_value(row, findings, context)
    # Another problem that needs an operator comes before a failed revocation. A pause does not.
    hold = row.lasting_hold(Reason.REVOCATION_FAILED)
    if hold and (shown.reason == hold.reason or shown.reason in NO_ALERT_REASONS):
        yield hold.cause if hold.cause == Reason.PERMISSION_DENIED else hold.reason
    if _unmanaged_alias_notice(row, shown):
        yield Reason.ALIAS_UNMANAGED
    if _notices_of_stale_deploys_being_repaired(row, shown):
        yield Reason.STALE_DEPLOY
    yield _why_credential_expires(row, findings)
    if shown.state == State.DEGRADED:
        # A corrected value may have a misspelt field. The status must then say more than to write
        # a corrected value.
        reasons = (hold.reason for hold in row.holds_except_routine_waits() if not hold.service)
        yield from (reason for reason in reasons if reason.family == ReasonFamily.CONTENT)


def with_causes_in_message(message: str, row: StatusRow, shown: StatusFinding) -> str:
    """Return a secret's status message, extended by the problems that may have caused the status.

    These are stale deploys, credentials that no longer work, and a Docker secret that has the
    alias's name but is not managed by the bridge.
    """
    parts = [notice.message for notice in _notices_of_stale_deploys_being_repaired(row, shown)]
    if shown.rank == Rank.SERVICE_ROLLING or shown.reason == Reason.SERVICE_UNHEALTHY:
        # A service either has such a credential, or lacks tasks while it gets the replacement.
        dead = {v.id: v for service in row.services if (v := service.dead_credential)}
        for version in dead.values():
            fate = "was revoked, or has expired"
            if version.leased and version.leased.dead:
                fate = "no longer works"
            elif version.leased and version.leased.retiring:
                fate = "is retired"
            parts.append(f"the credential of {version.docker_name} {fate}")
    parts.append(message)
    if alias := _unmanaged_alias_notice(row, shown):
        parts.append(alias.message)
    return "; ".join(filter(None, parts))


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
        alarm = row.lasting_hold(Reason.LEASE_ENDING)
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
    if row.target is None or row.lasting_hold(Reason.LEASE_ENDING) or lasts_until_expiry:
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
