"""Decide when a value that looks damaged is held, and when an approval ends the hold.

Say that somebody writes an empty password over a working one. That version is not mirrored, so no
alias, deploy or repair can hand it out. The bridge stores a verdict, as for any refused content.
Unlike other verdicts, this one is lifted when an operator approves the version.
"""

from __future__ import annotations

from collections.abc import Sequence

from bridge.model.reasons import Reason
from bridge.model.stored.refusals import ContentVerdict
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView
from bridge.model.versions.source import Identity


def versions_to_compare_flaws(
    name: str, identity: Identity, versions: Sequence[SecretVersion], swarm: SwarmView
) -> tuple[SecretVersion, ...]:
    """Return the versions that a new value is compared with, to see whether its flaws are new.

    These are the newest version, and the newest without a quarantine. Older versions do not count:
    a blank must not pass because the secret began as a placeholder. The result is empty if the
    value is approved or already mirrored, so that no flaw holds it.
    """
    if _is_mirrored_or_approved(name, identity, versions, swarm):
        return ()
    sound = [version for version in versions if not version.quarantined]
    return tuple({version.id: version for version in (*versions[:1], *sound[:1])}.values())


def is_damage_approved(
    verdict: ContentVerdict, name: str, versions: Sequence[SecretVersion], swarm: SwarmView
) -> bool:
    """Return whether a verdict is about damage that an operator has accepted."""
    is_damage = verdict.reason == Reason.CONTENT_DAMAGED
    return is_damage and _is_mirrored_or_approved(name, verdict.identity, versions, swarm)


def damage_awaiting_approval(name: str, swarm: SwarmView) -> ContentVerdict | None:
    """Return the stored verdict that a secret's value looks damaged; None if absent or approved."""
    verdict = swarm.verdicts.get(name)
    if verdict is None or verdict.reason != Reason.CONTENT_DAMAGED:
        return None
    return None if is_damage_approved(verdict, name, (), swarm) else verdict


def _is_mirrored_or_approved(
    name: str, identity: Identity, versions: Sequence[SecretVersion], swarm: SwarmView
) -> bool:
    if any(version.identity == identity for version in versions):
        return True  # it is mirrored, and its approval may be spent
    approval = swarm.approvals.get(name)
    return approval is not None and approval.damaged and approval.covers(identity)
