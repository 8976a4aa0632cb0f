"""Finds how a new version's content relates to that of earlier versions, for its labels.

Say that version 4 changes `password`, and version 5 only the field `note`. The file with the
password is then as old as version 4, which is the age that ``max_age`` checks. Its content is
unchanged since version 4, so ``wait`` can still confirm that rotation.

The engine can only say whether a whole file is equal. Where that does not settle a field, the
earlier version is read from Vault.
"""

from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import cached_property

from bridge.apply.contents import ContentComparer, FileContents
from bridge.apply.version_reader import ReadVersion, field_names_in_vault, read_kv_fields
from bridge.errors import ContentRefused, VaultError, VaultRefused
from bridge.model.content.fields import comparable_values, leaves_of, maps_and_lists_among
from bridge.model.content.payload import fields_used, leaves_used, render_files
from bridge.model.cycle.actions import CreateSecret
from bridge.model.stored.content_dates import ContentDates, FieldRecord
from bridge.model.stored.docker_secret import StoredFile
from bridge.model.stored.replaced import ContentOrigin, ReplacedVersion
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.text.times import parse_nanoseconds
from bridge.model.versions.labels import REMADE
from bridge.model.versions.source import Identity
from bridge.sources.kv.digests import Digests, ValueDigests
from bridge.sources.kv.value_index import ValueIndex


def content_dates_of(
    comparer: ContentComparer,
    action: CreateSecret,
    data: FileContents,
    record: FieldRecord,
) -> ContentDates | None:
    """Return when each file of a new version first had its value.

    Return None if all the values are new, so that no file is older than the version. A version that
    is being created for a second time gets dates even then.
    """
    earlier, created = action.earlier_content, action.identity.created
    times: dict[str, str] = {}
    for file in data:
        if time := _oldest_content_date_in_swarm(comparer, action, file):
            times[file] = time
    if recreated := earlier.recreated:  # `resync` keeps the dates
        for file in data:
            time = recreated.files.get(file, recreated.created)
            times[file] = min(times.get(file, time), time, key=parse_nanoseconds)
    files = {file: min(times.get(file, created), created, key=parse_nanoseconds) for file in data}
    dates = ContentDates.of(files, earlier.ageless).with_oldest_field(record, earlier.ageless)
    dates = replace(dates, unchanged=_is_not_a_rotation(action, record))
    # A recreated version always gets dates: in the evidence they replace those of its first copy.
    return dates if times or dates.field or dates.unchanged or REMADE in action.labels else None


def _is_not_a_rotation(action: CreateSecret, record: FieldRecord) -> bool:
    earlier = action.earlier_content
    if earlier.recreated:
        return earlier.recreated.unchanged
    served = [v for v in earlier.versions if v.counts_as_working]
    if not served:
        return False  # no service has had any content yet
    records = [version.fields for version in served if version.fields]
    return not record.is_rotation(action.identity.created, earlier.ageless, records)


def _oldest_content_date_in_swarm(
    comparer: ContentComparer, action: CreateSecret, file: str
) -> str | None:
    """Return the oldest content date among the Docker secrets that equal a new version's ``file``.

    The result is None if no existing Docker secret holds that value.
    """
    candidates: list[tuple[str, StoredFile]] = []
    for version_id, dates in action.earlier_content.dates.items():
        files = action.files[version_id]
        # A version without this file may have its bytes under another name.
        names = [file] if file in files else list(files)
        candidates += [(dates.files.get(name, dates.created), files[name]) for name in names]
    candidates.sort(key=lambda candidate: parse_nanoseconds(candidate[0]))
    return next(
        (time for time, stored in candidates if comparer.has_same_value(stored, file)), None
    )


def version_that_introduced_content(
    read: ReadVersion,
    action: CreateSecret,
    data: FileContents,
    identical_id: str | None,
    is_preceding: Callable[[FileContents], bool],
) -> ContentOrigin | None:
    """Return the Vault version since which a new version's content has been unchanged.

    If version 4 changes the password, and version 5 only a field that the secret does not use, the
    result for 5 is version 4. It is None for a secret's first version, and for a version that
    `resync` creates again.

    Args:
        identical_id: Id of the newest earlier Docker secret with identical bytes.
        is_preceding: Tests whether some files have the bytes of ``action.preceding``.
    """
    if action.preceding is None:
        return None
    preceding, first = action.preceding, action.identity
    # A rotation and a patch between two polls leave the rotation's own version unmirrored.
    unmirrored = list(action.unmirrored)
    while unmirrored and _has_bytes(_files_of(unmirrored[0], action, read), data):
        first = unmirrored.pop(0)
    former = preceding.identity
    is_same_path = (first.source, first.path_created) == (former.source, former.path_created)
    if identical_id == preceding.id and is_same_path and first.version == former.version + 1:
        return _origin_of_repeated_content(preceding, action)
    rotated = identical_id is None
    kept = (w for w in unmirrored if is_preceding(_files_of(w, action, read)))
    gap = next(((former.version, write.version) for write in kept), None)
    return ContentOrigin(first.version, first.created, rotated, action.identity.version, gap=gap)


