"""Maps the Docker secret ids in services and tasks to version ids.

Say that version 2 of `tls` has the Docker secrets `tls_cert_v2` and `tls_key_v2`, and that `web`
refers to both. After the mapping, both references hold one id, that of version 2.

Usually a version's id is the id of its only Docker secret. But a version with several files has
several Docker secrets, and an alias is a copy of a Docker secret. With ``rollout.on_unchanged:
skip``, an earlier version's Docker secret stands in for a later version with equal content; so does
the remaining file of a destroyed version. After this step, no rule needs to handle these cases.

Each file of a version is a Docker secret. The first file's Docker secret is created last, and its
labels name the others by id. The version exists only from that moment, so files from two attempts
are never mixed. One write to those labels changes the verdict on all files. Files that no version
names are removed.

A service that keeps the earlier Docker secret counts as having the new version, unless the new
version is set aside. The comparison is stored when the version is created, so changing
``on_unchanged`` later restarts nothing.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from bridge.model.stored.docker_secret import SECRET
from bridge.model.stored.marks import VERSION_ID_KEY
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import Reference, Service, Task
from bridge.model.swarm.view import SwarmView, group_by_key
from bridge.model.versions.labels import ALIAS_FILE, ALIAS_OF, ALIASED, FILE, INSTANCE, UNCHANGED

_LABELS_THAT_NEED_MAPPING = (FILE, UNCHANGED, ALIAS_OF, ALIASED)


def with_version_ids(view: SwarmView) -> SwarmView:
    """Return the view with each Docker secret id in specs and tasks replaced by its version's id.

    For example, references to ``tls_cert_v2`` and ``tls_key_v2`` then both have the id of version 2
    of ``tls``.
    """
    if all(secret.labels.keys().isdisjoint(_LABELS_THAT_NEED_MAPPING) for secret in view.secrets):
        return view
    resolver = _VersionResolver(view)
    standing_in = frozenset(resolver.ids_kept_instead_of_newer_version())
    # The Docker secrets that specs, tasks, previous specs and rollout records name.
    needed = set(view.used_secret_ids)
    for service in view.services:
        needed.update(service.previous or ())
    needed.update(reference["SecretID"] for reference in _restorable_references(view))
    return replace(
        view,
        services=tuple(map(resolver.service, view.services)),
        tasks=tuple(map(resolver.task, view.tasks)),
        standing_in=resolver.versions_of(standing_in),
        standing_in_files=standing_in,
        needed_files=frozenset(needed),
    )


def with_files_of_aliases_filled_in(view: SwarmView) -> SwarmView:
    """Return the view with ``Reference.file`` set on each service's references to aliases.

    ``file`` says which of the secret's ``files`` the alias holds. ``with_version_ids`` sets it too,
    but cannot for aliases that were adopted after it ran.
    """
    services = []
    for service in view.services:
        references = []
        for reference in service.references:
            alias = view.alias_by_id.get(reference.secret_id)
            references.append(replace(reference, file=alias.file) if alias else reference)
        services.append(replace(service, references=tuple(references)))
    return replace(view, services=tuple(services))


def _restorable_references(view: SwarmView) -> Iterator[Mapping[str, Any]]:
    """Yield the secret references in rollout records that a rollback may still restore.

    A finished rollout is not rolled back once its version, or a newer one, is good.
    """
    for version in view.versions:
        for record in version.records.values():
            if record.done and record.before:
                own = view.versions_of(version.instance, version.secret)
                if any(v.is_rollout_complete and version.order <= v.order for v in own):
                    continue
            yield from record.before


class _VersionResolver:
    """Finds the version that each of a bridge's Docker secrets belongs to."""

    def __init__(self, view: SwarmView) -> None:
        self._view = view
        self._version_by_docker_id = {
            file.id: owner for owner in view.versions for file in owner.files.values()
        }
        self._file_of: dict[str, str] = {}
        self._original: dict[str, str] = {}
        for alias_id, version, file in _aliases_with_version_and_file(view):
            self._version_by_docker_id[alias_id] = version
            self._file_of[alias_id] = file
            if file in version.files:
                self._original[alias_id] = version.files[file].id
        self._secret_of = {
            id_: (v.instance, v.secret) for id_, v in self._version_by_docker_id.items()
        }
        for stray in view.files_without_a_version:
            self._secret_of[stray.id] = stray.labels.get(INSTANCE, ""), stray.labels[SECRET]
        self._cache: dict[tuple[str, frozenset[str]], dict[str, str]] = {}

    def service(self, service: Service) -> Service:
        """Return the service with version ids in place of its Docker secret ids."""
        versions = self._version_ids_by_docker_id(service.id, service.secret_ids)
        previous = service.previous
        references = tuple(
            self._reference_with_version_id(ref, versions) for ref in service.references
        )
        if previous:
            # A manual rollback rejects the version that was rolled out, and any that was skipped.
            own = self.versions_of(previous) | (previous & self._view.alias_by_id.keys())
            previous = frozenset(
                (*self._version_ids_by_docker_id(service.id, previous).values(), *own)
            )
        as_named = tuple(service.previous_docker_ids)  # a set takes more memory
        return replace(
            service, references=references, previous=previous, previous_as_named=as_named
        )

    def task(self, task: Task) -> Task:
        """Return the task with version ids in place of its Docker secret ids."""
        ids = frozenset(self._version_ids_by_docker_id(task.service_id, task.secret_ids).values())
        return task if ids == task.secret_ids else replace(task, secret_ids=ids)

    def versions_of(self, file_ids: Iterable[str]) -> frozenset[str]:
        return frozenset(
            self._version_by_docker_id[file_id].id
            for file_id in file_ids
            if file_id in self._version_by_docker_id
        )

    def ids_kept_instead_of_newer_version(self) -> Iterator[str]:
        """Yield the ids of older Docker secrets that count as a newer version with equal bytes."""
        view = self._view
        uses = {(service.id, service.secret_ids) for service in view.services}
        uses |= {(task.service_id, task.secret_ids) for task in view.tasks if task.unfinished}
        pairs = [pair for use in uses for pair in self._version_ids_by_docker_id(*use).items()]
        pairs += [
            (ref["SecretID"], ref[VERSION_ID_KEY])
            for ref in _restorable_references(view)
            if VERSION_ID_KEY in ref
        ]
        for docker_id, version_id in pairs:
            if self._id_of_owning_version(docker_id) != version_id:
                yield self._original.get(docker_id, docker_id)

    def _id_of_owning_version(self, docker_id: str) -> str:
        version = self._version_by_docker_id.get(docker_id)
        return version.id if version else docker_id

    def _reference_with_version_id(self, ref: Reference, versions: Mapping[str, str]) -> Reference:
        secret, version_id = self._view.secret_by_id.get(ref.secret_id), versions[ref.secret_id]
        docker_id = "" if version_id == ref.secret_id else ref.secret_id
        labels = secret.labels if secret else {}
        file = labels.get(FILE) or labels.get(ALIAS_FILE, "")
        file = self._file_of.get(ref.secret_id, file)
        return replace(ref, secret_id=version_id, docker_id=docker_id, file=file)

    def _version_ids_by_docker_id(self, service_id: str, held: frozenset[str]) -> Mapping[str, str]:
        """Map each Docker secret id of a spec or task to its version id, or else to itself."""
        if (service_id, held) not in self._cache:
            version_ids = self._cache[service_id, held] = {
                docker_id: docker_id for docker_id in held
            }
            by_secret = group_by_key(
                (self._secret_of[docker_id], docker_id)
                for docker_id in held & self._secret_of.keys()
            )
            for secret, ids in by_secret.items():
                newest = self._newest_equivalent_version(service_id, secret, ids)
                version_ids |= {
                    docker_id: newest.id if newest else self._id_of_owning_version(docker_id)
                    for docker_id in ids
                }
        return self._cache[service_id, held]

    def _newest_equivalent_version(
        self, service_id: str, secret: tuple[str, str], ids: Sequence[str]
    ) -> SecretVersion | None:
        """Return the newest version with the same bytes as the Docker secrets that a service has.

        That version's label ``unchanged`` lists these Docker secrets, so the service needs no
        update. A version does not count if it is quarantined for the service, or being rolled out
        to it.

        Return None if there is no such version. Also return None if the service is not known to
        work on the Docker secrets that it has.
        """
        for own in filter(None, map(self._version_by_docker_id.get, ids)):
            if own.record_of_unproved_rollout(service_id) or own.quarantine_for(service_id):
                return None  # a verdict is pending
            if not (own.is_rollout_complete or own.has_baked(service_id)):
                return None
        originals = {self._original.get(docker_id, docker_id) for docker_id in ids}
        same = (v for v in self._view.versions_of(*secret) if v.unchanged >= originals)
        later = [
            version for version in same if _may_service_count_as_having_version(version, service_id)
        ]
        return max(later, key=lambda version: version.created, default=None)


def _aliases_with_version_and_file(view: SwarmView) -> Iterator[tuple[str, SecretVersion, str]]:
    """Yield each alias's id, with the version and the file that the alias holds.

    Aliases that a switch has removed are included, since running tasks may still have them.
    """
    # Several versions with equal bytes may list one alias. The newest is yielded last, and wins.
    for version in sorted(view.versions, key=lambda version: version.created):
        for alias_id, file in version.former_aliases.items():
            if alias_id not in view.alias_by_id:  # an existing alias is yielded below
                yield alias_id, version, file
    for alias in view.alias_by_id.values():
        if held_version := view.version_by_id.get(alias.version_id or ""):
            yield alias.id, held_version, alias.file


def _may_service_count_as_having_version(version: SecretVersion, service_id: str) -> bool:
    """Return whether a service whose files have this version's bytes counts as having it.

    It does not count while the version is quarantined for it, or is being rolled out to it. The
    service's old and new tasks must then remain distinguishable.
    """
    record = version.open_rollout_record(service_id)
    rolled_out = record is not None and not (
        record.is_rollback or version.id in record.baseline_ids
    )
    return not (rolled_out or version.quarantine_for(service_id))
