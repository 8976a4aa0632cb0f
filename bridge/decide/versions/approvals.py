"""Decide which version an operator's `approve` is for, what it allows, and when it is used up.

Say that `db_v5` would restart more services than ``limits`` allow, so the bridge holds it. `approve
db` stores an approval for version 5 in the state config. With options, it also lets that version
skip waves or rollout windows. It never applies to version 6, and is dropped once it is needless.

An approval also ends the hold on a value that looks damaged, such as an empty password over a
working one. Until then that version is not mirrored, so no alias, deploy or repair can hand it out.
"""

from collections.abc import Sequence
from dataclasses import replace

from bridge.decide.versions.withheld import effective_deletion
from bridge.model.reasons import Reason
from bridge.model.stored.refusals import ContentVerdict
from bridge.model.stored.requests import NEXT_GENERATION, Approval, RequestCommand
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import parse_seconds
from bridge.model.versions.source import Identity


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
        untested=approval.untested or earlier.untested,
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
    if not approval.covers(newest.identity):
        return True
    if approval.untested and newest.secret in swarm.verdicts:
        return False  # `resync` has yet to mirror it again
    return _is_approval_unneeded(approval, newest, versions, swarm)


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


# --- values that look damaged ---------------------------------------------------------------------


def reference_versions_for_damage_check(
    name: str, identity: Identity, versions: Sequence[SecretVersion], swarm: SwarmView
) -> tuple[SecretVersion, ...]:
    """Return the versions to compare a new value with, to see whether it is newly damaged.

    These are the newest version, and the newest version without a quarantine. A new value with a
    flaw, such as an empty password, is held only if they do not have the same flaw. Older versions
    do not count: an empty value must not pass just because the secret began as a placeholder.

    The result is empty if the value is approved or already mirrored. It is then never held as
    damaged.
    """
    if _is_mirrored_or_approved(name, identity, versions, swarm):
        return ()
    sound = [version for version in versions if not version.quarantined]
    return tuple({version.id: version for version in (*versions[:1], *sound[:1])}.values())


def is_damage_approved(
    verdict: ContentVerdict, name: str, versions: Sequence[SecretVersion], swarm: SwarmView
) -> bool:
    """Return whether a value was refused for looking damaged, and has been approved since.

    A value that is already mirrored counts as approved, also after a failed precheck.
    """
    if verdict.reason == Reason.PRECHECK_FAILED:
        return any((v.identity, v.shape) == (verdict.identity, verdict.shape) for v in versions)
    is_damage = verdict.reason == Reason.CONTENT_DAMAGED
    return is_damage and _is_mirrored_or_approved(name, verdict.identity, versions, swarm)


def damage_awaiting_approval(name: str, swarm: SwarmView) -> ContentVerdict | None:
    """Return the stored record that a secret's new value was not mirrored since it looks damaged.

    An empty value looks damaged, for example. The result is None if there is no such record, or if
    an operator has approved the value.
    """
    verdict = swarm.verdicts.get(name)
    if verdict is None or verdict.reason != Reason.CONTENT_DAMAGED:
        return None
    return None if is_damage_approved(verdict, name, (), swarm) else verdict


def failed_precheck(name: str, swarm: SwarmView) -> ContentVerdict | None:
    """Return the stored record that a precheck holds a secret's new value; None if none does.

    That ends when an operator asks for a further try, or lets the value go untested.
    """
    verdict, approval = swarm.verdicts.get(name), swarm.approvals.get(name)
    if not (verdict and verdict.tries and verdict.tries.count):
        return None
    is_approved = approval and approval.untested and approval.covers(verdict.identity)
    return None if is_approved and not verdict.tries.refused else verdict


def _is_mirrored_or_approved(
    name: str, identity: Identity, versions: Sequence[SecretVersion], swarm: SwarmView
) -> bool:
    if any(version.identity == identity for version in versions):
        return True  # it is mirrored, and its approval may be spent
    approval = swarm.approvals.get(name)
    return approval is not None and approval.damaged and approval.covers(identity)
