"""Converts the labels of a version with several files into one version for each field.

Up to 0.11.0, ``files: all`` stored each write as one version, whose first file had the labels for
all. The Docker secrets have the right names and bytes already, so only labels change, and no task
restarts. A field takes over what concerns it: the records of the services that mount it, and a
failure or a rollback only if that write has changed it.
"""

import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property

from bridge.model.configuration.desired import DesiredSecret
from bridge.model.content.public_keys import write_keys
from bridge.model.stored.alias import alias_labels
from bridge.model.stored.content_dates import ContentDates, FieldRecord
from bridge.model.stored.docker_secret import SECRET, DockerSecret, StoredFile
from bridge.model.stored.marks import VERSION_ID_KEY, RollRecord
from bridge.model.stored.replaced import ContentOrigin, ReplacedVersion, write_replaced_versions
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView
from bridge.model.versions import labels as label

Labels = dict[str, str]

_OF_EACH_FIELD = (label.GOOD, label.DELETION, label.ALLOWED, label.REMADE, label.PRECHECKED)
_OF_CHANGED_FIELDS = (
    label.QUARANTINE,
    label.FAILED,
    label.FLAWS,
    label.WARNED,
    label.UNCONFIRMED,
    label.OPERATOR_REQUEST,
)


def converted_labels(
    secret: DesiredSecret, instance: str, swarm: SwarmView
) -> Iterator[tuple[DockerSecret, Labels]]:
    """Yield each Docker secret of a secret's versions with files, and the labels that it gets.

    Write them in this order. Those that have the former labels of a version come last, newest
    first, so the rest still follows from the swarm after a crash.
    """
    versions = [v.as_stored_in_labels for v in swarm.versions_of(instance, secret.name) if v.file]
    names = sorted({name for version in versions for name in version.files})
    labels: dict[str, Labels] = {}
    for name, of_field in zip(names, secret.secrets_of_fields(tuple(names)), strict=True):
        having = [version for version in versions if name in version.files]
        labels |= _Field(name, of_field, secret.content.shape, having, swarm).labels_by_id()
    firsts = [version.id for version in versions if version.id in labels]
    for secret_id in (*sorted(labels.keys() - firsts), *firsts):
        present = swarm.secret_by_id.get(secret_id)
        if present and not present.removed and present.labels.get(SECRET) == secret.name:
            # What other tools had put on the field's alias stays saved.
            saved = present.labels.keys() & {label.FOREIGN_LABELS + labels[secret_id][SECRET]}
            yield present, labels[secret_id] | {key: present.labels[key] for key in saved}


