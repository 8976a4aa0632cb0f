"""Find the version that an operator's request means, from the shell or through Vault.

Say that an operator writes version 5 and runs `approve` at once. The approval is for version 5,
even if no poll has seen that write yet. It is never for a version that was written after the
command.

So the functions here take the path's metadata from a read of Vault that began after the request, or
None if that read failed. With `--wait`, the command then waits for that very version.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace

from bridge.decide.credentials.due import unanswered_rotation_request
from bridge.decide.versions.approvals import (
    approval_of_next_generation,
    approval_of_waiting_version,
    damage_awaiting_approval,
    failed_precheck,
    is_damage_approved,
    is_newer_than_mirrored,
)
from bridge.decide.versions.field_writes import deletion_in_vault
from bridge.decide.versions.late_writes import rollback_requested_after_write
from bridge.model.configuration.desired import DesiredSecret
from bridge.model.cycle.plan import Plan
from bridge.model.reasons import Reason
from bridge.model.stored.requests import NEXT_GENERATION, Approval, RequestCommand
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import parse_seconds
from bridge.model.vault.view import VaultErrors, unusable_version_number
from bridge.model.versions.documents import Deletion, KvDocument
from bridge.model.versions.source import Identity, Source


def rotation_path_of(secret: DesiredSecret) -> Source | None:
    """Return the KV path at which a write rotates a secret; None if there is no such path.

    This is the source of a KV secret, and the ``rotate_on`` path of a leased secret.
    """
    return secret.lease.rotate_on if secret.leased else secret.source


def with_latest_vault_deletions(
    versions: Sequence[SecretVersion], document: KvDocument | None, now: float
) -> list[SecretVersion]:
    """Return the versions, marked as deleted or destroyed according to Vault's latest metadata.

    The leader may not have polled those deletions yet, so the versions' labels may lack them.
    """
    if document is None or not document.versions:
        return list(versions)  # the leader confirms a missing path with a second read
    updated = []
    for version in versions:
        deletion = deletion_in_vault(version, versions, document, now)
        if deletion is None or version.deletion == Deletion.DESTROYED:
            updated.append(version)
        else:
            updated.append(replace(version, deletion=deletion))
    return updated


@dataclass(frozen=True, slots=True)
class ApprovalRefusal:
    """The reason why a secret's newest version cannot be approved, and what to do."""

    message: str
    hint: str


@dataclass(frozen=True, kw_only=True, slots=True)
class ApprovalRequest:
    """An operator's ``approve`` request, before it is known which version it approves.

    Attributes:
        is_after_request: A function that says whether an RFC 3339 time is later than the request.
        has_no_options: Whether the request is a plain `approve NAME`, for one secret and without
            options. Only such a request can approve a value that looks damaged.
    """

    terms: Approval
    swarm: SwarmView
    is_after_request: Callable[[str], bool]
    has_no_options: bool = False

    def resolve(
        self,
        secret: DesiredSecret | None,
        versions: Sequence[SecretVersion],
        document: KvDocument | None,
    ) -> Approval | ApprovalRefusal | None:
        """Return the approval for the newest version that was written before the request.

        The result is ``ApprovalRefusal`` if that version cannot be approved, or if a newer version
        has followed the request. It is None if no version waits for an approval.
        """
        approval: Approval | ApprovalRefusal | None
        name = secret.name if secret else ""
        held = damage_awaiting_approval(name, self.swarm) or failed_precheck(name, self.swarm)
        if secret and held and document is None:
            approval = self._approve_unmirrored_version(secret, versions, held.identity)
        elif secret is None or document is None:
            approval = approval_of_waiting_version(self.terms, versions, self.swarm)
        elif secret.leased:
            approval = self._approve_generation(secret, versions, document)
        else:
            approval = self._approve_current_version(secret, versions, document)
        if isinstance(approval, Approval) and self._is_version_newer_than_request(
            approval, versions
        ):
            name = secret.name if secret else versions[0].secret
            message = f"version {approval.version} of {name} is newer than this request"
            return ApprovalRefusal(message, "repeat the request if you mean that version")
        return approval

    def _approve_current_version(
        self, secret: DesiredSecret, versions: Sequence[SecretVersion], document: KvDocument
    ) -> Approval | ApprovalRefusal | None:
        _, current = secret.source.current(document, self.swarm.as_of)
        if versions and document.repeats(versions[0].id):
            current = versions[0].identity
        held = failed_precheck(secret.name, self.swarm)
        is_resync_held = held and held.identity == current
        is_mirrored = not is_resync_held and any(each.identity == current for each in versions)
        if self.terms.restarts and (is_mirrored or not isinstance(current, Identity)):
            # The restart may be a rollback, away from Vault's current version.
            return approval_of_waiting_version(self.terms, versions, self.swarm)
        if not isinstance(current, Identity):
            return ApprovalRefusal(f"{secret.source} has no current version", "write one first")
        if is_mirrored:
            approval = approval_of_waiting_version(self.terms, versions, self.swarm)
            return approval if approval and approval.covers(current) else None
        return self._approve_unmirrored_version(secret, versions, current)

    def _approve_unmirrored_version(
        self, secret: DesiredSecret, versions: Sequence[SecretVersion], current: Identity
    ) -> Approval | ApprovalRefusal | None:
        terms = self.terms
        verdict = self.swarm.verdicts.get(secret.name)
        if verdict and verdict.applies_to(current, secret):
            message = f"version {current.version} of {secret.source}: {verdict.message}"
            is_untested = bool(verdict.tries and not verdict.tries.refused)
            if verdict.reason != Reason.CONTENT_DAMAGED and not is_untested:
                return ApprovalRefusal(message, "write a corrected value first")
            if damage_awaiting_approval(secret.name, self.swarm) and not self.has_no_options:
                return ApprovalRefusal(
                    message, "correct it, or first approve it without any option"
                )
            # A value is tried only once it does not look damaged, or is approved as such.
            terms = replace(terms, damaged=True, untested=is_untested and self.has_no_options)
        if rollback_requested_after_write(
            current, versions, self.swarm.operator_requests.get(secret.name)
        ):
            return None
        return replace(terms, version=current.version, created=current.created)

    def _approve_generation(
        self, secret: DesiredSecret, versions: Sequence[SecretVersion], document: KvDocument
    ) -> Approval | None:
        path = secret.lease.rotate_on
        if path and versions and self.terms.outside_windows:
            rotation = unanswered_rotation_request(path, document, versions[0])
            if rotation and not self.is_after_request(rotation.created):
                return approval_of_next_generation(self.terms, versions)
        return approval_of_waiting_version(self.terms, versions, self.swarm)

    def _is_version_newer_than_request(
        self, approval: Approval, versions: Sequence[SecretVersion]
    ) -> bool:
        if approval.created == NEXT_GENERATION:
            rotation = self.swarm.operator_requests.get(versions[0].secret)
            return rotation is not None and self.is_after_request(rotation.at)
        # For a generation, what counts is when its rotation was requested, not when it was issued.
        version = next((v for v in versions if approval.covers(v.identity)), None)
        if version and version.requested:
            return self.is_after_request(version.requested.created)
        if (
            version
            and version.operator_request
            and version.operator_request.do == RequestCommand.ROTATE
        ):
            return self.is_after_request(version.operator_request.at)
        return self.is_after_request(approval.created)


