"""Record and report deploys that named a retired version, and the releases lost to them.

The rollout rules repair such a service like any other drift. Without this step nobody would learn
that the next deploy does it again, or that Swarm has undone a release.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace

from bridge.decide.context import Context
from bridge.decide.decision import Decision, one_by_one, total
from bridge.decide.rollout.step import Services
from bridge.decide.services.retired import (
    HandMade,
    RetiredUse,
    hand_made_by_name,
    is_rolled_back_by_swarm,
    last_rollout,
    retired_use,
)
from bridge.decide.versions.target import Target
from bridge.model.cycle.actions import Annotate
from bridge.model.cycle.conditions import Condition, Hold
from bridge.model.reasons import Reason, State
from bridge.model.stored.requests import Do
from bridge.model.stored.stale_deploy import StaleDeploy
from bridge.model.swarm.service import Service, UpdateState
from bridge.model.swarm.view import grouped
from bridge.model.text.times import moment, timestamp
from bridge.model.versions.labels import DEPLOY

WARNING_LASTS = 86400.0
"""Seconds for which a stale deploy is shown."""


@dataclass(frozen=True, slots=True)
class _Case:
    """One service with regard to one secret."""

    service: Service
    target: Target
    context: Context
    hand_made: HandMade


def stale_deploys(targets: Iterable[Target], services: Services, context: Context) -> Decision:
    """Return the labels to write, a hold for each lost release, and a notice for each deploy."""
    decisions = []
    hand_made = hand_made_by_name(context.swarm)
    for target in targets:
        if target.mirrors:
            for rollout in services.users[target.secret.name]:
                decision = _decide(_Case(rollout.service, target, context, hand_made))
                if decision:
                    decisions.append(decision.about(target.secret.name))
    return total(decisions)


def _decide(case: _Case) -> Decision | None:
    service, name, now = case.service, case.target.secret.name, case.context.now
    stored = _stored_deploy(case)
    deploy, note = stored, None
    # A pending rollback may be about to make a retired version usable again.
    if not (service.torn or case.context.swarm.wish_to(Do.ROLLBACK, name)):
        deploy, note = _observe(case, stored)
    if deploy is None:
        return None
    holds, notices = [], []
    if _is_release_lost(case, deploy):
        reason, message = Reason.RELEASE_ROLLED_BACK, _lost_text(deploy)
        holds.append(Hold(secret=name, service=service.name, reason=reason, message=message))
    warning_ends = moment(deploy.at) + WARNING_LASTS
    got_alias = bool(case.target.secret.aliases) and not deploy.aliased
    if now < warning_ends and not got_alias:
        reason, message = Reason.STALE_DEPLOY, _stale_text(service, deploy)
        notices.append(Hold(secret=name, service=service.name, reason=reason, message=message))
    return Decision(
        chains=one_by_one(note), holds=tuple(holds), notices=tuple(notices), wake=(warning_ends,)
    )


def _stored_deploy(case: _Case) -> StaleDeploy | None:
    service_id = case.service.id
    deploys = [v.deploys[service_id] for v in case.target.own if service_id in v.deploys]
    return max(deploys, key=lambda deploy: (deploy.started, deploy.rolled_back), default=None)


def _observe(case: _Case, stored: StaleDeploy | None) -> tuple[StaleDeploy | None, Annotate | None]:
    """Return the latest stale deploy, and the action that records it if it is new."""
    service = case.service
    if stored and is_rolled_back_by_swarm(service) and stored.started == service.update_started:
        if stored.rolled_back:
            return stored, None
        # The label is proof enough, even if the engine has already dropped the failed tasks.
        deploy = replace(stored, rolled_back=True)
        return deploy, _record_deploy(case, deploy, Reason.RELEASE_ROLLED_BACK)
    if not (service.stack or is_rolled_back_by_swarm(service)):
        return stored, None  # a manual change has no stack file to repeat it
    use = retired_use(service, case.target, case.context.swarm, case.hand_made)
    if use is None:
        return stored, None
    if stored is None or _is_another_deploy(case, use, stored):
        deploy = StaleDeploy(
            named=use.name,
            started=use.started,
            at=timestamp(case.context.now),
            rolled_back=use.rolled_back,
            repeats=use.in_spec and _follows_a_rollback(case, stored),
            aliased=bool(case.target.secret.aliases),
        )
        reason = Reason.RELEASE_ROLLED_BACK if use.rolled_back else Reason.STALE_DEPLOY
        return deploy, _record_deploy(case, deploy, reason)
    if use.in_spec and service.update == UpdateState.UPDATING and use.started > stored.started:
        # The deploy is known, but a rollback of this update must be recognised.
        deploy = replace(stored, started=use.started)
        return deploy, _record_deploy(case, deploy, Reason.SUPERSEDED)
    return stored, None


def _is_another_deploy(case: _Case, use: RetiredUse, stored: StaleDeploy) -> bool:
    """Return whether a use is a new deploy; repeating one that changes nothing is not."""
    if use.started <= stored.started:
        return False
    if use.rolled_back or use.name != stored.named:
        return True
    if stored.rolled_back:
        return use.in_spec  # else these are the tasks of the update that was rolled back
    _, rolled_at = last_rollout(case.service, case.target)
    noticed = moment(stored.at)
    return rolled_at >= noticed or case.context.now >= noticed + WARNING_LASTS


def _follows_a_rollback(case: _Case, stored: StaleDeploy | None) -> bool:
    _, rolled_at = last_rollout(case.service, case.target)
    return stored is not None and stored.rolled_back and rolled_at < moment(stored.at)


def _is_release_lost(case: _Case, deploy: StaleDeploy) -> bool:
    service = case.service
    if deploy.rolled_back:
        return is_rolled_back_by_swarm(service) and service.update_started == deploy.started
    # Another try with the same file recovers nothing until it has succeeded.
    is_trying = service.update in (None, UpdateState.UPDATING)
    named = case.context.swarm.secret_by_lower_name.get(deploy.named.lower())
    return deploy.repeats and is_trying and named is not None and named.id in service.secret_ids


def _record_deploy(case: _Case, deploy: StaleDeploy, reason: Reason) -> Annotate:
    service = case.service
    why = _stale_text(service, deploy)
    if deploy.rolled_back:
        why = f"{service.name}: {_lost_text(deploy)}"
    put = {DEPLOY + service.id: deploy.write()}
    return Annotate.on(case.target.mirrors[0], reason=reason, why=why, put=put)


def _lost_text(deploy: StaleDeploy) -> str:
    return (
        f"Swarm rolled back a deploy that named the retired {deploy.named}, so none of that"
        " deploy's changes are in effect"
    )


def _stale_text(service: Service, deploy: StaleDeploy) -> str:
    text = f"a deploy at {timestamp(deploy.started)} gave {service.name} the retired {deploy.named}"
    return f"{text}, and Swarm rolled that release back" if deploy.rolled_back else text


def with_stale_deploys(conditions: Iterable[Condition], decision: Decision) -> Iterator[Condition]:
    """Yield the conditions with lost releases and warnings, where nothing worse is reported."""
    lost = grouped((h.secret, h) for h in decision.holds if h.reason == Reason.RELEASE_ROLLED_BACK)
    notices = (notice for notice in decision.notices if notice.reason == Reason.STALE_DEPLOY)
    warnings = grouped((notice.secret, notice.message) for notice in notices)
    for condition in conditions:
        if condition.name in lost:
            yield _with_lost_releases(condition, lost[condition.name])
        elif condition.name in warnings and condition.state == State.SYNCED:
            message = "; ".join(warnings[condition.name])
            yield replace(condition, reason=Reason.STALE_DEPLOY, message=message)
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