@dataclass(frozen=True)
class _Field:
    """One field of the versions with files.

    Attributes:
        shape: That of the versions that were rendered with the present settings.
        versions: Those that have the field, newest first.
    """

    name: str
    secret: DesiredSecret
    shape: str
    versions: Sequence[SecretVersion]
    swarm: SwarmView

    @cached_property
    def _files(self) -> Mapping[str, StoredFile]:
        """The field's Docker secret in each version, by the id of that version."""
        return {version.id: version.files[self.name] for version in self.versions}

    def labels_by_id(self) -> dict[str, Labels]:
        """Return the labels of the field's versions and aliases, by the Docker secret's id."""
        instance, whole = self.versions[0].instance, self.secret.field_of
        labels = {}
        for version in self.versions:
            labels[self._files[version.id].id] = self._labels_of(version)
        for stray in self.swarm.files_without_a_version:
            heirs = [version for version in self.versions if stray.id in version.unchanged]
            if heirs and stray.labels.get(label.FILE) == self.name:
                labels[stray.id] = self._labels_of_remaining_file(stray, heirs[-1])
        for alias in self.swarm.aliases_of(instance, whole):
            if alias.file == self.name:
                held = self._files.get(alias.version_id or "")
                labels[alias.id] = alias_labels(instance, self.secret.name, "", held and held.id)
        return labels

    def _first_labels(self, version: SecretVersion) -> Labels:
        labels = label.identity_labels(version.instance, self.secret.name, version.identity)
        labels[label.FIELD_OF] = self.secret.field_of
        # Another shape says that its settings are not the present ones.
        is_present = version.shape == self.shape
        return labels | {label.SHAPE: self.secret.content.shape if is_present else version.shape}

    def _labels_of_remaining_file(self, stray: DockerSecret, heir: SecretVersion) -> Labels:
        """Return the labels of a file that a service keeps although its version is pruned."""
        number = int(stray.labels[f"{label.PREFIX}version"])
        identity = replace(heir.identity, version=number, created=self._date_in(heir))
        labels = self._first_labels(replace(heir, identity=identity))
        return labels | {label.GOOD: heir.good or heir.identity.created}

    def _labels_of(self, version: SecretVersion) -> Labels:
        stored = version.read_from.labels if version.read_from else {}
        is_changed = self._is_changed_since_working_version(version)
        kept = [*_OF_EACH_FIELD, label.ROLLBACK, *(_OF_CHANGED_FIELDS if is_changed else ())]
        kept += (label.UNUSED, label.RETIRED) if self._was_freed(version) else ()
        made = self._history_of(version) | self._facts_of(version)
        return (
            self._first_labels(version)
            | {key: self._renamed(stored[key]) for key in kept if key in stored}
            | {key: text for key, text in made.items() if text}
            | self._labels_of_services(version, stored, is_changed=is_changed)
        )

    def _history_of(self, version: SecretVersion) -> Labels:
        equal = [self._files[v.id].id for v in self._older(version) if self._are_equal(version, v)]
        dates = ContentDates({"": self._date_in(version)}, "", unchanged=bool(equal))
        origin = self._origin_of(version).write() if self._has_past(version) else ""
        return {
            label.CONTENT: dates.write(),
            label.CONTENT_ORIGIN: origin,
            label.SAME_BYTES: next(iter(equal), ""),
            label.UNCHANGED: ",".join(sorted({*equal, *(version.unchanged & self._ids)})),
            label.SAME_BUT_FOR_NEWLINE: ",".join(sorted(version.alike & self._ids)),
            label.REPLACES: self._replaced_by(version),
            label.FIELDS: self._record_of(version.fields).write() if version.fields else "",
        }

    def _facts_of(self, version: SecretVersion) -> Labels:
        aliases = {id_: "" for id_, file in version.former_aliases.items() if file == self.name}
        databases = {name: [""] for name, files in version.databases.items() if self.name in files}
        own = (version.keys or {}).get(self.name)
        keys = {"": own} if own else {}
        return {
            label.ALIASED: json.dumps(aliases) if aliases else "",
            label.DATABASES: json.dumps(databases, sort_keys=True) if databases else "",
            label.KEYS: "" if version.keys is None else write_keys(keys),
        }

    def _labels_of_services(
        self, version: SecretVersion, stored: Mapping[str, str], *, is_changed: bool
    ) -> Labels:
        labels: Labels = {}
        for service_id, names in label.label_names_by_service(stored).items():
            service = self.swarm.service_by_id.get(service_id)
            record = version.records.get(service_id)
            before = tuple(filter(self._is_own_reference, record.before if record else ()))
            mounted = service.docker_ids if service else frozenset()
            has_it = self._files[version.id].id in mounted
            # A failure on a service that is gone may have been any changed field's.
            mounts_field = bool(before) or service is None or not mounted.isdisjoint(self._ids)
            if not (has_it or (is_changed and mounts_field)):
                continue
            if not is_changed:
                names -= {f"{label.QUARANTINE}.{service_id}", label.BLOCKED + service_id}
            labels |= {name: self._renamed(stored[name]) for name in names}
            if record:
                labels[label.ROLL + service_id] = self._with_baseline(record, before).write()
        return labels

    @cached_property
    def _ids(self) -> set[str]:
        """Ids of all Docker secrets of the field, even of those that are converted already."""
        owners = (self.secret.field_of, self.name), (self.secret.name, "")
        return {
            each.id
            for each in self.swarm.secrets
            for file in [each.labels.get(label.FILE) or each.labels.get(label.ALIAS_FILE, "")]
            if (each.labels.get(SECRET), file) in owners
        }

    def _is_own_reference(self, reference: Mapping[str, object]) -> bool:
        # An alias that was switched since has another id, and a hand-made secret has no labels.
        name = str(reference.get("SecretName"))
        is_named = self.secret.name in (name, name.rpartition("_v")[0])
        return is_named or reference["SecretID"] in self._ids

    def _with_baseline(
        self, record: RollRecord, before: Sequence[Mapping[str, object]]
    ) -> RollRecord:
        references = []
        for reference in map(dict, before):
            file = self._files.get(str(reference.pop(VERSION_ID_KEY, "")))
            if file and file.id != reference["SecretID"]:
                reference[VERSION_ID_KEY] = file.id
            references.append(reference)
        return replace(record, before=tuple(references))

    def _renamed(self, text: str) -> str:
        """Return a label with the field's Docker secrets in place of those of the first file."""
        for version in self.versions:
            file = self._files[version.id]
            text = text.replace(version.id, file.id)
            text = text.replace(f'"{version.docker_name}"', f'"{file.name}"')
        return text

    # --- the history of the field's value --------------------------------------------------------

    def _older(self, version: SecretVersion) -> list[SecretVersion]:
        return [other for other in self.versions if other.order < version.order]

    def _date_in(self, version: SecretVersion) -> str:
        """Return when Vault first had the value. It is the same in versions with equal values."""
        dates = version.fields.dates if version.fields else version.content_dates.files
        return dates.get(self.name, version.identity.created)

    def _are_equal(self, version: SecretVersion, older: SecretVersion) -> bool:
        file_id = self._files[older.id].id
        is_same_value = self._date_in(version) == self._date_in(older)
        return file_id in version.unchanged or (is_same_value and file_id not in version.alike)

    def _is_changed_since_working_version(self, version: SecretVersion) -> bool:
        older = self._older(version)
        worked = next((v for v in older if v.counts_as_working and not v.quarantined), None)
        return worked is None or not self._are_equal(version, worked)

    def _was_freed(self, version: SecretVersion) -> bool:
        """Return whether this field was replaced when the version was declared unused."""
        at = version.declared_unused_at
        good = next((v for v in self.versions if v.good and v.good <= at), version)
        return self._date_in(good) != self._date_in(version)

    def _has_past(self, version: SecretVersion) -> bool:
        is_added = version.fields is not None and self.name in version.fields.added
        return bool(self._older(version)) or (version.since is not None and not is_added)

    def _first_with_bytes_of(self, version: SecretVersion) -> SecretVersion:
        """Return the oldest of the consecutive versions that have the bytes of this one."""
        older = self._older(version)
        is_repeat = older and self._are_equal(version, older[0])
        return self._first_with_bytes_of(older[0]) if is_repeat else version

    def _origin_of(self, version: SecretVersion) -> ContentOrigin:
        first = self._first_with_bytes_of(version)
        own = ContentOrigin(first.identity.version, first.identity.created)
        origin = first.since or own
        is_replaced = first.fields is not None and self.name in first.fields.replaced
        rotated = is_replaced or bool(self._older(first))
        return ContentOrigin(origin.version, origin.created, rotated, origin.version)

    def _replaced_by(self, version: SecretVersion) -> str:
        first = self._first_with_bytes_of(version)
        if not self._origin_of(version).rotated:
            return ""
        same = {v.id for v in self.versions if self._date_in(v) == self._date_in(version)}
        replaced = [self._own_entry(each) for each in first.replaces if each.id not in same]
        return write_replaced_versions(replaced) if replaced else ""

    def _own_entry(self, entry: ReplacedVersion) -> ReplacedVersion:
        pruned = StoredFile(entry.id, f"{self.secret.name}_v{entry.number}")
        return ReplacedVersion(*self._files.get(entry.id, pruned), entry.number)

    def _record_of(self, record: FieldRecord) -> FieldRecord:
        name = self.name
        own_id = {version_id: file.id for version_id, file in self._files.items()}
        narrowed = replace(
            record,
            dates={field: date for field, date in record.dates.items() if field == name},
            files={},
            former=self._own_entry(record.former) if record.former else None,
            replaced={field: date for field, date in record.replaced.items() if field == name},
            uncompared=(name,) if name in record.uncompared else (),
            maybe_added=(name,) if name in record.maybe_added else (),
            gone={own_id.get(id_, id_): (name,) for id_, of in record.gone.items() if name in of},
            moved={
                own_id.get(id_, id_): {name: to[name]}
                for id_, to in record.moved.items()
                if name in to
            },
        )
        return narrowed.without_unread_fields()
