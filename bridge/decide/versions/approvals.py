"""Decide which version an approval is for, what the approval allows, and when it is used up."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from bridge.decide.versions.withheld import effective_deletion
from bridge.model.stored.requests import NEXT_GENERATION, Approval, RequestCommand
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import parse_seconds


def version_to_approve(versions: Sequence[SecretVersion]) -> SecretVersion | None:
    """Return the newest of a secret's versions that is not quarantined for all services."""
    return next((version for version in versions if not version.is_quarantined_for_all), None)


def approval_of_waiting_version(
    terms: Approval, versions: Sequence[SecretVersion], swarm: SwarmView
) -> Approval | None:
    """Return an operator's approval with the version that awaits it filled in; None if none does.

    Args:
        terms: The approval with the operator's options, but without a version yet.
        versions: The mirrored versions of one secret, newest first.
    """
    newest = version_to_approve(versions)
    if newest is None or swarm.pending_request(RequestCommand.ROLLBACK, newest.secret):
        return None
    rotation = swarm.pending_request(RequestCommand.ROTATE, newest.secret)
    if terms.outside_windows and rotation and versions[0].identity.version <= (rotation.to or 0):
        return approval_of_next_generation(terms, versions)
    if effective_deletion(newest, newest.deletion) or _is_approval_unneeded(
        terms, newest, versions, swarm
    ):
        return None
    has_options = terms.all_waves or terms.outside_windows or terms.restarts or terms.damaged
    if newest.has_any_rollout and not has_options:
        return None  # ``limits`` stop no rollout half-way
    return replace(terms, version=newest.identity.version, created=newest.identity.created)


def approval_of_next_generation(terms: Approval, versions: Sequence[SecretVersion]) -> Approval:
    """Return an approval for a secret's next generation, which is not issued yet.

    An operator needs this to start a requested rotation that is waiting for a window to open.
    """
    return replace(terms, version=versions[0].identity.version + 1, created=NEXT_GENERATION)


def merge_with_earlier_approval(approval: Approval, earlier: Approval | None) -> Approval:
    """Return ``approval`` plus the options of ``earlier``, if both approve the same version."""
    if earlier is None or earlier.version != approval.version:
        return approval
    if earlier.created not in (approval.created, NEXT_GENERATION):
        return approval
    return replace(
        approval,
        all_waves=approval.all_waves or earlier.all_waves,
        outside_windows=approval.outside_windows or earlier.outside_windows,
        damaged=approval.damaged or earlier.damaged,
        restarts=approval.restarts or earlier.restarts,
    )


def is_approved_outside_windows(version: SecretVersion | None, swarm: SwarmView) -> bool:
    """Return whether an operator has approved a version for use outside ``rollout.windows``."""
    if version is None:
        return False
    approval = swarm.approvals.get(version.secret)
    return approval is not None and approval.outside_windows and approval.covers(version.identity)


def has_passed_limits(version: SecretVersion, swarm: SwarmView) -> bool:
    """Return whether ``limits`` no longer hold a version: it is approved, or has begun."""
    if version.has_any_rollout or version.blocked or version.is_rollout_complete:
        return True  # no rollout is stopped half-way
    approval = swarm.approvals.get(version.secret)
    return approval is not None and approval.covers(version.identity)


def is_restart_approved(
    versions: Sequence[SecretVersion], swarm: SwarmView, *, after: str | None
) -> bool:
    """Return whether an operator lets a secret restart the services that a restart may harm.

    Args:
        after: If given, only an approval that is later than this RFC 3339 time counts.
    """
    newest = version_to_approve(versions)
    approval = swarm.approvals.get(newest.secret) if newest else None
    if not (newest and approval and approval.restarts and approval.covers(newest.identity)):
        return False
    return after is None or parse_seconds(approval.at) > parse_seconds(after)


def may_issue_outside_windows(generation: SecretVersion, swarm: SwarmView) -> bool:
    """Return whether an operator has approved issuing the next generation outside rollout windows.

    Args:
        generation: An existing generation of the secret.
    """
    approval = swarm.approvals.get(generation.secret)
    if approval is None or approval.created != NEXT_GENERATION:
        return False
    versions = swarm.versions_of(generation.instance, generation.secret)
    return is_newer_than_mirrored(approval.version, approval.created, versions)


def can_drop_approval(
    approval: Approval, versions: Sequence[SecretVersion], swarm: SwarmView
) -> bool:
    """Return whether a stored approval is no longer needed, and can be dropped.

    That is so once the approved version needs no approval any more, or is no longer the newest. An
    approval for a generation that is not issued yet stays, unless an operator then requests a
    rollback.
    """
    newest = version_to_approve(versions)
    if newest is None:
        return False
    if is_newer_than_mirrored(approval.version, approval.created, versions):
        # A later rollback cancels the `rotate` that would have issued the approved generation. If
        # the approval stayed, it could apply to a later generation that the operator never meant.
        rollback = swarm.pending_request(RequestCommand.ROLLBACK, newest.secret)
        if rollback is None or approval.created != NEXT_GENERATION:
            return False
        return parse_seconds(rollback.at) >= parse_seconds(approval.at)
    return not approval.covers(newest.identity) or _is_approval_unneeded(
        approval, newest, versions, swarm
    )


def is_newer_than_mirrored(number: int, created: str, versions: Sequence[SecretVersion]) -> bool:
    """Return whether a version is newer than all mirrored versions.

    Versions are compared by their ``created_time`` in Vault. A credential that is not issued yet
    has no such time, so it is compared by number.

    Args:
        number: The version's number.
        created: Its ``created_time``, or ``NEXT_GENERATION`` if it is not issued yet.
    """
    if created == NEXT_GENERATION:
        return all(version.identity.version < number for version in versions)
    return all(
        parse_seconds(version.identity.created) < parse_seconds(created) for version in versions
    )


def _is_approval_unneeded(
    approval: Approval, version: SecretVersion, versions: Sequence[SecretVersion], swarm: SwarmView
) -> bool:
    if approval.restarts or not version.is_rollout_complete:
        return False
    if approval.damaged and any(each.keys for each in versions):
        return False  # an alias, or a service that a deploy puts back, may still have the pair
    # Limits and waves let a good version pass. Windows still hold it, and its aliases.
    if not approval.outside_windows:
        return True
    aliases = swarm.aliases_of(version.instance, version.secret)
    if any(alias.version_id != version.id for alias in aliases):
        return False
    others = (other for other in versions if other.id != version.id)
    users = (service for other in others for service in swarm.services_by_secret.get(other.id, ()))
    return all(service.update_would_rerun for service in users)  # jobs are not updated anyway
