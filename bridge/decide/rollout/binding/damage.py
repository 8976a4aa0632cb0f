"""Recognises a broken service spec, and lists the versions that may repair it.

Say that a deploy of an old stack file gives `api` the retired `db_v1` while `db_v3` waits for
approval. The spec is damaged, and the last good version, `db_v2`, can repair it without waiting.
"""

from collections.abc import Iterator
from dataclasses import replace
from enum import Enum, auto

from bridge.decide.context import Context
from bridge.decide.rollout.labels import drop_labels_of_services, put_label
from bridge.decide.services.files import ServiceFiles
from bridge.decide.services.retired import is_retired, last_rollout_version_and_time
from bridge.decide.versions.target import SecretTarget
from bridge.decide.versions.withheld import HandoutPurpose, is_usable
from bridge.model.cycle.actions import Annotate
from bridge.model.cycle.rollout import ROLLED_BACK
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import Reference, Service
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import timestamp
from bridge.model.versions.labels import CHOSEN
from bridge.model.versions.names import is_version_name


class SpecDamage(Enum):
    """The way in which somebody has broken a service's spec."""

    MISSING_FILE = auto()  # a deploy has dropped a reference
    RETIRED_VERSION = auto()  # it names a value that may be revoked
    REMOVED_SECRET = auto()  # no task starts, and the engine refuses any update that keeps it


def spec_damage_of(
    service: Service,
    target: SecretTarget,
    current: SecretVersion | None,
    files: ServiceFiles,
    context: Context,
) -> SpecDamage | None:
    """Return what is wrong with a service's references to one secret; None if they can work."""
    if dangling_references(files, context.swarm):
        return SpecDamage.REMOVED_SECRET
    if current and _must_leave_retired_version(service, target, current, context):
        return SpecDamage.RETIRED_VERSION
    if current is None:
        successor = _successor_of_hand_made_secret(service, target, files, context.swarm)
        # The hand-made secret may be the rollback target of a quarantined version.
        if successor and not successor.quarantined:
            return SpecDamage.RETIRED_VERSION
    if not files.references and _has_service_had_secret_before(service, target):
        return SpecDamage.MISSING_FILE
    # No record shows that a recreated service had its file, or which of several files one had. If
    # it runs without, the configuration has only just added the file, and that is no repair.
    if files.adds and context.health_of(service).needs_repair:
        return SpecDamage.MISSING_FILE
    return None


def _must_leave_retired_version(
    service: Service, target: SecretTarget, current: SecretVersion, context: Context
) -> bool:
    if not is_retired(current, target):
        return False
    is_labelled = _has_operator_rollback_label(current, service.id, context.swarm)
    if not (is_labelled or _spec_shows_manual_rollback(current, service, target)):
        return True
    # The version to which an operator went back is damage only if it is known not to work.
    return current.id in target.retired_ids or context.health_of(service).needs_repair


def fails_on_value_declared_unused(
    service: Service,
    target: SecretTarget,
    current: SecretVersion | None,
    files: ServiceFiles,
    context: Context,
) -> bool:
    """Return whether a service keeps failing on a value that its owner was told to revoke.

    That is a version which was declared unused, or a hand-made secret that a good version replaced.
    """
    if current:
        was_unused = bool(current.declared_unused_at)
    else:
        successor = _successor_of_hand_made_secret(service, target, files, context.swarm)
        was_unused = successor is not None and successor.is_proved
    return was_unused and context.health_of(service).needs_repair


def dangling_references(files: ServiceFiles, swarm: SwarmView) -> list[Reference]:
    """Return the references to Docker secrets that were removed."""
    if swarm.has_unparsed_objects:
        return []  # a Docker secret that is not understood still exists
    return [ref for ref in files.references if not swarm.exists(ref.docker_id or ref.secret_id)]


