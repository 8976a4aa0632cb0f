"""Says whether anything has tested a version, beyond tasks that merely stayed up on it.

A server without a health check stays up on a mistyped key, and fails each request. Its rollout is
complete all the same, so this only limits what ``wait`` and ``rotate`` claim.
"""

from __future__ import annotations

from collections.abc import Sequence

from bridge.decide.versions.use import has_service_run_version
from bridge.model.configuration.desired import ServiceKind
from bridge.model.configuration.probe import Probe, probe_for
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import Service
from bridge.model.swarm.view import SwarmView


def have_services_tested(version: SecretVersion, probes: Sequence[Probe], swarm: SwarmView) -> bool:
    """Return whether each file in use has passed a health check, a probe or a finished run.

    Each replaced field must be in such a file, so one that no service mounts is untested. The files
    of a leased credential make up one login, so a test of any of them counts for all.
    """
    taken: set[str] = set()
    tested: set[str] = set()
    for service in swarm.services_by_secret.get(version.id, ()):
        files = {reference.file for reference in service.references_to([version.id])}
        taken |= files
        if _has_service_tested(service, version, probes, swarm):
            tested |= files
    if version.leased is not None or not tested:
        return bool(tested)
    if (record := version.fields) and record.files:
        tested_fields = {name for file in tested for name in record.files.get(file, ())}
        if not tested_fields.issuperset(record.replaced):
            return False
    return tested == taken


def _has_service_tested(
    service: Service, version: SecretVersion, probes: Sequence[Probe], swarm: SwarmView
) -> bool:
    # A health check that only the image defines does not show in the spec.
    is_checked = service.probe_interval > 0 or probe_for(service.name, probes) is not None
    if is_checked and has_service_run_version(service, version, swarm):
        return True
    if not service.is_job and service.configured_kind != ServiceKind.WORKER:
        return False  # a server may exit with 0 on a mistyped password
    tasks = swarm.tasks_by_service.get(service.id, ())
    return any(task.exited_with_0 and version.id in task.secret_ids for task in tasks)
