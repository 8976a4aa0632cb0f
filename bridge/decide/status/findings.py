"""Collects all findings on one secret. ``Rank`` says which of them its status shows."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from bridge.decide.context import STATE_IS_LOST, Context
from bridge.decide.credentials.expiry import alarm_finding
from bridge.decide.status.refusals import obstructing_refusal, refusal_hold
from bridge.decide.status.subject import Subject, User
from bridge.decide.versions.prune import needed_by
from bridge.decide.versions.target import Target
from bridge.model.cycle.conditions import Hold
from bridge.model.cycle.findings import StatusFinding, leading
from bridge.model.cycle.ranks import Rank
from bridge.model.reasons import NOT_CONFIGURED, VAULT_AWAY, Reason, State
from bridge.model.stored.requests import Do, pause_of
from bridge.model.stored.verdicts import Refusal
from bridge.model.swarm.view import SwarmView
from bridge.model.text.engine_phrases import cause_of_failure

_AFTER_ROLLOUT = {
    Reason.RELEASE_ROLLED_BACK: (Rank.RELEASE_LOST, Rank.SERVICE_LOST_RELEASE),
    Reason.KIND_UNKNOWN: (Rank.KIND_UNKNOWN, Rank.SERVICE_OF_UNKNOWN_KIND),
    Reason.HAND_MADE_IN_USE: (Rank.KEEPS_HAND_MADE, Rank.SERVICE_PASSED_BY),
}
"""The holds on a service that hold up no update, with their ranks for it and for its secret."""


@dataclass(kw_only=True, slots=True)
class Findings:
    """The findings on one secret.

    Attributes:
        shown: The leading one, which may be a service's.
        of_secret: Those on the whole secret.
        users: The services, each with all findings on it.
        has_failure: Whether a version or a service has failed, even if that is not shown.
        refusal: The hold for a server's refusal of the leader's next action, if any.
    """

    shown: StatusFinding
    of_secret: Sequence[StatusFinding]
    users: Sequence[User]
    has_failure: bool
    refusal: Hold | None


def findings_of(subject: Subject, context: Context) -> Findings:
    """Return the findings on a secret, with the one that its status shows."""
    # Start with the delivery of the version: from Vault to the swarm, and on to each service.
    of_secret = list(_version_findings(subject, context))
    of_services = list(_service_findings(subject))
    delivery = leading((*of_secret, *of_services))

    # A stored refusal counts only while its action is due. Without Vault, that may be unknown.
    refusal = None
    is_unknown = context.vault.inferred and subject.vault_version is None
    if is_unknown or delivery.state == State.ROLLING:
        refusal = obstructing_refusal(subject.name, context.swarm)
    refused = refusal_hold(subject.name, refusal) if refusal else None
    if refused:
        of_secret.append(refused.as_finding(Rank.REFUSED))

    if subject.alarm:
        is_only_outage = (refused or delivery).reason in VAULT_AWAY
        of_secret.append(
            alarm_finding(subject.alarm, subject.deadlines, context, is_only_outage=is_only_outage)
        )

    later: dict[str, list[StatusFinding]] = {}
    holds = {(h.service, h.reason): h for h in subject.holds if h.reason in _AFTER_ROLLOUT}
    for key in sorted(holds):
        hold = holds[key]
        rank_for_service, rank_for_secret = _AFTER_ROLLOUT[hold.reason]
        finding = hold.as_finding(rank_for_service)
        later.setdefault(hold.service, []).append(finding)
        of_services.append(_for_secret(finding, rank_for_secret))
    for notice in subject.notices:
        if notice.reason == Reason.HAND_MADE_IN_USE:
            finding = notice.as_finding(Rank.KEEPS_HAND_MADE, State.SYNCED)
            later.setdefault(notice.service, []).append(finding)
            of_services.append(_for_secret(finding, Rank.HAND_MADE_WARNING))

    of_secret += subject.reported
    return Findings(
        shown=leading((*of_secret, *of_services)),
        of_secret=of_secret,
        users=[_completed(user, refusal, later.get(user.name, ())) for user in subject.users],
        has_failure=delivery.state == State.DEGRADED,
        refusal=refused,
    )


def _completed(user: User, refusal: Refusal | None, later: Sequence[StatusFinding]) -> User:
    """Return a service with the findings that do not come from the rollout step."""
    added = list(later)
    if refusal and user.name in refusal.services:
        update = leading(user.findings)
        if update.state == State.ROLLING:
            hold = Hold(
                secret=update.secret,
                service=user.name,
                reason=refusal.reason,
                message=refusal.message,
            )
            added.append(hold.as_finding(Rank.UPDATE_REFUSED))
    return replace(user, findings=(*user.findings, *added)) if added else user


def _service_findings(subject: Subject) -> Iterator[StatusFinding]:
    """Yield each service's leading finding, with the rank that it has for the whole secret."""
    if subject.target is None:
        return  # its services only repeat why the name gives no secret
    hold = subject.target.hold
    for user in subject.users:
        finding = leading(user.findings)
        if finding.state == State.DEGRADED:
            yield _for_secret(finding, Rank.SERVICE_DEGRADED)
        elif finding.state == State.HELD and hold and hold.waits:
            yield _for_secret(finding, Rank.SERVICE_HELD_MEANWHILE)
        elif finding.state == State.HELD:
            yield _for_secret(finding, Rank.SERVICE_HELD)
        elif finding.state == State.ROLLING:
            yield _for_secret(finding, Rank.SERVICE_ROLLING)


