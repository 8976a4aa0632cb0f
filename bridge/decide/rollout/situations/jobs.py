"""Decides when a job may be updated. An update runs it again, unless it is scaled to 0.

Say that `migrate` has finished, and its password is rotated. The bridge may give it the new version
and scale it to 0 in one update, so that it does not run until the next deploy.

Scaling to 0 stops a service, so two things must be known: that the service is a job, and that
something will raise its count again. Only the spec or the user can say that it is a job, since a
server that the engine stops as unhealthy may exit with 0 too. The update is not repeated if anybody
has written the job since it was found finished, because any write may have started a run.

``docker service update --force`` runs nothing at 0. So the rollout record keeps the former count,
and a ``--force`` gets it back.
"""

from collections.abc import Iterator
from itertools import pairwise

from bridge.decide.context import backoff_of
from bridge.decide.rollout.binding.bindings import Binding
from bridge.decide.rollout.exemptions import Gate, is_exempt_from
from bridge.decide.rollout.service import Assessment
from bridge.model.advice.sentences import format_steps
from bridge.model.advice.step import (
    Setting,
    Shell,
    Step,
    Steps,
)
from bridge.model.advice.table import (
    RENDER_NEXT_RUN,
)
from bridge.model.configuration.desired import ServiceKind
from bridge.model.cycle.actions import RollService
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason
from bridge.model.swarm.service import Service
from bridge.model.swarm.service_kinds import has_no_sign_of_its_kind
from bridge.model.swarm.task_history import TaskHistory
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import timestamp

JOB_QUIET_PERIOD = 2.0
"""Seconds without a change after which Swarm is not about to create a further task of a job."""


def hold_to_avoid_rerunning_job(rollout: Assessment, binding: Binding) -> Hold | None:
    """Return the hold that keeps an update from running a job again.

    Return None if the service is no job. Also return None if the job has finished, and the bridge
    may scale it to 0 in the same update.
    """
    service, context = rollout.service, rollout.context
    if not rollout.is_treated_as_job:
        return _hold_during_first_run(rollout, binding)
    if not service.scales_to_zero:
        why, steps = _why_job_is_held(service)
        steps += _steps_to_finish_rotation_of_held_job(service, binding)
        message = f"an update would run {service.name} again; {why}"
        return binding.make_hold(Reason.WOULD_RERUN, message, steps=steps)

    history = rollout.history
    changed_at = context.memory.event_time(service.id, history.changed_at, context.now)
    message = f"{service.name} is updated and scaled to 0 once it has finished"
    if history.has_no_live_task():
        finished_at = changed_at + JOB_QUIET_PERIOD
        if context.now >= finished_at:
            return None
        return binding.make_hold(Reason.WOULD_RERUN, message, waits=True, until=finished_at)

    if crashing := rollout.observed.crashing:
        # Each attempt counts as a change, so the timeout below would never run out.
        when = "its former version is the cause"
        step = Step(f"remove {service.name}, and deploy it again after the rollout", when=when)
        steps = (step, Step(f"fix {service.name}"))
        return binding.make_hold(Reason.WOULD_RERUN, f"{message}, but {crashing}", steps=steps)

    overdue_at = changed_at + context.rollout.timeout
    if context.now < overdue_at:
        return binding.make_hold(Reason.WOULD_RERUN, message, waits=True, until=overdue_at)
    message += ", which has outlasted rollout.timeout"
    steps = (
        Step(f"let {service.name} finish"),
        _step_to_declare_kind(service, "server", "it never does"),
    )
    return binding.make_hold(Reason.WOULD_RERUN, message, steps=steps)