def _files_of(write: Identity, action: CreateSecret, read: ReadVersion) -> FileContents:
    """Return what an unmirrored write would give; nothing if that is unknown, or refused."""
    with suppress(VaultError, ContentRefused):  # this must never hold up a rotation
        return render_files(read(write) or {}, action.content)
    return {}


def _has_bytes(files: FileContents, data: FileContents) -> bool:
    return bool(files) and all(files[file].reveal() == data[file].reveal() for file in data)


def _origin_of_repeated_content(preceding: SecretVersion, action: CreateSecret) -> ContentOrigin:
    """Return which version introduced a value that a new version repeats from ``preceding``.

    Say that version 4 introduced the value, and version 5 repeats it. The result for version 6 is
    then version 4 too. If the rotation to that value is still unfinished, version 6 becomes part of
    that rotation, and the result's ``through`` is 6.
    """
    since = preceding.since or ContentOrigin(preceding.identity.version, preceding.identity.created)
    through = since.through or since.version
    # The order of events decides, since Vault's clock and the bridge's may differ.
    if through == preceding.identity.version and action.is_rotation_open:
        through = action.identity.version
    return replace(since, through=through)


def versions_replaced_by(
    action: CreateSecret, since: ContentOrigin | None, data: FileContents, comparer: ContentComparer
) -> list[ReplacedVersion]:
    """Return the earlier versions whose values a new version replaces, for its label ``replaces``.

    The newest comes first. A version with the same value as the new one is left out.
    """
    replaced = {}
    for version in action.outgoing:
        # The label `same` names only one equal version, and hand-made ones may be duplicates.
        files = version.files
        stays = all(file in files and comparer.has_same_value(files[file], file) for file in data)
        if not stays:
            replaced[version.id] = version.as_replaced_version(action.identity)

    preceding = action.preceding
    if preceding and preceding.since and since and since.created == preceding.since.created:
        # A write to another field continues the rotation, whose own Docker secret may be pruned.
        replaced = {entry.id: entry for entry in preceding.replaces} | replaced
    return list(replaced.values())


def inherited_quarantines(
    action: CreateSecret, identical_id: str | None, record: FieldRecord, read: ReadVersion
) -> Mapping[str, str]:
    """Return the labels that set a new version aside, since it repeats what is set aside."""
    continued, labels = action.continued_rollback, dict[str, str]()
    has_same_bytes = action.preceding is not None and identical_id == action.preceding.id
    if has_same_bytes and continued.failures and not _may_cure_failure(action, read):
        labels |= continued.failures
    if action.repeats_rolled_back_values(identical_id, record.dates):
        labels |= continued.labels
    return labels


def _may_cure_failure(action: CreateSecret, read: ReadVersion) -> bool:
    """Return whether a write has changed a field that came with the bytes that have failed.

    Say that one write changed a user and its password, and mistyped the user. The correction leaves
    the password as it is, but both must be tried again. Any other field's write is no cure.
    """
    failed = action.continued_rollback.failed_writes
    try:
        before, first, last, present = (read(write) or {} for write in (*failed, action.identity))
    except VaultRefused, ValueError:
        return False  # one of the writes is gone, and `retry` remains
    together = (
        name for name in before.keys() | first.keys() if before.get(name) != first.get(name)
    )
    return any(last.get(name) != present.get(name) for name in together)


_MAX_VERSIONS_COMPARED = 10
_MAX_FILES_COMPARED = 10
"""The number of changed files that the engine compares each with each."""


