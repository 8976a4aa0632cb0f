"""Trace each secret's condition to its innermost cause, and record the facts that advice needs.

A reason may only follow from another one: a credential expires because its issuer has run out.
Every report takes its next step from the fields that are set here, and never from a message.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Iterator, Sequence
from dataclasses import replace
from functools import cache
from typing import TypeVar

from bridge.decide.context import Context
from bridge.decide.rollout.unrepaired import keeps_cure_away
from bridge.decide.services.unstarted import steps_for_block
from bridge.decide.versions.approvals import approval_for
from bridge.decide.versions.cautions import retry_moves_a_service
from bridge.decide.versions.commands import former_of, is_rolled_back
from bridge.decide.versions.content_change import cannot_resync
from bridge.decide.versions.target import Target
from bridge.model.advice.step import (
    ALIAS,
    BASE64URL,
    ROTATE_EVERY,
    Command,
    OwnSteps,
    Setting,
)
from bridge.model.configuration.desired import DesiredSecret
from bridge.model.cycle.conditions import Condition, Hold, Unrevoked
from bridge.model.reasons import NOBODY_AWAITED, Alert, Expiry, Family, Reason, State
from bridge.model.stored.requests import Approval, Do
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView, grouped
from bridge.model.vault.view import NOT_ASKED

_Member = TypeVar("_Member", bound=Hashable)


def with_causes(
    conditions: Iterable[Condition],
    targets: Iterable[Target],
    holds: Sequence[Hold],
    context: Context,
    notices: Iterable[Hold] = (),
) -> Iterator[Condition]:
    """Yield the conditions with their causes, and the facts on which steps help."""
    with_steps = grouped((hold.secret, hold) for hold in (*holds, *notices) if hold.steps)
    target_by_name = {target.secret.name: target for target in targets}
    holds_by_name = grouped((hold.secret, hold) for hold in holds if not hold.waits)
    for condition in conditions:
        target = target_by_name.get(condition.name)
        own_holds = holds_by_name.get(condition.name, ())
        result = condition
        if own_holds:
            result = _with_revocations(result, own_holds, context.swarm)
        if target and not _is_quiet(condition):
            result = _with_cause(result, target, own_holds, context)
        if own_steps := _own_steps(condition, with_steps.get(condition.name, ()), context):
            result = replace(result, own_steps=own_steps)
        yield with_failed_correction(result, own_holds)


def _own_steps(
    condition: Condition, holds: Iterable[Hold], context: Context
) -> tuple[OwnSteps, ...]:
    cases = list(condition.own_steps)
    cases += [OwnSteps(hold.reason, hold.service, hold.steps) for hold in holds]
    for reported in condition.services:
        steps = reported.steps
        service = context.swarm.service_by_name.get(reported.name)
        if service and reported.reason.family == Family.BLOCKED:
            versions = context.swarm.mirrors_of(context.instance, condition.name)
            steps = steps_for_block(service, versions, reported.message)
        if steps:
            cases.append(OwnSteps(reported.reason, reported.name, steps))
    return tuple(dict.fromkeys(cases))


def with_stack_files(
    conditions: Iterable[Condition], notices: Iterable[Hold]
) -> Iterator[Condition]:
    """Yield the conditions with their cause, where deploys bring a value that the bridge lacks."""
    messages = {n.secret: n.message for n in notices if n.reason == Reason.ALIAS_UNMANAGED}
    for condition in conditions:
        if condition.name in messages and condition.reason.family == Family.DEPLOY:
            message = f"{condition.message}; {messages[condition.name]}"
            yield replace(condition, cause=Reason.ALIAS_UNMANAGED, message=message)
        else:
            yield condition


def with_failed_correction(condition: Condition, holds: Iterable[Hold]) -> Condition:
    """Return a failing secret's condition with its cause, if the next version is unusable.

    Whoever misspells a field in the correction would else get the same advice again.
    """
    if condition.state != State.DEGRADED or condition.cause:
        return condition
    reasons = (h.reason for h in holds if h.secret == condition.name and not h.service)
    return replace(condition, cause=next((r for r in reasons if r.family == Family.CONTENT), None))


def _is_quiet(condition: Condition) -> bool:
    reasons = {condition.reason, *(service.reason for service in condition.services)}
    return reasons == {Reason.UP_TO_DATE} and not (condition.overdue or condition.leases)


def _with_cause(
    condition: Condition, target: Target, holds: Sequence[Hold], context: Context
) -> Condition:
    swarm = context.swarm
    alarm = next((hold for hold in holds if hold.reason == Reason.LEASE_ENDING), None)
    obstacle = _obstacle_to_new_value(target, context)
    if alarm is None:
        deadline = condition.deadline if _blocks_until_expiry(obstacle) else None
        condition = replace(condition, deadline=deadline)
    is_gated = any(hold.reason.family == Family.GATE for hold in holds)
    approvals = _futile_approvals(target, swarm) if is_gated else ()
    condition = replace(
        condition,
        pause=next((name for name in ("", condition.name) if name in swarm.pauses), None),
        futile=_shared_set(*_futile_commands(target, swarm), *approvals),
        configured=_shared_set(*configured_keys(target.secret)),
    )
    cause = _cause(condition, obstacle, alarm, _held_cure(condition, holds))
    return replace(condition, cause=cause) if cause not in (None, condition.reason) else condition


@cache
def _shared_set(*members: _Member) -> frozenset[_Member]:
    """Return one object for equal sets: there are few of them, and each secret keeps one."""
    return frozenset(members)


def _held_cure(condition: Condition, holds: Iterable[Hold]) -> Reason | None:
    """Return the reason of the hold that keeps a change from an unhealthy service, if any."""
    if condition.reason != Reason.SERVICE_UNHEALTHY:
        return None
    failing = {service.name for service in condition.services if service.state == State.DEGRADED}
    return next((h.reason for h in holds if h.service in failing and keeps_cure_away(h)), None)


def _cause(
    condition: Condition, obstacle: Hold | None, alarm: Hold | None, held_cure: Reason | None
) -> Reason | None:
    """Return the reason behind a condition's own; None if that is the innermost."""
    if condition.state not in (State.HELD, State.DEGRADED):
        return None
    inner = (obstacle.cause or obstacle.reason) if obstacle else None
    # Services need another credential, so whatever keeps it from them comes first.
    if condition.lost or condition.reason == Reason.LEASE_ENDING:
        if inner not in (None, Reason.WINDOW_CLOSED):
            return inner
        if alarm and alarm.cause:
            return alarm.cause
    if held_cure:
        return held_cure
    # Tasks fail for a known cause, and the bridge is replacing the credential.
    if condition.lost and condition.reason == Reason.SERVICE_UNHEALTHY:
        return Reason.LEASE_VANISHED
    return _cause_behind_failure(condition, inner)


