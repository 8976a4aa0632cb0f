"""A next step: an action with its arguments, and the conditions under which it helps."""

from dataclasses import dataclass, field
from enum import Enum
from typing import Literal

from bridge.model.reasons import Owner, Reason
from bridge.model.versions.source import source_type

SERVICE = "SERVICE"
"""The placeholder for the affected service's name in a shell command."""


class SourceTrait(Enum):
    """A property that a secret's source must have for a step to apply.

    Each value describes the sources that have the property.
    """

    WRITTEN = "written secrets"
    PLAIN = "written secrets without a lease"
    PIPELINE = "a pipeline's leases"
    ISSUED = "issued credentials"
    REVOCABLE = "issued leases and certificates"
    DATABASE_USER = "leased database users"
    OTHER_LEASE = "other leases"
    ROTATED = "static roles"
    CERTIFICATE = "certificates"


def traits_of_source_type(kind: str) -> set[SourceTrait]:
    """Return the traits of a source type such as ``kv``; an empty set if the type is unknown."""
    if not kind:
        # a row without a secret, such as a tree's path
        return {SourceTrait.WRITTEN, SourceTrait.PLAIN}
    source = source_type(kind.removesuffix(".lease"))
    if source is None:
        return set()
    if kind.endswith(".lease"):
        return {SourceTrait.WRITTEN, SourceTrait.PIPELINE, SourceTrait.DATABASE_USER}
    if not source.leased:
        return {SourceTrait.WRITTEN, SourceTrait.PLAIN}
    if source.has_fixed_expiry:
        return {SourceTrait.ISSUED, SourceTrait.REVOCABLE, SourceTrait.CERTIFICATE}
    if not source.has_lease:
        return {SourceTrait.ISSUED, SourceTrait.ROTATED}
    if "username" in (source.paired_fields or ()):
        return {SourceTrait.ISSUED, SourceTrait.REVOCABLE, SourceTrait.DATABASE_USER}
    return {SourceTrait.ISSUED, SourceTrait.REVOCABLE, SourceTrait.OTHER_LEASE}


@dataclass(frozen=True, slots=True)
class Command:
    """A ``vault-bridge`` command that a step advises for a secret, such as ``retry``.

    Attributes:
        to: The number or the Docker name of a rollback's target; None for the default.
        for_all: Whether the command applies to all secrets.
        secrets: The secrets that the command names; empty for the secret that the step is about.
    """

    name: Literal["adopt", "approve", "forget", "resume", "resync", "retry", "rollback", "rotate"]
    flag: Literal["all-waves", "outside-windows", "revoke-first"] | None = field(
        default=None, kw_only=True
    )
    to: int | str | None = field(default=None, kw_only=True)
    for_all: bool = field(default=False, kw_only=True)
    secrets: tuple[str, ...] = field(default=(), kw_only=True)

    @property
    def name_with_flag(self) -> str:
        """The command's name with its flag, if any, as in ``approve --all-waves``.

        ``Condition.futile_commands``, the commands that would not help now, is spelled the same
        way.
        """
        return f"{self.name} --{self.flag}" if self.flag else self.name


@dataclass(frozen=True, slots=True)
class Shell:
    """A shell command that a step advises, given word by word.

    Attributes:
        only_shows: Whether the command only prints information.
    """

    words: tuple[str, ...]
    only_shows: bool = False


@dataclass(frozen=True, slots=True)
class Setting:
    """Advice to set a key in the configuration or a stack file.

    If ``value`` is None, the user chooses the value.
    """

    key: str
    value: str | None = None


@dataclass(frozen=True, slots=True)
class Write:
    """Advice to write a new version to the secret's KV path.

    Attributes:
        corrects: Whether the current version is bad, so that returning to an earlier version may
            help too.
        rolls_back_first: Whether the write follows such a return, which restores dropped fields.
    """

    corrects: bool = False
    rolls_back_first: bool = False


@dataclass(frozen=True, slots=True)
class Undelete:
    """Advice to undelete the secret's current version in Vault."""


@dataclass(frozen=True, slots=True)
class ReplaceIssuer:
    """Advice to give the secret's PKI role another issuer."""


@dataclass(frozen=True, slots=True)
class Wait:
    """Advice to do nothing, because the hold is intended or will end without an operator."""


StepAction = Command | Shell | Setting | Write | Undelete | ReplaceIssuer | Wait


@dataclass(frozen=True, slots=True)
class Step:
    """One piece of advice: something that a person can do about a hold, a failure or a warning.

    Attributes:
        text: The purpose, in the imperative and without any command.
        action: None for work by hand, which ``text`` describes.
        when: A condition that only the operator can judge, such as "the value is not the cause". If
            the bridge itself knows that a step is useless, it leaves the step out.
        then: Whether this step follows the previous step, or else is an alternative to it.
        needs: A property that the secret's source must have, such as issuing certificates; None if
            ``action`` already implies which sources the step is for.
        kinds: The only source types that the step applies to; empty if ``needs`` or the action
            decides.
        by: The people who can take the step. This does not apply if the step's action can be taken
            by a write to Vault.
        page: The page that explains the step, below ``docs/``.
        optional: Whether the step can safely be skipped.
    """

    text: str
    action: StepAction | None = None
    when: str | None = field(default=None, kw_only=True)
    then: bool = field(default=False, kw_only=True)
    needs: SourceTrait | None = field(default=None, kw_only=True)
    kinds: tuple[str, ...] = field(default=(), kw_only=True)
    by: Owner = field(default=Owner.BRIDGE, kw_only=True)
    page: str | None = field(default=None, kw_only=True)
    optional: bool = field(default=False, kw_only=True)

    def applies_to(self, kind: str) -> bool:
        """Return whether the step makes sense for a source type."""
        if self.kinds:
            return (kind or "kv") in self.kinds  # a tree's row has no type, and trees are in KV
        if self.needs:
            return self.needs in traits_of_source_type(kind)
        match self.action:
            case Write() | Undelete() | Command(name="resync" | "adopt"):
                return SourceTrait.WRITTEN in traits_of_source_type(kind)
            case Command(name="rotate"):
                return SourceTrait.ISSUED in traits_of_source_type(kind)
            case _:
                return True


Steps = tuple[Step, ...]


@dataclass(frozen=True, slots=True)
class OwnSteps:
    """Steps for one particular hold, notice or service, which replace its reason's usual advice."""

    reason: Reason
    service: str
    steps: Steps


ALIAS = Setting("alias", "true")
ROTATE_EVERY = Setting("lease.rotate_every")
BASE64URL = Setting("decode", "base64url")
"""Configuration keys that steps advise. ``Condition.configured`` lists those already set."""
