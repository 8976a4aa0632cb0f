"""Finds the fields whose unused value a write from an old copy of the path has brought back.

Say that version 2 replaces a leaked `STRIPE_KEY`. A colleague then changes `MAIL_TOKEN` in a copy
of version 1, and writes all of it as version 3. Its `STRIPE_KEY` is held, and stays so in later
versions, since the write that brought the value back is judged, and not the latest one.

A write that only takes one earlier write back is deliberate, and passes. But nobody can mean to
undo a write that Vault has lost in a restore: any patch then brings the other fields' old values.
"""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import pairwise

from bridge.apply.contents import ContentComparer
from bridge.apply.version_reader import ReadVersion
from bridge.errors import VaultRefused
from bridge.model.content.flaws import DamageSign, Flaw
from bridge.model.content.payload import leaves_used
from bridge.model.cycle.actions import CreateSecret
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.text.times import parse_nanoseconds
from bridge.model.versions.source import Identity
from bridge.sources.kv.digests import Digests, ValueDigests, time_of_write


class ReturnedValues:
    """Compares a new version with the path's earlier writes. It raises ``VaultError``."""

    def __init__(
        self, action: CreateSecret, digests: ValueDigests, read: ReadVersion, files: ContentComparer
    ) -> None:
        self._action = action
        self._digests = digests
        self._read = read
        self._files = files
        self._new = digests.known(action.identity) or {}

    def flaws(self) -> list[Flaw]:
        """Return a flaw for each such field that the secret reads; none if it is approved."""
        action = self._action
        if not action.predecessors or action.content.lease or not self._has_other_fields():
            return []
        used = leaves_used(action.content, self._new)
        names = {name for name in used if self._new[name].is_credential}
        for version in (*action.predecessors, *action.in_use):
            names -= self._fields_with_value_in(version, names)
        returned = (
            n for n in sorted(names) if self._is_from_backup(n) or self._is_from_old_copy(n)
        )
        return [Flaw(sign=DamageSign.RETURNED, file="", field=name) for name in returned]

    def _has_other_fields(self) -> bool:
        records = filter(None, (version.fields for version in self._action.predecessors))
        return len(self._new) > 1 or any(len(r.dates) + len(r.unread) > 1 for r in records)

    def _fields_with_value_in(self, version: SecretVersion, names: set[str]) -> set[str]:
        same = self._fields_in_equal_files(version)
        if names <= same:
            return names
        former = self._digests_of(version.identity) or {}
        return same.union(name for name in names if self._has_new_value(former, name))

    def _fields_in_equal_files(self, version: SecretVersion) -> set[str]:
        stored = version.available_files
        names: set[str] = set()
        for file, content in self._action.content.by_file.items():
            if file in stored and self._files.has_same_value(stored[file], file):
                names |= leaves_used(content, self._new)
        return names

    def _is_from_backup(self, name: str) -> bool:
        """Return whether a field has the value that a write had replaced which Vault has lost."""
        for version in filter(self._is_lost, self._action.earlier_content.versions):
            lost = version.identity
            replaced_at = version.fields.dates.get(name) if version.fields else lost.created
            before = (
                w for w in self._action.earlier_writes if time_of_write(w) < time_of_write(lost)
            )
            backup = max(before, key=time_of_write, default=None)
            if not (replaced_at and backup and version.counts_as_working):
                continue
            is_replaced = time_of_write(backup) < parse_nanoseconds(replaced_at)
            if is_replaced and self._has_new_value(self._digests_of(backup) or {}, name):
                return True
        return False

    def _is_lost(self, version: SecretVersion) -> bool:
        old, new = version.identity, self._action.identity
        if old == new or (old.source, old.path_created) != (new.source, new.path_created):
            return False
        # A restored path counts on from its backup, and so gives the lost numbers out again.
        is_reused = any(w.version == old.version and w != old for w in self._action.earlier_writes)
        return version.is_lost_in_restore or is_reused or old.version >= new.version

    def _is_from_old_copy(self, name: str) -> bool:
        # Find the write that gave the field its value.
        earlier, written = self._earlier_writes(), self._new
        for before in earlier:
            if not self._has_new_value(before, name):
                break
            written = before
        else:
            return False
        changed = {f for f in written.keys() | before.keys() if written.get(f) != before.get(f)}
        if changed == {name}:
            return False

        older = list(earlier)
        if _only_undoes_one_write(changed, written, [before, *older]):
            return False
        if any(self._has_new_value(write, name) for write in older):
            return True
        # Vault has lost a leaked version if its owner has destroyed it.
        unused = (v for v in self._action.earlier_content.versions if v.declared_unused_at)
        return any(name in self._fields_in_equal_files(version) for version in unused)

    def _has_new_value(self, write: Digests, name: str) -> bool:
        return name in write and write[name].credential == self._new[name].credential

    def _earlier_writes(self) -> Iterator[Digests]:
        """Yield the path's earlier versions that Vault or the memory has, the latest first."""
        new = self._action.identity
        identities = {*self._action.earlier_writes, *self._digests.versions_of(new.source)}
        for identity in sorted(identities, key=time_of_write, reverse=True):
            if time_of_write(identity) < time_of_write(new):
                yield from filter(None, [self._digests_of(identity)])

    def _digests_of(self, identity: Identity) -> Digests | None:
        is_kv = not (identity.is_hand_made or identity.source.leased)
        if is_kv and self._digests.known(identity) is None:
            with suppress(VaultRefused):  # it is deleted, or its path has left the policy
                self._read(identity)
        return self._digests.known(identity)


def _only_undoes_one_write(changed: set[str], written: Digests, earlier: Sequence[Digests]) -> bool:
    """Return whether a write is the reverse of an earlier one; ``earlier`` has the latest first."""
    return any(
        all((after.get(f), before.get(f)) == (earlier[0].get(f), written.get(f)) for f in changed)
        for after, before in pairwise(earlier)
    )
