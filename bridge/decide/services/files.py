"""Matches a service's configured files to the secret references in its spec, and finds conflicts.

An *entry* is one configured file of a service, with its *fields*: target, uid, gid and mode. Say
that `api` mounts `db_v1` at the target `db`, and its only entry has `target: password`. The next
update then renames that file (case 2 below).

A service may mount one Docker secret under several targets. All those references move to a new
version together, because a service has one version of a secret at a time (I2). Each keeps its
target, owner and mode (I3). The fields of a configured entry apply only to the reference with that
target. The cases:

1. A reference has the entry's target: the fields apply to it. ``x``, ``/run/secrets/x`` and ``./x``
   are one target. Its spelling is kept, because the engine restarts tasks for any other, and
   templated secrets look each other up by it.
2. No reference has the entry's target, and there is one entry and one reference: that file is
   renamed.
3. No reference has the entry's target, otherwise: a reference is added. The bridge does not guess
   which of several is meant, and removes nothing that the configuration does not name.
4. The entry has no target, and there is one reference: the fields apply to it.
5. The entry has no target, and one of several references has the default target, the secret's name:
   the fields apply to that one. In a list of entries, one without a target always means this one.
6. The entry has no target, and none of several references has the default target: the service is
   held if there are fields to apply. Without fields nothing is ambiguous, and all references move.
7. There is no reference: a reference to a hand-made secret is taken over if it has the entry's
   target, or if the entry has none and it is the only one. Otherwise a reference is added.

For a secret with ``files``, the cases apply to each file, under the name ``<secret>_<file>``. A
reference to a file that has left the configuration is removed, since new versions lack that file.
With ``files: all``, case 7 holds the service unless an entry names the field.

Conflicts are detected here, because the engine finds them too late or never. It refuses two files
at one path only if they are spelled alike; otherwise one hides the other. A file inside another
makes every task fail.

The engine also gives all files of one Docker secret in a service the uid, gid and mode of the last
reference (seen on 20.10, 26.1 and 28.5). That is only reported. The files have the same content, so
nobody can read more than some reference allows, but a program may reject the file's owner or mode.
"""

from collections.abc import Collection, Container, Iterable, Iterator, Mapping
from collections.abc import Set as AbstractSet
from dataclasses import dataclass, field, replace
from itertools import combinations
from typing import NamedTuple

from bridge.model.advice.step import (
    Setting,
    Step,
)
from bridge.model.advice.table import USUAL_STEPS
from bridge.model.configuration.desired import FileFields
from bridge.model.configuration.hand_made_names import match_file_names
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason
from bridge.model.stored.docker_secret import StoredFile
from bridge.model.swarm.service import Reference, Service, targets_conflict
from bridge.model.swarm.spec import FileEdit, Swap, references_after_swap
from bridge.model.swarm.view import SwarmView, group_by_key
from bridge.model.text.suggestions import closest_name
from bridge.model.versions.names import docker_base_name_of_file, is_named_like_hand_made_version


