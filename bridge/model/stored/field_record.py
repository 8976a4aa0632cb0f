"""The label that says which fields a version reads, and how they differ from the former version's.

Say that version 2 replaces `STRIPE_KEY` and keeps `DB_PASSWORD`. The first field is then dated like
version 2, and the second like version 1. So two versions have the same value in a field if they
give it the same date, even after all versions in between are gone.

Different dates prove nothing, since a value may move to another field, or return from a version
that could not be read. Only ``gone`` shows that a former value is no longer in the path.

The label has names and Vault's times, and nothing that is derived from a value.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Mapping, Sequence
from dataclasses import asdict, dataclass, field

from bridge.model.configuration.desired import may_be_a_credential
from bridge.model.stored.replaced import ReplacedVersion
from bridge.model.text.times import parse_nanoseconds
from bridge.model.versions.labels import none_if_damaged


@dataclass(frozen=True, kw_only=True, slots=True)
class FieldRecord:
    """The fields of a KV version, as the bridge found them when it mirrored the version.

    A trailing newline is no change. The attributes' names are the label's keys.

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

    @property
    def unchanged(self) -> tuple[str, ...]:
        """The fields that the secret reads, and that were neither replaced nor added."""
        return tuple(sorted(self.dates.keys() - self.replaced.keys() - set(self.added)))

    def has_compared(self, version_id: str) -> bool:
        """Return whether it knows what became of some replaced value of an earlier version."""
        return version_id in self.gone or version_id in self.moved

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
        )
        for date in (*record.dates.values(), *record.replaced.values()):
            parse_nanoseconds(date)
        is_consistent = record.dates.keys() >= set(record.replaced).union(*record.files.values())
        return record if is_consistent else None
