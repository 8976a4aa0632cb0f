"""A value that a write has replaced, and the answer to whether it may be revoked."""

from dataclasses import dataclass
from enum import Enum, StrEnum, auto

from bridge.model.versions.outcome import FieldChanges
from bridge.model.versions.tried import Tried, TryResult
from bridge.model.versions.version_name import VersionName

NO_CHANGES = FieldChanges()


class Answer(StrEnum):
    """The advice on a former value."""

    KEEP = "keep"
    TEST_FIRST = "test first"
    REVOKE = "revoke"


class Doubt(Enum):
    """A reason against a revocation."""

    IN_USE = auto()  # a service has it, or may be rolled back to it
    UNCONFIRMED = auto()  # the write that has replaced it is not finished
    SHARED = auto()  # another field has it
    NOT_REPLACED = auto()  # the write has kept or only removed its field
    FIRST = auto()  # no secret had a value from the path before
    UNREAD = auto()  # a version that may have it could not be read
    UNRECORDED = auto()  # the bridge does not know which fields the write has changed
    NOT_COMPARED = auto()  # the former version could not be read, so the field may be unchanged
    ADDED = auto()  # the write has added a field, which may be a misspelling
    UNTESTED = auto()  # nothing has tested its successor


@dataclass(frozen=True, kw_only=True, slots=True)
class FormerValue:
    """One field of a former version.

    Attributes:
        field: Empty if no record has its name, or if it stands for all fields.
        write: The number of the version in Vault that has replaced it; 0 if that is unknown.
        changes: All that this write has changed, with the places that still have the value.
        is_marked: Whether its version is mirrored, has worked, and has the label ``unused``.
        is_whole: Whether all values of that version are unused.
        tried: Whether it still works; None if no precheck tries its field.
    """

    version: VersionName
    field: str = ""
    write: int = 0
    doubt: Doubt | None
    changes: FieldChanges = NO_CHANGES
    is_marked: bool = False
    is_whole: bool = False
    tried: Tried | None = None

    @property
    def proof(self) -> Tried | None:
        """Whether it still works, once it may be revoked; None if nothing can show that."""
        is_dead = self.tried is not None and self.tried.result == TryResult.DEAD
        return self.tried if self.doubt is None or is_dead else None  # no later doubt revives it

    @property
    def answer(self) -> Answer:
        """The advice that every output gives."""
        if self.doubt is None:
            return Answer.REVOKE
        return Answer.TEST_FIRST if self.doubt == Doubt.UNTESTED else Answer.KEEP