def _for_secret(finding: StatusFinding, rank: Rank) -> StatusFinding:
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


def _version_findings(subject: Subject, context: Context) -> Iterator[StatusFinding]:
    target = subject.target
    if target is None:
        yield _of_version_hold(subject.unmet or _unmapped_hold(subject.name, context))
        return
    if target.hold:
        yield _of_version_hold(target.hold)
    if target.create:
        yield StatusFinding(
            rank=Rank.NEW_VERSION,
            secret=subject.name,
            state=State.ROLLING,
            reason=target.create.reason,
            message=target.create.why,
        )
    elif failure := _failure_on_removed(target, context.swarm):
        yield failure
    for rank, reason, message in _holds_on_next_rollout(subject.name, context):
        yield Hold(secret=subject.name, reason=reason, message=message).as_finding(rank)


def _of_version_hold(hold: Hold) -> StatusFinding:
    if hold.reason in NOT_CONFIGURED:
        return hold.as_finding(Rank.UNMAPPED)
    return hold.as_finding(Rank.VERSION_AWAITED if hold.waits else Rank.VERSION_HELD)


def _holds_on_next_rollout(name: str, context: Context) -> Iterator[tuple[Rank, Reason, str]]:
    if pause := pause_of(context.swarm.pauses, name):
        yield Rank.PAUSED, Reason.PAUSED, pause.text
    if context.has_lost_state:
        yield Rank.STATE_LOST, Reason.STATE_LOST, STATE_IS_LOST
    audit = context.swarm.audit
    if audit and audit.holds:
        yield Rank.AUDIT_UNWRITABLE, Reason.AUDIT_UNWRITABLE, audit.trouble


def _failure_on_removed(target: Target, swarm: SwarmView) -> StatusFinding | None:
    """Return the newest version's failure on a service that was removed since, if any."""
    newest = target.mirrors[0] if target.mirrors else None
    if newest is None or newest.rolled_back:
        return None
    why = swarm.failure_on_removed(newest)
    if why is None:
        return None
    message = f"{newest.docker_name} failed on a service that was removed since: "
    return StatusFinding(
        rank=Rank.FAILED_ON_REMOVED,
        secret=target.secret.name,
        state=State.DEGRADED,
        reason=Reason.ROLL_FAILED,
        message=message + cause_of_failure(why),
    )


def _unmapped_hold(name: str, context: Context) -> Hold:
    """Return the fate of the versions of a secret that has left the configuration."""
    versions = context.unmapped[name]
    if context.swarm.wish_to(Do.FORGET, name):
        message = "its versions are removed"
        if needed := needed_by(versions, context.swarm):
            message += f" once nothing needs them: {needed}"
        return Hold(secret=name, reason=Reason.FORGOTTEN, message=message)
    why = "it is no longer in the configuration"
    used = any(version.id in context.swarm.services_by_secret for version in versions)
    if not used and any(tree.may_name(name) for tree in context.desired.trees):
        why = "no service asks for it or refers to it any more"
    return Hold(secret=name, reason=Reason.UNMAPPED, message=f"{why}; its versions are kept")
