"""Edits of a service's Spec, which change only secret references and a job's count (I3).

A reference gives the service one file: the content of a Docker secret under a target. A service may
refer to one Docker secret several times, under different targets.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from bridge.model.configuration.desired import FileFields
from bridge.model.stored.docker_secret import StoredFile
from bridge.model.stored.marks import VERSION_ID_KEY
from bridge.model.swarm.service import short_target

RawReference = Mapping[str, Any]
"""A reference in the Engine API's form: ``SecretID``, ``SecretName`` and ``File``."""


@dataclass(frozen=True, slots=True)
class FileEdit:
    """The configured file fields for one reference. Unset fields keep their value.

    Attributes:
        at: Target of the reference, in its short form.
    """

    at: str
    file: FileFields


@dataclass(frozen=True, kw_only=True, slots=True)
class Swap:
    """The change of a service's secret references from its present version to another version.

    All references to the secret change together, so that the service never has two versions of one
    secret (I2).

    Attributes:
        secret: The secret's name in the configuration.
        to_id, to_name: The new version.
        from_name: The name of the old Docker secret.
        replaces: Ids of the Docker secrets whose references move; empty if the service has none
            yet.
        edits: File fields that change with the move.
        adds: Files that the service does not have yet.
        changes: Descriptions of the changes to files.
        restore: For a rollback: the recorded references that replace the current ones verbatim;
            otherwise None.
        files: For a version with ``files``: the Docker secret for each target, before any edit.
        drops: Targets to remove, because their file has left the configuration.
    """

    secret: str
    to_id: str
    to_name: str
    from_name: str
    replaces: frozenset[str]
    edits: tuple[FileEdit, ...] = ()
    adds: tuple[FileFields, ...] = ()
    changes: tuple[str, ...] = ()
    restore: tuple[Mapping[str, Any], ...] | None = None
    files: Mapping[str, StoredFile] = field(default_factory=dict, hash=False)
    drops: frozenset[str] = frozenset()

    @property
    def new_docker_names(self) -> str:
        """The names of the Docker secrets that the service gets."""
        return ", ".join(dict.fromkeys(file.name for file in self.files.values())) or self.to_name

    def secret_at_target(self, target: str) -> dict[str, str]:
        """Return the ``SecretID`` and ``SecretName`` to mount as the file ``target``."""
        to_id, to_name = self.files.get(target, (self.to_id, self.to_name))
        return {"SecretID": to_id, "SecretName": to_name}

    @property
    def summary(self) -> str:
        """One line that describes the change, such as ``db_v1 -> db_v2``."""
        to = self.new_docker_names
        text = f"{self.from_name} -> {to}" if self.from_name else f"add {to}"
        if not to:
            text = f"take {self.from_name} away"
        if self.from_name == to:
            text = to
        return f"{text} ({', '.join(self.changes)})" if self.changes else text


def spec_with_swaps(spec: Mapping[str, Any], swaps: Iterable[Swap]) -> dict[str, Any]:
    """Return a copy of a service's Spec in which only the secret references are changed."""
    template = dict(spec["TaskTemplate"])
    container = dict(template["ContainerSpec"])
    references: Iterable[RawReference] = container.get("Secrets") or ()
    for swap in swaps:
        references = references_after_swap(references, swap)
    container["Secrets"] = list(references)
    template["ContainerSpec"] = container
    return {**spec, "TaskTemplate": template}


def spec_with_count(spec: Mapping[str, Any], count: int) -> dict[str, Any]:
    """Return a copy of a replicated service's or job's Spec with another count."""
    mode = spec["Mode"]
    if "ReplicatedJob" in mode:
        job = {**mode["ReplicatedJob"], "TotalCompletions": count}
        return {**spec, "Mode": {"ReplicatedJob": job}}
    return {**spec, "Mode": {"Replicated": {**mode["Replicated"], "Replicas": count}}}


def references_after_swap(references: Iterable[RawReference], swap: Swap) -> list[RawReference]:
    """Return a service's secret references after one secret has changed to another version.

    Each replaced reference keeps its file and its position, since a change of order restarts tasks.

    New references go before the replaced ones. That way the existing files keep their owner and
    mode: the engine gives all files of one Docker secret the owner and mode of its last reference.
    """
    references = list(references)
    if swap.restore is not None:
        before = tuple(
            {key: ref[key] for key in ref if key != VERSION_ID_KEY} for ref in swap.restore
        )
        return _with_baseline_restored(references, swap.replaces, before)
    added: list[RawReference] = []
    for wanted in swap.adds:
        file = file_fields_for_new_reference(wanted, swap.secret)
        added.append({"File": file, **swap.secret_at_target(file["Name"])})
    result: list[RawReference] = []
    for ref in references:
        if ref["SecretID"] not in swap.replaces:
            result.append(ref)
            continue
        result += added
        added = []
        if _target_of_reference(ref) not in swap.drops:
            result.append(_reference_to_new_version(ref, swap))
    return result + added


def _with_baseline_restored(
    references: list[RawReference], replaces: frozenset[str], before: tuple[RawReference, ...]
) -> list[RawReference]:
    """Return a service's secret references after a rollback to the baseline ``before``.

    The references in ``before`` take the place of those to the Docker secrets in ``replaces``. The
    order matters: the engine keeps healthy tasks of the former spec only if the restored references
    are in their former order.
    """
    replaced = [ref for ref in references if ref["SecretID"] in replaces]
    remaining = list(before)
    result: list[RawReference] = []
    for ref in references:
        if ref not in replaced:
            result.append(ref)
        elif len(replaced) == len(before):
            result.append(remaining.pop(0))
        else:
            # The rollout added references, which renames none, or somebody else removed some.
            same_target = [
                b for b in remaining if _target_of_reference(b) == _target_of_reference(ref)
            ]
            result += same_target
            remaining = [b for b in remaining if b not in same_target]
    return result + remaining


def _target_of_reference(ref: RawReference) -> str:
    return short_target(ref["File"]["Name"])


def _reference_to_new_version(ref: RawReference, swap: Swap) -> RawReference:
    target = _target_of_reference(ref)
    file: RawReference = ref["File"]
    for edit in swap.edits:
        if edit.at == target:
            file = with_file_fields_applied(file, edit.file)
    return {**ref, **swap.secret_at_target(target), "File": file}


def with_file_fields_applied(file: RawReference, wanted: FileFields) -> dict[str, Any]:
    """Return a reference's ``File`` with the configured target, owner and mode applied."""
    fields = {"Name": wanted.target, "UID": wanted.uid, "GID": wanted.gid, "Mode": wanted.mode}
    if wanted.target == short_target(file["Name"]):
        del fields["Name"]  # another spelling stays, since even a no-op rename restarts tasks
    return {**file, **{key: value for key, value in fields.items() if value is not None}}


def file_fields_for_new_reference(wanted: FileFields, default_target: str) -> dict[str, Any]:
    """Return the ``File`` of a new reference: the configured fields, or Docker's defaults."""
    return with_file_fields_applied(
        {"Name": default_target, "UID": "0", "GID": "0", "Mode": 0o444}, wanted
    )


def parallelism_of(update_config: RawReference) -> int:
    """Return how many tasks an update replaces at once; 0 means all.

    The engine omits ``Parallelism`` if it is 0. Without any ``UpdateConfig``, the default is 1.
    """
    return int(update_config.get("Parallelism") or 0) if update_config else 1
