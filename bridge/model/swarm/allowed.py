"""The rules for how a bridge may change a service's secret references.

Both ``decide`` and the guard use these rules. Say that `api` has `db_v1` as the file `db`. The
bridge may put `db_v2` in that file. It may not give `db_v2` to a service that has no version of
`db` and is not *mapped* to it, by the configuration or by a granted label.

For each configured secret:

1. **Swap.** A service that has one of its Docker secrets may get another in the same file. A
   Docker secret that was removed has no labels, so its name decides which secret it belonged to.
2. **Add or edit.** A mapped service may get files in which each field (target, uid, gid, mode)
   has the configured, the present or the default value.
3. **Take away.** A mapped service, or one in a rollout, may lose its files. A mapped one may also
   lose a hand-made Docker secret that the secret replaces, and a renamed secret at a configured
   target.
4. **Restore.** A service may get back the references that a rollout record names.

All other references stay as they are, in their order. The rules do not ask which version or which
of its ``files`` a service gets: whoever can create a version chooses its content anyway.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property

from bridge.model.configuration.desired import DesiredSecret, FileFields
from bridge.model.configuration.hand_made_names import (
    match_hand_made_name,
)
from bridge.model.stored.docker_secret import SECRET, DockerSecret
from bridge.model.stored.marks import RollRecord
from bridge.model.swarm.service import Reference, targets_conflict
from bridge.model.swarm.spec import (
    RawReference,
    file_fields_for_new_reference,
    with_file_fields_applied,
)
from bridge.model.versions.labels import INSTANCE
from bridge.model.versions.names import is_version_name


def secret_name_in_labels(labels: Mapping[str, str], instance: str) -> str | None:
    """Return the secret name in a Docker secret's labels; None unless this instance owns it."""
    return labels.get(SECRET) if labels.get(INSTANCE) == instance else None