def removed_version_ids_still_referenced(target: SecretTarget, swarm: SwarmView) -> Iterator[str]:
    """Yield the ids of the secret's removed versions that a service's spec still refers to.

    This finds versions that no label records any more, on services that the configuration does not
    list. Nothing but the dangling reference links such a service to the secret, so its failure
    would otherwise go unnoticed.

    The reference is recognised by its name, such as `db_v3`. A name alone proves nothing, so the
    service must also have had another version of the secret.
    """
    service_ids: set[str] = set()
    for version in target.all_versions:
        service_ids.update(version.about)
        service_ids.update(
            service.id for service in swarm.services_by_previous_secret.get(version.id, ())
        )
    if swarm.has_unparsed_objects or not service_ids:
        return
    listed = {mapping.service for mapping in target.secret.services}
    for service in filter(None, map(swarm.service_by_id.get, service_ids)):
        if service.name in listed:
            continue  # its entry says which references a version replaces
        for name in target.secret.names.values():
            for ref in service.references_named_like(name):
                is_unknown = ref.secret_id not in swarm.secret_by_id
                if is_unknown and is_version_name(name, ref.secret_name):
                    yield ref.secret_id


def _successor_of_hand_made_secret(
    service: Service, target: SecretTarget, files: ServiceFiles, swarm: SwarmView
) -> SecretVersion | None:
    """Return the good version on which a service baked before it got a hand-made secret again."""
    if all(swarm.is_hand_made_alias(ref.secret_id) for ref in files.references):
        return None  # deploys are expected to name the alias
    version, _ = last_rollout_version_and_time(service, target)
    if version and version.is_rollout_complete and version.has_baked(service.id):
        return version
    return None


def _has_service_had_secret_before(service: Service, target: SecretTarget) -> bool:
    for version in target.all_versions:
        if version.is_quarantined_for(service.id):
            continue  # a rollback may have taken the file away
        if version.finished_rollout_to(service.id) or version.has_baked(service.id):
            return True
        # A version that came with a deploy has no record.
        was_in_spec = version.id in (service.previous or ())
        if was_in_spec and version.is_rollout_complete and not version.blocked:
            return True
    return False


def versions_that_may_repair_spec(
    service: Service, target: SecretTarget, current: SecretVersion | None
) -> Iterator[SecretVersion]:
    """Yield the versions that may repair a service's spec, best first.

    The service's present version comes first. The good versions follow, together with those on
    which the service has baked. Withheld versions are left out, because no further service may get
    them (I15).
    """

    def may_have(version: SecretVersion) -> bool:
        facts = replace(target.facts_of(version), service_id=service.id)
        return is_usable(version, HandoutPurpose.ROLLOUT, facts)

    if current and not current.quarantined and may_have(current):
        yield current  # its alias, or its other files, may be all that the service lacks
    for version in target.versions:
        works_here = version.has_baked(service.id) and not version.quarantined
        if (version.is_rollout_complete or works_here) and may_have(version):
            yield version


def _has_operator_rollback_label(version: SecretVersion, service_id: str, swarm: SwarmView) -> bool:
    return CHOSEN + service_id in swarm.secret_by_id[version.id].labels


def _spec_shows_manual_rollback(
    version: SecretVersion, service: Service, target: SecretTarget
) -> bool:
    if service.update not in ROLLED_BACK or service.previous is None:
        return False  # only an operator's rollback leaves a previous spec
    for left in target.all_versions:
        if left.id in service.previous and left.id != version.id:
            # Undoing a repair restores the version of a stale deploy, which is nobody's choice.
            return not left.only_undid_manual_change(service.id)
    return False


def record_operator_rollbacks(target: SecretTarget, context: Context) -> Iterator[Annotate]:
    """Label each retired version to which an operator has rolled a service back, until it leaves.

    After `docker service rollback`, the spec looks as if an old stack file had been deployed, which
    the bridge would repair. Swarm shows the rollback only until the next write of the service, and
    `resume` drops the quarantine. So the label records the operator's choice.
    """
    swarm = context.swarm
    for version in target.all_versions:
        for service in swarm.services_by_secret.get(version.id, ()):
            if (
                not _spec_shows_manual_rollback(version, service, target)
                or version.id in target.retired_ids
            ):
                continue
            if is_retired(version, target) and not _has_operator_rollback_label(
                version, service.id, swarm
            ):
                why = f"an operator rolled {service.name} back to it"
                yield put_label(version, CHOSEN + service.id, timestamp(context.now), why)
        labelled = (
            id_ for id_ in version.about if _has_operator_rollback_label(version, id_, swarm)
        )
        services = filter(None, map(swarm.service_by_id.get, labelled))
        left = (service.id for service in services if version.id not in service.secret_ids)
        why = "a service that an operator rolled back to it has moved on"
        yield from drop_labels_of_services(version, CHOSEN, left, why)
