"""Compares each secret's former values with the other secrets' versions in use, by their digests.

A version has a value if its secret reads a field that contains it. User names, hosts and short
values are compared only within one path.

Where a digest is unknown, the label's earlier result counts: a place stays in it for as long as a
version in use has that field with the same date.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property

from bridge.model.configuration.desired import Desired
from bridge.model.content.payload import leaves_used
from bridge.model.cycle.actions import CreateSecret
from bridge.model.cycle.world import World
from bridge.model.reasons import GONE_FROM_VAULT
from bridge.model.stored.replaced import ReplacedVersion
from bridge.model.stored.same_content import replaced_fields
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.stored.shared_values import Holder, SharedValues, stored_shared_values
from bridge.model.swarm.view import group_by_key
from bridge.model.versions.documents import KvDocument, Unreadable
from bridge.model.versions.source import HAND_MADE_VERSION, Identity, Source
from bridge.sources.kv.digests import Digests, FieldDigest, ValueDigests
from bridge.sources.kv.value_index import ValueIndex

_MAX_HOLDERS = 3
"""The places that a label names for one value. Hundreds of paths may share a token."""


@dataclass(frozen=True, slots=True)
class _Former:
    """An earlier version. Once it is pruned, ``version`` is None, and ``identity`` may be."""

    name: str
    identity: Identity | None
    version: SecretVersion | None = None


@dataclass(frozen=True, kw_only=True, slots=True)
class _Rotation:
    """A secret's newest version, its earlier ones by id, and the result so far."""

    secret: str
    newest: Identity
    formers: Mapping[str, _Former]
    before: SharedValues


@dataclass(frozen=True, slots=True)
class _Index:
    """The fields in use, and the versions without digests: those that Vault has, and has lost."""

    fields: ValueIndex[tuple[SecretVersion, str]]
    unknown: Sequence[SecretVersion]
    lost: Sequence[SecretVersion]


