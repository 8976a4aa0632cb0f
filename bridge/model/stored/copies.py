"""Copies of a version's labels, which outlast the removal of its Docker secret.

Say that no service uses `db_v1` any more, and somebody removes it in a clean-up. Its labels
recorded a lease that has yet to be revoked. `db_v2` has a copy of those labels, so the bridge still
knows the lease.

Docker refuses to remove only the secrets that a spec names, and calls all others unused. So each
Docker secret that a spec may name keeps copies of the labels of its secret's versions. While no
spec names any version, the state config keeps the copies too.

If a version's Docker secret is gone, each read of the swarm puts the latest copy in its place,
under the same id. The rules then see the version as before, and changes to its labels are written
to the copies.
"""

import json
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field
from typing import ClassVar

from bridge.model.stored.docker_secret import SECRET, DockerSecret, intern_secret
from bridge.model.versions.labels import ALIAS_OF, COPY, INSTANCE, none_if_damaged
lazy from bridge.model.stored.secret_version import SecretVersion  # which the guard does not need


@dataclass(frozen=True, slots=True)
class LabelCopy(DockerSecret):
    """A copy of a version's name and labels, which survives the removal of its Docker secret.

    The copy has no value. It is stored in a label of another Docker secret, or of the state config.

    Attributes:
        revision: A number that grows with each change.
    """

    revision: int = field(default=0, kw_only=True)
    removed: ClassVar[bool] = True


def write_label_copy(secret: LabelCopy) -> str:
    """Serialise a copy of a version's name and labels, to store in another object's label."""
    copy = {
        "revision": secret.revision,
        "name": secret.name,
        "created": secret.created,
        "driver": secret.template_driver,
        "labels": dict(secret.labels),
    }
    return json.dumps(copy, sort_keys=True, ensure_ascii=False)


@none_if_damaged
def read_label_copy(version_id: str, text: str) -> LabelCopy:
    """Parse the copy of a version's name and labels; return None if it is damaged."""
    copy = json.loads(text)
    return LabelCopy(
        version_id,
        str(copy["name"]),
        float(copy["created"]),
        {str(label): str(value) for label, value in copy["labels"].items()},
        str(copy["driver"]),
        revision=int(copy["revision"]),
    )


def latest_label_copies(
    keepers: Iterable[Mapping[str, str]], ignored_ids: Collection[str] = ()
) -> dict[str, LabelCopy]:
    """Return the latest copy of each version's labels, by version id.

    ``keepers`` has the labels of each Docker secret or config that may store copies.
    """
    latest: dict[str, LabelCopy] = {}
    for labels in keepers:
        for label, text in labels.items():
            if not label.startswith(COPY):
                continue
            version_id = label.removeprefix(COPY)
            copy = None if version_id in ignored_ids else read_label_copy(version_id, text)
            if copy is None or ALIAS_OF in copy.labels or INSTANCE not in labels:
                continue
            # One instance or secret must not supply another's versions. A config has no secret.
            owner = (key for key in (INSTANCE, SECRET) if key in labels)
            if any(copy.labels.get(key) != labels[key] for key in owner):
                continue
            if version_id not in latest or latest[version_id].revision < copy.revision:
                latest[version_id] = copy
    return latest


def label_copies_in_state_config(labels: Mapping[str, str]) -> dict[str, str]:
    """Return the state config's copies of versions' labels (``copy.<id>``); empty without any.

    The label ``instance`` is included, so that the owner of the copies can be checked.
    """
    copies = {label: text for label, text in labels.items() if label.startswith(COPY)}
    return copies | {INSTANCE: labels.get(INSTANCE, "")} if copies else {}


def removed_versions(
    secrets: Collection[DockerSecret], existing_ids: Collection[str], in_state: Mapping[str, str]
) -> list[DockerSecret]:
    """Return the versions whose Docker secret was removed, rebuilt from copies of their labels.

    Args:
        secrets: All existing Docker secrets of the secrets in question.
        existing_ids: Ids of all Docker secrets, including those that could not be parsed.
        in_state: The copies in the state config, as ``label_copies_in_state_config`` returns them.
    """
    copies = latest_label_copies((in_state, *(secret.labels for secret in secrets)), existing_ids)
    if not copies:
        return []
    existing = {
        _key_of_mirrored_version(version) for version in map(SecretVersion.read, secrets) if version
    }
    removed = []
    for copy in map(intern_secret, copies.values()):
        version = SecretVersion.read(copy)
        # or else it was mirrored again
        if version and _key_of_mirrored_version(version) not in existing:
            removed.append(copy)
    return removed


def _key_of_mirrored_version(version: SecretVersion) -> tuple[object, ...]:
    return version.instance, version.secret, version.identity, version.remade
