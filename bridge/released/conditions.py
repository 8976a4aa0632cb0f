"""The functions that built and changed conditions before ``decide.status`` did."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from bridge.decide.context import Context
from bridge.decide.credentials.deadlines import credential_deadlines
from bridge.decide.credentials.expiry import plan_expiry_alarms
from bridge.decide.credentials.stage import Generation
from bridge.decide.decision import Decision
from bridge.decide.rollout.judging.records import last_rollout_event_at
from bridge.decide.rollout.service import ServiceRollout
from bridge.decide.status.conditions import build_condition, last_change_at
from bridge.decide.status.findings import findings_of
from bridge.decide.status.plain_messages import with_plain_message
from bridge.decide.status.refusals import (
    hold_for_refused_write,
    holds_for_stored_revocation_failures,
    refused_write_blocking_next_version,
)
from bridge.decide.status.services import service_condition, task_counts
from bridge.decide.status.status_row import (
    ServiceOfSecret,
    StatusRow,
    services_of_secret,
    services_unable_to_get_secret,
)
from bridge.decide.versions.target import SecretTarget
from bridge.model.cycle.conditions import Condition, Hold, ServiceCondition
from bridge.model.cycle.ranks import Rank
from bridge.model.cycle.rollout import RolloutStatus
from bridge.model.reasons import NOT_CONFIGURED, Reason, State
from bridge.model.stored.refusals import RefusedWrite
from bridge.model.swarm.view import SwarmView, group_by_key


def condition_of(
    target: SecretTarget,
    rollouts: Iterable[ServiceRollout],
    context: Context,
    without: Iterable[ServiceCondition],
    notice: Hold | None,
) -> Condition:
    """Return one secret's condition, with ``notice`` if it is otherwise synced."""
    name = target.secret.name
    bound = (rollout for rollout in rollouts if name in rollout.bindings)
    users = services_of_secret(target, bound, (_as_user(name, service) for service in without))
    reported = [notice.as_finding(Rank.CONTENT_CHANGED, State.SYNCED)] if notice else []
    return _condition(
        StatusRow(name=name, target=target, services=users, non_rollout_findings=reported), context
    )


def _as_user(secret: str, service: ServiceCondition) -> ServiceOfSecret:
    hold = Hold(secret=secret, service=service.name, reason=service.reason, message=service.message)
    finding = hold.as_finding(Rank.CHANGE_HELD, service.state)
    return ServiceOfSecret(service.name, service.version, service.asked_by, [finding])


def _condition(subject: StatusRow, context: Context) -> Condition:
    return build_condition(subject, findings_of(subject, context), {}, context)


def unmapped(context: Context) -> list[Condition]:
    """Return a condition for each secret that left the configuration and still has versions."""
    return [
        _condition(StatusRow(name=name), context) for name in sorted(context.unconfigured_versions)
    ]


def services_without(
    holds: Iterable[Hold], context: Context
) -> dict[str, Sequence[ServiceCondition]]:
    """Return the conditions of services that do not get a requested secret, by secret name."""
    by_secret: dict[str, Sequence[ServiceCondition]] = {}
    for name, users in services_unable_to_get_secret(holds, context).items():
        built = (service_condition(u, (), context.swarm, status=None, lost_tasks=()) for u in users)
        by_secret[name] = tuple(replace(condition, tasks=None) for condition in built)
    return by_secret


def with_standing(
    conditions: Iterable[Condition],
    swarm: SwarmView,
    instance: str,
    rollouts: Mapping[str, RolloutStatus] | None = None,
) -> Iterator[Condition]:
    """Yield the conditions with their services' tasks and phases, and their last change."""
    phases = {name: status.phase for name, status in (rollouts or {}).items()}
    for condition in conditions:
        versions = swarm.versions_of(instance, condition.name)
        services = list(condition.services)
        for index, reported in enumerate(services):
            if service := swarm.service_by_name.get(reported.name):
                services[index] = replace(
                    reported,
                    tasks=task_counts(service, versions, swarm),
                    changed=last_rollout_event_at(service, versions),
                    phase=phases.get(service.name),
                )
        yield replace(
            condition, services=tuple(services), changed=last_change_at(services, versions)
        )


