"""Detects from a service's spec and tasks that a deploy has undone the bridge's work.

Say that `db_v2` is good and `db_v1` was declared unused. If somebody then deploys an old stack file
that names `db_v1`, the service may be using a revoked password. If the stack file lacks `db`
altogether, the service loses that file.
"""

from collections.abc import Mapping
from dataclasses import dataclass

from bridge.decide.services.files import ServiceFiles
from bridge.decide.versions.target import SecretTarget
from bridge.decide.versions.withheld import HandoutPurpose, withholding_cause
from bridge.model.cycle.rollout import ROLLED_BACK
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import Service
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import parse_seconds

HandMadeIdsByName = Mapping[str, tuple[str, ...]]
"""Ids of hand-made Docker secrets, by one of the ``hand_made_base_names`` of their secret."""

_LABEL_PRECISION = 1.0
"""Seconds by which a time in a label may be too early, because labels keep whole seconds."""


@dataclass(frozen=True, kw_only=True, slots=True)
class RetiredVersionUse:
    """A case in which a deploy or a manual update gave a service a retired version.

    The version's value may have been revoked already.

    Attributes:
        name: Name of the Docker secret.
        started: When that update started, by the engine's clock. If the start is unknown, this is
            when the latest task with the version was created.
        in_spec: Whether the spec still has the version.
        rolled_back: Whether Swarm rolled that update back, and no other update has followed.
    """

    name: str
    started: float
    in_spec: bool = False
    rolled_back: bool = False


def is_rolled_back_by_swarm(service: Service) -> bool:
    """Return whether Swarm itself rolled the latest update back.

    After Swarm's own rollback the service has no ``PreviousSpec``; after an operator's it has one.
    """
    return service.update in ROLLED_BACK and service.previous is None


def last_rollout_version_and_time(
    service: Service, target: SecretTarget
) -> tuple[SecretVersion | None, float]:
    """Return the version of a secret that the bridge last gave a service, and when it did so.

    The result is ``(None, 0)`` if the bridge has never given the service one of the versions.
    """
    latest, started = None, 0.0
    for version in target.all_versions:
        sent_at = version.service_updated_at(service.id)
        if sent_at is not None and sent_at > started:
            latest, started = version, sent_at
    return latest, started


def latest_use_of_retired_version(
    service: Service, target: SecretTarget, swarm: SwarmView, hand_made: HandMadeIdsByName
) -> RetiredVersionUse | None:
    """Return the latest case in which a deploy or manual update gave a service a retired version.

    Only cases since the bridge last updated the service count. The result is None if there is no
    such case.
    """
    uses = (
        _find_use_of_retired_version(secret_id, since, service, target, swarm)
        for secret_id, since in _retirement_times(service, target, hand_made).items()
    )
    return max(filter(None, uses), key=lambda use: (use.started, use.name), default=None)


def _retirement_times(
    service: Service, target: SecretTarget, hand_made: HandMadeIdsByName
) -> dict[str, float]:
    """Return when each Docker secret that a service should no longer use was retired, by id.

    This covers the secret's retired versions, and hand-made secrets that a good version replaced.
    """
    last_rolled_to, _ = last_rollout_version_and_time(service, target)
    retired = {}
    for version in target.all_versions:
        since = _retired_since(version, target)
        if since is not None and version is not last_rolled_to:
            retired[version.id] = since
    if (
        not hand_made
        or last_rolled_to is None
        or not last_rolled_to.is_rollout_complete
        or last_rolled_to.quarantined
    ):
        return retired  # a hand-made secret may still be the rollback target
    for name in target.secret.hand_made_base_names:
        retired |= dict.fromkeys(hand_made.get(name, ()), parse_seconds(last_rolled_to.good))
    return retired


def is_retired(version: SecretVersion, target: SecretTarget) -> bool:
    """Return whether a version's value may have been revoked, so that no service should get it."""
    return _retired_since(version, target) is not None


def _retired_since(version: SecretVersion, target: SecretTarget) -> float | None:
    if withholding_cause(version, HandoutPurpose.DEPLOY, target.facts_of(version)) is None:
        return None
    if version.declared_unused_at:
        return parse_seconds(version.retired or version.unused)
    # Until a newer version is good, services may just not have left this one yet (I9).
    good_times = [
        parse_seconds(v.good)
        for v in target.versions
        if v.is_rollout_complete and version.order < v.order
    ]
    if not good_times:
        return None
    if version.leased:
        return max(
            min(good_times), parse_seconds(version.leased.retiring or version.leased.gone_at)
        )
    return min(good_times)


def _find_use_of_retired_version(
    secret_id: str, since: float, service: Service, target: SecretTarget, swarm: SwarmView
) -> RetiredVersionUse | None:
    tasks = [t for t in swarm.tasks_by_service.get(service.id, ()) if secret_id in t.secret_ids]
    if not tasks and secret_id not in service.secret_ids:
        return None
    _, rolled_at = last_rollout_version_and_time(service, target)
    since = max(since, rolled_at + _LABEL_PRECISION)
    name = swarm.secret_by_id[secret_id].name
    # A hand-made secret that is used alongside a version is another file: no rotation replaced it.
    others = {version.id for version in target.all_versions} - {secret_id}
    if secret_id in service.secret_ids:
        return (
            None
            if others & service.secret_ids
            else _use_of_retired_version_in_spec(name, since, service)
        )
    created = max((task.created for task in tasks if not others & task.secret_ids), default=0.0)
    if created <= since:
        return None
    # The engine keeps the start time of an update when it rolls that back.
    if is_rolled_back_by_swarm(service) and created >= service.update_started > since:
        return RetiredVersionUse(name=name, started=service.update_started, rolled_back=True)
    return RetiredVersionUse(name=name, started=created)


def _use_of_retired_version_in_spec(
    name: str, since: float, service: Service
) -> RetiredVersionUse | None:
    if service.update in ROLLED_BACK:
        return None  # a rollback is no deploy, whether Swarm's or an operator's
    started = service.update_started or service.written
    return RetiredVersionUse(name=name, started=started, in_spec=True) if started > since else None


# --- a file that somebody took away ---------------------------------------------------------------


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
