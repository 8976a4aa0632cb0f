"""The outcome of a version: its state, whether it was tested, and which values it has freed.

``decide/status/outcome`` decides it, and every output words it. The status in Vault stores it, so
give each new field a default, and never rename one: its name is the stored key.
"""

from dataclasses import dataclass
from typing import Any, Literal

RolloutState = Literal["idle", "in progress", "held"]
OutcomeState = Literal[
    # Some task lacks the version.
    "requested",  # it asks for a credential, which is not issued yet
    "rolling",
    "held",
    "failed",
    # All tasks have the version.
    "kept",  # only because a later version is held
    "retiring",  # the former value is still needed, for a while
    "retirement held",  # the former value is needed or valid until somebody acts
    "unchanged",  # it has replaced no value
    "first",  # no former value is known
    "done",  # the former value is unused
]


def unfinished_state(rollout: RolloutState) -> OutcomeState:
    """Return the state of a version that some task still lacks, and that has not failed."""
    return "held" if rollout == "held" else "rolling"


@dataclass(frozen=True, slots=True)
class Version:
    """A version's number, and Vault's ``created_time``: a deleted path counts from 1 again."""

    version: int
    created: str


@dataclass(frozen=True, slots=True)
class FreedValue:
    """A former value that a rotation has replaced, and that nothing needs any more.

    Attributes:
        name: The text by which messages name the value, such as "the hand-made db_password".
        version: Its version number in Vault; None if it is hand-made, or the number is ambiguous.
        fields: Its fields whose values are unused; empty for a credential that Vault issues.
    """

    name: str
    docker_secret: str
    version: int | None
    fields: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True, order=True)
class OtherPlace:
    """The field ``holder``, which still has the former value of ``field``.

    Attributes:
        path: The holder's ``MOUNT/PATH``; empty if that is the path of ``field``.
    """

    field: str
    holder: str
    path: str = ""

    @property
    def text(self) -> str:
        """The words after "is still in"."""
        if self.path:
            return f"{self.holder} of {self.path}"
        # A URL that has a new host may keep its password.
        return "the new value" if self.holder == self.field else f"another field ({self.holder})"


@dataclass(frozen=True, kw_only=True, slots=True)
class FieldChanges:
    """The names of the fields that a write to a KV path has changed. All are empty if unknown.

    Attributes:
        replaced, unchanged: Of the fields that a secret reads.
        added, removed: Of all the path's fields, since no secret reads a misspelt one.
        not_compared: Those in ``replaced`` whose former value could not be read.
        maybe_added: Those in ``not_compared`` that the former version may have lacked.
        moved: The fields that got a new value, but whose former value is in another field.
        places: Those other fields, of this path or of another.
        unread: The versions in Vault that were missing when the former values of ``replaced`` were
            compared with those of other secrets. Those values must be kept.
        lost: The versions in use of other secrets that Vault no longer has. They hold nothing up.
    """

    replaced: tuple[str, ...] = ()
    added: tuple[str, ...] = ()
    removed: tuple[str, ...] = ()
    unchanged: tuple[str, ...] = ()
    not_compared: tuple[str, ...] = ()
    maybe_added: tuple[str, ...] = ()
    moved: tuple[str, ...] = ()
    places: tuple[OtherPlace, ...] = ()
    unread: tuple[str, ...] = ()
    lost: tuple[str, ...] = ()

    @classmethod
    def of(cls, **names: set[Any]) -> FieldChanges:
        """Return the changes with these sets of names, each in alphabetical order."""
        return cls(**{group: tuple(sorted(names[group])) for group in names})


@dataclass(frozen=True, kw_only=True, slots=True)
class VersionOutcome:
    """The fate of one version of a Vault path, with regard to one secret.

    Attributes:
        path: The secret's ``source``, or its ``rotate_on``.
        created: Vault's ``created_time`` of the version; empty for a generation of a role.
        fields: The changes of a KV version; None for a credential that Vault issues.
        tested: Whether all tasks have it, and it counts as tested (``tested.py`` has the rule).
            Nobody is told to revoke a former value without that.
        former_version: The number of the version whose value is unused; None unless the state
            is "done", or if the number is unknown or ambiguous.
        freed: All values that it has freed; empty unless the state is "done", or if they are
            unknown.
        untried: The version that was replaced before any service had it. It is not in ``freed``.
        bystanders: For a path with ``files: all``: the secrets of the fields that it has left
            alone, and to which an earlier write is unfinished.
        tested_fields: The replaced fields that count as tested, if not all do.
    """

    path: str
    version: int
    created: str
    state: OutcomeState = "rolling"
    fields: FieldChanges | None = None
    tested: bool = False
    former_version: int | None = None
    freed: tuple[FreedValue, ...] = ()
    untried: int | None = None
    bystanders: tuple[str, ...] = ()
    tested_fields: tuple[str, ...] = ()

    @property
    def has_reached_all_tasks(self) -> bool:
        """Whether every task has the version, and has stayed up on it."""
        return self.is_finished or self.state in ("kept", "retiring", "retirement held")

    @property
    def is_finished(self) -> bool:
        """Whether all tasks have the version, and nothing needs a value that it has replaced."""
        return self.state in ("unchanged", "first", "done")
