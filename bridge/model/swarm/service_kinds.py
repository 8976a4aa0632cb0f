"""Applies the configured ``kind`` and ``on_finished_job`` to the services of a read."""

from __future__ import annotations

from dataclasses import replace

from bridge.model.configuration.desired import Rollout, ServiceKind
from bridge.model.swarm.presumed_kind import has_no_sign_of_its_kind, kind_unknown_until
from bridge.model.swarm.service import PresumedKind, Service
from bridge.model.swarm.view import SwarmView


def with_service_kinds(view: SwarmView, rollout: Rollout) -> SwarmView:
    """Return the view with each service's ``kind`` and ``on_finished_job`` settings filled in.

    The main fields that this sets are ``configured_kind``, ``presumed_kind`` and
    ``scales_to_zero``.
    """
    if rollout.guesses_workers and not (rollout.services or rollout.scales_finished_jobs):
        return view
    services = tuple(_service_with_kind(service, rollout, view) for service in view.services)
    return view if services == view.services else replace(view, services=services)


def _service_with_kind(service: Service, rollout: Rollout, view: SwarmView) -> Service:
    kind = rollout.kind_of(service.name)
    if kind is not None:
        service = replace(service, configured_kind=kind)
    if kind == ServiceKind.SERVER:
        service = replace(service, runs_once=False, may_complete=False, completed=False)
    if not rollout.guesses_workers and has_no_sign_of_its_kind(service, view):
        presumed = (
            PresumedKind.UNKNOWN if kind_unknown_until(service, view) else PresumedKind.SERVER
        )
        return replace(service, presumed_kind=presumed, completed=False)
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
