"""Compute what the bridge remembers from one cycle to the next, in this process only.

Vault and the swarm store all that must outlast a restart. The memory adds what only watching shows:
since when a task has stayed up, when a version was first seen, and which actions have failed and
must wait before their next try.
"""

from collections.abc import Iterable, Mapping
from dataclasses import replace

from bridge.decide.context import Context
from bridge.decide.credentials.generations import configured_source_generations, generations_by_name
from bridge.decide.credentials.lifetimes import last_known_credential_lifetimes
from bridge.decide.credentials.stage import times_leases_were_first_missing
from bridge.decide.credentials.usable import with_usable_generation
from bridge.decide.inputs.resolve import ResolvedConfiguration, ensure_resolved
from bridge.decide.rollout.admitting.gates import RESEND_COUNT_WINDOW
from bridge.decide.rollout.situations.jobs import job_change_times
from bridge.decide.services.progress import (
    advance_task_observations,
    candidate_version_ids,
    progress_of,
)
from bridge.decide.services.start_times import task_start_delays
from bridge.decide.services.trials import times_on_aliased_versions
from bridge.decide.services.workers import worker_exits_of
from bridge.decide.versions.choose import first_read_of_missing_secret
from bridge.decide.versions.target import SecretTarget, find_target
from bridge.model.backoff import backoff_delay
from bridge.model.configuration.desired import Desired
from bridge.model.cycle.actions import (
    CreateSecret,
    MintGeneration,
    RollService,
    TendGeneration,
    affected_names,
    backoff_key_of,
    is_backoff_key_of_create_secret,
)
from bridge.model.cycle.memory import Backoff, Memory, Outcome, Result, TaskWatch
from bridge.model.cycle.world import World
from bridge.model.reasons import OUTAGE_REASONS, Reason
from bridge.model.stored.refusals import ContentVerdict
from bridge.model.versions.source import Identity

_FIRST_RETRY_DELAYS = {Result.MOVED: 0.1, Result.UNKNOWN: 1.0, Result.FAILED: 1.0}
"""Seconds before an action's second try; the pause doubles after each further failure."""

LONGEST_BACKOFF = 300.0

MAX_ISSUE_BACKOFF_IN_OUTAGE = 30.0
"""Longest pause between two tries to issue; services may have lost their credential meanwhile."""

MAX_PRECHECK_POLL = 1.0
"""Longest pause between two looks for the results of a version's prechecks."""

BACKOFF_AFTER_ORPHANED_LEASES = 6 * 3600.0
"""Seconds between tries to issue, once two failed tries may each have left a valid credential."""


def next_memory(
    desired: Desired | ResolvedConfiguration,
    memory: Memory,
    world: World,
    outcomes: Iterable[Outcome],
    now: float,
) -> Memory:
    """Return the memory for the next cycle: the facts that neither Vault nor the swarm stores."""
    desired = ensure_resolved(desired, world).desired
    context = Context(desired, world, memory, now)
    outcomes = tuple(outcomes)
    targets = [find_target(s, desired.instance, world, memory, now) for s in desired.secrets]
    generations = generations_by_name(context)
    targets = [
        with_usable_generation(t, configured_source_generations(t, generations))
        if t.secret.leased
        else t
        for t in targets
    ]
    events = [(v.id, date) for v in context.own_versions for date in v.timer_starts]
    events += job_change_times(context.swarm)
    # Vault versions that could not be mirrored in this cycle, because of their content.
    refused = {
        outcome.action.secret: _with_time_of_try(outcome.verdict, now)
        for outcome in outcomes
        if outcome.verdict and isinstance(outcome.action, CreateSecret)
    }
    return Memory(
        first_observed=_when_current_versions_were_first_seen(targets, memory, now),
        watches=_task_observations(context),
        verdicts={**memory.verdicts, **refused},
        backoffs=_updated_backoffs(context, outcomes),
        rolls=_recent_service_update_times(memory, outcomes, now),
        pending_confirmations={
            t.secret.name: confirmation
            for t in targets
            if (confirmation := first_read_of_missing_secret(t, memory, world.vault))
        },
        vanished=times_leases_were_first_missing(context),
        lives=last_known_credential_lifetimes(context),
        dates=memory.event_times(events, now),
        met=_when_swarm_objects_were_first_seen(context),
        trials=times_on_aliased_versions(context),
        start_delays=task_start_delays(context),
    )


def _with_time_of_try(verdict: ContentVerdict, now: float) -> ContentVerdict:
    """Date a failed precheck after the one before, which another bridge's clock may have dated."""
    if verdict.tries is None:
        return verdict
    return replace(verdict, tries=replace(verdict.tries, at=max(now, verdict.tried_at + 1)))


def _updated_backoffs(context: Context, outcomes: Iterable[Outcome]) -> dict[str, Backoff]:
    """Return the backoff of each failed action; an action that succeeded loses its backoff."""
    now = context.now
    backoffs = {
        key: backoff
        for key, backoff in context.memory.backoffs.items()
        if backoff.until > now - LONGEST_BACKOFF
        and not _is_credential_revoked_or_expired(backoff, context)
    }
    for outcome in outcomes:
        key = backoff_key_of(outcome.action)
        if outcome.result in _FIRST_RETRY_DELAYS:
            backoffs[key] = _backoff_after_failure(outcome, backoffs.get(key), now)
        else:
            backoffs.pop(key, None)
        if isinstance(outcome.action, CreateSecret) and outcome.result == Result.DONE:
            # An earlier version that could not be mirrored would be reported as this one's error.
            earlier = (key for key, b in backoffs.items() if b.secrets == (outcome.action.secret,))
            for stale_key in [key for key in earlier if is_backoff_key_of_create_secret(key)]:
                del backoffs[stale_key]
    return backoffs