class ValueComparison:
    """The KV versions of one instance, in one read of the swarm.

    Attributes:
        state: The facts about the swarm that a result depends on.
    """

    def __init__(self, desired: Desired, world: World, digests: ValueDigests) -> None:
        self.desired, self.swarm, self.vault = desired, world.swarm, world.vault
        self._digests = digests
        self._contents = {secret.name: secret.content for secret in desired.secrets}
        own = [v for v in self.swarm.versions if v.instance == desired.instance and _is_from_kv(v)]
        used_ids = self.swarm.used_secret_ids | self.swarm.rollback_target_ids
        self._secrets_in_use = {version.secret for version in own if version.id in used_ids}
        # Services are about to get the newest version, if they do not have it yet.
        newest = (self.swarm.versions_of(desired.instance, s)[0] for s in self._secrets_in_use)
        used_ids |= {version.id for version in newest if not version.quarantined}
        self._in_use = [version for version in own if version.id in used_ids]
        self.state = {v.id: (v.id in used_ids, v.quarantined) for v in own}

    def has_outdated_label(self) -> bool:
        """Return whether the labels alone show that a comparison is due."""
        results = [rotation.before for _, rotation in self._rotations()]
        holders = (holder for result in results for holder in result.holders)
        return any(result.is_pending for result in results) or any(
            holder.is_leaving or self._by_date(holder) != holder for holder in holders
        )

    def versions_to_read(self) -> Iterator[Identity]:
        """Yield the versions that the comparison needs, and whose digests are unknown."""
        needed: list[Identity | None] = []
        for newest, rotation in self._rotations():
            ids = {*rotation.before.uncompared, *(entry.id for entry in newest.replaces)}
            ids.update(holder.former_id for holder in rotation.before.holders)
            needed += [each.identity for id_, each in rotation.formers.items() if id_ in ids]
            needed.append(newest.identity)
        if needed:
            needed += map(self._stand_in_for, self._in_use)
        return (each for each in filter(None, needed) if self._digests.known(each) is None)

    def changed_results(self, *, is_final: bool) -> Iterator[tuple[SecretVersion, SharedValues]]:
        """Yield each newest version whose label is outdated, with the new result.

        Args:
            is_final: Whether the versions without digests cannot be read.
        """
        index = None
        for newest, rotation in self._rotations():
            index = index or self._new_index()
            result = self._compare(rotation, index, is_final=is_final)
            if result != stored_shared_values(newest):
                yield newest, result

    def result_for_new_version(self, action: CreateSecret) -> SharedValues | None:
        """Return the label for a version that is being mirrored; None if it needs none."""
        earlier = action.earlier_content.versions
        if not earlier or action.content.lease or not self._has_others(action.secret):
            return None
        formers = self._formers(earlier, earlier[0])
        # It replaces further values of each earlier version, unless none of those is left.
        before = stored_shared_values(earlier[0]) or SharedValues()
        settled = {v.id for v in earlier if _has_no_value_left(v, earlier[0])}
        uncompared = formers.keys() - (settled - before.uncompared.keys())
        rotation = _Rotation(
            secret=action.secret,
            newest=action.identity,
            formers=formers,
            before=replace(before, uncompared=dict.fromkeys(uncompared, "")),
        )
        return self._compare(rotation, self._index, is_final=False) if formers else None

    def _has_others(self, secret: str) -> bool:
        return len(self._secrets_in_use) > (secret in self._secrets_in_use)

    def _rotations(self) -> Iterator[tuple[SecretVersion, _Rotation]]:
        for name in self._contents:
            versions = self.swarm.versions_of(self.desired.instance, name)
            if not (versions and _is_from_kv(versions[0])):
                continue
            newest, *earlier = versions
            formers, before = self._formers(earlier, newest), stored_shared_values(newest)
            if before is None and formers and self._has_others(name):
                before = SharedValues(is_pending=True, uncompared=dict.fromkeys(formers, ""))
            if before:
                identity = newest.identity
                yield (
                    newest,
                    _Rotation(secret=name, newest=identity, formers=formers, before=before),
                )

    def _formers(
        self, earlier: Iterable[SecretVersion], successor: SecretVersion
    ) -> dict[str, _Former]:
        """Return the earlier versions from Vault, and the pruned ones that a version replaces."""
        formers = {v.id: _Former(_name_of(v), v.identity, v) for v in earlier if _is_from_kv(v)}
        for entry in successor.replaces:
            if entry.id not in self.swarm.version_by_id and entry.number != HAND_MADE_VERSION:
                identity = self._identity_of_pruned(entry, successor.identity)
                name = _name_in_vault(entry.number, successor.identity.source)
                formers[entry.id] = _Former(name if entry.number else entry.docker_name, identity)
        return formers

    def _identity_of_pruned(self, entry: ReplacedVersion, successor: Identity) -> Identity | None:
        source, document = successor.source, self.vault.result_for(successor.source)
        identities = self._digests.versions_of(source)
        if isinstance(document, KvDocument):
            identities += source.versions(document, self.vault.as_of)
        wanted = successor.path_created, entry.number
        return next((i for i in identities if (i.path_created, i.version) == wanted), None)

    @cached_property
    def _index(self) -> _Index:
        return self._new_index()

    def _new_index(self) -> _Index:
        fields, unknown, lost = [], [], []
        for version in self._in_use:
            identity = self._stand_in_for(version)
            digests = self._digests.known(identity) if identity else None
            if digests is not None:
                names = self._fields_read(version.secret, version, digests)
                fields += [((version, name), digests[name]) for name in names]
            elif identity and version.secret in self._contents:
                unknown.append(version)
                continue
            if digests is None or not self._has_all_values(identity, version):
                lost.append(version)
        return _Index(ValueIndex(fields), unknown, lost)

    def _stand_in_for(self, version: SecretVersion) -> Identity | None:
        """Return the write to compare for a version in use; None if Vault has none left.

        Once Vault has destroyed or trimmed a version, the next one has the values that it kept.
        """
        identity, source = version.identity, version.identity.source
        if self._digests.known(identity) is not None:
            return identity
        document = self.vault.result_for(source)
        if not isinstance(document, KvDocument):
            is_gone = isinstance(document, Unreadable) and document.reason in GONE_FROM_VAULT
            return None if is_gone else identity
        readable = source.versions(document, self.vault.as_of)
        return min((each for each in readable if each >= identity), default=None)

    def _has_all_values(self, write: Identity | None, version: SecretVersion) -> bool:
        """Return whether the labels show that a stand-in has each value of a version."""
        if write == version.identity:
            return True
        versions = self.swarm.versions_of(version.instance, version.secret)
        # A field of `files: all` gets a version only if it changes.
        is_unchanged = bool(version.field_of) and version is versions[0]
        later = next((each for each in versions if each.identity == write), None)
        return is_unchanged or (later is not None and replaced_fields(version, later) is None)

    def _fields_read(self, secret: str, version: SecretVersion | None, known: Digests) -> set[str]:
        if version and version.fields:
            return version.fields.with_leaves(known).dates.keys() & known
        content = self._contents.get(secret)
        return leaves_used(content, known) if content else set(known)

    def _compare(self, rotation: _Rotation, index: _Index, *, is_final: bool) -> SharedValues:
        if not self._has_others(rotation.secret):
            return SharedValues()
        unknown = _first_of_other_secret(index.unknown, rotation.secret)
        lost = _first_of_other_secret(index.lost, rotation.secret)
        holders: set[Holder] = set()
        uncompared = {}
        for former_id, former in rotation.formers.items():
            digests = self._digests.known(former.identity) if former.identity else None
            holders.update(self._holders(rotation, former_id, digests or {}, index))
            unread = former.name if digests is None else unknown
            if unread is None and lost is None:
                continue
            earlier = (h for h in rotation.before.holders if h.former_id == former_id)
            lasting = list(map(self._by_date, earlier))
            holders.update(filter(None, lasting))
            # The value may have gone from a place in the label to one that is unknown.
            if unread and (former_id in rotation.before.uncompared or None in lasting):
                uncompared[former_id] = (
                    unread if is_final else rotation.before.uncompared.get(former_id, "")
                )
        is_pending = not all(uncompared.values())
        return SharedValues(
            holders=_first_few(holders),
            is_pending=is_pending,
            uncompared=uncompared,
            lost=(lost,) if lost else (),
        )

    def _holders(
        self, rotation: _Rotation, former_id: str, digests: Digests, index: _Index
    ) -> Iterator[Holder]:
        former, newest = rotation.formers[former_id], self._digests.known(rotation.newest) or {}
        for name in self._fields_read(rotation.secret, former.version, digests):
            value = digests[name]
            if value == newest.get(name):
                continue
            for (version, field), copy in index.fields.keeping(value, newest.get(name)):
                if former.identity and version.identity.source == former.identity.source:
                    counts = field != name  # ``freed_fields`` follows a field within its path
                else:
                    counts = _is_shared_across_paths(value, copy)
                if counts and version.secret != rotation.secret:
                    yield Holder(
                        is_leaving=self._is_leaving(version, field),
                        former_id=former_id,
                        former_field=name,
                        path=version.identity.source.full_path,
                        field=field,
                        since=_date_of(field, version),
                    )

    def _is_leaving(self, version: SecretVersion, field: str) -> bool:
        newest = self.swarm.versions_of(version.instance, version.secret)[0]
        is_followed = version.secret in self._contents and not newest.quarantined
        return is_followed and _date_of(field, newest) != _date_of(field, version)

    def _by_date(self, holder: Holder) -> Holder | None:
        """Return a place from a label as it is now; None if no version in use has that value."""
        for version in self._in_use_by_path.get(holder.path, ()):
            reads_field = version.fields is None or holder.field in version.fields.dates
            if reads_field and _date_of(holder.field, version) == holder.since:
                return replace(holder, is_leaving=self._is_leaving(version, holder.field))
        return None

    @cached_property
    def _in_use_by_path(self) -> Mapping[str, Sequence[SecretVersion]]:
        return group_by_key((v.identity.source.full_path, v) for v in self._in_use)


