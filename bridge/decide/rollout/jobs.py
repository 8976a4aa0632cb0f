"""Decides when a job may be updated. An update runs it again, unless it is scaled to 0."""

from __future__ import annotations

from collections.abc import Iterator

from bridge.decide.rollout.bindings import Binding
from bridge.decide.rollout.records import closed_at
from bridge.decide.rollout.service import ServiceRollout
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason
from bridge.model.swarm.service import Service
from bridge.model.swarm.task_history import TaskOutcome
from bridge.model.swarm.view import SwarmView

QUIET = 2.0
"""Seconds without a change after which Swarm is not about to create a further task of a job."""


def job_hold(rollout: ServiceRollout, binding: Binding) -> Hold | None:
    """Return the hold of a job's change; None if the job has finished, and may be scaled to 0."""
    service, context = rollout.service, rollout.context
    if not service.scales_to_zero or is_stopped_server(rollout):
        message = f"{service.name} is {_description(service)}, and an update would run it again"
        return binding.held(Reason.WOULD_RERUN, f"{message}; {_remedy(rollout)}")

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


def _description(service: Service) -> str:
    if service.completed:
        return "a service whose tasks have exited with 0"
    if service.runs_once:
        return "a service whose tasks are not restarted"
    return "a job"


def _remedy(rollout: ServiceRollout) -> str:
    service = rollout.service
    if service.always_restarts:
        return "Swarm restarts it, so it never finishes: give it `kind: worker`"
    if not service.has_count:
        return "it is global, so `rollout.on_finished_job` cannot scale it to 0"
    if is_stopped_server(rollout):
        return "it may be a server that has stopped: give it `kind: server` or `kind: job`"
    return "it is updated once it is scaled to 0, which `on_finished_job: scale_to_zero` does"


def is_stopped_server(rollout: ServiceRollout) -> bool:
    """Return whether an ``on-failure`` service whose tasks exited with 0 seems to be a server.

    It does if those tasks outlasted a bake, and nobody has updated or scaled it since.
    """
    service, closed = rollout.service, closed_at(rollout)
    if service.is_job or not service.completed or closed is None:
        return False
    completed = rollout.history.ended([TaskOutcome.COMPLETED], having=service.secret_ids)
    exited_at = min((task.seen for task in completed), default=0.0)
    return service.written <= closed < exited_at


def job_events(swarm: SwarmView) -> Iterator[tuple[str, float]]:
    """Yield the dates by the engine's clock from which ``job_hold`` counts, for ``Memory``."""
    for service in swarm.services:
        if service.scales_to_zero:
            yield service.id, swarm.history_of(service).changed_at