@dataclass(frozen=True, kw_only=True, slots=True)
class ServiceFiles:
    """The files that a service has of one secret, and how they differ from the configuration.

    Attributes:
        references: The spec's references to the secret, which move to a new version together.
        edits: The configured target, uid, gid and mode for existing references.
        adds: The references to add.
        changes: A description of each difference from the configuration.
        hold: The reason why the service cannot have the files as configured.
        shared: A notice if the service mounts one Docker secret several times with different owners
            or modes, which Docker does not honour; else empty.
        becomes: For each existing target in the container, the key of the secret's ``files`` that
            should be mounted there.
        drops: The targets to remove.
    """

    references: tuple[Reference, ...] = ()
    edits: tuple[FileEdit, ...] = ()
    adds: tuple[FileFields, ...] = ()
    changes: tuple[str, ...] = ()
    hold: Hold | None = None
    shared: str = ""
    becomes: Mapping[str, str] = field(default_factory=dict)
    drops: frozenset[str] = frozenset()

    @property
    def needed_files(self) -> dict[str, str]:
        """For each target in the container, the key of the secret's ``files`` to mount there.

        The key is empty for a secret without ``files``.
        """
        kept = (ref for ref in self.references if ref.target not in self.drops)
        needed = {ref.target: self.becomes.get(ref.target, ref.file) for ref in kept}
        return needed | {file.target or "": file.file for file in self.adds}

    def swap_to(
        self, name: str, to_id: str, to_name: str, files: Mapping[str, StoredFile] | None = None
    ) -> Swap:
        """Return the change of the service's spec that gives it another version of the secret.

        ``name`` is the secret's name; ``to_id`` and ``to_name`` identify the version. ``files`` has
        the version's Docker secrets by file name, and must include every file that the service
        needs.
        """
        ids = (secret_id for ref in self.references for secret_id in (ref.secret_id, ref.docker_id))
        needed = (
            {target: files[file] for target, file in self.needed_files.items()} if files else {}
        )
        # Without ``files``, a version is one Docker secret, unless only its alias is left.
        is_plain = not any(self.needed_files.values()) and all(
            f.id == to_id for f in needed.values()
        )
        return Swap(
            secret=name,
            to_id=to_id,
            to_name=to_name,
            from_name=", ".join(dict.fromkeys(ref.secret_name for ref in self.references)),
            replaces=frozenset(filter(None, ids)),
            edits=self.edits,
            adds=self.adds,
            changes=self.changes,
            files={} if is_plain else needed,
            drops=self.drops,
        )


class _ReferenceChanges(NamedTuple):
    """The changes to a service's secret references that the configuration of one file asks for.

    ``edits`` change existing references, and ``adds`` are new ones. ``is_ambiguous`` is set if the
    configured file fields could apply to any of several references.
    """

    edits: tuple[FileEdit, ...] = ()
    adds: tuple[FileFields, ...] = ()
    is_ambiguous: bool = False


def service_files_of(
    service: Service,
    name: str,
    files: tuple[FileFields, ...],
    own: AbstractSet[str],
    swarm: SwarmView,
    unmapped: AbstractSet[str] = frozenset(),
    *,
    named: Collection[str] = ("",),
    former_names: Mapping[str, str] | None = None,
    owners: Container[str] = (),
) -> ServiceFiles:
    """Return a service's references to a secret, and the changes that the configuration asks for.

    Args:
        name: The secret's name.
        files: The target, uid, gid and mode of each file that is configured for this service; empty
            if the configuration does not list the service.
        own: Ids of this secret's versions.
        unmapped: Ids of the versions of secrets that are no longer configured. If the service has
            such a version under a target that is configured for this secret, this secret may
            replace it.
        named: The keys of the secret's ``files``; a secret without ``files`` has one empty name.
        former_names: Further names of hand-made Docker secrets that this secret replaces. Each is
            mapped to the key of the secret's ``files`` that replaces it.
        owners: The names of all entries' hand-made Docker secrets. Another entry's is not replaced.
    """
    references = service.references_to(own)
    hold = _unknown_file_hold(service, name, files, named)
    if hold or not files:
        return ServiceFiles(references=references, hold=hold)

    by_file = _file_fields_by_file(name, files, named)
    taken_over: dict[str, str] = {}  # the file that replaces each hand-made or renamed secret
    names = {file: docker_base_name_of_file(name, file) for file in named}
    replaceable = group_by_key(_replaceable_references(service, own, names, former_names, owners))
    for file, entries in by_file.items():
        has = any(ref.file == file for ref in references)
        ids = _hand_made_secret_ids_to_replace(
            service, names[file], entries, replaceable.get(file, ()), swarm, unmapped, has_file=has
        )
        if isinstance(ids, Hold):
            return ServiceFiles(references=references, hold=replace(ids, secret=name))
        ids |= _version_ids_of_renamed_secrets(service, entries, unmapped)
        if ids and all(entry.is_by_chance for entry in entries):
            return ServiceFiles(references=references, hold=_field_hold(service, name, ids))
        taken_over |= dict.fromkeys(ids, file)
    if taken_over:
        references = service.references_to(own | taken_over.keys())

    becomes = _files_by_target(references, by_file, taken_over)
    drops = frozenset(target for target, file in becomes.items() if file not in named)
    matched = _with_configured_reference_changes(
        service, name, by_file, ServiceFiles(references=references, becomes=becomes, drops=drops)
    )
    return matched if matched.hold else _with_file_conflicts_reported(service, name, matched, swarm)


