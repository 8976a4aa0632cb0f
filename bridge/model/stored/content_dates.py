"""The labels that record when each file and each field of a version first had its value.

A value is older than its version if an earlier version had it too. Earlier Docker secrets get
pruned, so each version stores the dates: those of its files in the label ``content``, and those of
the Vault path's fields in the label ``fields``. Both hold names and times, and nothing that is
derived from a value.

Say that version 2 replaces `STRIPE_KEY` and keeps `DB_PASSWORD`. The first field is then dated like
version 2, and the second like version 1. So two versions have the same value in a field if they
give it the same date, even after all versions in between are gone.

Different dates prove nothing, since a value may move to another field, or return from a version
that could not be read. Only ``FieldRecord.gone`` shows that a former value is no longer in the
path.
"""

import json
from collections.abc import Collection, Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace

from bridge.model.configuration.desired import may_be_a_credential
from bridge.model.content.fields import maps_and_lists_among, parents_of
from bridge.model.stored.replaced import ReplacedVersion
from bridge.model.text.times import parse_nanoseconds
from bridge.model.versions.labels import none_if_damaged, read_identity
from bridge.model.versions.source import Identity, Source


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


@dataclass(frozen=True, kw_only=True, slots=True)
class FieldRecord:
    """The fields of a KV version, as the bridge found them when it mirrored the version.

    Each leaf of nested JSON is a field: see ``leaves_of``. A trailing newline is no change. The
    attributes' names are the label's keys.

    Attributes:
        dates: For each field that the secret reads, when Vault first had its value; RFC 3339.
        unread: The path's other fields.
        files: The fields that each of the secret's ``files`` reads; empty without ``files``.
        former: The newest version that had worked, or else the newest; None for a first version.
        replaced: The fields that had another value in ``former``, with the date of that value.
        added, removed: The differences from ``former`` among all the path's fields, since the
            secret does not read a misspelt one.
        uncompared: The fields whose value counts as new only because ``former`` could not be read.
        maybe_added: Those in ``uncompared`` of which it is unknown whether ``former`` had them.
        gone: By the id of an earlier version, its fields whose value is known to be in no field.
        moved: By the id of an earlier version, its fields whose value is now only in another field,
            and the name of that field.
        contains: For each field that the secret reads, the other fields whose values lie in it: by
            ``write_identity`` those of another path's unfinished write, and under "" this path's.
    """

    dates: Mapping[str, str]
    unread: tuple[str, ...] = ()
    files: Mapping[str, Collection[str]] = field(default_factory=dict)
    former: ReplacedVersion | None = None
    replaced: Mapping[str, str] = field(default_factory=dict)
    added: tuple[str, ...] = ()
    removed: tuple[str, ...] = ()
    uncompared: tuple[str, ...] = ()
    maybe_added: tuple[str, ...] = ()
    gone: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    moved: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    contains: Mapping[str, Mapping[str, Sequence[str]]] = field(default_factory=dict)

    @property
    def unchanged(self) -> tuple[str, ...]:
        """The fields that the secret reads, and that were neither replaced nor added."""
        return tuple(sorted(self.dates.keys() - self.replaced.keys() - set(self.added)))

    def with_leaves(self, leaves: Collection[str]) -> FieldRecord:
        """Return the record with leaves in place of nested JSON, which 0.11.0 recorded whole."""
        nested = maps_and_lists_among((*self.dates, *self.unread), leaves)
        if not nested:
            return self
        dates = {name: date for name, date in self.dates.items() if name not in nested}
        unread = [name for name in self.unread if name not in nested]
        for leaf in leaves:
            parent = next(filter(nested.__contains__, parents_of(leaf)), "")
            if parent in self.dates:
                dates[leaf] = self.dates[parent]
            elif parent:
                unread.append(leaf)
        return replace(self, dates=dates, unread=tuple(unread))

    def values_in(self, names: Collection[str], own: Identity) -> dict[Identity, set[str]]:
        """Return these fields of the version ``own``, and those that they contain, by write."""
        values = {own: set(names)}
        for name in self.contains.keys() & names:
            for write, fields in self.contains[name].items():
                values.setdefault(read_identity(write) if write else own, set()).update(fields)
        return values

    def other_paths(self) -> set[Source]:
        """Return the other paths with a value that it contains."""
        writes = (write for by_write in self.contains.values() for write in by_write)
        return {read_identity(write).source for write in writes if write}

    def has_compared(self, version_id: str) -> bool:
        """Return whether it knows what became of some replaced value of an earlier version."""
        return version_id in self.gone or version_id in self.moved

    def without_unread_fields(self) -> FieldRecord:
        """Return the record without the names of the path's other fields."""
        added = tuple(name for name in self.added if name in self.dates)
        return replace(self, unread=(), added=added, removed=())

    def fields_that_age(self, ageless_files: Collection[str]) -> set[str]:
        """Return the fields that somebody is expected to rotate; all if there is no such field."""
        counted: set[str] = set()
        for file, names in (self.files or {"": self.dates}).items():
            if file not in ageless_files:
                counted.update(names if len(names) == 1 else filter(may_be_a_credential, names))
        return counted or set(self.dates)

    def is_rotation(
        self, created: str, ageless_files: Collection[str], served: Sequence[FieldRecord]
    ) -> bool:
        """Return whether a field that ages gets a younger value than services have had in it.

        Args:
            created: When Vault created this version.
            served: The records of the earlier versions that have worked.
        """
        if set(self.dates.values()) == {created}:
            return True  # all is new, as when the configuration names another field
        for name in self.fields_that_age(ageless_files).intersection(self.replaced):
            earlier = [self.replaced[name], *(r.dates[name] for r in served if name in r.dates)]
            is_younger = parse_nanoseconds(self.dates[name]) > max(map(parse_nanoseconds, earlier))
            if self.dates[name] == created or is_younger:
                return True
        return False

    def write(self) -> str:
        """Serialise the record for a version's label ``fields``."""
        label = {key: value for key, value in asdict(self).items() if value or key == "dates"}
        return json.dumps(label, separators=(",", ":"))

    @classmethod
    @none_if_damaged
    def read(cls, text: str) -> FieldRecord | None:
        """Parse a version's label ``fields``; return None if it is empty or damaged."""
        label = json.loads(text)
        record = cls(
            dates=label["dates"],
            files={file: tuple(names) for file, names in label.get("files", {}).items()},
            former=ReplacedVersion(**label["former"]) if "former" in label else None,
            replaced=label.get("replaced", {}),
            unread=tuple(map(str, label.get("unread", ()))),
            added=tuple(map(str, label.get("added", ()))),
            removed=tuple(map(str, label.get("removed", ()))),
            uncompared=tuple(map(str, label.get("uncompared", ()))),
            maybe_added=tuple(map(str, label.get("maybe_added", ()))),
            gone={id_: tuple(map(str, names)) for id_, names in label.get("gone", {}).items()},
            moved={id_: dict(names) for id_, names in label.get("moved", {}).items()},
            contains={
                name: {write: tuple(map(str, fields)) for write, fields in by_write.items()}
                for name, by_write in label.get("contains", {}).items()
            },
        )
        record.other_paths()  # raises if one is damaged
        for date in (*record.dates.values(), *record.replaced.values()):
            parse_nanoseconds(date)
        is_consistent = record.dates.keys() >= set(record.replaced).union(*record.files.values())
        return record if is_consistent else None
