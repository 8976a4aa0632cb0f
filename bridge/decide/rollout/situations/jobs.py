"""Decides when a job may be updated. An update runs it again, unless it is scaled to 0.

Scaling stops a service, so it needs two facts: that the service is a job, and that something will
raise its count again. Only the spec or the user can say the first, since a server that the engine
stops as unhealthy may exit with 0 too. The update is not repeated if anybody has written the job
since it was found finished, because any write may have started a run.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from bridge.decide.rollout.binding.bindings import Binding
from bridge.decide.rollout.service import ServiceRollout
from bridge.model.advice.step import (
    Setting,
    Shell,
    Step,
    Steps,
)
from bridge.model.advice.table import (
    RENDER_NEXT_RUN,
)
from bridge.model.advice.words import in_words
from bridge.model.configuration.desired import ServiceKind
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason
from bridge.model.swarm.service import Service
from bridge.model.swarm.view import SwarmView

QUIET = 2.0
"""Seconds without a change after which Swarm is not about to create a further task of a job."""


def job_hold(rollout: ServiceRollout, binding: Binding) -> Hold | None:
    """Return the hold of a job's change; None if the job has finished, and may be scaled to 0."""
    service, context = rollout.service, rollout.context
    if not service.scales_to_zero:
        why, steps = _why_held(service)
        steps += _one_time_steps(service, binding)
        message = f"an update would run {service.name} again; {why}"
        return binding.held(Reason.WOULD_RERUN, message, steps=steps)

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
        when = "its former version is the cause"
        step = Step(f"remove {service.name}, and deploy it again after the rollout", when=when)
        steps = (step, Step(f"fix {service.name}"))
        return binding.held(Reason.WOULD_RERUN, f"{message}, but {crashing}", steps=steps)

    overdue_at = changed_at + context.rollout.timeout
    if context.now < overdue_at:
        return binding.held(Reason.WOULD_RERUN, message, waits=True, until=overdue_at)
    message += ", which has outlasted rollout.timeout"
    steps = (Step(f"let {service.name} finish"), _declare(service, "server", "it never does"))
    return binding.held(Reason.WOULD_RERUN, message, steps=steps)


def advice_for_held(service: Service) -> str:
    """Return why a service that an update would run again is not scaled to 0, and the remedy."""
    why, steps = _why_held(service)
    return f"{why}: {in_words(steps)}"


def _why_held(service: Service) -> tuple[str, Steps]:
    name = service.name
    if service.always_restarts:
        return "Swarm restarts it, so it never finishes", (_declare(service, "worker"),)
    if not service.is_job:
        return "its tasks have exited with 0", either_kind(service)
    if not service.has_count:
        step = Step(f"remove {name} after its run", Shell(("docker", "service", "rm", name)))
        return "`rollout.on_finished_job` cannot scale a global job to 0", (step,)
    if service.may_be_a_server:
        return "it has a health check or a port, as a server does", either_kind(service)
    scale_to_zero = Step(
        f"let the bridge scale {name} to 0, in its own entry or a new one below `rollout.services`",
        Setting("on_finished_job", "scale_to_zero"),
    )
    if service.starts_from_zero:
        return "`on_finished_job` is `hold` for it", (scale_to_zero,)

    cause = "somebody starts it with `--force`" if service.forced else "no deploy starts it"
    start = _scale(service, service.count)
    if not service.replicated_job:
        # Unlike `scale`, this also runs it if it has finished and still has its count.
        options = "--detach", "--force", "--replicas", str(service.count)
        start = Shell(("docker", "service", "update", *options, name))
    steps = (
        Step(f"start {name} with its count from now on", start),
        replace(scale_to_zero, then=True),
    )
    return f"{cause}, so it might never run at a count of 0", steps


def _one_time_steps(service: Service, binding: Binding) -> Steps:
    """Return the steps that get a held job past this one rotation."""
    if not service.is_job or service.always_restarts:
        return ()
    steps: list[Step] = []
    if service.has_count and not (service.forced or service.serves):
        when = "it has finished"
        steps.append(Step("scale it to 0 for this rotation", _scale(service, 0), when=when))
    if not service.has_count:
        listed = f"remove it from the `services` of {binding.name}"
        steps.append(Step(listed, when="it is listed and no deploy creates it again", then=True))
    if not binding.on_alias:
        steps.append(RENDER_NEXT_RUN)
    return tuple(steps)


def either_kind(service: Service) -> Steps:
    """Return the steps for a service whose tasks have exited, as a job's and a dead server's do."""
    job = _declare(service, "job", "its work is done")
    server = _declare(service, "server", "it should stay up")
    return (job,) if service.declared == ServiceKind.SERVER else (job, server)


def _declare(service: Service, kind: str, when: str | None = None) -> Step:
    text = f"declare {service.name} a {kind}"
    if service.declared is None:
        # In a secret's `services`, the entry would also mount the file against a deploy.
        text += f" in rollout.services.{service.name}"
    return Step(text, Setting("kind", kind), when=when)


def _scale(job: Service, count: int) -> Shell:
    return Shell(("docker", "service", "scale", f"{job.name}={count}", "--detach"))


def left_at_zero(job: Service, swarm: SwarmView) -> str | None:
    """Return the message that the bridge has scaled a job to 0; None if it has not."""
    if count_before_scaling(job, swarm) or _allows_no_task(job):
        return f"the job {job.name} was scaled to 0"
    return None


def steps_to_run(job: Service, swarm: SwarmView) -> Steps:
    """Return the step that runs a job which is at 0."""
    if _allows_no_task(job):
        text = f"deploy the stack of {job.name} again, or create it again: its `MaxConcurrent` is 0"
        return (Step(text),)
    count = count_before_scaling(job, swarm) or 1
    if job.starts_from_zero:
        when = "it cannot wait for its next regular start"
        return (Step(f"run {job.name}", _scale(job, count), when=when, optional=True),)
    return (Step(f"run {job.name}", _scale(job, count), when="it is due"),)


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
