"""Choose the versions whose labels are copied, and the Docker secrets that hold the copies.

A clean-up of the swarm may remove every Docker secret that no spec names. Say that `db_v2` has
failed, and that services are back on `db_v1`. Removing `db_v2` would lose its quarantine, and the
bad value would be rolled out again. So `db_v1` holds a copy of the labels of `db_v2`.

``model/stored/copies.py`` says how the copies are read. Each copy costs writes, so a KV secret with
one file and no alias has none unless its newest version is quarantined.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property

from bridge.model.cycle.actions import Annotate
from bridge.model.reasons import Reason
from bridge.model.stored.alias import Alias, write_foreign_labels
from bridge.model.stored.copies import LabelCopy, latest_label_copies, write_label_copy
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.versions.labels import (
    BLOCKED,
    COPY,
    DEPLOY,
    FOREIGN_LABELS,
    NO_TASK,
    PREFIX,
    RESTARTS,
    ROLL,
    UPTIME,
    WAS_UP,
)

COPIED_LABEL_PREFIXES = (COPY, FOREIGN_LABELS)
"""The prefixes of the labels in which a Docker secret copies other Docker secrets' labels."""


@dataclass(frozen=True, kw_only=True)
class CopyHolders:
    """The copies of one secret's labels, and the Docker secrets that should store them.

    A clean-up of the swarm may remove a version that no service names, and its labels with it. So
    the secret's other Docker secrets, the holders, store copies of those labels.

    Attributes:
        versions: The secret's versions, newest first.
        existing: The secret's Docker secrets that exist in the swarm: versions, their further
            files, and aliases.
        in_specs: Ids of the Docker secrets in ``existing`` that a service's spec names.
        in_state_config: The copies of the versions' labels that the state config has, by version
            id.
    """

    name: str
    versions: Sequence[SecretVersion]
    existing: Sequence[DockerSecret]
    in_specs: Collection[str]
    in_state_config: Mapping[str, LabelCopy]

    @cached_property
    def _aliases(self) -> list[Alias]:
        return [alias for secret in self.existing if (alias := Alias.read(secret))]

    @cached_property
    def holder_ids(self) -> set[str]:
        """Ids of the Docker secrets that should store copies of other versions' labels.

        These are the Docker secrets that a service's spec names, and those that a rollout or deploy
        may put there next: the aliases, the newest version and the newest good version.
        """
        ids = {*self.in_specs, *(alias.id for alias in self._aliases)}
        left = [version for version in self.versions if not version.removed]
        good = [version for version in left if version.is_rollout_complete]
        for version in (*left[:1], *good[:1]):
            ids.update(file.id for file in version.available_files.values())
        return ids

    @cached_property
    def copies(self) -> dict[str, str]:
        """The copies of the versions' labels, as one label for each version that needs a copy.

        Each Docker secret in ``holder_ids`` stores all of them, except the copy of its own labels.
        """
        copied = [version for version in self.versions if self._needs_label_copy(version)]
        return {label: text for version in copied for label, text in self.copy_of(version).items()}

    @cached_property
    def copies_for_state_config(self) -> dict[str, str]:
        """The copies of labels to store in the state config; empty if a spec names the secret.

        If no service's spec names any of the secret's Docker secrets, a clean-up could remove them
        all, together with the copies that they store.
        """
        if self.in_specs:
            return {}
        copied = [version for version in self.versions if self._always_needs_label_copy(version)]
        if self.versions and self.versions[0].quarantined:
            copied += [v for v in self.versions if v.is_rollout_complete][:1]  # for the alias
        return {label: text for version in copied for label, text in self.copy_of(version).items()}

    def _always_needs_label_copy(self, version: SecretVersion) -> bool:
        """Return whether a version's labels must be copied no matter which services use it.

        That is so if the version is already removed, or its credential has yet to be renewed or
        revoked. It is also so for the newest version, if that is leased or quarantined.
        """
        if version.removed:
            return True  # it stays until it is pruned
        leased, source = version.leased, version.identity.source
        if leased and not leased.gone_at and (source.revokes or not leased.retiring):
            return True  # it has yet to be renewed or revoked
        # The newest number must not be used again, nor a failed value be tried again.
        return version == self.versions[0] and bool(leased or version.quarantined)

    def _needs_label_copy(self, version: SecretVersion) -> bool:
        if self._always_needs_label_copy(version):
            return True
        if any(part.id in self.holder_ids for part in version.parts.values()):
            return True  # a spec may name some of its files, and not the one with the labels
        if any(alias.version_id == version.id for alias in self._aliases):
            return True
        # A deploy may leave an alias as the only Docker secret, so copy the rollback target too.
        good = [v for v in self.versions if v.is_rollout_complete]
        return bool(self._aliases) and version in good[:2]

    def copy_of(self, version: SecretVersion) -> dict[str, str]:
        """Return the copy of a version's labels, packed into a single label: {name: value}.

        The dict is empty for an adopted version that is itself an alias, which needs no copy.
        """
        secret = version.read_from
        if secret is None or Alias.read(secret):
            return {}
        if isinstance(secret, LabelCopy):
            return {COPY + version.id: write_label_copy(secret)}
        # Rollout records change often, and need no copy while a spec names their Docker secret.
        # With several files, a spec may name only files that do not have the records.
        keeps_records = version.parts and not version.is_rollout_complete
        records = (ROLL, BLOCKED, DEPLOY, RESTARTS, UPTIME, WAS_UP, NO_TASK)
        skipped = COPIED_LABEL_PREFIXES if keeps_records else (*COPIED_LABEL_PREFIXES, *records)
        labels = {
            label: text
            for label, text in secret.labels.items()
            if label.startswith(PREFIX) and not label.startswith(skipped)
        }
        copy = LabelCopy(secret.id, secret.name, secret.created, labels, secret.template_driver)
        if latest := self._latest_copies.get(version.id):
            copy = replace(copy, revision=latest.revision)
            if copy != latest:
                copy = replace(copy, revision=latest.revision + 1)
        return {COPY + version.id: write_label_copy(copy)}

    @cached_property
    def _latest_copies(self) -> Mapping[str, LabelCopy]:
        latest = latest_label_copies(secret.labels for secret in self.existing)
        for version_id, copy in self.in_state_config.items():
            if version_id not in latest or latest[version_id].revision < copy.revision:
                latest[version_id] = copy
        return latest

    def label_writes(self) -> Iterator[Annotate]:
        """Yield the writes that add, update or drop the copies of the versions' labels.

        Docker secrets that keep copies are written before those that lose them, so that a
        version's last copy is never dropped.
        """
        for secret in sorted(self.existing, key=lambda secret: secret.id not in self.holder_ids):
            present = label_copies_among(secret.labels)
            wanted = self._copies_to_store_on(secret, present)
            if wanted != present:
                yield Annotate(
                    secret=self.name,
                    secret_id=secret.id,
                    docker_name=secret.name,
                    reason=Reason.SUPERSEDED,
                    why="it keeps copies of the labels that a clean-up of the swarm would remove",
                    put=wanted,
                    drop=frozenset(present.keys() - wanted.keys()),
                )

    def _copies_to_store_on(
        self, secret: DockerSecret, present: Mapping[str, str]
    ) -> dict[str, str]:
        if secret.id not in self.holder_ids:
            return {}
        wanted = {label: text for label, text in self.copies.items() if label != COPY + secret.id}
        # Keep the labels that users had put on a missing alias, until the alias is recreated.
        wanted |= {
            label: text for label, text in present.items() if label.startswith(FOREIGN_LABELS)
        }
        for alias in filter(Alias.read, self.existing):
            wanted.pop(FOREIGN_LABELS + alias.name, None)
            if alias is not secret and (others := write_foreign_labels(alias.labels)):
                wanted[FOREIGN_LABELS + alias.name] = others
        return wanted


def label_copies_among(labels: Mapping[str, str]) -> dict[str, str]:
    """Return the labels in which a Docker secret stores copies of other Docker secrets' labels."""
    return {
        label: text for label, text in labels.items() if label.startswith(COPIED_LABEL_PREFIXES)
    }