def _files_by_target(
    references: Iterable[Reference],
    by_file: Mapping[str, Iterable[FileFields]],
    taken_over: Mapping[str, str],
) -> dict[str, str]:
    """Return the file for each reference's target: the configured one, else the one it has."""
    claimed = {entry.target: file for file, entries in by_file.items() for entry in entries}
    present = {ref.target: taken_over.get(ref.secret_id, ref.file) for ref in references}
    return {target: claimed.get(target, file) for target, file in present.items()}


def _unknown_file_hold(
    service: Service, name: str, files: Iterable[FileFields], named: Collection[str]
) -> Hold | None:
    configured = [file for file in named if file]
    for entry in files:
        if entry.file and entry.file not in configured:
            if suggestion := closest_name(entry.file, configured):
                hint = f"did you mean {suggestion}?"
            else:
                hint = f"it has {', '.join(configured) or 'no `files`'}"
            message = f"{service.name} asks for the file {entry.file}, which {name} lacks: {hint}"
        elif configured and entry.target and not entry.file:
            message = (
                f"say with `file` which of {', '.join(configured)} gets the target {entry.target}"
            )
        else:
            continue
        return _service_file_hold(service, name, message, Reason.FIELD_MISSING)
    return None


def _file_fields_by_file(
    name: str, files: Iterable[FileFields], named: Collection[str]
) -> dict[str, tuple[FileFields, ...]]:
    """Group a service's configured targets, owners and modes by the keys of the secret's ``files``.

    Fields without a ``file`` apply to every file in ``named``.
    """
    expanded = []
    for entry in files:
        meant_files = [entry.file] if entry.file else named
        for file in meant_files:
            # ``replace`` is slow, and most secrets have one file, whose name is empty.
            is_same = file == entry.file
            expanded.append(entry if is_same else replace(entry, file=file))
    by_file = {}
    for file, entries in group_by_key((entry.file, entry) for entry in expanded).items():
        if len(entries) > 1:  # in a list, an entry without a target means the default target
            by_file[file] = tuple(_with_default_target(entry, name) for entry in entries)
        else:
            by_file[file] = entries
    return by_file


def _with_default_target(file: FileFields, name: str) -> FileFields:
    return replace(file, target=file.target or docker_base_name_of_file(name, file.file))


def _with_configured_reference_changes(
    service: Service, name: str, by_file: Mapping[str, tuple[FileFields, ...]], files: ServiceFiles
) -> ServiceFiles:
    """Return ``files`` with the edited and added references that the configuration asks for.

    ``by_file`` has the configured file fields for each of the secret's files.
    """
    edits, adds, hold = files.edits, files.adds, None
    for file, entries in by_file.items():
        stem = docker_base_name_of_file(name, file)
        references = tuple(ref for ref in files.references if files.becomes[ref.target] == file)
        match = _match_file_fields_to_references(references, entries, stem)
        edits += match.edits
        adds += tuple(_with_default_target(add, name) if file else add for add in match.adds)
        if match.is_ambiguous:
            targets = ", ".join(ref.target for ref in references)
            message = (
                f"{service.name} has {references[0].secret_name} under the targets {targets}, and"
                f" none is {stem}: give the `target` that is meant, or a list with one entry for"
                " each"
            )
            hold = _service_file_hold(service, name, message)
    if (edits, adds, hold) != (files.edits, files.adds, files.hold):  # ``replace`` is slow
        files = replace(files, edits=edits, adds=adds, hold=hold)
    changes = _describe_reference_changes(files)
    return replace(files, changes=changes) if changes else files