# --- the version that `--wait` waits for ----------------------------------------------------------


@dataclass(frozen=True, kw_only=True, slots=True)
class ExpectedVersion:
    """The version that a command with ``--wait`` waits for (I16).

    Say that an operator runs `approve db --wait` just after writing version 5. The bridge has not
    seen the write yet, so all services are `Synced` on `db_v4`. The command must not succeed now:

    1. While ``is_newer_than_all`` is true, version 5 is not mirrored, and the command waits.
    2. If the leader refuses to mirror version 5, the command fails with ``why_unusable``.
    3. At the end, ``mismatch_messages`` names each service with another version, such as a `db_v6`
       that was written meanwhile. The command succeeds only if there is no such service.

    Attributes:
        created: The version's ``created_time`` in Vault, or ``NEXT_GENERATION`` for a credential
            that is not issued yet.
        is_named: Whether services must end up on exactly this version, as after `rollback` and
            `approve`. If False, the command only waits until the version is mirrored, and then
            reports on the secret's newest version.
    """

    secret: str
    version: int
    created: str
    is_named: bool = True

    def is_newer_than_all(self, versions: Sequence[SecretVersion]) -> bool:
        """Return whether this version is not mirrored yet: it is newer than all of ``versions``."""
        return is_newer_than_mirrored(self.version, self.created, versions)

    def why_unusable(self, swarm: SwarmView, vault_errors: VaultErrors) -> str | None:
        """Return why the leader refuses to mirror this version; None if it has not refused."""
        verdict = swarm.verdicts.get(self.secret)
        if verdict and verdict.tries:
            verdict = failed_precheck(self.secret, swarm)
        elif verdict and is_damage_approved(verdict, self.secret, (), swarm):
            verdict = None
        if verdict and parse_seconds(verdict.identity.created) >= parse_seconds(self.created) > 0:
            return verdict.message
        error = vault_errors.get(self.secret)
        if error and error.reason in (Reason.CONTENT_DAMAGED, Reason.PRECHECK_FAILED):
            return None  # the leader's report may predate the approval, so only the verdict counts
        if error and (unusable_version_number(error) or 0) >= self.version:
            return error.message
        return None

    def mismatch_messages(self, plan: Plan) -> list[str]:
        """Return a message for each service that has a version other than the expected one.

        Only commands that choose a version, such as `rollback` and `approve`, are checked. For
        other commands the list is empty.
        """
        condition = next((c for c in plan.conditions if c.name == self.secret), None)
        if not self.is_named:
            return []
        if condition is None:
            return [f"{self.secret} is not in the configuration."]
        sentences = []
        for service in condition.services:
            if service.version != self.version:
                present = "no version" if service.version is None else service.shown_version
                sentences.append(
                    f"{service.name} has {present} of {self.secret}, not"
                    f" {condition.name_of(self.version)}."
                )
        return sentences
