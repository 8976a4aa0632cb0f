"""The periods in which several versions of a secret were in use at once.

The status page and the evidence for auditors show them.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace


@dataclass(frozen=True, slots=True)
class LiveVersions:
    """The versions of a secret that were in use just after one event, such as a rollout.

    ``rolled_out`` is the version that the event rolled out, if any.

    Attributes:
        began: When the event happened, if that was before it was recorded.
    """

    at: float
    versions: frozenset[int]
    rotation: str = ""
    rolled_out: int | None = None
    began: float | None = None


@dataclass(frozen=True, kw_only=True, slots=True)
class Overlap:
    """A period in which several versions of a secret were in use, in seconds since the epoch.

    Attributes:
        rotation: The name of the rotation whose rollout started it.
        end: None while it lasts, or if the records do not show it.
        left: The versions that no service used any more at its end.
    """

    rotation: str
    begin: float
    end: float | None = None
    left: frozenset[int] = frozenset()


def overlaps(steps: Iterable[LiveVersions]) -> Iterator[Overlap]:
    """Yield the periods in which services used several versions of a secret at once.

    If a newer version is rolled out during such a period, the period ends and the next one begins.
    """
    overlap: Overlap | None = None
    versions = set[int]()
    for step in steps:
        if len(step.versions) > 1:
            if overlap and step.rolled_out is not None and step.rolled_out > max(versions):
                yield replace(overlap, end=step.at)
                overlap, versions = None, set()
            versions |= step.versions
            overlap = overlap or Overlap(rotation=step.rotation, begin=step.began or step.at)
        elif overlap:
            yield replace(overlap, end=step.at, left=frozenset(versions - step.versions))
            overlap, versions = None, set()
    if overlap:
        yield overlap