def _with_file_conflicts_reported(
    service: Service, name: str, files: ServiceFiles, swarm: SwarmView
) -> ServiceFiles:
    """Return ``files`` with a hold if its changes would make two of the service's files conflict.

    Two files conflict if they have the same path, or if one lies inside the other. The result also
    gets a notice if one Docker secret is mounted with different owners or modes, which Docker does
    not honour.
    """
    if files.references and not files.adds and not files.changes:
        # No file changes. A conflict that exists already is no reason to hold a rollout.
        if len(files.references) == 1:
            return files  # the usual case, with only one owner and mode
        by_file = ((files.becomes[ref.target], ref) for ref in files.references)
        shared = _notice_if_owners_or_modes_differ(by_file)
        return replace(files, shared=shared) if shared else files
    # Try the swap out. Each file's name stands in for the id of its future Docker secret.
    new = {file: StoredFile(file, "") for file in files.needed_files.values()}
    swap = files.swap_to(name, "", "", new)
    before = [ref.write() for ref in service.references]
    after = tuple(map(Reference.read, references_after_swap(before, swap)))
    shared = _notice_if_owners_or_modes_differ(
        (ref.secret_id, ref) for ref in after if ref.secret_id in new
    )
    return replace(files, hold=file_conflict_hold(service, swap, after, swarm), shared=shared)


def _match_file_fields_to_references(
    references: tuple[Reference, ...], files: tuple[FileFields, ...], name: str
) -> _ReferenceChanges:
    """Return the secret references to edit or add, so that a service has the configured files.

    Each item of ``files`` is a configured target, uid, gid and mode. It edits the reference that
    has the same target, and otherwise adds a reference. If there is only one item and one
    reference, the item edits that reference whatever its target. ``name`` is the default target.
    The module's docstring lists all cases.
    """
    targets = {ref.target for ref in references}
    if len(files) == 1 and files[0].target is None and references:
        if len(targets) == 1:  # the only reference
            return _ReferenceChanges((FileEdit(references[0].target, files[0]),))
        if name in targets:  # the default target, among several
            return _ReferenceChanges((FileEdit(name, files[0]),))
        # ambiguous, if there are fields to apply
        return _ReferenceChanges(is_ambiguous=not files[0].is_empty)
    edits: list[FileEdit] = []
    adds: list[FileFields] = []
    for file in files:
        if file.target is not None and file.target in targets:  # the reference with that target
            edits.append(FileEdit(file.target, file))
        elif len(files) == 1 and len(references) == 1:  # the only file is renamed
            edits.append(FileEdit(references[0].target, file))
        else:  # no reference can be meant without guessing
            adds.append(file)
    return _ReferenceChanges(tuple(edits), tuple(adds))


def _service_file_hold(
    service: Service, name: str, message: str, reason: Reason = Reason.TARGET_TAKEN
) -> Hold:
    return Hold(secret=name, reason=reason, message=message, service=service.name)


# --- descriptions --------------------------------------------------------------------------------


def _describe_reference_changes(files: ServiceFiles) -> tuple[str, ...]:
    """Describe each difference between a service's secret references and the configuration."""
    changes: dict[str, None] = {}
    references = files.references
    several = len(references) + len(files.adds) > 1
    for edit in files.edits:
        if edit.file.is_empty:
            continue
        for ref in references:
            if ref.target == edit.at:
                prefix = f"{ref.target}: " if several else ""
                changes |= dict.fromkeys(
                    f"{prefix}{difference}"
                    for difference in _describe_file_field_differences(ref, edit.file)
                )
    if several:  # a service's first and only file is no difference
        for added in files.adds:
            target = f"target {added.target}" if added.target else "default target"
            changes[f"add the {target}"] = None
    for ref in references:
        if ref.target in files.drops:
            changes[f"take the target {ref.target} away"] = None
        elif ref.file and (file := files.becomes[ref.target]) != ref.file:
            changes[f"{ref.target}: file {ref.file} -> {file or 'the only one'}"] = None
    return tuple(changes)


def _describe_file_field_differences(ref: Reference, file: FileFields) -> Iterator[str]:
    for key, actual, wanted in (
        ("target", ref.target, file.target),
        ("uid", ref.uid, file.uid),
        ("gid", ref.gid, file.gid),
        ("mode", f"{ref.mode:04o}", None if file.mode is None else f"{file.mode:04o}"),
    ):
        if wanted is not None and wanted != actual:
            yield f"{key} {actual} -> {wanted}"


