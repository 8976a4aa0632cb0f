"""Compare the versions of a secret by their labels: which values are the same, and which are gone?

A write to Vault need not change a secret's value. Say that the path has the fields `password` and
`host`. Version 2 changes only `host`, and version 3 changes `password`. After version 2 there is
nothing to revoke. After version 3 the old password may be revoked, once no task has it.

Docker never returns a secret's value, and the bridge stores no hash of it. So it compares a new
version with the earlier ones once, when it creates the Docker secret, and notes the result in
labels such as ``same``, ``unchanged`` and ``fields``. This module answers three questions from
them:

- ``version_ids_with_same_bytes``: which older versions give a task exactly the same files? A
  rollback to one of them would change nothing.
- ``version_ids_with_same_value``: which older versions hold only values that are still current?
  Nobody may be told to revoke those.
- ``replaced_fields``: which fields of an older version has the newest one replaced? `wait` names
  them, so that their owner knows what to revoke.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import lru_cache

from bridge.model.configuration.desired import Format
from bridge.model.stored.secret_version import SecretVersion


@dataclass(frozen=True, kw_only=True, slots=True)
class FreedFields:
    """The values of a former version that the newest version no longer has.

    Attributes:
        fields: The fields that were replaced or removed; empty if no record has their names.
        kept: The version's other fields, whose values must stay valid.
        pending: The fields that were replaced too, but whose value some task still has.
        is_compared: Whether the values are known to be gone. Otherwise they only count as replaced,
            and nobody is told to revoke them.
    """

    fields: tuple[str, ...] = ()
    kept: tuple[str, ...] = ()
    pending: tuple[str, ...] = ()
    is_compared: bool

    @property
    def is_whole(self) -> bool:
        """Whether all values of the version are known to be freed."""
        return self.is_compared and not (self.pending or self.kept)


def replaced_fields(former: SecretVersion, newest: SecretVersion) -> FreedFields | None:
    """Return the fields whose value in ``former`` the newest version lacks; None if it has all.

    This asks only the records of fields. ``version_ids_with_same_value`` also asks the labels that
    name equal Docker secrets, which versions without a record have too.
    """
    names, freed = _fields_and_those_freed(former, newest)
    if newest.fields is None or not names:
        has_moved = newest.fields is not None and former.id in newest.fields.moved
        return _freed_without_record(former.shape, newest.shape, has_moved=has_moved)
    if not freed:
        return None
    return FreedFields(
        fields=tuple(sorted(freed)),
        kept=tuple(sorted(names - freed)),
        is_compared=freed.issubset(newest.fields.gone.get(former.id, ())),
    )


@lru_cache(maxsize=256)
def _freed_without_record(former_shape: str, newest_shape: str, *, has_moved: bool) -> FreedFields:
    # Other bytes show another value only if both files are one and the same field.
    shapes = {tuple(shape.split(":")[:2]) for shape in (former_shape, newest_shape) if shape}
    is_one_field = len(shapes) <= 1 and all(shape[0] == Format.RAW for shape in shapes)
    return FreedFields(is_compared=is_one_field and not has_moved)


def _fields_and_those_freed(
    former: SecretVersion, newest: SecretVersion
) -> tuple[set[str], set[str]]:
    """Return the fields of ``former``, and those whose value is gone; none if no record tells."""
    old, new = former.fields, newest.fields
    if old and new:
        old = old.with_leaves(new.dates)
    if new and old and not old.dates.keys().isdisjoint(new.dates):
        # A field that the configuration no longer reads is still in Vault, and may be in use.
        comparable = old.dates.keys() - new.unread
        return set(old.dates), {f for f in comparable if old.dates[f] != new.dates.get(f)}
    if new and not old and new.former and new.former.id == former.id:
        freed = set(new.replaced)
        if former.shape == newest.shape and not newest.shape.startswith(f"{Format.RAW}:"):
            freed.update(new.removed)
        return freed.union(new.unchanged), freed
    return set(), set()


def version_ids_with_same_value(newest: SecretVersion, older: Sequence[SecretVersion]) -> set[str]:
    """Return the ids of the versions of which the newest has replaced no value.

    Their values are still current, so none may be revoked. The files may still differ, by a final
    newline, an added field or their format. So use ``version_ids_with_same_bytes`` to ask whether a
    service works the same on two versions.
    """
    same = version_ids_with_same_bytes(newest, older)
    same.update(version.id for version in older if _has_only_current_values(version, newest))
    versions = (newest, *older)
    if not any(version.alike for version in versions):
        return same
    pending = [version for version in versions if version.id in same]
    while pending:
        version = pending.pop()
        for other in versions:
            if other.id not in same and has_same_value(version, other):
                same.add(other.id)
                pending.append(other)
    return same


def _has_only_current_values(version: SecretVersion, newest: SecretVersion) -> bool:
    freed = replaced_fields(version, newest)
    if freed is None or freed.fields:
        return freed is None
    # Without a record, the files' dates tell. The labels `same` alone form a chain, which breaks
    # when a version in between is destroyed.
    has_same_dates = newest.dated is not None and newest.dated.files == version.content_dates.files
    return has_same_dates and version.shape == newest.shape


def has_same_value(one: SecretVersion, other: SecretVersion) -> bool:
    """Return whether two versions' labels record equal values, ignoring a final newline."""
    for version, named in ((one, other), (other, one)):
        is_alike = all(file.id in version.alike for file in named.files.values())
        if version.same == named.id or (is_alike and named.files.keys() == version.files.keys()):
            return True
    return False


def version_ids_with_same_bytes(newest: SecretVersion, older: Sequence[SecretVersion]) -> set[str]:
    """Return the ids of the versions with exactly the newest version's bytes.

    Such versions arise when another field of the Vault path is written. Each one's label ``same``
    names a version with equal bytes: an earlier version or, for an adopted Docker secret, the
    version from Vault.
    """
    same = {newest.id, newest.same}
    for version in older:
        is_named = version.id in same or (version.same and version.same in same)
        if is_named or _lists_all_files_as_unchanged(newest, version):
            same |= {version.id, version.same}
    return same - {""}


def _lists_all_files_as_unchanged(newest: SecretVersion, version: SecretVersion) -> bool:
    """Return whether the label ``unchanged`` of ``newest`` names every file of ``version``."""
    if not newest.unchanged:
        return False  # the usual case, which needs no list of files
    files = version.files
    all_unchanged = all(file.id in newest.unchanged for file in files.values())
    return all_unchanged and files.keys() == newest.files.keys()


def versions_with_other_bytes(
    newest: SecretVersion, older: Sequence[SecretVersion]
) -> list[SecretVersion]:
    """Return the older versions whose bytes differ from the newest version's.

    Equal content is recognised even if the versions in between were pruned.
    """
    same = version_ids_with_same_bytes(newest, older)
    if newest.since:
        # The label `since` names the first of the consecutive versions with these bytes.
        first = replace(newest.identity, version=newest.since.version, created=newest.since.created)
        alike = (v for v in older if v.shape == newest.shape and v.identity.source == first.source)
        same.update(version.id for version in alike if version.identity.order >= first.order)
    return [version for version in older if version.id not in same]
