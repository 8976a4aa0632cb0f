"""Decides each service's kind, and applies ``on_finished_job``, for the services of a read."""

from __future__ import annotations

from dataclasses import replace

from bridge.model.configuration.desired import Rollout, ServiceKind
from bridge.model.swarm.presumed_kind import kind_unknown_until
from bridge.model.swarm.service import Service
from bridge.model.swarm.view import SwarmView


def kind_of(service: Service, view: SwarmView, rollout: Rollout) -> ServiceKind:
    """Return a service's kind, which says what it means if one of its tasks exits with 0."""
    if configured := rollout.configured_kind_of(service.name):
        return configured
    if service.is_job:
        return ServiceKind.JOB
    if service.looks_like_server:
        return ServiceKind.SERVER
    if service.completed and not _was_healthy_before_open_rollout(service, view):
        return ServiceKind.JOB  # it may be a finished migration, which an update would run again
    is_unknown = kind_unknown_until(service, view) > 0
    if not rollout.guesses_workers:
        return ServiceKind.UNKNOWN if is_unknown else ServiceKind.SERVER
    # A guessed worker gets no label `unconfirmed`, so only its latest rollout recalls its exits.
    record = view.latest_rollout_record(service)
    return ServiceKind.WORKER if is_unknown or (record and record.run) else ServiceKind.SERVER


def _was_healthy_before_open_rollout(service: Service, view: SwarmView) -> bool:
    record = view.latest_rollout_record(service)
    if record is None or record.done or record.is_rollback or record.untried or record.unhealthy:
        return False
    return not any(task.failed for task in view.tasks_by_service.get(service.id, ()))


def with_service_kinds(view: SwarmView, rollout: Rollout) -> SwarmView:
    """Return the view with ``counts_as``, ``configured_kind`` and ``scales_to_zero`` filled in."""
    services = tuple(_service_with_kind(service, rollout, view) for service in view.services)
    return view if services == view.services else replace(view, services=services)


def _service_with_kind(service: Service, rollout: Rollout, view: SwarmView) -> Service:
    kind = kind_of(service, view, rollout)
    if configured := rollout.configured_kind_of(service.name):
        service = replace(service, configured_kind=configured, counts_as=kind)
    elif kind != ServiceKind.JOB and service.completed:
        service = replace(service, counts_as=kind, completed=False)
    elif kind != service.counts_as:
        service = replace(service, counts_as=kind)
    if configured == ServiceKind.SERVER:
        service = replace(service, runs_once=False, may_complete=False, completed=False)
    if not service.is_job:
        return service

    if any(task.was_unhealthy for task in view.tasks_by_service.get(service.id, ())):
        service = replace(service, looks_like_server=True)  # its image has the health check
    return replace(service, scales_to_zero=_may_scale_finished_job_to_zero(service, rollout))


def _may_scale_finished_job_to_zero(job: Service, rollout: Rollout) -> bool:
    if job.always_restarts or not job.is_scalable:
        return False
    own_setting = rollout.scale_to_zero_override(job.name)
    if own_setting is not None:
        return own_setting  # the user knows what starts it
    return (
        rollout.scales_finished_jobs and job.is_scaled_up_for_each_run and not job.may_be_a_server
    )