@dataclass(frozen=True, kw_only=True)
class AllowedReferenceChanges:
    """The changes that the bridge may make to one service's references for one secret.

    Attributes:
        files: The files that the configuration or a granted label gives the service; empty if
            neither gives it the secret.
        present: The references in the service's spec.
        records: The service's rollout records on the secret's versions.
        docker_secrets: Docker secrets by id; at least those that the service has, or is to get.
    """

    instance: str
    secret: DesiredSecret
    files: tuple[FileFields, ...]
    present: Sequence[Reference]
    records: Collection[RollRecord] = ()
    docker_secrets: Mapping[str, DockerSecret]

    @cached_property
    def replaceable_references(self) -> list[Reference]:
        """The service's secret references that the bridge may replace with a version."""
        names = {self.secret.name}
        # The files of a renamed secret are one version, and leave together.
        names.update(
            filter(
                None,
                map(self._secret_name_of, filter(self._may_be_replaced_by_a_version, self.present)),
            )
        )
        return [
            ref
            for ref in self.present
            if self._secret_name_of(ref) in names
            or self._may_be_replaced_by_a_version(ref)
            or self._refers_to_removed_version(ref)
        ]

    @cached_property
    def restorable_references(self) -> list[Reference]:
        """The references that a rollback may restore."""
        return [Reference.read(raw) for record in self.records for raw in record.before]

    def may_add_reference(self, reference: Reference) -> bool:
        """Return whether the bridge may add this secret reference to the service."""
        if reference in self.restorable_references:
            return True
        return (
            self._secret_name_of(reference) == self.secret.name
            and _file_fields_of(reference) in self._allowed_file_fields
            and not self._would_hide_other_secret(reference)
        )

    def _would_hide_other_secret(self, new: Reference) -> bool:
        """Return whether a field gets the path of another secret, which Docker may not notice."""
        if not self.secret.field_of:
            return False  # the configuration has chosen every target
        in_the_way = [ref for ref in self.present if targets_conflict(ref.file_name, new.file_name)]
        return bool(in_the_way) and set(in_the_way).isdisjoint(self.replaceable_references)

    def may_remove_reference(self, reference: Reference, added: Collection[Reference]) -> bool:
        """Return whether an update may remove this reference while it adds those in ``added``."""
        if reference not in self.replaceable_references:
            return False
        if self.files or any(not record.done for record in self.records):
            return True
        return any(_file_fields_of(other) == _file_fields_of(reference) for other in added)

    @cached_property
    def _allowed_file_fields(self) -> list[RawReference]:
        """The ``File`` values (target, owner, mode) with which the service may have the secret."""
        present = [_file_fields_of(reference) for reference in self.replaceable_references]
        allowed = [*present, *map(_file_fields_of, self.restorable_references)]
        for fields in self.files:
            allowed += [with_file_fields_applied(file, fields) for file in present]
            allowed += [
                file_fields_for_new_reference(fields, name) for name in self.secret.names.values()
            ]
        return allowed

    def _may_be_replaced_by_a_version(self, reference: Reference) -> bool:
        """Return whether a version of the secret may replace the Docker secret in this reference.

        The service must be listed for the secret, or be allowed to request it by label. In
        addition, one of these must hold:

        - The Docker secret has a name that the configuration accepts for a hand-made version.
        - It belongs to this instance and is mounted at a configured target, as after the secret was
          renamed.
        """
        if (
            all(file.is_by_chance for file in self.files)
            or self._docker_secret_labels(reference).get(INSTANCE, self.instance) != self.instance
        ):
            return False
        match = match_hand_made_name(self.secret, reference.secret_name)
        if match and match.is_replaceable:
            return True
        targets = {fields.target for fields in self.files}
        if len(self.files) > 1:  # in a list, an entry without a target means the default one
            targets.update(self.secret.names.values())
        return self._secret_name_of(reference) is not None and reference.target in targets

    def _refers_to_removed_version(self, reference: Reference) -> bool:
        """Return whether a reference names a version whose Docker secret no longer exists.

        A rollback by Swarm can restore references to removed Docker secrets.
        """
        if reference.secret_id in self.docker_secrets:
            return False
        names = self.secret.names.values()
        return any(is_version_name(name, reference.secret_name) for name in names)

    def _secret_name_of(self, reference: Reference) -> str | None:
        return secret_name_in_labels(self._docker_secret_labels(reference), self.instance)

    def _docker_secret_labels(self, reference: Reference) -> Mapping[str, str]:
        docker_secret = self.docker_secrets.get(reference.secret_id)
        return docker_secret.labels if docker_secret else {}


def forbidden_change(
    before: Sequence[Reference],
    after: Sequence[Reference],
    allowances: Collection[AllowedReferenceChanges],
) -> str | None:
    """Describe the first change of a service's secret references that is not allowed, if any.

    Pass the references with the ids that the engine has, not the ids from ``with_version_ids``.
    """
    added = [reference for reference in after if reference not in before]
    for reference in added:
        if not any(allowance.may_add_reference(reference) for allowance in allowances):
            owner = f"{reference.uid}:{reference.gid}, mode {reference.mode:04o}"
            return f"it may not get {reference.secret_name} as {reference.file_name} ({owner})"
    for reference in before:
        if reference not in after and not any(
            a.may_remove_reference(reference, added) for a in allowances
        ):
            return f"it may not lose {reference.secret_name} as {reference.file_name}"
    if not _unrelated_references_keep_order(before, after, allowances):
        return "its other secrets must keep their order"
    return None


def _unrelated_references_keep_order(
    before: Sequence[Reference],
    after: Sequence[Reference],
    allowances: Collection[AllowedReferenceChanges],
) -> bool:
    movable = {
        reference for allowance in allowances for reference in allowance.replaceable_references
    }
    others = [reference for reference in before if reference not in movable]
    return others == [reference for reference in after if reference in others]


def _file_fields_of(reference: Reference) -> RawReference:
    file: RawReference = reference.write()["File"]
    return file
