"""Find the version that an operator's request means, from the shell or through Vault.

A write to Vault counts for a request that follows it, even if no poll has seen it yet. So each
function takes the metadata from a read that began after the request, or None if that failed.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace

from bridge.decide.credentials.due import rotation_request
from bridge.decide.versions.approvals import approval_for, for_next_generation
from bridge.decide.versions.damaged import awaiting_approval
from bridge.decide.versions.kept_out import rollback_keeping_out
from bridge.model.configuration.desired import DesiredSecret
from bridge.model.reasons import Reason
from bridge.model.stored.requests import NEXT_GENERATION, Approval, Do
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView
from bridge.model.versions.documents import Deletion, KvDocument
from bridge.model.versions.source import Identity, Source


def path_of(secret: DesiredSecret) -> Source | None:
    """Return the KV path at which a write leads to a secret's next version."""
    return secret.lease.rotate_on if secret.leased else secret.source


def with_deletions(
    versions: Sequence[SecretVersion], document: KvDocument | None, now: float
) -> list[SecretVersion]:
    """Return the versions with the deletions that the leader's next poll would record."""
    if document is None or not document.versions:
        return list(versions)  # the leader confirms a missing path with a second read
    updated = []
    for version in versions:
        deletion = version.identity.source.deletion_of(document, version.identity, now)
        if deletion is None or version.deletion == Deletion.DESTROYED:
            updated.append(version)
        else:
            updated.append(replace(version, deletion=deletion))
    return updated


@dataclass(frozen=True, slots=True)
class NotApproved:
    """The reason why a secret's newest version cannot be approved, and what to do."""

    message: str
    hint: str


@dataclass(frozen=True, kw_only=True, slots=True)
class ApprovalRequest:
    """An approval that has no version yet.

    Attributes:
        is_later: Returns whether an RFC 3339 time is after the request.
        is_plain: Whether it names one secret and has no option. No other accepts a damaged value.
    """

    terms: Approval
    swarm: SwarmView
    is_later: Callable[[str], bool]
    is_plain: bool = False

    def resolve(
        self,
        secret: DesiredSecret | None,
        versions: Sequence[SecretVersion],
        document: KvDocument | None,
    ) -> Approval | NotApproved | None:
        """Return the approval of the version that preceded the request; None if none waits."""
        approval: Approval | NotApproved | None
        damaged = awaiting_approval(secret.name, self.swarm) if secret else None
        if secret and damaged and document is None:
            approval = self._of_new_version(secret, versions, damaged.identity)
        elif secret is None or document is None:
            approval = approval_for(self.terms, versions, self.swarm)
        elif secret.leased:
            approval = self._of_generation(secret, versions, document)
        else:
            approval = self._of_current_version(secret, versions, document)
        if isinstance(approval, Approval) and self._came_later(approval, versions):
            name = secret.name if secret else versions[0].secret
            message = f"version {approval.version} of {name} is newer than this request"
            return NotApproved(message, "repeat the request if you mean that version")
        return approval

    def _of_current_version(
        self, secret: DesiredSecret, versions: Sequence[SecretVersion], document: KvDocument
    ) -> Approval | NotApproved | None:
        _, current = secret.source.current(document, self.swarm.as_of)
        if not isinstance(current, Identity):
            return NotApproved(f"{secret.source} has no current version", "write one first")
        if any(version.identity == current for version in versions):
            approval = approval_for(self.terms, versions, self.swarm)
            return approval if approval and approval.covers(current) else None
        return self._of_new_version(secret, versions, current)

    def _of_new_version(
        self, secret: DesiredSecret, versions: Sequence[SecretVersion], current: Identity
    ) -> Approval | NotApproved | None:
        terms = self.terms
        verdict = self.swarm.verdicts.get(secret.name)
        if verdict and verdict.identity == current and verdict.shape == secret.content.shape:
            message = f"version {current.version} of {secret.source}: {verdict.message}"
            if verdict.reason != Reason.CONTENT_DAMAGED:
                return NotApproved(message, "write a corrected value first")
            if awaiting_approval(secret.name, self.swarm) and not self.is_plain:
                return NotApproved(message, "correct it, or first approve it without any option")
            terms = replace(terms, damaged=True)
        if rollback_keeping_out(current, versions, self.swarm.wishes.get(secret.name)):
            return None
        return replace(terms, version=current.version, created=current.created)

    def _of_generation(
        self, secret: DesiredSecret, versions: Sequence[SecretVersion], document: KvDocument
    ) -> Approval | None:
        path = secret.lease.rotate_on
        if path and versions and self.terms.outside_windows:
            rotation = rotation_request(path, document, versions[0])
            if rotation and not self.is_later(rotation.created):
                return for_next_generation(self.terms, versions)
        return approval_for(self.terms, versions, self.swarm)

    def _came_later(self, approval: Approval, versions: Sequence[SecretVersion]) -> bool:
        if approval.created == NEXT_GENERATION:
            rotation = self.swarm.wishes.get(versions[0].secret)
            return rotation is not None and self.is_later(rotation.at)
        # A generation is as old as the request for it.
        version = next((v for v in versions if approval.covers(v.identity)), None)
        if version and version.requested:
            return self.is_later(version.requested.created)
        if version and version.asked and version.asked.do == Do.ROTATE:
            return self.is_later(version.asked.at)
        return self.is_later(approval.created)