def _cause_behind_failure(condition: Condition, inner: Reason | None) -> Reason | None:
    # It is no use to ask for a new value while none can be had. A withdrawn one has failed first.
    if inner is None or inner.alert == Alert.NO or inner.family == Family.WITHDRAWN:
        return None
    return inner if _is_cured_by_a_new_value(condition.reason) else None


def _is_cured_by_a_new_value(reason: Reason) -> bool:
    return reason.family == Family.FAILED or reason == Reason.CHANGED_MEANWHILE


def _obstacle_to_new_value(target: Target, context: Context) -> Hold | None:
    """Return the lasting hold that keeps the next version from being mirrored or issued."""
    if target.hold is None or target.hold.waits:
        return None
    if context.vault.paths.get(target.secret.source) == NOT_ASKED:
        return None  # nothing is known about Vault
    return target.hold


def _blocks_until_expiry(obstacle: Hold | None) -> bool:
    if obstacle is None or obstacle.reason.expiry == Expiry.LIFTS:
        return False
    if obstacle.reason == Reason.ROLL_FAILED:
        return False  # the next try comes before the expiry
    # An outage of Vault has one line for all secrets, which names the first expiry.
    return obstacle.reason.family != Family.VAULT_AWAY


def _with_revocations(condition: Condition, holds: Iterable[Hold], swarm: SwarmView) -> Condition:
    """Return the condition with its failed revocations, which no intended hold may hide."""
    failures = [hold for hold in holds if hold.reason == Reason.REVOCATION_FAILED]
    if not failures:
        return condition
    unrevoked = []
    for hold in failures:
        version = swarm.mirror_by_id.get(hold.version_id)
        if version and version.leased:
            has_expired = hold.cause is None  # else Vault has refused to shorten or revoke it
            unrevoked.append(
                Unrevoked(
                    version=version.identity.version,
                    user=version.leased.user,
                    serial=version.leased.serial,
                    lease=version.leased.lease if has_expired else "",
                    namespace=version.identity.source.namespace,
                )
            )
    cause = condition.cause
    if condition.reason in (Reason.REVOCATION_FAILED, *NOBODY_AWAITED):
        is_denied = failures[0].cause == Reason.PERMISSION_DENIED
        cause = Reason.PERMISSION_DENIED if is_denied else Reason.REVOCATION_FAILED
    cause = None if cause == condition.reason else cause
    return replace(condition, unrevoked=tuple(unrevoked), cause=cause)


def _futile_commands(target: Target, swarm: SwarmView) -> Iterator[Do]:
    """Yield the commands that would be refused for a secret, or would change nothing."""
    name, versions = target.secret.name, target.mirrors
    pending = swarm.wishes.get(name)
    is_withdrawn = bool(versions and target.deletion_of(versions[0]))
    if is_withdrawn or not retry_moves_a_service(versions, swarm):
        yield Do.RETRY
    # The command goes by the labels, which may lag behind Vault's answers.
    former = former_of(versions, pending, facts_of=target.facts_of)
    if former is None or former != former_of(versions, pending):
        yield Do.ROLLBACK
    elif _is_newest_in_use(former, versions, swarm):
        yield Do.ROLLBACK  # the newer version is held, or services have left it again
    # During a pause, ``resume`` lifts only that.
    if "" in swarm.pauses or name in swarm.pauses or not is_rolled_back(versions, pending):
        yield Do.RESUME
    if not target.secret.leased or target.on_trial or swarm.wish_to(Do.ROTATE, name):
        yield Do.ROTATE
    if cannot_resync(target.secret):
        yield Do.RESYNC


def _is_newest_in_use(
    version: SecretVersion, versions: Iterable[SecretVersion], swarm: SwarmView
) -> bool:
    return version == next((v for v in versions if v.id in swarm.services_by_secret), None)


def _futile_approvals(target: Target, swarm: SwarmView) -> Iterator[str]:
    """Yield the forms of ``approve`` that would find no version to approve."""
    plain = Approval(version=0, created="", at="", why="", by="")
    forms = {
        Command("approve"): plain,
        Command("approve", flag="all-waves"): replace(plain, all_waves=True),
        Command("approve", flag="outside-windows"): replace(plain, outside_windows=True),
    }
    for command, terms in forms.items():
        if approval_for(terms, target.mirrors, swarm) is None:
            yield command.form


def configured_keys(secret: DesiredSecret) -> Iterator[Setting]:
    """Yield the settings that a step may advise, and that the secret has already."""
    if secret.aliases:
        yield ALIAS
    if secret.lease.rotate_every is not None:
        yield ROTATE_EVERY
    if secret.content.decode == BASE64URL.value:
        yield BASE64URL
