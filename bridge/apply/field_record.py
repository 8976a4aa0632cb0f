"""Compares a new version with earlier ones, field by field, for its label ``fields``.

The engine can only say whether a whole file is equal. Where that does not settle a field, the
earlier version is read from Vault.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import replace

from bridge.apply.contents import ContentComparer
from bridge.apply.version_reader import ReadVersion, field_names_in_vault, read_kv_fields
from bridge.errors import VaultError, VaultRefused
from bridge.model.content.fields import fields_as_strings
from bridge.model.content.payload import fields_used
from bridge.model.cycle.actions import CreateSecret
from bridge.model.stored.field_record import FieldRecord
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.text.times import parse_nanoseconds

_MAX_VERSIONS_COMPARED = 10


class FieldComparer:
    """Makes the record of a new version's fields. Its methods raise ``VaultError``."""

    def __init__(
        self,
        action: CreateSecret,
        fields: Mapping[str, object],
        files: ContentComparer,
        read: ReadVersion,
    ) -> None:
        self._action = action
        self._values = _comparable_values(fields)
        self._files = files
        self._read = read
        self._names_by_file: dict[str, tuple[str, ...]] = {}
        for file, content in action.content.by_file.items():
            used = fields_used(content)
            self._names_by_file[file] = tuple(
                sorted(fields if used is None else used & set(fields))
            )

    def record(self) -> FieldRecord:
        """Return the record for the label ``fields``."""
        action = self._action
        names = set[str]().union(*self._names_by_file.values())
        versions = action.earlier_content.versions
        for version in versions:
            is_copy = version.identity == action.identity
            if is_copy and version.fields and version.fields.dates.keys() == names:
                return version.fields  # `resync` changes no value

        # A version that failed or was overtaken has replaced nothing.
        others = [version for version in versions if version.identity != action.identity]
        worked = [v for v in others if v.counts_as_working and not v.is_quarantined_for_all]
        dates, uncompared = self._dates(names, [*versions[:_MAX_VERSIONS_COMPARED], *worked[:1]])
        record = FieldRecord(
            dates=dict(sorted(dates.items())),
            unread=tuple(sorted(self._values.keys() - names)),
            files=self._names_by_file if action.content.files else {},
            added=tuple(sorted(self._values)),
            uncompared=tuple(sorted(uncompared)),
        )
        return self._with_changes_since((worked or others)[0], record) if others else record

    def _with_changes_since(self, former: SecretVersion, record: FieldRecord) -> FieldRecord:
        identity, former_names = self._action.identity, self._names_in(former)
        dates, replaced = dict(record.dates), {}
        was_read = dates.keys() & (former.fields.dates if former.fields else former_names)
        is_equal = self._compare(former, was_read)
        for name in sorted(was_read):
            date = self._date_in(former, name)
            if is_equal.get(name, dates[name] == date):
                continue
            replaced[name] = date
            if dates[name] == date:  # as of two hand-made secrets from the same moment
                dates[name] = identity.created
        return replace(
            record,
            dates=dates,
            former=former.as_replaced_version(identity),
            replaced=replaced,
            added=tuple(sorted(self._values.keys() - former_names)),
            removed=tuple(sorted(former_names - self._values.keys())),
            uncompared=tuple(sorted({*record.uncompared, *(replaced.keys() - is_equal.keys())})),
        )

    def _dates(
        self, names: set[str], versions: Collection[SecretVersion]
    ) -> tuple[dict[str, str], set[str]]:
        """Return when Vault first had each value, and the fields that stay uncompared."""
        dates: dict[str, str] = {}
        recorded, uncompared = set[str](), set[str]()
        for version in versions:
            is_equal = self._compare(version, names - recorded)
            for name in filter(is_equal.get, is_equal):
                date = self._date_in(version, name)
                if version.fields and name in version.fields.dates:
                    dates[name] = date  # equal values must have the very same date
                    recorded.add(name)
                    uncompared.update({name}.intersection(version.fields.uncompared))
                else:
                    dates[name] = min(dates.get(name, date), date, key=parse_nanoseconds)

        # A value may also come from a version that was pruned, or never mirrored.
        in_vault = sorted({*self._action.earlier_content.in_vault, *self._action.unmirrored})
        undated = names - recorded
        with suppress(VaultError):  # an age must never hold up a rotation
            for identity in in_vault:
                if not undated:
                    break
                with suppress(VaultRefused):  # deleted since it was listed
                    values = _comparable_values(self._read(identity) or {})
                    for name in [f for f in undated if values.get(f) == self._values[f]]:
                        known = dates.get(name, identity.created)
                        dates[name] = min(known, identity.created, key=parse_nanoseconds)
                        undated.remove(name)
        return dict.fromkeys(names, self._action.identity.created) | dates, uncompared

    def _compare(self, version: SecretVersion, names: set[str]) -> dict[str, bool]:
        """Return whether each field has its value in ``version``; leave it out if unknown."""
        content, stored = self._action.content, version.available_files
        is_equal: dict[str, bool] = {}
        for file, file_content in content.by_file.items():
            in_file = names.intersection(self._names_by_file[file])
            if not in_file or file not in stored:
                continue
            if self._files.has_same_value(stored[file], file):
                is_equal |= dict.fromkeys(in_file, True)
            elif file_content.field is not None and version.shape in ("", content.shape):
                is_equal.setdefault(file_content.field, False)  # the file is that field alone
        if names > is_equal.keys() and (fields := read_kv_fields(version, self._read)) is not None:
            values = _comparable_values(fields)
            return {name: values.get(name) == self._values[name] for name in names} | is_equal
        return is_equal

    def _date_in(self, version: SecretVersion, name: str) -> str:
        if version.fields and name in version.fields.dates:
            return version.fields.dates[name]
        if version.fields or version.shape not in ("", self._action.content.shape):
            return version.identity.created  # its files may be older, but lack this field
        # Without a record, each of its values is at least as old as its youngest file.
        dates = self._action.earlier_content.dates[version.id]
        return max(dates.files.values(), key=parse_nanoseconds)

    def _names_in(self, version: SecretVersion) -> set[str]:
        """Return the fields that the path had in ``version``; the present ones if unknown."""
        if version.fields:
            return {*version.fields.dates, *version.fields.unread}
        return field_names_in_vault(version, self._action.content, self._read) or set(self._values)


def _comparable_values(fields: Mapping[str, object]) -> dict[str, str]:
    return {name: text.rstrip("\r\n") for name, text in fields_as_strings(fields).items()}
