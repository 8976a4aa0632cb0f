"""Decides which versions are held if they look damaged, and what ends that hold.

Such a version is not mirrored, so no alias, deploy or repair can hand it out. Its verdict is stored
like that on any refused content, but an approval lifts it.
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
    """Return the versions against which a new flaw holds a version; none if nothing holds it.

    Older ones do not count: a blank must not pass because the secret began as a placeholder.
    """
    if _is_accepted(name, identity, versions, swarm):
        return ()
    sound = [version for version in versions if not version.quarantined]
    return tuple({version.id: version for version in (*versions[:1], *sound[:1])}.values())


def is_damage_approved(
    verdict: ContentVerdict, name: str, versions: Sequence[SecretVersion], swarm: SwarmView
) -> bool:
    """Return whether a verdict is about damage that an operator has accepted."""
    is_damage = verdict.reason == Reason.CONTENT_DAMAGED
    return is_damage and _is_accepted(name, verdict.identity, versions, swarm)


def damage_awaiting_approval(name: str, swarm: SwarmView) -> ContentVerdict | None:
    """Return the stored verdict on a secret's damaged version, unless that is approved."""
    verdict = swarm.verdicts.get(name)
    if verdict is None or verdict.reason != Reason.CONTENT_DAMAGED:
        return None
    return None if is_damage_approved(verdict, name, (), swarm) else verdict


def _is_accepted(
    name: str, identity: Identity, versions: Sequence[SecretVersion], swarm: SwarmView
) -> bool:
    if any(version.identity == identity for version in versions):
        return True  # it is mirrored, and its approval may be spent
    approval = swarm.approvals.get(name)
    return approval is not None and approval.damaged and approval.covers(identity)
