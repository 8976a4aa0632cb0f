"""Collects the facts that decide which advice a secret gets, such as its pause and its holds.

The facts become fields of ``Condition``. Reports choose their advice from those fields and the
cause, and never by parsing a message.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Iterator
from dataclasses import dataclass, replace
from functools import cache
from typing import TypeVar

from bridge.decide.context import Context
from bridge.decide.rollout.reporting.unrepaired import steps_to_end_hold_at_once
from bridge.decide.services.unstarted import steps_for_blocked_rollout
from bridge.decide.status.status_row import StatusRow
from bridge.decide.versions.approvals import approval_of_waiting_version
from bridge.decide.versions.command_messages import retry_moves_a_service
from bridge.decide.versions.commands import is_rolled_back
from bridge.decide.versions.late_writes import rollback_requested_after_write
from bridge.decide.versions.notices import why_resync_is_impossible
from bridge.decide.versions.rollback_targets import default_rollback_target
from bridge.decide.versions.target import SecretTarget
from bridge.model.advice.step import (
    ALIAS,
    BASE64URL,
    ROTATE_EVERY,
    Command,
    OwnSteps,
    Setting,
    Steps,
)
from bridge.model.configuration.desired import DesiredSecret
from bridge.model.cycle.conditions import Condition, Hold, ServiceCondition, UnrevokedCredential
from bridge.model.cycle.findings import top_ranked
from bridge.model.reasons import Reason, ReasonFamily, State
from bridge.model.stored.requests import Approval, RequestCommand
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView

_Member = TypeVar("_Member", bound=Hashable)


@dataclass(frozen=True, kw_only=True, slots=True)
class AdviceFacts:
    """The facts about a secret that decide which advice an operator gets for it.

    Attributes:
        pause: The pause that applies: ``""`` if all secrets are paused, the secret's name if only
            this secret is paused, and None if there is no pause.
        held_by: The reasons for which the updates of the secret's failing services are held.
        futile_commands: The commands that would be refused, or would change nothing.
        existing_settings: The settings that the secret has already, so that no advice suggests
            them. ``Condition`` gets a copy of all these fields, and calls this field
            ``configured``.
    """

    pause: str | None = None
    held_by: tuple[Reason, ...] = ()
    futile_commands: frozenset[str] = frozenset()
    existing_settings: frozenset[Setting] = frozenset()


NO_ADVICE = AdviceFacts()


def advice_facts(row: StatusRow, swarm: SwarmView) -> AdviceFacts:
    """Return the facts that select the advice for a secret.

    These are its pause, the holds on its failing services, the commands that would not help, and
    the settings that it has already.
    """
    target = row.target
    if target is None:
        return NO_ADVICE
    is_gated = any(
        hold.reason.family == ReasonFamily.GATE for hold in row.holds_except_routine_waits()
    )
    approvals = set(_futile_approve_commands(target, swarm)) if is_gated else set()
    if any(hold.reason == Reason.RESTART_UNSAFE for hold in row.holds_except_routine_waits()):
        approvals.discard("approve")
    if any(hold.reason == Reason.CONTENT_DAMAGED for hold in row.holds_except_routine_waits()):
        approvals.discard("approve")
    if target.hold and target.hold.reason == Reason.CONTENT_DAMAGED:
        approvals.discard("approve")
        if target.current and rollback_requested_after_write(target.current, target.versions):
            approvals.add("approve")
    return AdviceFacts(
        pause=next((name for name in ("", row.name) if name in swarm.pauses), None),
        held_by=tuple(dict.fromkeys(hold.reason for _, hold in row.holds_on_failing_services())),
        futile_commands=_cached_frozenset(*_futile_commands(target, swarm), *sorted(approvals)),
        existing_settings=_cached_frozenset(*settings_already_configured(target.secret)),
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
    lifting = dict(_steps_to_lift_holds_on_unhealthy_services(row)) if row.holds else {}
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


def _steps_to_lift_holds_on_unhealthy_services(
    row: StatusRow,
) -> Iterator[tuple[tuple[Reason, str], Steps]]:
    """Yield advice on how to remove each hold that keeps an unhealthy service from being updated.

    Each item is ``((the hold's reason, service name), steps)``.
    """
    for service, hold in row.holds_on_failing_services():
        if top_ranked(service.findings).reason != Reason.SERVICE_UNHEALTHY:
            continue  # after a verdict the service is rolled back, so its update can wait
        when = None if service.is_broken_until_updated else "the service needs the held version"
        steps = tuple(replace(step, when=when) for step in steps_to_end_hold_at_once(hold))
        yield (hold.reason, hold.service), steps


def why_new_content_is_refused(secret: str, holds: Iterable[Hold]) -> Reason | None:
    """Return the reason why the content of a secret's new version is refused; None if it is not.

    An operator may write a corrected value after a failure, and misspell a field. Without this
    reason, the status would only repeat the advice to write a corrected value.
    """
    reasons = (hold.reason for hold in holds if hold.secret == secret and not hold.service)
    return next((reason for reason in reasons if reason.family == ReasonFamily.CONTENT), None)


def with_refused_content_as_cause(condition: Condition, holds: Iterable[Hold]) -> Condition:
    """Return a ``Degraded`` condition with its cause set, if the secret's new value was refused.

    ``holds`` shows whether the value was refused. A condition that has a cause already is returned
    unchanged. Commands call this when they have found holds that are not in the plan.
    """
    if condition.state != State.DEGRADED or condition.cause:
        return condition
    return replace(condition, cause=why_new_content_is_refused(condition.name, holds))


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
def _cached_frozenset(*members: _Member) -> frozenset[_Member]:
    """Return a cached frozenset, to save memory: thousands of secrets share a few distinct sets."""
    return frozenset(members)


def _futile_commands(target: SecretTarget, swarm: SwarmView) -> Iterator[RequestCommand]:
    """Yield the commands that would be refused for a secret, or would change nothing."""
    name, versions = target.secret.name, target.versions
    pending = swarm.operator_requests.get(name)
    is_withdrawn = bool(versions and target.deletion_of(versions[0]))
    if is_withdrawn or not retry_moves_a_service(versions, swarm):
        yield RequestCommand.RETRY
    # The command goes by the labels, which may lag behind Vault's answers.
    former = default_rollback_target(versions, pending, facts_of=target.facts_of)
    if former is None or former != default_rollback_target(versions, pending):
        yield RequestCommand.ROLLBACK
    elif _is_newest_version_in_use(former, versions, swarm):
        yield RequestCommand.ROLLBACK  # the newer version is held, or services have left it again
    # During a pause, ``resume`` lifts only that.
    if "" in swarm.pauses or name in swarm.pauses or not is_rolled_back(versions, pending):
        yield RequestCommand.RESUME
    if (
        not target.secret.leased
        or target.is_rotation_unfinished
        or swarm.pending_request(RequestCommand.ROTATE, name)
    ):
        yield RequestCommand.ROTATE
    if why_resync_is_impossible(target.secret):
        yield RequestCommand.RESYNC


def _is_newest_version_in_use(
    version: SecretVersion, versions: Iterable[SecretVersion], swarm: SwarmView
) -> bool:
    return version == next((v for v in versions if v.id in swarm.services_by_secret), None)


def _futile_approve_commands(target: SecretTarget, swarm: SwarmView) -> Iterator[str]:
    """Yield each form of ``approve``, plain or with a flag, that would find nothing to approve."""
    plain = Approval(version=0, created="", at="", why="", by="")
    forms = {
        Command("approve"): plain,
        Command("approve", flag="all-waves"): replace(plain, all_waves=True),
        Command("approve", flag="outside-windows"): replace(plain, outside_windows=True),
    }
    for command, terms in forms.items():
        if approval_of_waiting_version(terms, target.versions, swarm) is None:
            yield command.name_with_flag


def settings_already_configured(secret: DesiredSecret) -> Iterator[Setting]:
    """Yield the settings that the secret already has, so that no advice suggests them."""
    if secret.aliases:
        yield ALIAS
    if secret.lease.rotate_every is not None:
        yield ROTATE_EVERY
    if secret.content.decode == BASE64URL.value:
        yield BASE64URL