def _notice_if_owners_or_modes_differ(by_file: Iterable[tuple[str, Reference]]) -> str:
    """Return a notice if references to one Docker secret differ in owner or mode; else empty.

    Docker gives them all the owner and mode of the last reference.
    """
    for references in group_by_key(by_file).values():
        if len({(ref.uid, ref.gid, ref.mode) for ref in references}) > 1:
            last = references[-1]
            others = ", ".join(ref.target for ref in references[:-1])
            return (
                "Docker gives all files of one secret in a service the uid, gid and mode of the"
                f" last one: those of {last.target} ({last.uid}, {last.gid}, {last.mode:04o}) hold"
                f" for {others} too"
            )
    return ""


# --- hand-made secrets, and those of other bridges ------------------------------------------------


def _hand_made_secret_ids_to_replace(
    service: Service,
    name: str,
    files: tuple[FileFields, ...],
    named: tuple[Reference, ...],
    swarm: SwarmView,
    unmapped: AbstractSet[str],
    *,
    has_file: bool,
) -> frozenset[str] | Hold:
    """Return the ids of the hand-made Docker secrets that a configured file replaces in a service.

    A Docker secret that any bridge has created is left alone, whatever its name. The exception is a
    version of a secret that has left this bridge's configuration.

    If the configuration gives no target, the result is a hold in two cases: several Docker secrets
    could be meant, or all Docker secrets with a fitting name belong to a bridge.

    Args:
        name: The name of the configured file's Docker secret, without ``_vN``.
        files: The file fields that are configured for this file in the service.
        named: The references whose name fits the file, other than the secret's own versions.
        unmapped: Ids of the versions of secrets that have left the configuration.
        has_file: Whether the service already has this file from one of the bridge's versions.
    """
    if not named:
        return frozenset()
    candidates = [
        ref for ref in named if ref.secret_id in unmapped or not swarm.is_managed(ref.secret_id)
    ]
    targets = {file.target for file in files if file.target is not None}
    if targets:
        # The engine refuses two references with one target, so its occupant must be replaced.
        return frozenset(ref.secret_id for ref in candidates if ref.target in targets)
    if has_file:
        return frozenset()  # an entry without a target means the file that the service has
    if not candidates:
        # Every secret with such a name belongs to a bridge, and is not this one's to move.
        return _hold_for_secret_of_another_bridge(service, name, named[0], swarm)
    return _choose_hand_made_secret_to_replace(service, name, candidates)


def _replaceable_references(
    service: Service,
    own: AbstractSet[str],
    names: Mapping[str, str],
    former: Mapping[str, str] | None,
    owners: Container[str],
) -> Iterator[tuple[str, Reference]]:
    """Yield the references that a secret may replace by their name, each with the secret's file."""
    former = former or {}
    bases = (*names.values(), *former)
    for ref in dict.fromkeys(ref for base in bases for ref in service.references_named_like(base)):
        if ref.secret_id in own:
            continue
        match = match_file_names(names, former, ref.secret_name, owners)
        if match and match.is_replaceable:
            yield match.file, ref


def _version_ids_of_renamed_secrets(
    service: Service, files: tuple[FileFields, ...], unmapped: AbstractSet[str]
) -> frozenset[str]:
    """Return the ids of the versions that a service still has from before a secret was renamed.

    Say that the secret `db` is renamed to `shop_db`, and the service has `db_v3` at the target
    `password`. If ``files`` configures that target for `shop_db`, then `shop_db` replaces `db_v3`,
    which nothing else would rotate. If the service has a version under several targets, ``files``
    must name them all.

    ``unmapped`` has the ids of the versions of all secrets that have left the configuration.
    """
    if not unmapped:
        return frozenset()
    targets = {file.target for file in files if file.target is not None}
    unmapped_ids = {ref.secret_id for ref in service.references if ref.secret_id in unmapped}
    others = {ref.secret_id for ref in service.references if ref.target not in targets}
    return frozenset(unmapped_ids - others)


