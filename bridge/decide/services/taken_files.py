"""Detects from a service's specs and tasks that somebody took a secret's file away from it."""

from __future__ import annotations

from bridge.decide.services.files import ServiceFiles
from bridge.decide.versions.target import SecretTarget
from bridge.model.cycle.rollout import ROLLED_BACK
from bridge.model.swarm.service import Service
from bridge.model.swarm.view import SwarmView


def has_lost_a_file(
    service: Service, files: ServiceFiles, target: SecretTarget, swarm: SwarmView
) -> bool:
    """Return whether somebody has removed a configured secret file from a service."""
    if service.update in ROLLED_BACK:
        return False
    if files.references:
        return _has_lost_one_of_several_files(service, files, target, swarm)
    working = [
        version
        for version in target.all_versions
        if not (version.is_quarantined_for(service.id) or version.is_blocked_for(service.id))
    ]
    working_ids = {version.id for version in working}
    if not working_ids.isdisjoint(service.previous or ()):
        return True
    if len(working) < len(target.all_versions):
        return False  # the bridge may have rolled it back to a spec without the file
    if any(version.finished_rollout_to(service.id) for version in working):
        return True
    # An adopted version has no record of a rollout, and a second deploy erases the previous spec.
    tasks = swarm.tasks_by_service.get(service.id, ())
    return any(working_ids & task.secret_ids for task in tasks)


def _has_lost_one_of_several_files(
    service: Service, files: ServiceFiles, target: SecretTarget, swarm: SwarmView
) -> bool:
    lacking = {entry.file for entry in files.adds} - {ref.file for ref in files.references}
    if not lacking:
        return False
    former_ids = service.previous_docker_ids
    for version in target.all_versions:
        if version.is_quarantined_for(service.id) or version.is_blocked_for(service.id):
            continue  # the bridge's own rollback has taken that file away
        stored = [(file, part.id) for file, part in version.files.items()]
        aliases = swarm.aliases_of(version.instance, version.secret)
        stored += [(alias.file, alias.id) for alias in aliases]
        if any(file in lacking and docker_id in former_ids for file, docker_id in stored):
            return True
    return False


def seems_redeployed_with_same_files(service: Service) -> bool:
    """Return whether a service's latest update looks like a deploy that changed no Docker secret.

    The answer is a guess, since a deploy looks the same as ``docker service update --image``. The
    bridge's own updates are never taken for such a deploy. Each of them changes a secret reference,
    or the label that restarts a hung update (I3).
    """
    if service.is_inconsistent or service.update in ROLLED_BACK:
        return False
    if service.woken or service.last_write_scaled or service.last_write_forced:
        return False
    return service.previous_docker_ids == service.docker_ids
