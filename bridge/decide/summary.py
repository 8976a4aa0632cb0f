"""Assemble the plan, and reduce each secret's state to one condition with one reason."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from bridge.decide.causes import with_causes, with_stack_files
from bridge.decide.context import STATE_IS_LOST, Context, backoffs_of
from bridge.decide.credentials.deadlines import Deadline
from bridge.decide.credentials.expiry import with_deadlines, with_first_expiry
from bridge.decide.credentials.generations import Credentials, Generations, generations_by_name
from bridge.decide.credentials.stage import Stage
from bridge.decide.decision import NOTHING, Decision
from bridge.decide.lost_tasks import with_lost_tasks
from bridge.decide.plain_messages import with_plain_message, with_plain_messages
from bridge.decide.refusals import refusals, seen_in_vault, show_refusals
from bridge.decide.rollout.records import changed_at
from bridge.decide.rollout.service import ServiceRollout
from bridge.decide.rollout.step import Services
from bridge.decide.stale_deploys import with_stale_deploys
from bridge.decide.versions.choose import Versions
from bridge.decide.versions.content_change import changed_contents
from bridge.decide.versions.overdue import Age, age_of, oldest_running, running_content_created
from bridge.decide.versions.prune import needed_by
from bridge.decide.versions.removals import removal_notices
from bridge.decide.versions.target import Target
from bridge.decide.versions.use import needed_values
from bridge.model.configuration.desired import AskedBy
from bridge.model.cycle.actions import Chain, MintGeneration
from bridge.model.cycle.conditions import Condition, Hold, ServiceCondition
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.rollout import RolloutStatus
from bridge.model.reasons import Reason, State
from bridge.model.stored.history import VersionHistory
from bridge.model.stored.requests import Do, pause_of
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import Service
from bridge.model.swarm.view import SwarmView
from bridge.model.text.engine_phrases import cause_of_failure
from bridge.model.versions.names import rotation_of
from bridge.model.versions.source import ONE_LIFE, Identity

_WORST_FIRST = (State.DEGRADED, State.HELD, State.ROLLING)


def summarise(
    decision: Decision,
    versions: Versions,
    services: Services,
    credentials: Credentials,
    context: Context,
    *,
    aliases: Decision = NOTHING,
    generations: Generations | None = None,
    deadlines: Sequence[Deadline] = (),
) -> Plan:
    """Return the plan: the results of all steps, and each secret's condition."""
    if generations is None:
        generations = generations_by_name(context)
    wanted = decision.chains
    changes = changed_contents(versions.targets)
    ages = _ages(versions.targets, context)
    overdue = {name: age.notice for name, age in ages.items() if age.notice}
    notices = removal_notices(versions.targets) | changes
    notices |= _repeated_losses(decision) | overdue | _refused_requests(decision)
    conditions, holds = _conditions(
        decision.holds,
        versions,
        services,
        credentials,
        context,
        notices=notices,
        deadlines=deadlines,
    )
    conditions = tuple(
        _with_age(condition, ages) for condition in _with_aliases(conditions, aliases)
    )
    conditions = tuple(map(with_plain_messages, with_stale_deploys(conditions, decision)))
    conditions = tuple(with_stack_files(conditions, decision.notices))
    conditions = tuple(with_lost_tasks(conditions, context))
    all_notices = (*decision.notices, *changes.values(), *overdue.values())
    conditions = tuple(with_causes(conditions, versions.targets, holds, context, all_notices))
    names = frozenset(secret.name for secret in context.desired.secrets)
    moving = services.moving or _is_waited_for(wanted, conditions, context)
    return Plan(
        chains=tuple(chain for chain in wanted if not backoffs_of(chain, context)),
        holds=tuple(map(with_plain_message, holds)),
        conditions=conditions,
        notices=all_notices,
        wake_at=_next_wakeup(decision, ages.values(), context),
        rolling=moving or decision.ending,
        moving=moving,
        doubtful=_doubtful_names(versions.targets, deadlines),
        refusals=refusals(names, wanted, context, decision.holds),
        verifications=services.verifications,
        seen=with_first_expiry(seen_in_vault(versions.unlimited, context), deadlines, context),
        rollouts=services.rollouts,
        unconfirmed=_unconfirmed_ids(generations),
    )