def _hold_during_first_run(rollout: Assessment, binding: Binding) -> Hold | None:
    """Leave a service that may be a job alone, until its run ends or outlasts ``rollout.timeout``.

    An ``on-failure`` migration looks like a server until it exits with 0. Its attempts after a
    failure belong to the same run, but between two of them an update interrupts nothing.
    """
    service, context = rollout.service, rollout.context
    if not _may_be_a_job(service) or rollout.status.changes or rollout.health.is_down:
        return None
    if not binding.files.references or is_exempt_from(Gate.FIRST_RUN, binding):
        return None  # it may not work without this change
    began_at = context.memory.event_time(service.id, _run_began_at(rollout.history), context.now)
    until = began_at + context.rollout.timeout
    if context.now >= until:
        return None
    message = (
        f"{service.name} may be a job, so it is left alone until its run ends, at most until"
        f" {timestamp(until)}. If it should stay up, give it `kind: server`"
    )
    return binding.make_hold(Reason.WOULD_RERUN, message, waits=True, until=until)


def _may_be_a_job(service: Service) -> bool:
    return service.may_complete and service.desired_tasks > 0 and has_no_sign_of_its_kind(service)


def _run_began_at(history: TaskHistory) -> float:
    """Return when a service was created, or started again after its latest exit with 0.

    A task that replaces a running one begins no run, or each deploy would delay a server anew.
    """
    starts = [history.service.created]
    for slot in history.slots:
        starts += [after.created for task, after in pairwise(slot.tasks) if task.exited_with_0]
    return max(starts)


def advice_for_held_job(service: Service) -> str:
    """Return why the bridge does not update a job, and what an operator can do about it.

    An update would run the job again unless it is scaled to 0, so the text says why the bridge does
    not scale it.
    """
    why, steps = _why_job_is_held(service)
    return f"{why}: {format_steps(steps)}"


def _why_job_is_held(service: Service) -> tuple[str, Steps]:
    name = service.name
    if service.always_restarts:
        return "Swarm restarts it, so it never finishes", (
            _step_to_declare_kind(service, "worker"),
        )
    if not service.is_job:
        return "its tasks have exited with 0", steps_to_declare_job_or_server(service)
    if not service.is_scalable:
        step = Step(f"remove {name} after its run", Shell(("docker", "service", "rm", name)))
        return "`rollout.on_finished_job` cannot scale a global job to 0", (step,)
    if service.may_be_a_server:
        return "it has a health check or a port, as a server does", steps_to_declare_job_or_server(
            service
        )
    scale_to_zero = Step(
        f"let the bridge scale {name} to 0, in its own entry or a new one below `rollout.services`",
        Setting("on_finished_job", "scale_to_zero"),
    )
    if service.is_scaled_up_for_each_run:
        return "`on_finished_job` is `hold` for it", (scale_to_zero,)

    if service.was_ever_forced:
        return "at 0, its `--force` would work only while a bridge runs", (scale_to_zero,)
    return "at 0 replicas it would stay there", (scale_to_zero,)


def _steps_to_finish_rotation_of_held_job(service: Service, binding: Binding) -> Steps:
    """Return the advice on how to finish the present rotation by hand for a job that is held."""
    if not service.is_job or service.always_restarts:
        return ()
    steps: list[Step] = []
    if service.is_scalable and not (service.was_ever_forced or service.looks_like_server):
        when = "it has finished"
        steps.append(Step("scale it to 0 for this rotation", _scale_command(service, 0), when=when))
    if not service.is_scalable:
        listed = f"remove it from the `services` of {binding.name}"
        steps.append(Step(listed, when="it is listed and no deploy creates it again", then=True))
    if not binding.on_alias:
        steps.append(RENDER_NEXT_RUN)
    return tuple(steps)


def steps_to_declare_job_or_server(service: Service) -> Steps:
    """Return the advice to set the ``kind`` of a service whose tasks have exited with 0.

    A finished job and a server that has stopped look alike.
    """
    job = _step_to_declare_kind(service, "job", "its work is done")
    server = _step_to_declare_kind(service, "server", "it should stay up")
    return (job,) if service.configured_kind == ServiceKind.SERVER else (job, server)


def _step_to_declare_kind(service: Service, kind: str, when: str | None = None) -> Step:
    text = f"declare {service.name} a {kind}"
    if service.configured_kind is None:
        # In a secret's `services`, the entry would also mount the file against a deploy.
        text += f" in rollout.services.{service.name}"
    return Step(text, Setting("kind", kind), when=when)


