"""The length of a service's bake, and the reason if that exceeds ``rollout.bake``."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass
from math import inf

from bridge.decide.context import Context
from bridge.decide.services.progress import Progress
from bridge.decide.services.trials import trial_of
from bridge.decide.services.workers import (
    proving_time,
    shortest_regular_run,
)
from bridge.model.cycle.memory import Watch
from bridge.model.swarm.service import Service
from bridge.model.text.times import timestamp


@dataclass(frozen=True, slots=True)
class Bake:
    """The bake of a service that has converged.

    Attributes:
        ends_at: When its tasks will have stayed up for long enough.
        run_proves_at: When a worker's present run proves the candidates even without ending; 0 if
            no run is awaited.
        note: The cause and the end of a longer bake; None for an ordinary one.
    """

    ends_at: float
    run_proves_at: float
    note: str | None


def bake_of(
    service: Service,
    candidates: Collection[str],
    progress: Progress,
    watch: Watch,
    context: Context,
) -> Bake:
    """Return the bake that some versions need on a service."""
    versions = [context.swarm.mirror_by_id[version_id] for version_id in candidates]
    unproven = frozenset(v.id for v in versions if not (v.good or v.has_baked(service.id)))
    seconds, cause = _length(service, progress, context, is_proven=not unproven)
    if context.memory.trials:
        # The time in rollouts that a deploy cut short counts too.
        earlier = min((trial_of(service, v, context).earlier for v in versions), default=0.0)
        seconds = max(0.0, seconds - earlier)
    ends_at = watch.since + seconds
    run = proving_time(service, unproven, progress.runs, context) if unproven else 0.0
    if not (run or cause):
        return Bake(ends_at, 0.0, None)

    starts = [task.seen for task in progress.starts.tasks if task.running]
    # The watch also counts the restart delay before a run.
    run_began = max(watch.since, min(starts, default=0.0))
    run_proves_at = run_began + run if run else 0.0
    # A command has watched nothing, so it estimates the leader's bake from the tasks.
    unwatched = 0.0
    if service.id not in context.memory.watches:
        unwatched = max(0.0, watch.since - max(starts, default=watch.since))

    note = _note(cause, ends_at - unwatched, run_proves_at - unwatched)
    return Bake(ends_at, run_proves_at, note)


def _note(cause: str | None, ends_at: float, run_proves_at: float) -> str | None:
    no_run = "no run on it has ended yet"
    if run_proves_at == inf:
        return no_run
    if run_proves_at > ends_at:
        return f"{no_run}: as a worker it is watched until one does, or {timestamp(run_proves_at)}"
    return f"its tasks must stay up until {timestamp(ends_at)}, since {cause}" if cause else None


def _length(
    service: Service, progress: Progress, context: Context, *, is_proven: bool
) -> tuple[float, str | None]:
    """Return the seconds of a whole bake, and what has lengthened it."""
    settings = context.rollout
    seconds = settings.bake
    cause = None
    for_check = settings.bake_for(service.unhealthy_after)
    # A rollback or a repair brings a proven version, and a service at 0 has no task to probe.
    if for_check > seconds and service.desired_tasks and not is_proven:
        seconds = for_check
        cause = f"its health check may need {service.unhealthy_after:g} s to stop a task"

    usual = progress.runs.usual
    if usual <= settings.timeout and shortest_regular_run(usual) > seconds:
        seconds = shortest_regular_run(usual)  # long enough to see a worker exit too soon
        cause = f"it counts as a worker whose runs take {usual:g} s"
    return seconds, cause
