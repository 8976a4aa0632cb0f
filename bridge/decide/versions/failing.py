"""Detect services that fail on a version after their bake, before the version is good.

Their rollout is done, so nothing rolls them back automatically. An operator may have to, and the
former version stays valid for that.
"""

from __future__ import annotations

from collections.abc import Iterable

from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import UNFINISHED, Service
from bridge.model.swarm.view import SwarmView
from bridge.model.versions.source import InvalidatedBy


def is_crashing_after_rollout(
    service: Service, version: SecretVersion, swarm: SwarmView, now: float
) -> bool:
    """Return whether a service has been failing on a version since its rollout finished."""
    done = version.rollout_finished_at(service.id)
    return done is not None and _is_crashing_since(done, service, version, swarm, now)


def _is_crashing_since(
    since: float, service: Service, version: SecretVersion, swarm: SwarmView, now: float
) -> bool:
    """Return whether a service fails on a version, judged by tasks that ended after ``since``."""
    # The latest update may have repaired earlier failures, but only once it has finished. An update
    # that takes the version away repairs nothing.
    if service.update not in UNFINISHED and version.id in service.secret_ids:
        since = max(since, service.update_started)
    return swarm.history_of(service).blames_version(version.id, since, now)


def is_stalled_by_crashes(
    version: SecretVersion, former: Iterable[SecretVersion], swarm: SwarmView, now: float
) -> bool:
    """Return whether crashing services are all that keeps a version from becoming good.

    Args:
        former: The secret's older versions. The result is False while one of them is in use, or is
            a rollback target.
    """
    if any(
        other.id in swarm.used_secret_ids or other.id in swarm.rollback_target_ids
        for other in former
    ):
        return False  # some services are still moving, or may be rolled back
    users = swarm.services_by_secret.get(version.id, ())
    return any(
        is_crashing_after_rollout_or_deploy(service, version, swarm, now) for service in users
    )


def is_crashing_after_rollout_or_deploy(
    service: Service, version: SecretVersion, swarm: SwarmView, now: float
) -> bool:
    """Return whether a service fails on a version that it got from a rollout or from a deploy."""
    if version.finished_rollout_to(service.id) or version.is_rolling_to(service.id):
        return is_crashing_after_rollout(service, version, swarm, now)
    if version.identity.source.ending == InvalidatedBy.ROTATION:
        return False  # the next generation would take the user of the rollback target (I4)
    # The service was deployed with it and has no rollout that could fail, so all its tasks count.
    return _is_crashing_since(0.0, service, version, swarm, now)
