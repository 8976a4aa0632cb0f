"""Collects all findings on one secret. ``Rank`` says which of them its status shows."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from bridge.decide.context import STATE_LOST_MESSAGE, Context
from bridge.decide.credentials.deadlines import finding_for_expiry_alarm
from bridge.decide.decision import Decision
from bridge.decide.inputs.trees import is_about_empty_tree
from bridge.decide.status.refusals import (
    hold_for_refused_write,
    refused_write_blocking_next_version,
)
from bridge.decide.status.status_row import ServiceOfSecret, StatusRow
from bridge.decide.versions.notices import removal_notices
from bridge.decide.versions.prune import why_still_needed
from bridge.decide.versions.target import SecretTarget
from bridge.model.cycle.conditions import Hold
from bridge.model.cycle.findings import StatusFinding, failure_of, top_ranked
from bridge.model.cycle.ranks import Rank
from bridge.model.reasons import NOT_CONFIGURED, VAULT_UNAVAILABLE, Reason, ReasonFamily, State
from bridge.model.stored.refusals import RefusedWrite
from bridge.model.stored.requests import RequestCommand
from bridge.model.swarm.view import group_by_key

_RANKS_OF_NON_BLOCKING_HOLDS = {
    Reason.RELEASE_ROLLED_BACK: (Rank.RELEASE_LOST, Rank.SERVICE_LOST_RELEASE),
    Reason.KIND_UNKNOWN: (Rank.KIND_UNKNOWN, Rank.SERVICE_OF_UNKNOWN_KIND),
    Reason.HAND_MADE_IN_USE: (Rank.KEEPS_HAND_MADE, Rank.SERVICE_PASSED_BY),
}
"""For each hold that blocks no update: its rank in the service's status, and in the secret's."""


@dataclass(kw_only=True, slots=True)
class SecretFindings:
    """The findings on one secret.

    Attributes:
        shown: The top-ranked finding, which the status shows. It may be about one service.
        secret_findings: The findings about the secret as a whole.
        services: The secret's services, each with all its findings.
        has_failure: Whether a version or a service has failed, even if that is not shown.
        refusal: The hold that says that Vault or Docker keeps refusing the leader's next write for
            this secret; else None.
    """

    shown: StatusFinding
    secret_findings: Sequence[StatusFinding]
    services: Sequence[ServiceOfSecret]
    has_failure: bool
    refusal: Hold | None


def findings_of(row: StatusRow, context: Context) -> SecretFindings:
    """Return all findings about a secret and its services, and choose which the status shows."""
    # Start with the delivery of the version: from Vault to the swarm, and on to each service.
    of_secret = list(_version_findings(row, context))
    of_services = list(_service_findings(row))
    delivery = top_ranked((*of_secret, *of_services))

    # A stored refusal counts only while its action is due. Without Vault, that may be unknown.
    refusal = None
    is_unknown = context.vault.inferred and row.vault_version is None
    if is_unknown or delivery.state == State.ROLLING:
        refusal = refused_write_blocking_next_version(row.name, context.swarm)
    refused = hold_for_refused_write(row.name, refusal) if refusal else None
    if refused:
        of_secret.append(refused.as_finding(Rank.REFUSED))

    if row.alarm:
        is_only_outage = (refused or delivery).reason in VAULT_UNAVAILABLE
        of_secret.append(
            finding_for_expiry_alarm(
                row.alarm, row.deadlines, context, is_only_outage=is_only_outage
            )
        )

    later: dict[str, list[StatusFinding]] = {}
    holds = {
        (h.service, h.reason): h for h in row.holds if h.reason in _RANKS_OF_NON_BLOCKING_HOLDS
    }
    for key in sorted(holds):
        hold = holds[key]
        rank_for_service, rank_for_secret = _RANKS_OF_NON_BLOCKING_HOLDS[hold.reason]
        finding = hold.as_finding(rank_for_service)
        later.setdefault(hold.service, []).append(finding)
        of_services.append(_restate_as_finding_about_secret(finding, rank_for_secret))
    for notice in row.notices:
        if notice.reason == Reason.HAND_MADE_IN_USE:
            finding = notice.as_finding(Rank.KEEPS_HAND_MADE, State.SYNCED)
            later.setdefault(notice.service, []).append(finding)
            of_services.append(_restate_as_finding_about_secret(finding, Rank.HAND_MADE_WARNING))
        elif notice.reason == Reason.RESTART_UNSAFE:
            finding = notice.as_finding(Rank.NEXT_ROTATION_HELD, State.SYNCED)
            later.setdefault(notice.service, []).append(finding)
            of_services.append(_restate_as_finding_about_secret(finding, finding.rank))

    of_secret += row.non_rollout_findings
    return SecretFindings(
        shown=top_ranked((*of_secret, *of_services)),
        secret_findings=of_secret,
        services=[
            _with_extra_findings(service, refusal, later.get(service.name, ()))
            for service in row.services
        ],
        has_failure=delivery.state == State.DEGRADED,
        refusal=refused,
    )


def _with_extra_findings(
    service: ServiceOfSecret, refusal: RefusedWrite | None, later: Sequence[StatusFinding]
) -> ServiceOfSecret:
    """Return a service with the findings in ``later`` added to those that it has.

    ``refusal`` is a write that Vault or Docker keeps refusing. If it blocks this service's update,
    a finding about it is added too.
    """
    added = list(later)
    if refusal and service.name in refusal.services:
        update = top_ranked(service.findings)
        if update.state == State.ROLLING:
            hold = Hold(
                secret=update.secret,
                service=service.name,
                reason=refusal.reason,
                message=refusal.message,
            )
            added.append(hold.as_finding(Rank.UPDATE_REFUSED))
    return replace(service, findings=(*service.findings, *added)) if added else service


def _service_findings(row: StatusRow) -> Iterator[StatusFinding]:
    """Yield the top-ranked finding of each of a secret's services that is not ``Synced``.

    Each is turned into a finding about the secret, with a new rank. The secret's status can then
    show it, if no other finding ranks higher.
    """
    if row.target is None:
        return  # the services' findings would only repeat why no such secret is configured
    hold = row.target.hold
    for service in row.services:
        finding = top_ranked(service.findings)
        is_about_version = (
            finding.rank == Rank.VERSION_FAILED or finding.reason.family == ReasonFamily.FAILED
        )
        if finding.state == State.DEGRADED and is_about_version:
            yield _restate_as_finding_about_secret(finding, Rank.FAILED_ON_SERVICE)
        elif finding.state == State.DEGRADED:
            yield _restate_as_finding_about_secret(finding, Rank.SERVICE_DEGRADED)
        elif finding.state == State.HELD and hold and hold.waits:
            yield _restate_as_finding_about_secret(finding, Rank.SERVICE_HELD_MEANWHILE)
        elif finding.state == State.HELD:
            yield _restate_as_finding_about_secret(finding, Rank.SERVICE_HELD)
        elif finding.state == State.ROLLING:
            yield _restate_as_finding_about_secret(finding, Rank.SERVICE_ROLLING)


def _restate_as_finding_about_secret(finding: StatusFinding, rank: Rank) -> StatusFinding:
    message = finding.message
    if message and not finding.is_named:
        message = f"{finding.service}: {message}"
    return StatusFinding(
        rank=rank,
        secret=finding.secret,
        service=finding.service,
        state=finding.state,
        reason=finding.reason,
        message=message,
        cause=finding.cause,
    )


def _version_findings(row: StatusRow, context: Context) -> Iterator[StatusFinding]:
    target = row.target
    if target is None:
        yield _finding_of_version_hold(
            row.unresolved_hold or _unconfigured_secret_hold(row.name, context)
        )
        return
    if target.hold:
        yield _finding_of_version_hold(target.hold)
    if target.create:
        yield StatusFinding(
            rank=Rank.NEW_VERSION,
            secret=row.name,
            state=State.ROLLING,
            reason=target.create.reason,
            message=target.create.why,
        )
    elif target.versions and not target.versions[0].rolled_back:
        # No service is left to report a failure on one that has since been removed.
        failures = (
            failure_of(target.versions[0], service_id, context.swarm)
            for service_id in target.versions[0].failed_service_ids
        )
        if failure := next((each for each in failures if each.is_service_removed), None):
            hold = Hold(secret=row.name, reason=Reason.ROLL_FAILED, message=failure.sentence())
            yield hold.as_finding(Rank.FAILED_ON_REMOVED, State.DEGRADED)

    # These hold the next rollout, whether or not one is due.
    if pause := context.swarm.pause_of(row.name):
        yield Hold(secret=row.name, reason=Reason.PAUSED, message=pause.text).as_finding(
            Rank.PAUSED
        )
    for rank, hold in holds_on_all_secrets(context).items():
        yield replace(hold, secret=row.name).as_finding(rank)


def _finding_of_version_hold(hold: Hold) -> StatusFinding:
    if hold.reason in NOT_CONFIGURED:
        return hold.as_finding(Rank.UNMAPPED)
    if is_about_empty_tree(hold.secret, hold.reason):
        return hold.as_finding(Rank.VERSION_AWAITED, State.SYNCED)
    return hold.as_finding(Rank.VERSION_AWAITED if hold.waits else Rank.VERSION_HELD)


def holds_on_all_secrets(context: Context) -> dict[Rank, Hold]:
    """Return the holds for a lost state config and for evidence that cannot be written, by rank."""
    holds = {}
    if context.is_state_config_lost:
        holds[Rank.STATE_LOST] = Hold(
            secret="", reason=Reason.STATE_LOST, message=STATE_LOST_MESSAGE
        )
    if (audit := context.swarm.audit) and audit.holds:
        holds[Rank.AUDIT_UNWRITABLE] = Hold(
            secret="", reason=Reason.AUDIT_UNWRITABLE, message=audit.error
        )
    return holds


def _unconfigured_secret_hold(name: str, context: Context) -> Hold:
    """Return the hold for a secret that is no longer configured.

    Its message says whether the secret's versions are kept, or are being removed after `forget`.
    """
    versions = context.unconfigured_versions[name]
    if context.swarm.pending_request(RequestCommand.FORGET, name):
        message = "its versions are removed"
        if needed := why_still_needed(versions, context.swarm):
            message += f" once nothing needs them: {needed}"
        return Hold(secret=name, reason=Reason.FORGOTTEN, message=message)
    why = "it is no longer in the configuration"
    used = any(version.id in context.swarm.services_by_secret for version in versions)
    if not used and any(tree.could_produce_name(name) for tree in context.desired.trees):
        why = "no service asks for it or refers to it any more"
    return Hold(secret=name, reason=Reason.UNMAPPED, message=f"{why}; its versions are kept")


_RANK_BY_WARNING = {
    Reason.OVERDUE: Rank.OVERDUE,
    Reason.LEASE_UNSTABLE: Rank.LEASE_UNSTABLE,
    Reason.CONTENT_CHANGED: Rank.CONTENT_CHANGED,
    Reason.CONTENT_DAMAGED: Rank.CONTENT_DAMAGED,
    Reason.PRECHECK_FAILED: Rank.UNTESTED,
}
"""The notices that a status shows. Others are only for the log, or belong to one service."""


def non_rollout_findings(
    targets: Sequence[SecretTarget],
    context: Context,
    *,
    decision: Decision,
    leases: Decision,
    aliases: Decision,
) -> Iterator[StatusFinding]:
    """Yield the status findings that come from leases, aliases and warnings, and not from rollouts.

    Args:
        decision: Everything that this cycle has decided, including ``leases`` and ``aliases``.
        leases: The part of the decision that renews and revokes credentials.
        aliases: The part of the decision that switches aliases.
    """
    for hold in leases.holds:
        # Skip unconfigured secrets: they get an expiry alarm if a service is in danger.
        if hold.secret not in context.unconfigured_versions:
            yield hold.as_finding(Rank.LEASE_HELD, State.HELD)
    for hold in aliases.holds:
        yield hold.as_finding(Rank.ALIAS_BEHIND)
    for hold in reversed(decision.holds):  # the newest generation first
        if hold.reason == Reason.REVOCATION_FAILED:
            yield hold.as_finding(Rank.UNREVOKED, State.HELD)
        elif hold.reason == Reason.CREDENTIAL_ENDED and not hold.service:
            yield hold.as_finding(Rank.VALUE_REFUSED, State.DEGRADED)
        elif hold.reason == Reason.OVERDUE:
            yield hold.as_finding(Rank.CERTIFICATE_EXPIRED)
        elif hold.reason == Reason.WISH_REFUSED:
            yield hold.as_finding(Rank.REQUEST_REFUSED, State.SYNCED)
    for notice in reversed(aliases.notices):
        yield notice.as_finding(Rank.ALIAS_WARNING, State.SYNCED)
    yield from _warnings(targets, decision.notices, context)


def _warnings(
    targets: Sequence[SecretTarget], notices: Sequence[Hold], context: Context
) -> Iterator[StatusFinding]:
    for notice in notices:
        if notice.reason in _RANK_BY_WARNING:
            yield notice.as_finding(_RANK_BY_WARNING[notice.reason], State.SYNCED)
    # One deploy usually hits several services, and the warning names them all.
    deploys = group_by_key(
        (n.secret, n.message) for n in notices if n.reason == Reason.STALE_DEPLOY
    )
    for name, messages in deploys.items():
        notice = Hold(secret=name, reason=Reason.STALE_DEPLOY, message="; ".join(messages))
        yield notice.as_finding(Rank.STALE_DEPLOY, State.SYNCED)
    for notice in removal_notices(targets).values():
        yield notice.as_finding(Rank.VERSION_REMOVED, State.SYNCED)
    # The name that a tree derives from one of its paths may be that of another secret.
    names = {target.secret.name for target in targets}
    for hold in reversed(context.unmet):
        if hold.secret in names and not hold.service:
            yield hold.as_finding(Rank.NAME_CLASH, State.SYNCED)