class FieldComparer:
    """Makes the record of a new version's fields. Its methods raise ``VaultError``."""

    def __init__(
        self,
        action: CreateSecret,
        fields: Mapping[str, object],
        files: ContentComparer,
        read: ReadVersion,
        digests: ValueDigests,
    ) -> None:
        self._action = action
        content = action.content
        self._safe_names = set(fields_used(content) or ())
        for version in action.earlier_content.versions:
            if version.fields:
                self._safe_names.update(version.fields.dates, version.fields.unread)
        self._values = self._with_safe_names(fields)
        self._files = files
        self._read = read
        self._digests = digests
        self._versions = list(map(self._with_leaves_in_record, action.earlier_content.versions))
        self._names_by_file: dict[str, tuple[str, ...]] = {}
        named = self._values.keys() & leaves_of(fields).keys()
        for file, file_content in content.by_file.items():
            self._names_by_file[file] = tuple(sorted(leaves_used(file_content, named)))

    def _with_leaves_in_record(self, version: SecretVersion) -> SecretVersion:
        """Return an earlier version whose record names leaves, or else has no record."""
        record = version.fields
        if not (record and maps_and_lists_among((*record.dates, *record.unread), self._values)):
            return version
        leaves = field_names_in_vault(version, self._action.content, self._read)
        return replace(version, fields=record.with_leaves(leaves) if leaves else None)

    def _with_safe_names(self, fields: Mapping[str, object]) -> dict[str, str]:
        """Return the values, with a placeholder for each name that may itself be a secret value.

        `vault kv patch PATH c2VjcmV0dA==` takes all before the first `=` for a field's name.
        """
        values = comparable_values(fields)
        unknown = (values.keys() & fields.keys()) - self._safe_names
        unsafe = [name for name in unknown if not values[name].strip("=")]
        for number, name in enumerate(unsafe, start=1):
            del values[name]
            values[f"(field {number} without a value)"] = ""
        return values

    def record(self) -> FieldRecord:
        """Return the record for the label ``fields``."""
        action = self._action
        names = set[str]().union(*self._names_by_file.values())
        versions = self._versions
        for version in versions:
            is_copy = version.identity == action.identity
            if is_copy and version.fields and version.fields.dates.keys() == names:
                return version.fields  # `resync` changes no value

        # A version that failed or was overtaken has replaced nothing.
        others = [version for version in versions if version.identity != action.identity]
        worked = [v for v in others if v.counts_as_working and not v.is_quarantined_for_all]
        compared = [*versions[:_MAX_VERSIONS_COMPARED], *worked[:1]]
        record = FieldRecord(
            dates=dict(sorted(self._dates(names, compared).items())),
            unread=tuple(sorted(self._values.keys() - names)),
            files=self._names_by_file if action.content.files else {},
            added=tuple(sorted(self._values)),
        )
        if not others:
            return record
        record = self._with_changes_since((worked or others)[0], record)
        return self._with_fate_of_values([*worked[:1], *compared], record)

    def _with_fate_of_values(
        self, versions: Collection[SecretVersion], record: FieldRecord
    ) -> FieldRecord:
        """Add which values of the earlier versions are gone, and which are in another field now."""
        gone: dict[str, tuple[str, ...]] = {}
        moved: dict[str, dict[str, str]] = {}
        is_vault_failing = False
        for version in {version.id: version for version in versions}.values():
            is_equal = self._compare_files(version, set(record.dates))
            names = set(version.fields.dates if version.fields else record.dates)
            if version.fields and all(map(is_equal.get, names)):
                continue
            try:
                fields = None if is_vault_failing else read_kv_fields(version, self._read)
            except VaultError:
                fields, is_vault_failing = None, True  # this must not hold up a rotation
            if fields is None:
                holders = self._holders_by_files(version, is_equal)
            else:
                names.update(() if version.fields else record.removed)
                holders = self._holders(names, comparable_values(fields))
            for name, holder in sorted(holders.items()):
                if holder is None:
                    gone[version.id] = (*gone.get(version.id, ()), name)
                else:
                    moved.setdefault(version.id, {})[name] = holder
        return replace(record, gone=gone, moved=moved)

    def _holders(self, names: set[str], former: Mapping[str, str]) -> dict[str, str | None]:
        """Return for each field that lost its value which field has it now; None if none has."""
        # All the path's fields count, since another secret or swarm may read any of them.
        # A URL that has only changed its host still has its own password.
        holders = {}
        for name in names.intersection(former):
            if former[name] != self._values.get(name):
                value = self._digests.digest_of(name, former[name])
                keeping = self._index.keeping(value, self._new.get(name))
                holders[name] = max((holder for holder, _ in keeping), default=None)
        return holders

    @cached_property
    def _new(self) -> Digests:
        known = self._digests.known(self._action.identity) or {}
        return {name: known[name] for name in self._values if name in known}

    @cached_property
    def _index(self) -> ValueIndex[str]:
        return ValueIndex(self._new.items())

    def _holders_by_files(
        self, version: SecretVersion, is_equal: Mapping[str, bool]
    ) -> dict[str, str | None]:
        """Return what the engine can tell of ``_holders``, for a version that cannot be read."""
        files = {
            file: content.field
            for file, content in self._action.content.by_file.items()
            if content.field in self._values and not is_equal.get(content.field or "")
        }
        if len(files) > _MAX_FILES_COMPARED:
            return {}
        stored = version.available_files
        holders: dict[str, str | None] = {}
        for file, name in files.items():
            if name in is_equal and file in stored:
                equal = (f for f in files if self._files.has_same_value(stored[file], f))
                holders[name] = next(map(files.get, equal), None)

        return holders | self._lasting_moves(version)

    def _lasting_moves(self, version: SecretVersion) -> dict[str, str]:
        """Return the moves that were seen while a version could be read, and still hold."""
        previous = self._versions[0]
        moves = previous.fields.moved.get(version.id, {}) if previous.fields else {}
        is_kept = self._compare(previous, self._values.keys() & moves.values())
        lasting = {to for to in self._values if is_kept.get(to, True)}
        return {name: to for name, to in moves.items() if to in lasting}

    def _with_changes_since(self, former: SecretVersion, record: FieldRecord) -> FieldRecord:
        identity, known_names = self._action.identity, self._names_in(former)
        former_names = known_names or set(self._values)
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
        uncompared = tuple(sorted(replaced.keys() - is_equal.keys()))
        return replace(
            record,
            dates=dates,
            former=former.as_replaced_version(identity),
            replaced=replaced,
            added=tuple(sorted(self._values.keys() - former_names)),
            removed=tuple(sorted(former_names - self._values.keys())),
            uncompared=uncompared,
            # A misspelt patch cannot have carried a value over from a hand-made secret.
            maybe_added=() if known_names or former.identity.is_hand_made else uncompared,
        )

    def _dates(self, names: set[str], versions: Collection[SecretVersion]) -> dict[str, str]:
        """Return when Vault first had each value."""
        dates: dict[str, str] = {}
        recorded: set[str] = set()
        for version in versions:
            is_equal = self._compare(version, names - recorded)
            for name in filter(is_equal.get, is_equal):
                date = self._date_in(version, name)
                if version.fields and name in version.fields.dates:
                    dates[name] = date  # equal values must have the very same date
                    recorded.add(name)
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
                    values = comparable_values(self._read(identity) or {})
                    for name in [f for f in undated if values.get(f) == self._values[f]]:
                        known = dates.get(name, identity.created)
                        dates[name] = min(known, identity.created, key=parse_nanoseconds)
                        undated.remove(name)
        return dict.fromkeys(names, self._action.identity.created) | dates

    def _compare(self, version: SecretVersion, names: set[str]) -> dict[str, bool]:
        """Return whether each field has its value in ``version``; leave it out if unknown."""
        is_equal = self._compare_files(version, names)
        if names > is_equal.keys() and (fields := read_kv_fields(version, self._read)) is not None:
            values = comparable_values(fields)
            return {name: values.get(name) == self._values[name] for name in names} | is_equal
        # People delete a wrong value. Its date must still show that a later write repeats it.
        known, new = map(self._digests.known, (version.identity, self._action.identity))
        if version.quarantined and known and new:
            return {name: known.get(name) == new[name] for name in names & new.keys()} | is_equal
        return is_equal

    def _compare_files(self, version: SecretVersion, names: set[str]) -> dict[str, bool]:
        content, stored = self._action.content, version.available_files
        is_equal: dict[str, bool] = {}
        for file, file_content in content.by_file.items():
            in_file = names.intersection(self._names_by_file.get(file, ()))
            if not in_file or file not in stored:
                continue
            if self._files.has_same_value(stored[file], file):
                is_equal |= dict.fromkeys(in_file, True)
            elif file_content.field is not None and version.shape in ("", content.shape):
                is_equal.setdefault(file_content.field, False)  # the file is that field alone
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
        """Return the fields that the path had in ``version``; empty if they are unknown."""
        if version.fields:
            return {*version.fields.dates, *version.fields.unread}
        names = field_names_in_vault(version, self._action.content, self._read)
        fields = read_kv_fields(version, self._read) if names else None
        own = {f: v for f, v in (fields or {}).items() if f in names or isinstance(v, dict | list)}
        return set(self._with_safe_names(own))