def _scale_command(job: Service, count: int) -> Shell:
    return Shell(("docker", "service", "scale", f"{job.name}={count}", "--detach"))


def scaled_to_zero_message(job: Service, swarm: SwarmView) -> str | None:
    """Return the message that the bridge has scaled a job to 0; None if it has not."""
    if replicas_before_scaling_to_zero(job, swarm) or _has_max_concurrent_of_zero(job):
        return f"the job {job.name} was scaled to 0"
    return None


def steps_to_run_job(job: Service, swarm: SwarmView) -> Steps:
    """Return the advice on how to run a job that is scaled to 0."""
    if _has_max_concurrent_of_zero(job):
        text = f"deploy the stack of {job.name} again, or create it again: its `MaxConcurrent` is 0"
        return (Step(text),)
    count = replicas_before_scaling_to_zero(job, swarm) or 1
    if job.is_scaled_up_for_each_run:
        when = "it cannot wait for its next regular start"
        return (Step(f"run {job.name}", _scale_command(job, count), when=when, optional=True),)
    return (Step(f"run {job.name}", _scale_command(job, count), when="it is due"),)


def _has_max_concurrent_of_zero(job: Service) -> bool:
    """Return whether the job has a ``MaxConcurrent`` of 0, but still has completions to reach.

    The bridge's version 0.2.0 scaled jobs to 0 that way. No Docker command undoes it, so the job
    must be deployed or created again.
    """
    return job.completions > 0 and not job.desired_tasks


def replicas_before_scaling_to_zero(job: Service, swarm: SwarmView) -> int:
    """Return how many replicas the job had before the bridge scaled it to 0.

    Return 0 if the bridge has not scaled the job, or if it has been scaled up since.
    """
    if job.desired_tasks:
        return 0
    record = swarm.latest_rollout_record(job)
    return record.scaled_from if record else 0


def update_to_start_forced_job(rollout: Assessment) -> RollService | None:
    """Return the update that gives a job its count back, if ``--force`` has reached it at 0.

    Return None if somebody else has scaled the job to 0, and while a failed update backs off.
    """
    job = rollout.service
    if (
        job.is_inconsistent
        or not (job.is_job and job.last_write_forced)
        or _has_max_concurrent_of_zero(job)
    ):
        return None
    count = replicas_before_scaling_to_zero(job, rollout.context.swarm)
    if not count:
        return None
    action = RollService(
        service_id=job.id,
        service_name=job.name,
        template=job.template,
        swaps=(),
        reason=Reason.WISHED,
        why=f"it was started with `--force` at 0, so it gets its count of {count} back",
        job_index=job.index,
        count=count,
    )
    return None if backoff_of(action, rollout.context) else action


def job_change_times(swarm: SwarmView) -> Iterator[tuple[str, float]]:
    """Yield the ids of jobs with the times from which their holds count, by the engine's clock.

    The bridge remembers these times between cycles, so that a clock that is ahead prolongs no hold.
    """
    for service in swarm.services:
        if service.scales_to_zero:
            yield service.id, swarm.history_of(service).changed_at
        elif _may_be_a_job(service):
            yield service.id, _run_began_at(swarm.history_of(service))


def was_forced_in_vain(rollout: Assessment) -> bool:
    """Return whether `--force` has reached a job at 0, and the bridge cannot give it a count back.

    This applies only to a job that the bridge has updated while its count was 0.
    """
    job = rollout.service
    if job.desired_tasks or not (job.is_job and job.is_scalable) or job.started_by_cronjob:
        return False
    record = rollout.context.swarm.latest_rollout_record(job)
    if record is None or not record.untried or update_to_start_forced_job(rollout):
        return False
    # `rollout.on_finished_job` scales no job that was ever forced, so the force came afterwards.
    forced_since = record.scaled_from and job.was_ever_forced and not job.scales_to_zero
    return bool(job.last_write_forced or forced_since)
