"""The label that records when a version's content first appeared.

The content is older than the version if an earlier version had the same bytes. The version stores
the dates in a label, because earlier Docker secrets get pruned. The label holds times and file
names, and nothing derived from a value.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Mapping
from dataclasses import dataclass

from bridge.errors import PARSE_ERRORS
from bridge.model.text.times import parse_nanoseconds


@dataclass(frozen=True, slots=True)
class ContentDates:
    """The time at which each file of a version first had its current bytes.

    Attributes:
        files: RFC 3339 times, by file; without ``files`` the only name is empty.
        oldest: The file that determines the age of the whole version.
        unchanged: Whether the version is not a rotation: services already had content at least as
            recent.
    """

    files: Mapping[str, str]
    oldest: str = ""
    unchanged: bool = False

    @classmethod
    def of(cls, files: Mapping[str, str], ageless: Collection[str] = ()) -> ContentDates:
        """Return the dates of a version, which is as old as its oldest file.

        Args:
            ageless: Files to ignore, unless there are no others.
        """
        counted = [file for file in files if file not in ageless] or list(files)
        oldest = min(sorted(counted), key=lambda file: parse_nanoseconds(files[file]))
        return cls(files, oldest)

    @property
    def created(self) -> str:
        """The time from which the version's age counts, RFC 3339."""
        return self.files[self.oldest]

    def is_older_than(self, time: str) -> bool:
        """Return whether the content existed before an RFC 3339 time."""
        return parse_nanoseconds(self.created) < parse_nanoseconds(time)

    def write(self) -> str:
        """Serialise the dates for a version's label ``content``."""
        label = {"files": dict(self.files), "oldest": self.oldest, "unchanged": self.unchanged}
        return json.dumps(label, sort_keys=True)

    @classmethod
    def read(cls, text: str) -> ContentDates | None:
        """Parse a version's label ``content``; return None if it is damaged."""
        try:
            label = json.loads(text)
            files, oldest = label["files"], label["oldest"]
            for time in files.values():
                parse_nanoseconds(time)
            if oldest not in files:
                return None
            return cls(files, oldest, label.get("unchanged") is True)
        except PARSE_ERRORS:
            return None