def _choose_hand_made_secret_to_replace(
    service: Service, name: str, candidates: list[Reference]
) -> frozenset[str] | Hold:
    """Return the id of the hand-made secret to replace if the configuration gives no target.

    The result is a hold if several hand-made secrets could be meant.
    """
    ids = frozenset(ref.secret_id for ref in candidates)
    if len(ids) <= 1:
        return ids  # one Docker secret, under however many targets
    default = frozenset(ref.secret_id for ref in candidates if ref.target == name)
    if len(default) == 1:
        return default  # the one under the default target, which is the secret's name
    # A wrong guess would make a program read a credential that is not its own.
    names = ", ".join(ref.secret_name for ref in candidates)
    message = f"{service.name} refers to {names}: give `target` to say which file is meant"
    return _service_file_hold(service, name, message)


def _field_hold(service: Service, name: str, ids: Iterable[str]) -> Hold:
    other = service.references_to(ids)[0].secret_name
    message = f"the field of {name} would replace the secret {other} in {service.name}"
    steps = (
        Step("give the field another name"),
        Step(f"name it as `file` in {service.name}'s entry", when=f"it is to replace {other}"),
    )
    return replace(_service_file_hold(service, name, message, Reason.NOT_OWNED), steps=steps)


def _hold_for_secret_of_another_bridge(
    service: Service, name: str, ref: Reference, swarm: SwarmView
) -> Hold:
    version = swarm.version_by_id.get(ref.secret_id)
    owner, steps = "another bridge", USUAL_STEPS[Reason.NOT_OWNED]
    if version:
        owner = f"the bridge `{version.instance}`"
        when = "this bridge was called so before"
        steps += (Step("rename it again", Setting("instance", version.instance), when=when),)
    message = f"{service.name} has {ref.secret_name} of {owner} under the target {ref.target}"
    return replace(_service_file_hold(service, name, message, Reason.NOT_OWNED), steps=steps)


# --- conflicts between files ---------------------------------------------------------------------


def file_conflict_hold(
    service: Service, swap: Swap, after: tuple[Reference, ...], swarm: SwarmView
) -> Hold | None:
    """Return a hold if changing a service's references would make two of its files conflict.

    Two files conflict if they have the same path, or if one lies inside the other. A conflict that
    exists already does not count.

    Args:
        swap: The planned change of the references.
        after: The service's references after that change.
    """
    before = service.references
    existing = {frozenset({a.file_name, b.file_name}) for a, b in _conflicting_pairs(before)}
    for one, other in _conflicting_pairs(after):
        if frozenset({one.file_name, other.file_name}) not in existing:
            return _hold_for_occupied_target(service, swap, one, other, swarm)
    return None


def _conflicting_pairs(references: Iterable[Reference]) -> Iterator[tuple[Reference, Reference]]:
    """Yield the pairs of references whose files have one path, or lie one inside the other."""
    for one, other in combinations(references, 2):
        if targets_conflict(one.file_name, other.file_name):
            yield one, other


def _hold_for_occupied_target(
    service: Service, swap: Swap, one: Reference, other: Reference, swarm: SwarmView
) -> Hold:
    """Return the hold for two conflicting files, which names the Docker secret in the way.

    The Docker secrets of the new version may not exist yet, so ``swap`` may have placeholder ids.
    """
    new = {swap.to_id, *(file.id for file in swap.files.values())}
    ours, theirs = (other, one) if other.secret_id in new else (one, other)
    if theirs.secret_id in new:
        message = f"{service.name} cannot have both {one.target} and {other.target}"
        return _service_file_hold(service, swap.secret, message)
    if swarm.is_managed(theirs.secret_id) and is_named_like_hand_made_version(
        swap.secret, theirs.secret_name
    ):
        return _hold_for_secret_of_another_bridge(service, swap.secret, theirs, swarm)
    message = f"{service.name} has the secret {theirs.secret_name} under the target {theirs.target}"
    if ours.target != theirs.target:
        message += f", which cannot be beside {ours.target}"
    return _service_file_hold(service, swap.secret, message)
