"""The label that records when a version's content first appeared.

The content is older than the version if an earlier version had the same bytes. The version stores
the dates in a label, because earlier Docker secrets get pruned. The label holds times and
names, and nothing derived from a value.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace

from bridge.model.stored.field_record import FieldRecord
from bridge.model.text.times import parse_nanoseconds
from bridge.model.versions.labels import none_if_damaged


@dataclass(frozen=True, slots=True)
class ContentDates:
    """The time at which each file of a version first had its current bytes.

    Attributes:
        files: RFC 3339 times, by file; without ``files`` the only name is empty.
        oldest: The file that determines the age of the whole version.
        unchanged: Whether the version is not a rotation: services already had content at least as
            recent.
        field: The field that determines the age instead, if it is older than the file ``oldest``.
        field_created: When Vault first had that field's value.
    """

    files: Mapping[str, str]
    oldest: str = ""
    unchanged: bool = False
    field: str = ""
    field_created: str = ""

    @classmethod
    def of(cls, files: Mapping[str, str], ageless: Collection[str] = ()) -> ContentDates:
        """Return the dates of a version, which is as old as its oldest file.

        Args:
            ageless: Files to ignore, unless there are no others.
        """
        counted = [file for file in files if file not in ageless] or list(files)
        oldest = min(sorted(counted), key=lambda file: parse_nanoseconds(files[file]))
        return cls(files, oldest)

    def with_oldest_field(
        self, record: FieldRecord | None, ageless: Collection[str]
    ) -> ContentDates:
        """Return the dates of a version whose files may each have fields of different ages."""
        if record is None or not record.dates:
            return self
        dates = record.dates
        oldest = min(
            sorted(record.fields_that_age(ageless)), key=lambda f: parse_nanoseconds(dates[f])
        )
        if parse_nanoseconds(dates[oldest]) >= parse_nanoseconds(self.created):
            return self
        return replace(self, field=oldest, field_created=dates[oldest])

    @property
    def oldest_part(self) -> str:
        """The field or file that determines the age, as in "file key"; empty for the whole."""
        if self.field:
            return f"field {self.field}"
        return f"file {self.oldest}" if self.oldest else ""

    @property
    def created(self) -> str:
        """The time from which the version's age counts, RFC 3339."""
        return self.field_created or self.files[self.oldest]

    def is_older_than(self, time: str) -> bool:
        """Return whether the content existed before an RFC 3339 time."""
        return parse_nanoseconds(self.created) < parse_nanoseconds(time)

    def write(self) -> str:
        """Serialise the dates for a version's label ``content``."""
        label = {"files": dict(self.files), "oldest": self.oldest, "unchanged": self.unchanged}
        if self.field:
            label |= {"field": self.field, "field_created": self.field_created}
        return json.dumps(label, sort_keys=True)

    @classmethod
    @none_if_damaged
    def read(cls, text: str) -> ContentDates | None:
        """Parse a version's label ``content``; return None if it is damaged."""
        label = json.loads(text)
        files, oldest = label["files"], label["oldest"]
        field, field_created = str(label.get("field", "")), label.get("field_created", "")
        for time in (*files.values(), *filter(None, [field_created])):
            parse_nanoseconds(time)
        if oldest not in files:
            return None
        unchanged = label.get("unchanged") is True
        return cls(files, oldest, unchanged, field=field, field_created=field_created)