def _is_from_kv(version: SecretVersion) -> bool:
    """Return False for a hand-made value, which Vault lacks, and for what the bridge revokes."""
    return not (version.leased or version.identity.is_hand_made)


def _is_shared_across_paths(value: FieldDigest, copy: FieldDigest) -> bool:
    """Return False if two fields have only a name or a short password in common."""
    is_within = value.sought in copy.pieces or copy.sought in value.pieces
    return value.is_distinctive and copy.is_distinctive and is_within


def _has_no_value_left(version: SecretVersion, successor: SecretVersion) -> bool:
    replaced = replaced_fields(version, successor)
    return bool(version.unused) and replaced is not None and replaced.is_whole


def _date_of(field: str, version: SecretVersion) -> str:
    dates = version.fields.dates if version.fields else {}
    return dates.get(field, version.identity.created)


def _name_of(version: SecretVersion) -> str:
    return _name_in_vault(version.identity.version, version.identity.source)


def _first_of_other_secret(versions: Iterable[SecretVersion], secret: str) -> str | None:
    return next((_name_of(version) for version in versions if version.secret != secret), None)


def _name_in_vault(number: int | None, source: Source) -> str:
    return f"version {number} of {source.full_path}"


def _first_few(holders: Iterable[Holder]) -> tuple[Holder, ...]:
    """Return some places of each value, first those that keep it."""
    by_value = group_by_key(((h.former_id, h.former_field), h) for h in sorted(holders))
    return tuple(holder for places in by_value.values() for holder in places[:_MAX_HOLDERS])