def _repeated_losses(decision: Decision) -> dict[str, Hold]:
    return {n.secret: n for n in decision.notices if n.reason == Reason.LEASE_UNSTABLE}


def _refused_requests(decision: Decision) -> dict[str, Hold]:
    return {hold.secret: hold for hold in decision.holds if hold.reason == Reason.WISH_REFUSED}


def _next_wakeup(decision: Decision, ages: Iterable[Age], context: Context) -> float | None:
    times = [*decision.wake, *(backoff.until for backoff in context.memory.backoffs.values())]
    times += (age.overdue_at for age in ages)
    return min((at for at in times if at > context.now), default=None)


def _unconfirmed_ids(generations: Generations) -> frozenset[str]:
    """Return the ids of all generations but those that are known to work, whatever their source."""
    unconfirmed = set()
    for generation in (g for of_secret in generations.values() for g in of_secret):
        version = generation.mirror
        if not (version.leased or version.identity.source.leased):
            continue  # a plain value, from before the secret was leased
        if generation.stage != Stage.ALIVE or generation.rejected or generation.ready_at:
            unconfirmed.add(version.id)
    return frozenset(unconfirmed)


def _doubtful_names(targets: Iterable[Target], deadlines: Iterable[Deadline]) -> frozenset[str]:
    names = {target.secret.name for target in targets if _needs_confirmation(target)}
    names.update(d.secret for d in deadlines if d.generation.stage == Stage.DOUBTFUL)
    return frozenset(names)


def _with_aliases(conditions: Iterable[Condition], aliases: Decision) -> Iterator[Condition]:
    """Let no secret be ``Synced`` while its alias is behind."""
    holds = {hold.secret: hold for hold in reversed(aliases.holds)}
    warnings = {notice.secret: notice for notice in aliases.notices}
    for condition in conditions:
        hold, warning = holds.get(condition.name), warnings.get(condition.name)
        if condition.state != State.SYNCED:
            yield condition
        elif hold:
            state = State.ROLLING if hold.waits else State.HELD
            yield replace(condition, state=state, reason=hold.reason, message=hold.message)
        elif warning:
            yield replace(condition, reason=warning.reason, message=warning.message)
        else:
            yield condition


def _is_waited_for(
    wanted: Iterable[Chain], conditions: Iterable[Condition], context: Context
) -> bool:
    """Return whether work continues by itself: a rollout, or a retry after a transient error."""
    waiting = (backoff for chain in wanted for backoff in backoffs_of(chain, context))
    if any(backoff.passes for backoff in waiting):
        return True
    return any(s.state == State.ROLLING for c in conditions for s in c.services)


def _ages(targets: Iterable[Target], context: Context) -> dict[str, Age]:
    """Return the age of each secret that has a ``max_age``, by name."""
    ages = ((target.secret.name, age_of(target, context.world, context.now)) for target in targets)
    return {name: age for name, age in ages if age}


def _with_age(condition: Condition, ages: Mapping[str, Age]) -> Condition:
    age = ages.get(condition.name)
    if age is None:
        return condition
    return replace(condition, overdue_at=age.overdue_at, overdue=age.notice is not None)


def _needs_confirmation(target: Target) -> bool:
    """Return whether a read of Vault needs confirming, so that the next one comes soon."""
    holds = (target.hold, *target.unproven.values())
    return any(hold and hold.reason == Reason.LOOKING_AGAIN for hold in holds)