def _is_credential_revoked_or_expired(backoff: Backoff, context: Context) -> bool:
    """Return whether a failed action was about a generation that is gone in Vault by now."""
    if not backoff.version_id:
        return False
    version = context.swarm.version_by_id.get(backoff.version_id)
    return version is None or version.leased is None or bool(version.leased.gone_at)


def _recent_service_update_times(
    memory: Memory, outcomes: Iterable[Outcome], now: float
) -> dict[tuple[str, str], tuple[float, ...]]:
    """Return the last ten times at which each service was updated to each Docker secret."""
    rolls = {k: times for k, times in memory.rolls.items() if times[-1] > now - RESEND_COUNT_WINDOW}
    for outcome in outcomes:
        if isinstance(outcome.action, RollService) and outcome.result == Result.DONE:
            for swap in outcome.action.swaps:
                key = (outcome.action.service_id, swap.to_id)
                rolls[key] = (*rolls.get(key, ())[-9:], now)
    return rolls


def _when_swarm_objects_were_first_seen(context: Context) -> Mapping[tuple[str, float], float]:
    """Return when this process first saw each version, task on a down node, and service update.

    The key of an update is ``(service id, start of the update)``. The key of a version or task is
    ``(its id, 0)``. The result becomes ``Memory.met``.
    """
    observed_at = context.memory.first_observed_at
    undated = [(version.id, 0.0) for version in context.own_versions]
    undated += [(task, 0.0) for task in context.swarm.lost_tasks]
    updates = [(service.id, service.update_started) for service in context.swarm.services]
    return {
        (owner, date): observed_at(owner, context.now, date) for owner, date in (*undated, *updates)
    }


def _longest_pause(outcome: Outcome) -> float:
    if isinstance(outcome.action, TendGeneration) and outcome.action.max_retry_delay:
        return min(LONGEST_BACKOFF, outcome.action.max_retry_delay)  # a lease does not wait
    if isinstance(outcome.action, MintGeneration) and outcome.reason in OUTAGE_REASONS:
        return MAX_ISSUE_BACKOFF_IN_OUTAGE
    return MAX_PRECHECK_POLL if outcome.reason == Reason.VERIFYING else LONGEST_BACKOFF


def _backoff_after_failure(outcome: Outcome, before: Backoff | None, now: float) -> Backoff:
    tries = before.tries + 1 if before else 1
    pause = backoff_delay(tries, _FIRST_RETRY_DELAYS[outcome.result], _longest_pause(outcome))
    is_transient = outcome.result != Result.FAILED or outcome.reason in OUTAGE_REASONS
    secrets, service = affected_names(outcome.action)
    backoff = Backoff(
        tries=tries,
        until=now + pause,
        message=outcome.message,
        reason=outcome.reason,
        passes=is_transient,
        unknown=outcome.result == Result.UNKNOWN,
        secrets=secrets,
        service=service,
        version_id=outcome.action.secret_id if isinstance(outcome.action, TendGeneration) else "",
    )
    if not isinstance(outcome.action, MintGeneration):
        return backoff
    # A new issuer, or a new request for a rotation, ends this backoff early.
    action = outcome.action
    leases_left = before.leases_left if before else 0
    backoff = replace(
        backoff,
        issuer=action.issuer,
        request=action.request,
        since=now,
        leases_left=leases_left + outcome.lease_left,
    )
    if before and (before.reason, before.request) == (backoff.reason, backoff.request):
        backoff = replace(backoff, since=before.since)
    # A failed try may leave a valid credential behind in Vault. One such lease may be an accident,
    # and services that have no other credential cannot wait.
    if outcome.lease_left and leases_left and not action.is_urgent:
        message = f"{backoff.message}; without `rotate`, it is tried only four times a day"
        return replace(
            backoff,
            until=now + BACKOFF_AFTER_ORPHANED_LEASES,
            message=message,
            passes=False,
            is_slowed=True,
        )
    return backoff


def _when_current_versions_were_first_seen(
    targets: Iterable[SecretTarget], memory: Memory, now: float
) -> Mapping[str, tuple[Identity, float]]:
    first_seen: dict[str, tuple[Identity, float]] = {}
    for target in targets:
        name, current = target.secret.name, target.current
        earlier = memory.first_observed.get(name)
        if current:
            first_seen[name] = earlier if earlier and earlier[0] == current else (current, now)
        elif earlier:
            first_seen[name] = earlier
    return first_seen


def _task_observations(context: Context) -> Mapping[str, TaskWatch]:
    """Return the bridge's running record of the tasks of each service that is trying a version.

    The result is keyed by service id, and becomes ``Memory.watches``.
    """
    watches: dict[str, TaskWatch] = {}
    for service in context.swarm.services:
        trial = candidate_version_ids(service, context.swarm, context.instance)
        before = context.memory.watches.get(service.id)
        if trial:
            tasks = context.swarm.tasks_by_service.get(service.id, ())
            progress = progress_of(service, tasks, trial, worker_exits_of(service, context))
            watches[service.id] = advance_task_observations(
                service, progress, before, context.now, settings=context.rollout
            )
        elif (
            before
            and before.lost
            and context.swarm.versions_rolling_to(context.instance, service.id)
        ):
            # It was rolled back and awaits its verdict. A retry must not inherit its timeout.
            watches[service.id] = replace(before, wanted=frozenset())
    return watches
