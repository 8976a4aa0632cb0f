"""Recognises a spec that cannot run, and lists the versions that may repair it."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from enum import Enum, auto

from bridge.decide.context import Context
from bridge.decide.rollout.binding.chosen import is_chosen
from bridge.decide.services.files import Files
from bridge.decide.services.retired import is_retired, last_rollout
from bridge.decide.versions.target import Target
from bridge.decide.versions.withheld import Purpose, is_usable
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import Reference, Service
from bridge.model.swarm.view import SwarmView
from bridge.model.versions.names import is_version_name


class Damage(Enum):
    """The way in which somebody has broken a service's spec."""

    MISSING_FILE = auto()  # a deploy has dropped a reference
    RETIRED_VERSION = auto()  # it names a value that may be revoked
    REMOVED_SECRET = auto()  # no task starts, and the engine refuses any update that keeps it


def damage_of(
    service: Service, target: Target, current: SecretVersion | None, files: Files, context: Context
) -> Damage | None:
    """Return what is wrong with a service's references to one secret; None if they can work."""
    if dangling_references(files, context.swarm):
        return Damage.REMOVED_SECRET
    if current and _must_leave_retired(service, target, current, context):
        return Damage.RETIRED_VERSION
    if current is None and _has_replaced_secret(service, target, files, context.swarm):
        return Damage.RETIRED_VERSION
    if not files.references and _had_file(service, target):
        return Damage.MISSING_FILE
    # No record shows that a recreated service had its file, or which of several files one had. If
    # it runs without, the configuration has only just added the file, and that is no repair.
    if files.adds and is_crashing(service, context):
        return Damage.MISSING_FILE
    return None


def _must_leave_retired(
    service: Service, target: Target, current: SecretVersion, context: Context
) -> bool:
    if not is_retired(current, target):
        return False
    if not is_chosen(current, service, target, context.swarm):
        return True
    # The version to which an operator went back is damage only if it is known not to work.
    return current.id in target.ended or is_crashing(service, context)


def dangling_references(files: Files, swarm: SwarmView) -> list[Reference]:
    """Return the references to Docker secrets that were removed."""
    if swarm.blind:
        return []  # a Docker secret that is not understood still exists
    return [ref for ref in files.references if not swarm.exists(ref.docker_id or ref.secret_id)]


def forgotten_version_ids(target: Target, swarm: SwarmView) -> Iterator[str]:
    """Yield the ids of removed versions that have left no labels, and that unlisted services name.

    Only its references tie such a service to the secret, so it would fail unnoticed. A name alone
    proves nothing: the service must have had another version.
    """
    service_ids: set[str] = set()
    for version in target.own:
        service_ids.update(version.about)
        service_ids.update(service.id for service in swarm.services_by_previous.get(version.id, ()))
    if swarm.blind or not service_ids:
        return
    listed = {mapping.service for mapping in target.secret.services}
    for service in filter(None, map(swarm.service_by_id.get, service_ids)):
        if service.name in listed:
            continue  # its entry says which references a version replaces
        for name in target.secret.names.values():
            for ref in service.named_as_by_hand(name):
                is_unknown = ref.secret_id not in swarm.secret_by_id
                if is_unknown and is_version_name(name, ref.secret_name):
                    yield ref.secret_id


def is_crashing(service: Service, context: Context) -> bool:
    """Return whether tasks fail again and again on a service's present spec."""
    return context.swarm.history_of(service).loop_to_report(context.now) is not None


def _has_replaced_secret(service: Service, target: Target, files: Files, swarm: SwarmView) -> bool:
    """Return whether a service without a version is back on the hand-made secret that it left."""
    if all(swarm.is_hand_made_alias(ref.secret_id) for ref in files.references):
        return False  # deploys are expected to name the alias
    version, _ = last_rollout(service, target)
    if version is None or version.quarantined:
        return False  # the hand-made secret may be its rollback target
    return version.may_be_followed and version.has_baked(service.id)


def _had_file(service: Service, target: Target) -> bool:
    for version in target.own:
        if version.is_quarantined_for(service.id):
            continue  # a rollback may have taken the file away
        if version.rolled(service.id) or version.has_baked(service.id):
            return True
        # A version that came with a deploy has no record.
        was_in_spec = version.id in (service.previous or ())
        if was_in_spec and version.may_be_followed and not version.blocked:
            return True
    return False


def repair_versions(
    service: Service, target: Target, current: SecretVersion | None
) -> Iterator[SecretVersion]:
    """Yield the versions that are nothing new to a service, and not withheld (I15); best first."""

    def may_have(version: SecretVersion) -> bool:
        facts = replace(target.facts_of(version), service_id=service.id)
        return is_usable(version, Purpose.ROLLOUT, facts)

    if current and not current.quarantined and may_have(current):
        yield current  # its alias, or its other files, may be all that the service lacks
    for version in target.mirrors:
        works_here = version.has_baked(service.id) and not version.quarantined
        if (version.may_be_followed or works_here) and may_have(version):
            yield version
