"""Applies the configured ``kind`` and ``on_finished_job`` to the services of a read.

After this step, no rule needs to know whether a service's kind was guessed or configured.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace

from bridge.model.configuration.desired import Rollout, ServiceKind
from bridge.model.swarm.service import Service
from bridge.model.swarm.view import SwarmView


def with_kinds(view: SwarmView, rollout: Rollout) -> SwarmView:
    """Return the view with each service's ``declared`` and ``scales_to_zero``."""
    recorded_jobs = _recorded_jobs(view)
    if not (rollout.services or rollout.scales_finished_jobs or recorded_jobs):
        return view
    services = tuple(_with_kind(service, rollout, recorded_jobs) for service in view.services)
    return view if services == view.services else replace(view, services=services)


def _recorded_jobs(view: SwarmView) -> set[str]:
    """Return the ids of the ``on-failure`` services that the bridge has updated as jobs.

    Only their finished tasks showed that they are jobs, and scaling to 0 has removed those.
    """
    ids = {service.id for service in view.services if service.may_complete}
    if not ids:
        return set()
    records = (pair for version in view.mirrors for pair in version.records.items())
    return ids.intersection(service_id for service_id, record in records if record.job)


def _with_kind(service: Service, rollout: Rollout, recorded_jobs: Collection[str]) -> Service:
    kind = rollout.kind_of(service.name)
    if kind is None and service.id in recorded_jobs:
        kind = ServiceKind.JOB
    if kind is not None:
        service = replace(service, declared=kind)
    if kind == ServiceKind.SERVER:
        service = replace(service, runs_once=False, may_complete=False, completed=False)

    can_finish = service.exits and service.has_count and not service.always_restarts
    if can_finish and rollout.scales_to_zero(service.name):
        service = replace(service, scales_to_zero=True)
    return service
