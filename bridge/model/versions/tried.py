"""The label ``tried``: what the server of each precheck has last said about a mirrored version.

It is written only when that changes, so a key that keeps working causes no write.
"""

import json
from collections.abc import Mapping
from dataclasses import asdict, dataclass
from enum import StrEnum

from bridge.model.versions.labels import none_if_damaged


class TryResult(StrEnum):
    """The verdict of a try and its controls. The values are stored."""

    PASSED = "passed"
    BLIND = "blind"  # the server accepts a wrong value too
    NO_ANSWER = "no answer"
    FAILED = "failed"  # nothing shows that the precheck can pass, so it may be at fault itself
    REFUSED = "refused"
    STILL_WORKS = "still works"  # of a former value that may be revoked
    DEAD = "dead"  # such a value was refused while the value in use passed; this is final


@dataclass(frozen=True, kw_only=True, slots=True)
class Tried:
    """How a version has fared at one precheck. The attributes' names are keys of the label.

    Attributes:
        at: Since when it has that result, in seconds since the epoch. If the tries are hours apart,
            it is the time of the latest.
        has_passed: Whether the server has ever accepted the value, and refused a spoilt copy.
        has_control: For a refusal: whether another version passed beside it.
        may_lock: Whether its account's latest login was refused, so that a further one may lock it.
    """

    result: TryResult
    message: str = ""
    at: float = 0.0
    has_passed: bool = False
    has_control: bool = False
    may_lock: bool = False

    @property
    def is_refused(self) -> bool:
        """Whether the server refuses the value, and the precheck is known to work."""
        return self.result in (TryResult.REFUSED, TryResult.DEAD)

    @property
    def fails(self) -> bool:
        """Whether the server has answered no, whoever is at fault."""
        return self.is_refused or self.result == TryResult.FAILED


TriedByPrecheck = Mapping[str, Tried]
"""The results of a version, by the ``key`` of their precheck."""


def write_tried(results: TriedByPrecheck) -> str:
    """Serialise the label."""
    return json.dumps({key: asdict(results[key]) for key in sorted(results)}, ensure_ascii=False)


@none_if_damaged
def read_tried(text: str) -> TriedByPrecheck:
    """Parse the label; return None if it is damaged."""
    return {
        key: Tried(
            result=TryResult(raw["result"]),
            message=str(raw["message"]),
            at=float(raw["at"]),
            has_passed=raw["has_passed"] is True,
            has_control=raw["has_control"] is True,
            may_lock=raw["may_lock"] is True,
        )
        for key, raw in json.loads(text).items()
    }
