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

    A value that is already mirrored counts as approved.
    """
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


def _is_mirrored_or_approved(
    name: str, identity: Identity, versions: Sequence[SecretVersion], swarm: SwarmView
) -> bool:
    if any(version.identity == identity for version in versions):
        return True  # it is mirrored, and its approval may be spent
    approval = swarm.approvals.get(name)
    return approval is not None and approval.damaged and approval.covers(identity)
