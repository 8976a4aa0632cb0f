"""Splits a decision by secret and service, and says for how long each part may be reused.

Deciding 1,000 secrets in every cycle is slow. So ``planner.py`` keeps each part of the last plan,
and decides it again only if its input changes, or if time alone could change its result:

- ``results_by_secret`` gives each secret's part, and ``service_deadlines`` each service's times.
- A part has two times. At ``wake_at``, a cycle must run. From ``valid_until`` on, a cycle that runs
  anyway must decide it again. ``NOT_REUSABLE`` means the very next cycle.
- ``depends_on_whole_swarm`` names the decisions that cannot be split at all.
- ``extend_result_to_all_services`` is for shared secrets, as follows.

Services that share a secret form a group, which is decided together. Say that 1,000 services use
`ca_bundle`: a change of any one would have all of them decided again. To avoid that, a secret with
three or more services does not join them into one group while it is *at rest*. That means that it
is not leased, its newest version is good, it is ``Synced``, and nothing is due or held for it. A
service's group then includes the versions of that *shared* secret, but not its other services.

The decision about such a group gives a partial result for the shared secret. If one of the
group's services has no running task, a further service with one is included. The partial result
must equal the earlier whole one, apart from the tasks and phase of the group's services. The other
services are unchanged, so the whole result is then the same too. A rule about a secret at rest must
therefore ask either whether *any* service does something, or whether *all* do.

All services of the secret are decided if the results differ, or if the secret itself changes. That
also happens once when a service stops needing one of its versions, as with the first update after a
rotation of the shared secret.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass, replace
from math import inf

from bridge.decide.context import Context
from bridge.decide.cycle import PlanWithSteps
from bridge.decide.rollout.service import ServiceRollout
from bridge.decide.services.observed import is_bridge_service
from bridge.decide.services.progress import candidate_version_ids
from bridge.decide.versions.prechecks import refused_value_in
from bridge.decide.versions.target import SecretTarget
from bridge.model.cycle.actions import Chain, affected_names
from bridge.model.cycle.conditions import Condition, Hold, ServiceCondition, ServiceEvidence
from bridge.model.cycle.plan import Plan, may_be_postponed, only_mirrors_kv_versions
from bridge.model.cycle.rollout import Phase
from bridge.model.reasons import Reason, State
from bridge.model.stored.requests import RequestCommand
from bridge.model.swarm.service import RECENT_FAILURE_SECONDS
from bridge.model.swarm.task_history import RECOVERY_PERIOD

NOT_REUSABLE = -inf
"""The deadline of a result that is not reused."""

_QUEUE_REASONS = frozenset(
    (Reason.WAITING_FOR_TURN, Reason.WAITING_FOR_WAVE, Reason.ALIAS_SWITCHING)
)
"""Holds that last until a service or an action has had its turn, however long that takes."""


@dataclass(kw_only=True, slots=True)
class SecretResult:
    """The part of a plan that concerns one secret, which is cached so that later cycles reuse it.

    Attributes:
        creations: The actions that mirror a new version. They can be reused until they are carried
            out.
        postponed: The non-urgent actions, which may wait for a later read of the whole swarm.
        is_rolling: Whether any of its services is reported as rolling.
        wake_at: When the result may change without any event; infinity if never.
        valid_until: The time from which the secret must be decided again, even without a change.
        is_synced_and_idle: Whether it is at rest: all its services have its newest version, which
            is good, and nothing is due for it.
    """

    condition: Condition | None = None
    holds: tuple[Hold, ...] = ()
    notices: tuple[Hold, ...] = ()
    creations: tuple[Chain, ...] = ()
    postponed: tuple[Chain, ...] = ()
    is_rolling: bool = False
    wake_at: float = inf
    valid_until: float = inf
    is_synced_and_idle: bool = False


@dataclass(frozen=True, slots=True)
class ServiceDeadlines:
    """When a service next needs a cycle, and when the cached decision about it expires.

    Attributes:
        wake_at: When the service needs a cycle even if no event comes; infinity if never.
        valid_until: When the cached decision expires, so that the service is decided again.
    """

    wake_at: float
    valid_until: float


def depends_on_whole_swarm(decided: PlanWithSteps) -> bool:
    """Return whether a decision is only correct if it is made for all secrets and services at once.

    An example is an adoption, which searches all hand-made Docker secrets. Such a decision is not
    cached. If it was made for one group, it must be repeated for the whole swarm.
    """
    swarm = decided.context.swarm
    if swarm.unread or not swarm.has_state:
        return True
    if decided.credentials.frozen:
        return True  # what is missing is compared with the number of all secrets
    if any(request.do == RequestCommand.ADOPT for request in swarm.operator_requests.values()):
        return True  # it searches all hand-made Docker secrets
    for target in decided.versions.before_backoff:
        value = refused_value_in(target, decided.context)
        if value and value.write.source != target.secret.source:
            return True  # no version links it to the other path yet
    for rollout in service_rollouts(decided):
        is_due = any(binding.swap for binding in rollout.bindings.values())
        if is_due and is_bridge_service(rollout.service, decided.context):
            return True  # the bridge's own service comes after all others
    return False


def results_by_secret(decided: PlanWithSteps) -> dict[str, SecretResult]:
    """Split a plan into one part for each secret, keyed by the secret's name.

    Holds that apply to all secrets are under the empty name.
    """
    results = _split_plan_by_secret(decided)
    now = decided.context.now
    for name, at in _wakeup_times_by_secret(decided):
        # A time that is exactly now needs no further cycle, but the next one may see it as past.
        if at > now:
            results[name].wake_at = min(results[name].wake_at, at)
        if at >= now:
            results[name].valid_until = min(results[name].valid_until, at)
    for name in _secrets_to_decide_every_cycle(decided):
        results[name].valid_until = NOT_REUSABLE
    for target in decided.versions.targets:
        result = results[target.secret.name]
        result.is_synced_and_idle = _is_secret_synced_and_idle(target, result)
    return dict(results)


def service_deadlines(decided: PlanWithSteps) -> dict[str, ServiceDeadlines]:
    """Return when each service next needs a cycle, and when the cached decision about it expires.

    The result is keyed by service name. Services whose decision never expires are left out.
    """
    context = decided.context
    by_service = {}
    for rollout in set(service_rollouts(decided)):
        wake_at = min((at for at in rollout.wake if at > context.now), default=inf)
        valid_until = NOT_REUSABLE
        if _may_reuse_service_decision(rollout, context):
            deadlines = list(rollout.wake)
            # The decision may change once a task no longer counts as recently started or failed.
            for task in rollout.observed.tasks:
                for start in (task.created, task.state_at):
                    deadlines += (start + RECOVERY_PERIOD, start + RECENT_FAILURE_SECONDS)
            valid_until = min((at for at in deadlines if at >= context.now), default=inf)
        if valid_until < inf:
            by_service[rollout.service.name] = ServiceDeadlines(wake_at, valid_until)
    return by_service


def extend_result_to_all_services(
    partial: SecretResult, earlier: SecretResult, services: Collection[str]
) -> SecretResult | None:
    """Turn a secret's result for some of its services into one for all; None if that is unsafe.

    The services outside ``services`` have not changed since ``earlier`` was cached. So if
    ``partial`` agrees with ``earlier``, then ``earlier`` is still right. It is returned with the
    new task counts and rollout phases. If the two disagree, the result is None, and the caller must
    decide the secret again with all its services.

    Args:
        partial: The new result, which was decided with ``services`` alone.
        earlier: The cached result for all services, from when the secret was ``Synced`` and nothing
            was due for it.
    """
    if partial.condition is None or earlier.condition is None:
        return None
    before = [each for each in earlier.condition.services if each.name in services]
    if _without_task_counts_and_phase(before) != _without_task_counts_and_phase(
        partial.condition.services
    ):
        return None
    # The time of the latest change may be that of another service.
    condition = replace(
        partial.condition, services=earlier.condition.services, changed=earlier.condition.changed
    )
    if replace(partial, condition=condition) != earlier:
        return None
    latest = {each.name: each for each in partial.condition.services}
    if list(latest.values()) == before:
        return earlier
    merged = tuple([latest.get(each.name, each) for each in condition.services])
    return replace(earlier, condition=replace(condition, services=merged))


def _without_task_counts_and_phase(services: Iterable[ServiceCondition]) -> list[ServiceCondition]:
    """Return services' conditions without task counts, phase and evidence, for comparing.

    Those fields also change when another secret of the service is rolled out. A difference in
    them does not mean that this secret's result has changed.
    """
    return [
        replace(service, tasks=None, phase=None, evidence=ServiceEvidence()) for service in services
    ]


def _is_secret_synced_and_idle(target: SecretTarget, result: SecretResult) -> bool:
    if target.secret.leased or target.create or not target.versions:
        return False
    newest = target.versions[0]
    if not newest.is_rollout_complete or newest.unconfirmed or newest.quarantined:
        return False
    if result.holds or result.postponed or result.valid_until == NOT_REUSABLE:
        return False
    condition = result.condition
    has_places = any(notice.reason == Reason.HAND_MADE_IN_USE for notice in result.notices)
    if condition is None or condition.hand_made or condition.first_start_copies or has_places:
        return False  # they are in services that need not have the secret
    return condition.state == State.SYNCED


def _split_plan_by_secret(decided: PlanWithSteps) -> defaultdict[str, SecretResult]:
    plan = decided.plan
    results: defaultdict[str, SecretResult] = defaultdict(SecretResult)
    for condition in plan.conditions:
        result = results[condition.name]
        result.condition = condition
        result.is_rolling = any(service.is_rolling for service in condition.services)
    for hold in plan.holds:
        results[hold.secret].holds += (hold,)
    for notice in plan.notices:
        results[notice.secret].notices += (notice,)
    for chain in plan.chains:
        if only_mirrors_kv_versions(chain):
            results[_affected_secret_name(chain)].creations += (chain,)
        elif may_be_postponed(chain):
            results[_affected_secret_name(chain)].postponed += (chain,)
    return results


def _affected_secret_name(chain: Chain) -> str:
    [name], _ = affected_names(chain[0])
    return name


def service_rollouts(decided: PlanWithSteps) -> Iterator[ServiceRollout]:
    """Yield the rollout of each service, once for each secret that the service has."""
    for users in decided.services.users.values():
        yield from users


def _wakeup_times_by_secret(decided: PlanWithSteps) -> Iterator[tuple[str, float]]:
    """Yield ``(secret name, time)`` for each time at which a secret must be decided again."""
    wakeups = list(decided.decision.wake_by_secret)
    wakeups += ((hold.secret, hold.until) for hold in decided.decision.holds if hold.until)
    yield from wakeups

    # A time that names no secret, such as that of the next window, may concern any of them.
    unassigned = set(decided.decision.wake).difference(at for _, at in wakeups)
    unassigned.difference_update(at for rollout in service_rollouts(decided) for at in rollout.wake)
    for condition in decided.plan.conditions:
        times = (*unassigned, condition.overdue_at, condition.certificate_expires)
        yield from ((condition.name, at) for at in times if at)


def _secrets_to_decide_every_cycle(decided: PlanWithSteps) -> Iterator[str]:
    """Yield the names of the secrets that must be decided in every cycle.

    Their result may change as time passes, or when an unrelated secret changes.
    """
    context = decided.context
    yield from _secrets_with_pending_work(decided.plan)
    if context.swarm.is_inconsistent:
        # An inconsistent read holds up some actions of all secrets, and shows no hold for that.
        yield from (condition.name for condition in decided.plan.conditions)
    for target in decided.versions.targets:
        # Vault's answer is unusable or needs a second read, or a credential is being replaced.
        unended = [v for v in target.all_versions if v.leased and not v.leased.gone_at]
        if target.hold or target.unproven or target.urgent or len(unended) > 1:
            yield target.secret.name
    # The credentials of a secret that has left the configuration are still renewed and revoked.
    for name, versions in context.unconfigured_versions.items():
        if any(version.leased for version in versions):
            yield name
    # Names without a secret: a label or a tree asks for one in vain, or a tree's path is deleted.
    yield from (hold.secret for hold in context.unmet)
    yield from decided.plan.vault_errors.keys() & context.unconfigured_versions.keys()


def _secrets_with_pending_work(plan: Plan) -> Iterator[str]:
    """Yield the names of the secrets with an action that is due, or a wait that soon ends."""
    yield from (condition.name for condition in plan.conditions if condition.delivery.crash_loop)
    for chain in plan.chains:
        if not (only_mirrors_kv_versions(chain) or may_be_postponed(chain)):
            yield from (name for action in chain for name in affected_names(action)[0])
    for hold in plan.holds:
        if not hold.secret or (hold.waits and hold.reason not in _QUEUE_REASONS):
            yield hold.secret


def _may_reuse_service_decision(rollout: ServiceRollout, context: Context) -> bool:
    """Return whether only an event, or one of its deadlines, can change a service's decision."""
    status, service = rollout.status, rollout.service
    if status.phase not in (Phase.IDLE, Phase.DEFERRED) or rollout.is_in_progress:
        return False  # its bake and its timeout are running
    if rollout.counts_towards_limits:
        return False  # it shares `max_in_flight` and `max_services` with other services
    if status.lacks_tasks or status.unhealthy or status.resting:
        return False  # how long a task is missing or failing counts, also between a worker's runs
    if rollout.wake_updater or rollout.observed.verification:
        return False  # Swarm's update hangs, or the service has a result of `verify`
    if service.desired_tasks and candidate_version_ids(service, context.swarm, context.instance):
        return False  # it has a version that is not good yet, so the time on that version counts
    # A task on a node that is down counts only for a time.
    tasks = context.swarm.tasks_by_service.get(service.id, ())
    return not any(task.lost for task in tasks)