def show_refusals(
    conditions: Iterable[Condition], holds: Sequence[Hold], swarm: SwarmView, *, inferred: bool
) -> tuple[list[Condition], list[Hold]]:
    """Return the conditions with the refusals stored in the swarm, and the holds to add."""
    shown: list[Condition] = []
    new_holds = list(holds_for_stored_revocation_failures(holds, swarm))
    held = {hold.secret for hold in holds if not hold.waits}
    unrevoked = {h.secret: h for h in (*holds, *new_holds) if h.reason == Reason.REVOCATION_FAILED}
    for condition in conditions:
        refusal = refused_write_blocking_next_version(condition.name, swarm)
        unknown = inferred and condition.vault_version is None
        if refusal is None or not (unknown or condition.state == State.ROLLING):
            shown.append(_with_unrevoked(condition, unrevoked.get(condition.name)))
            continue
        shown.append(_with_refusal(condition, refusal))
        if condition.name not in held:
            new_holds.append(hold_for_refused_write(condition.name, refusal))
    return shown, new_holds


def with_stale_deploys(conditions: Iterable[Condition], decision: Decision) -> Iterator[Condition]:
    """Yield the conditions with lost releases and warnings, where nothing worse is reported."""
    lost = group_by_key(
        (h.secret, h) for h in decision.holds if h.reason == Reason.RELEASE_ROLLED_BACK
    )
    notices = [notice for notice in decision.notices if notice.reason == Reason.STALE_DEPLOY]
    repairs = {notice.secret for notice in notices if notice.waits}
    warnings = group_by_key((notice.secret, notice.message) for notice in notices)
    for condition in conditions:
        if condition.name in lost:
            yield _with_lost_releases(condition, lost[condition.name])
        elif condition.name in warnings and condition.state == State.SYNCED:
            message = "; ".join(warnings[condition.name])
            yield replace(condition, reason=Reason.STALE_DEPLOY, message=message)
        elif condition.name in repairs and condition.state == State.ROLLING:
            message = "; ".join((*warnings[condition.name], condition.message))
            yield replace(condition, cause=Reason.STALE_DEPLOY, message=message)
        else:
            yield condition


def _with_lost_releases(condition: Condition, holds: Iterable[Hold]) -> Condition:
    messages = {hold.service: hold.message for hold in holds}
    reason = Reason.RELEASE_ROLLED_BACK
    services = []
    for service in condition.services:
        if service.name in messages and service.state == State.SYNCED:
            held = replace(service, state=State.HELD, reason=reason, message=messages[service.name])
            services.append(held)
        else:
            services.append(service)
    condition = replace(condition, services=tuple(services))
    if condition.state != State.SYNCED:
        return condition
    first = min(messages)
    message = f"{first}: {messages[first]}"
    return replace(condition, state=State.HELD, reason=reason, message=message)


def with_plain_messages(condition: Condition) -> Condition:
    """Return a secret's condition with its message and those of its services translated."""
    if any(service.message for service in condition.services):
        condition = replace(condition, services=tuple(map(with_plain_message, condition.services)))
    return with_plain_message(condition)


def _with_unrevoked(condition: Condition, hold: Hold | None) -> Condition:
    """Show a failed revocation in place of a state that needs nobody."""
    if hold and (condition.state == State.SYNCED or condition.reason in NOT_CONFIGURED):
        return replace(condition, state=State.HELD, reason=hold.reason, message=hold.message)
    return condition


def _with_refusal(condition: Condition, refusal: RefusedWrite) -> Condition:
    """Report a secret as held, and also the services whose update a server refuses."""
    services = list(condition.services)
    for index, service in enumerate(services):
        if service.name in refusal.services and service.state == State.ROLLING:
            services[index] = replace(
                service, state=State.HELD, reason=refusal.reason, message=refusal.message
            )
    return replace(
        condition,
        state=State.HELD,
        reason=refusal.reason,
        message=refusal.text,
        services=tuple(services),
    )


def expiry_alarms(
    generations: Mapping[str, Sequence[Generation]], decided: Decision, context: Context
) -> Decision:
    """Return an alarm for each service that the cycle's other decisions leave in danger."""
    return plan_expiry_alarms(credential_deadlines(generations, decided, context), decided, context)


def no_secrets(
    names: Iterable[str], without: Mapping[str, Sequence[ServiceCondition]], context: Context
) -> Iterator[Condition]:
    """Yield a condition for each tree, path and label that gives no secret.

    Args:
        names: The secrets that already have a condition.
        without: The conditions of services that do not get a requested secret.
    """
    reported = set(names)
    for hold in sorted(context.unmet, key=lambda hold: (hold.secret, bool(hold.service))):
        if hold.secret not in reported:
            reported.add(hold.secret)
            yield Condition(
                name=hold.secret,
                state=State.ROLLING if hold.waits else State.HELD,
                reason=hold.reason,
                message=hold.message,
                vault_version=None,
                running_version=None,
                services=tuple(without.get(hold.secret, ())),
            )
