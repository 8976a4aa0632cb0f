"""The two waits after a service has converged: the bake, and the proof.

Say that ``rollout.bake`` is 30 s, and the health check of `api` needs 90 s to fail. All tasks must
stay up on `db_v2` for 30 s: the *bake*. After that, the other secrets of `api` may be rolled out,
even if the bake is longer. But the rollout of `db_v2` stays open until one task has been up for
90 s: the *proof*. For a worker, the proof is one whole run. The uptimes of several tasks never add
up to a proof. If the spec neither has nor disables a health check, the image is assumed to have
one.

The bake begins when all tasks are up, so it overlaps Swarm's ``monitor``. It never ends before
Swarm has finished the update. The proof counts from a task's start, or from the latest failure if
that is later. A leader dates the starts that it sees by its own clock; a new leader has to trust
the swarm's. ``verify`` runs after both waits, when the application has warmed up. Its result counts
only for the tasks that were running then.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass
from math import inf

from bridge.decide.context import Context
from bridge.decide.services.progress import RolloutProgress
from bridge.decide.services.trials import time_on_aliased_version
from bridge.decide.services.workers import min_seconds_of_normal_run, run_seconds_needed_for_proof
from bridge.model.configuration.desired import DEFAULT_BAKE, Rollout
from bridge.model.cycle.memory import TaskWatch
from bridge.model.swarm.service import Service
from bridge.model.text.times import timestamp


@dataclass(frozen=True, order=True, slots=True)
class ProofDeadline:
    """The time at which a service will have proved its new versions, if its tasks stay up.

    ``note`` is the message that the status shows until then.
    """

    at: float = 0.0
    note: str = ""


def short_bake_of(settings: Rollout) -> float:
    """Return for how many seconds of a service's bake its other secrets wait."""
    return min(settings.bake, DEFAULT_BAKE)


def bake_ends_at(
    service: Service, candidates: Collection[str], watch: TaskWatch, context: Context
) -> float:
    """Return when a service's bake ends.

    ``candidates`` has the ids of the versions that are being baked. The bake normally lasts
    ``rollout.bake``. It is shorter if the service has run on these versions before, in rollouts
    that a deploy interrupted: that time is subtracted. The bridge keeps such times only for secrets
    with an alias.
    """
    earlier = 0.0
    if context.memory.trials:
        versions = (context.swarm.version_by_id[version_id] for version_id in candidates)
        earlier = min(
            (time_on_aliased_version(service, v, context).earlier for v in versions), default=0.0
        )
    return watch.since + max(0.0, context.rollout.bake - earlier)


def proof_deadline_of(
    service: Service,
    candidates: Collection[str],
    progress: RolloutProgress,
    watch: TaskWatch,
    context: Context,
) -> ProofDeadline:
    """Return when a service will have proved its new versions, if its tasks stay up.

    ``candidates`` has the ids of those versions. A task must stay up until its health check could
    have failed, and a worker must finish a run. If both apply, the later time counts.
    """
    versions = context.swarm.versions_among(candidates)
    unproven = frozenset(
        v.id for v in versions if not (v.is_rollout_complete or v.has_baked(service.id))
    )
    if not unproven or not service.desired_tasks:
        return ProofDeadline()  # a rollback or a repair brings a proven version
    settings, runs = context.rollout, progress.runs
    up_since = min(watch.up_since.values(), default=watch.since)
    proofs = [ProofDeadline()]

    if settings.health_proof_outlasts_bake(service.may_be_unhealthy_after):
        # No task of a worker may get that old, so its regular runs count as one life.
        began = min(up_since, watch.since) if runs.regular else up_since
        proofs.append(_proof_deadline_for_health_check(service, began))

    shortest = min_seconds_of_normal_run(runs.usual)
    if runs.usual <= settings.timeout and shortest > settings.bake:
        cause = f"it counts as a worker whose runs take {runs.usual:g} s"
        proofs.append(_proof_deadline_for_uptime(min(up_since, watch.since) + shortest, cause))

    if run := run_seconds_needed_for_proof(service, unproven, runs, context):
        starts = (task.state_at for task in progress.starts.tasks if task.running)
        until = max(up_since, min(starts, default=0.0)) + run
        note = "waiting for a run on this version to end"
        if run < inf:
            note += f", at most until {timestamp(until)}"
        note += _long_proof_explanation(service, run, settings.timeout)
        proofs.append(ProofDeadline(until, note))
    return max(proofs)


def _long_proof_explanation(service: Service, run: float, timeout: float) -> str:
    """Return the sentences that say why a proof outlasts ``rollout.timeout``; else empty."""
    if run == inf and service.restart_delay > timeout:
        return f". The next one follows its restart delay of {service.restart_delay:g} s"
    if not timeout < run < inf:
        return ""
    why = f". That outlasts rollout.timeout, since a run has taken {run / 2:.0f} s before"
    if service.configured_kind is None:
        why += ". If its tasks should stay up, give it `kind: server`"
    return why


def _proof_deadline_for_health_check(service: Service, began: float) -> ProofDeadline:
    check = "its health check" if service.unhealthy_after else "a health check in its image"
    cause = f"{check} may need {service.may_be_unhealthy_after:g} s to find a fault"
    return _proof_deadline_for_uptime(began + service.may_be_unhealthy_after, cause)


def _proof_deadline_for_uptime(until: float, cause: str) -> ProofDeadline:
    return ProofDeadline(
        until, f"the bridge watches the service until {timestamp(until)}, since {cause}"
    )
