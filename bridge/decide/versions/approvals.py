"""Which version an operator's approval is for, what it lets pass, and when it is spent."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from bridge.decide.versions.withheld import effective_deletion
from bridge.model.stored.requests import NEXT_GENERATION, Approval, Do
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import moment


def approval_for(
    terms: Approval, versions: Sequence[SecretVersion], swarm: SwarmView
) -> Approval | None:
    """Return the approval of the version that waits for one; None if none does.

    Args:
        terms: The operator's approval, without a version yet.
        versions: The mirrored versions of one secret, newest first.
    """
    newest = next((version for version in versions if not version.withdrawn), None)
    if newest is None or swarm.wish_to(Do.ROLLBACK, newest.secret):
        return None
    rotation = swarm.wish_to(Do.ROTATE, newest.secret)
    if terms.outside_windows and rotation and versions[0].identity.version <= (rotation.to or 0):
        return for_next_generation(terms, versions)
    if effective_deletion(newest, newest.deletion) or _has_no_use(terms, newest, versions, swarm):
        return None
    if newest.begun and not (terms.all_waves or terms.outside_windows):
        return None  # ``limits`` stop no rollout half-way
    return replace(terms, version=newest.identity.version, created=newest.identity.created)


def for_next_generation(terms: Approval, versions: Sequence[SecretVersion]) -> Approval:
    """Return the approval of a generation that was requested, and which a closed window holds."""
    return replace(terms, version=versions[0].identity.version + 1, created=NEXT_GENERATION)


def with_earlier(approval: Approval, earlier: Approval | None) -> Approval:
    """Keep what an earlier approval of the same version allowed."""
    if earlier is None or earlier.version != approval.version:
        return approval
    if earlier.created not in (approval.created, NEXT_GENERATION):
        return approval
    return replace(
        approval,
        all_waves=approval.all_waves or earlier.all_waves,
        outside_windows=approval.outside_windows or earlier.outside_windows,
        damaged=approval.damaged or earlier.damaged,
    )


def passes_windows(version: SecretVersion | None, swarm: SwarmView) -> bool:
    """Return whether an operator lets a version reach services and aliases at any time."""
    if version is None:
        return False
    approval = swarm.approvals.get(version.secret)
    return approval is not None and approval.outside_windows and approval.covers(version.identity)


def successor_passes_windows(generation: SecretVersion, swarm: SwarmView) -> bool:
    """Return whether an operator lets a secret's next generation be issued at any time."""
    approval = swarm.approvals.get(generation.secret)
    if approval is None or approval.created != NEXT_GENERATION:
        return False
    versions = swarm.mirrors_of(generation.instance, generation.secret)
    return is_ahead(approval.version, approval.created, versions)


def is_spent(approval: Approval, versions: Sequence[SecretVersion], swarm: SwarmView) -> bool:
    """Return whether an approval's version needs it no more, or is no longer the newest."""
    newest = next((version for version in versions if not version.withdrawn), None)
    if newest is None:
        return False
    if is_ahead(approval.version, approval.created, versions):
        return _is_called_off(approval, newest.secret, swarm)
    return not approval.covers(newest.identity) or _has_no_use(approval, newest, versions, swarm)


def _is_called_off(approval: Approval, name: str, swarm: SwarmView) -> bool:
    """Return whether a rollback followed the approval of a generation that was yet to be issued.

    It cancels ``rotate``, so the next generation may be one that nobody has asked for.
    """
    rollback = swarm.wish_to(Do.ROLLBACK, name)
    if rollback is None or approval.created != NEXT_GENERATION:
        return False
    return moment(rollback.at) >= moment(approval.at)


def is_ahead(number: int, created: str, versions: Sequence[SecretVersion]) -> bool:
    """Return whether a version, named as in an ``Approval``, is later than all mirrored ones."""
    if created == NEXT_GENERATION:
        return all(version.identity.version < number for version in versions)
    return all(moment(version.identity.created) < moment(created) for version in versions)


def _has_no_use(
    approval: Approval, version: SecretVersion, versions: Sequence[SecretVersion], swarm: SwarmView
) -> bool:
    if not version.may_be_followed:
        return False
    # Limits and waves let a good version pass. Windows still hold it, and its aliases.
    return not (approval.outside_windows and _is_awaited(version, versions, swarm))


def _is_awaited(
    version: SecretVersion, versions: Sequence[SecretVersion], swarm: SwarmView
) -> bool:
    """Return whether an alias, or a service that can be rolled, has another version."""
    aliases = swarm.aliases_of(version.instance, version.secret)
    if any(alias.version_id != version.id for alias in aliases):
        return True
    others = (other for other in versions if other.id != version.id)
    users = (service for other in others for service in swarm.services_by_secret.get(other.id, ()))
    return any(not service.reruns for service in users)
