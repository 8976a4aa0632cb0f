"""A next step: an action with its arguments, and the conditions under which it helps."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Literal

from bridge.model.advice.traits import SourceTrait, traits_of
from bridge.model.reasons import Owner, Reason

SERVICE = "SERVICE"
"""The word in a command that stands for the affected service."""


@dataclass(frozen=True, slots=True)
class Command:
    """A request to the bridge about the secret.

    Attributes:
        to: The number or the Docker name of a rollback's target; None for the default.
        for_all: Whether it is for all secrets instead.
        secrets: The secrets that it is for instead, if it names several.
    """

    name: Literal["adopt", "approve", "forget", "resume", "resync", "retry", "rollback", "rotate"]
    flag: Literal["all-waves", "outside-windows", "revoke-first"] | None = field(
        default=None, kw_only=True
    )
    to: int | str | None = field(default=None, kw_only=True)
    for_all: bool = field(default=False, kw_only=True)
    secrets: tuple[str, ...] = field(default=(), kw_only=True)

    @property
    def form(self) -> str:
        """The name with the flag, as ``Condition.futile_commands`` has it."""
        return f"{self.name} --{self.flag}" if self.flag else self.name


@dataclass(frozen=True, slots=True)
class Shell:
    """Any other command.

    Attributes:
        only_shows: Whether it changes nothing.
    """

    words: tuple[str, ...]
    only_shows: bool = False


@dataclass(frozen=True, slots=True)
class Setting:
    """A key to set, in the configuration or a stack's file; without a value, the user picks one."""

    key: str
    value: str | None = None


@dataclass(frozen=True, slots=True)
class Write:
    """A new version at the secret's KV path.

    Attributes:
        corrects: Whether the current version is bad, so that an earlier one may do instead.
    """

    corrects: bool = False


@dataclass(frozen=True, slots=True)
class Undelete:
    """The restoration of the secret's current version."""


@dataclass(frozen=True, slots=True)
class ReplaceIssuer:
    """Another issuer for the secret's PKI role."""


@dataclass(frozen=True, slots=True)
class Wait:
    """No action: the hold is intended, or ends by itself."""


StepAction = Command | Shell | Setting | Write | Undelete | ReplaceIssuer | Wait


@dataclass(frozen=True, slots=True)
class Step:
    """One thing that somebody can do about a reason.

    Attributes:
        text: The purpose, in the imperative and without any command.
        action: None for work by hand, which ``text`` describes.
        when: A condition that only the reader can judge. The bridge leaves out the steps that it
            knows to be useless.
        then: Whether it follows the step before; otherwise it is an alternative.
        needs: The trait that the source must have; None if the action says enough.
        kinds: The source types whose configuration key it names; empty if it names none.
        by: The people who can take it, unless its action can be taken in Vault.
        page: The page that explains it, below ``docs/``.
        optional: Whether nothing is amiss if nobody takes it.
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
            return self.needs in traits_of(kind)
        match self.action:
            case Write() | Undelete() | Command(name="resync" | "adopt"):
                return SourceTrait.WRITTEN in traits_of(kind)
            case Command(name="rotate"):
                return SourceTrait.ISSUED in traits_of(kind)
            case _:
                return True


Steps = tuple[Step, ...]


@dataclass(frozen=True, slots=True)
class OwnSteps:
    """The steps that a rule found for one case, in place of the usual ones for its reason."""

    reason: Reason
    service: str
    steps: Steps


ALIAS = Setting("alias", "true")
ROTATE_EVERY = Setting("lease.rotate_every")
BASE64URL = Setting("decode", "base64url")
"""The keys of a secret that steps advise; ``Condition.configured`` has those that are set."""
