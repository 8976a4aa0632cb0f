"""Decides when a job may be updated. An update runs it again, unless it is scaled to 0."""

from __future__ import annotations

from collections.abc import Iterator

from bridge.decide.rollout.bindings import Binding
from bridge.decide.rollout.service import ServiceRollout
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason
from bridge.model.swarm.service import Service
from bridge.model.swarm.view import SwarmView

QUIET = 2.0
"""Seconds without a change after which Swarm is not about to create a further task of a job."""

EITHER_KIND = "give it `kind: job` if its work is done, or `kind: server` if it should stay up"
"""The advice for a service whose tasks have exited, which a job and a dead server both do."""


def job_hold(rollout: ServiceRollout, binding: Binding) -> Hold | None:
    """Return the hold of a job's change; None if the job has finished, and may be scaled to 0."""
    service, context = rollout.service, rollout.context
    if not service.scales_to_zero:
        message = f"an update would run {service.name} again; {advice_for_held(service)}"
        return binding.held(Reason.WOULD_RERUN, message)

    history = rollout.history
    changed_at = context.memory.since(service.id, history.changed_at, context.now)
    message = f"{service.name} is updated and scaled to 0 once it has finished"
    if history.has_run_out():
        finished_at = changed_at + QUIET
        if context.now >= finished_at:
            return None
        return binding.held(Reason.WOULD_RERUN, message, waits=True, until=finished_at)

    if crashing := rollout.observed.crashing:
        # Each attempt counts as a change, so the timeout below would never run out.
        message += f", but {crashing}; if its former version is the cause, remove it, and deploy it"
        return binding.held(Reason.WOULD_RERUN, f"{message} again after the rollout")

    overdue_at = changed_at + context.rollout.timeout
    if context.now < overdue_at:
        return binding.held(Reason.WOULD_RERUN, message, waits=True, until=overdue_at)
    message += ", which has outlasted rollout.timeout; if it never does, give it `kind: server`"
    return binding.held(Reason.WOULD_RERUN, message)


def advice_for_held(service: Service) -> str:
    """Return why a service that an update would run again is not scaled to 0, and the remedy."""
    if service.always_restarts:
        return "Swarm restarts it, so it never finishes: give it `kind: worker`"
    if not service.is_job:
        return f"its tasks have exited with 0: {EITHER_KIND}"
    if not service.has_count:
        return "`rollout.on_finished_job` cannot scale a global job to 0: remove it after its run"
    if service.may_be_a_server:
        return f"it has a health check or a port, as a server does: {EITHER_KIND}"
    if service.starts_from_zero:
        return "set `rollout.on_finished_job: scale_to_zero`, and remove any `hold` of its own"

    cause = "somebody starts it with `--force`" if service.forced else "no deploy starts it"
    start = run_command(service, service.count)
    if not service.replicated_job:
        # Unlike `scale`, this also runs it if it has finished and still has its count.
        start = f"docker service update --detach --force --replicas {service.count} {service.name}"
    return (
        f"{cause}, so it might never run at a count of 0: start it with `{start}`, and give this"
        " service `on_finished_job: scale_to_zero`"
    )


def run_command(job: Service, count: int) -> str:
    """Return the command that runs a job which is at 0. Docker's names need no quoting."""
    return f"docker service scale {job.name}={count} --detach"


def left_at_zero(job: Service, swarm: SwarmView) -> str | None:
    """Return a message that says how to run a job, if the bridge has scaled it to 0."""
    if count_before_scaling(job, swarm) or _allows_no_task(job):
        return f"the job {job.name} was scaled to 0: {how_to_run(job, swarm)}"
    return None


def how_to_run(job: Service, swarm: SwarmView) -> str:
    """Return the step that runs a job which is at 0."""
    if _allows_no_task(job):
        return "its `MaxConcurrent` is 0, so deploy its stack again, or create it again"
    return f"`{run_command(job, count_before_scaling(job, swarm) or 1)}` runs it"


def _allows_no_task(job: Service) -> bool:
    """Return whether it was scaled as release 0.2.0 did, which no Docker command undoes."""
    return job.completions > 0 and not job.desired_tasks


def count_before_scaling(job: Service, swarm: SwarmView) -> int:
    """Return the count that a job had when the bridge scaled it to 0; 0 unless it is still so."""
    if job.desired_tasks:
        return 0
    record = swarm.latest_record(job)
    return record.scaled_from if record else 0


def job_events(swarm: SwarmView) -> Iterator[tuple[str, float]]:
    """Yield the dates by the engine's clock from which ``job_hold`` counts, for ``Memory``."""
    for service in swarm.services:
        if service.scales_to_zero:
            yield service.id, swarm.history_of(service).changed_at
