"""Check that services really have the version that a command waits for (I16).

Say that an operator runs `vault-bridge approve db --wait` just after writing version 5. The bridge
has not seen the write yet, so all services are `Synced` on `db_v4`. To report success now would be
wrong. So the command remembers version 5 as an ``ExpectedVersion``:

1. While ``is_newer_than_all`` is true, version 5 is not mirrored, and the command waits.
2. If the leader refuses to mirror version 5, the command fails with ``why_unusable``.
3. At the end, ``mismatch_messages`` names each service with another version, such as a `db_v6` that
   was written meanwhile. The command succeeds only if there is no such service.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from bridge.decide.versions.approvals import is_newer_than_mirrored
from bridge.decide.versions.damaged import is_damage_approved
from bridge.model.cycle.plan import Plan
from bridge.model.reasons import Reason
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import parse_seconds
from bridge.model.vault.view import VaultErrors, unusable_version_number


@dataclass(frozen=True, kw_only=True, slots=True)
class ExpectedVersion:
    """The version that a command with ``--wait`` waits for.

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
        if verdict and is_damage_approved(verdict, self.secret, (), swarm):
            verdict = None
        if verdict and parse_seconds(verdict.identity.created) >= parse_seconds(self.created) > 0:
            return verdict.message
        error = vault_errors.get(self.secret)
        if error and error.reason == Reason.CONTENT_DAMAGED:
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