def _conditions(
    holds: tuple[Hold, ...],
    versions: Versions,
    services: Services,
    credentials: Credentials,
    context: Context,
    *,
    notices: Mapping[str, Hold],
    deadlines: Sequence[Deadline],
) -> tuple[tuple[Condition, ...], tuple[Hold, ...]]:
    """Return each secret's condition, and the holds including those stored in the swarm.

    Args:
        notices: The notices to show for secrets that are otherwise synced, by name.
    """
    without = services_without(holds, context)
    notices = {**notices, **notices_of((t.secret.name for t in versions.targets), context)}
    conditions: list[Condition] = []
    for target in versions.targets:
        name = target.secret.name
        rollouts, notice = services.users[name], notices.get(name)
        secret_condition = condition_of(target, rollouts, context, without.get(name, ()), notice)
        conditions.append(secret_condition)
    conditions += unmapped(context)
    conditions += no_secrets([condition.name for condition in conditions], without, context)
    lease_holds = {hold.secret: hold for hold in reversed(credentials.decision.holds)}
    conditions = [
        _with_leases(condition, credentials, lease_holds.get(condition.name))
        for condition in conditions
    ]
    inferred = context.vault.inferred
    conditions, refusal_holds = show_refusals(conditions, holds, context.swarm, inferred=inferred)
    conditions = list(with_deadlines(conditions, deadlines, holds, context))
    standing = with_standing(conditions, context.swarm, context.instance, services.rollouts)
    paused = _masked_pauses(conditions, holds, context)
    return tuple(standing), (*holds, *refusal_holds, *paused, *_holds_on_all(context))


def _masked_pauses(
    conditions: Iterable[Condition], holds: Iterable[Hold], context: Context
) -> Iterator[Hold]:
    """Yield a hold for each pause that a failure or rollback hides in the secret's condition.

    Whoever fixes the service, or writes a better version, must know that no rollout will follow.
    """
    reported = {hold.secret for hold in holds if hold.reason == Reason.PAUSED}
    for condition in conditions:
        name = condition.name
        pause = pause_of(context.swarm.pauses, name)
        worse = condition.state == State.DEGRADED or condition.reason == Reason.SET_ASIDE
        if pause and worse and name not in reported:
            yield Hold(secret=name, reason=Reason.PAUSED, message=pause.text)


def _holds_on_all(context: Context) -> Iterator[Hold]:
    """Yield a hold on all secrets if the state config is lost, or evidence cannot be written."""
    if context.has_lost_state:
        yield Hold(secret="", reason=Reason.STATE_LOST, message=STATE_IS_LOST)
    audit = context.swarm.audit
    if audit and audit.holds:
        yield Hold(secret="", reason=Reason.AUDIT_UNWRITABLE, message=audit.trouble)


def condition_of(
    target: Target,
    rollouts: Iterable[ServiceRollout],
    context: Context,
    without: Iterable[ServiceCondition],
    notice: Hold | None,
) -> Condition:
    """Return one secret's condition: failures first, then holds, then work in progress.

    Args:
        without: The conditions of services that do not get it, see ``services_without``.
        notice: The notice to show if the secret is otherwise synced.
    """
    name, world = target.secret.name, context.world
    services = _service_conditions(target, rollouts)
    served = {service.name for service in services}
    services += (service for service in without if service.name not in served)
    state, reason, message = _failure_on_removed(target, world.swarm) or _worst_state(
        target, services
    )
    if state == State.SYNCED:
        state, reason, message = _next_hold(name, context) or (state, reason, message)
    audit = world.swarm.audit
    if audit and audit.holds and state in (State.SYNCED, State.ROLLING):
        state, reason, message = State.HELD, Reason.AUDIT_UNWRITABLE, audit.trouble
    if notice and state == State.SYNCED:
        reason, message = notice.reason, notice.message
    versions = target.own
    running = oldest_running(versions, world)
    return Condition(
        name=name,
        state=state,
        reason=reason,
        message=message,
        vault_version=target.vault_version,
        running_version=running.version if running else None,
        versions=tuple(dict.fromkeys(version.identity.version for version in reversed(versions))),
        services=tuple(services),
        created=running_content_created(versions, world, target.secret.ageless_files),
        unused=() if state == State.DEGRADED else _unused_numbers(target, services, context),
        rotation=_rotation_name(target, context.instance),
        kind=target.secret.kind,
    )


def _next_hold(name: str, context: Context) -> tuple[State, Reason, str] | None:
    """Return the hold of the next rollout. Operators must know it before anything is held up."""
    if pause := pause_of(context.swarm.pauses, name):
        return State.HELD, Reason.PAUSED, pause.text
    if context.has_lost_state:
        return State.HELD, Reason.STATE_LOST, STATE_IS_LOST
    return None


def _failure_on_removed(target: Target, swarm: SwarmView) -> tuple[State, Reason, str] | None:
    """Return the newest version's failure on a service that was removed since, if any."""
    newest = target.mirrors[0] if target.mirrors else None
    if newest is None or newest.rolled_back or target.create:
        return None
    why = swarm.failure_on_removed(newest)
    if why is None:
        return None
    message = f"{newest.docker_name} failed on a service that was removed since: "
    message += cause_of_failure(why)
    return State.DEGRADED, Reason.ROLL_FAILED, message


def _unused_numbers(
    target: Target, services: Iterable[ServiceCondition], context: Context
) -> tuple[int, ...]:
    """Return the numbers of the versions whose value may be revoked, the oldest first.

    A mark counts only if this cycle's observation confirms it: withdrawing it takes a cycle.
    """
    if any(service.reason == Reason.SERVICE_UNHEALTHY for service in services):
        return ()  # the version before may be the rollback target
    if not any(version.unused for version in target.own[1:]):
        return ()
    newest, *older = target.own
    needed_ids = needed_values(newest, older, context.swarm, context.now)
    # A path that was deleted counts from 1 again, so one number may stand for several versions.
    needed = {newest.identity.version}
    needed.update(v.identity.version for v in older if v.id in needed_ids or not v.unused)
    numbers = dict.fromkeys(version.identity.version for version in reversed(older))
    return tuple(number for number in numbers if number not in needed)


def _rotation_name(target: Target, instance: str) -> str:
    """Return the name of the rotation to the newest version; empty if none is known."""
    identity = _newest_identity(target)
    if identity is None:
        return ""
    if target.mirrors and target.mirrors[0].identity == identity:
        return target.mirrors[0].rotation  # the same name, cached between cycles
    return rotation_of(instance, target.secret.name, identity)


def _newest_identity(target: Target) -> Identity | None:
    if isinstance(target.create, MintGeneration):
        return Identity(target.create.source, ONE_LIFE, target.create.version, ONE_LIFE)
    identities = [version.identity for version in target.mirrors[:1]]
    if target.current:
        identities.append(target.current)
    return max(identities, default=None)


def _service_conditions(
    target: Target, rollouts: Iterable[ServiceRollout]
) -> list[ServiceCondition]:
    """Return the conditions of a secret's services, each with the origin of its mapping."""
    origins = {mapping.service: mapping.asked_by for mapping in target.secret.services}
    conditions = []
    for rollout in rollouts:
        condition = rollout.conditions.get(target.secret.name)
        if condition is None:
            continue
        origin = origins.get(condition.name, AskedBy.REFERENCE)
        if condition.asked_by != origin:
            condition = replace(condition, asked_by=origin)
        conditions.append(condition)
    return conditions


def _with_leases(
    condition: Condition, credentials: Credentials, lease_hold: Hold | None
) -> Condition:
    """Return the condition with its leases; an otherwise synced secret shows their hold."""
    leases = credentials.conditions.get(condition.name, ())
    if not (leases or lease_hold):
        return condition
    if lease_hold and condition.state == State.SYNCED:
        reason, message = lease_hold.reason, lease_hold.message
        condition = replace(condition, state=State.HELD, reason=reason, message=message)
    return replace(condition, leases=leases)


def _worst_state(target: Target, services: list[ServiceCondition]) -> tuple[State, Reason, str]:
    all_synced = all(service.state == State.SYNCED for service in services)
    if all_synced and target.hold is None and target.create is None:
        return State.SYNCED, Reason.UP_TO_DATE, ""
    for state in _WORST_FIRST:
        hold = target.hold
        if state == State.HELD and hold:
            return (State.ROLLING if hold.waits else state), hold.reason, hold.message
        for service in services:
            if service.state == state:
                return state, service.reason, service.message_with_name
        if state == State.ROLLING and target.create:
            return state, target.create.reason, target.create.why
    return State.SYNCED, Reason.UP_TO_DATE, ""


def unmapped(context: Context) -> list[Condition]:
    """Return a condition for each secret that left the configuration and still has versions."""
    by_name = sorted(context.unmapped.items())
    return [_unmapped_condition(name, versions, context) for name, versions in by_name]


def _unmapped_condition(
    name: str, versions: Sequence[SecretVersion], context: Context
) -> Condition:
    running = oldest_running(versions, context.world)
    why = "it is no longer in the configuration"
    used = any(version.id in context.swarm.services_by_secret for version in versions)
    if not used and any(tree.may_name(name) for tree in context.desired.trees):
        why = "no service asks for it or refers to it any more"
    reason, message = Reason.UNMAPPED, f"{why}; its versions are kept"
    if context.swarm.wish_to(Do.FORGET, name):
        reason, message = Reason.FORGOTTEN, "its versions are removed"
        if needed := needed_by(versions, context.swarm):
            message += f" once nothing needs them: {needed}"
    return Condition(
        name=name,
        state=State.HELD,
        reason=reason,
        message=message,
        vault_version=None,
        running_version=running.version if running else None,
        versions=tuple(sorted(version.identity.version for version in versions)),
        created=running_content_created(versions, context.world),
    )


def with_standing(
    conditions: Iterable[Condition],
    swarm: SwarmView,
    instance: str,
    rollouts: Mapping[str, RolloutStatus] | None = None,
) -> Iterator[Condition]:
    """Yield the conditions with their services' tasks and phases, and the time of the last change.

    A change is anything that the bridge has recorded: a version, a rollout's start or end, a mark.
    """
    for condition in conditions:
        versions = swarm.mirrors_of(instance, condition.name)
        services = tuple(
            _with_tasks_and_phase(service_condition, versions, swarm, rollouts or {})
            for service_condition in condition.services
        )
        changes = [service.changed for service in services if service.changed is not None]
        changes += [VersionHistory(version).changed for version in versions]
        yield replace(condition, services=services, changed=max(changes, default=None))


def _with_tasks_and_phase(
    condition: ServiceCondition,
    versions: tuple[SecretVersion, ...],
    swarm: SwarmView,
    rollouts: Mapping[str, RolloutStatus],
) -> ServiceCondition:
    service = swarm.service_by_name.get(condition.name)
    if service is None:
        return condition
    version_ids = service.secret_ids.intersection(version.id for version in versions)
    return replace(
        condition,
        tasks=(_ready_tasks(service, version_ids, swarm), service.desired_tasks),
        changed=changed_at(service, versions),
        phase=rollouts[service.name].phase if service.name in rollouts else None,
    )


def _ready_tasks(service: Service, version_ids: frozenset[str], swarm: SwarmView) -> int:
    """Return how many tasks run with the version in the service's spec; 0 if it has none."""
    tasks = swarm.tasks_by_service.get(service.id, ()) if version_ids else ()
    return sum(task.running and not task.lost and version_ids <= task.secret_ids for task in tasks)


def services_without(
    holds: Iterable[Hold], context: Context
) -> dict[str, Sequence[ServiceCondition]]:
    """Return the conditions of services that do not get a requested secret, by secret name.

    They are missing from the swarm, or their label cannot be satisfied.

    Args:
        holds: All holds of this cycle.
    """
    absent = (hold for hold in holds if hold.reason == Reason.SERVICE_MISSING)
    labels = (hold for hold in context.unmet if hold.service)
    by_secret: dict[str, Sequence[ServiceCondition]] = {}
    for asked_by, of_origin in ((AskedBy.FILE, absent), (AskedBy.LABEL, labels)):
        for hold in of_origin:
            condition = ServiceCondition(
                name=hold.service,
                version=None,
                state=State.ROLLING if hold.waits else State.HELD,
                reason=hold.reason,
                message=hold.message,
                asked_by=asked_by,
            )
            by_secret[hold.secret] = (*by_secret.get(hold.secret, ()), condition)
    return by_secret


def notices_of(names: Iterable[str], context: Context) -> dict[str, Hold]:
    """Return the holds of tree paths whose name clashes with an existing secret, by name."""
    secrets = set(names)
    return {
        hold.secret: hold for hold in context.unmet if hold.secret in secrets and not hold.service
    }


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
