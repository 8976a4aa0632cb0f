"""A KV v2 path: each new version is mirrored."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, ClassVar

from bridge.model.reasons import Reason
from bridge.model.text.times import parse_nanoseconds
from bridge.model.versions.documents import Deletion, Document, KvDocument, KvVersion, Unreadable
from bridge.model.versions.source import Identity, Prefix, Source, StoredLease, StoredVersion
from bridge.sources.database.source import DatabaseRole

_PATH_GONE = (Reason.PATH_MISSING, Reason.MOUNT_MISSING)


@dataclass(frozen=True, slots=True, order=True)
class KvPath(Source):
    """A KV v2 path. Several secrets may use the same one; it is read once for all of them.

    Attributes:
        path: Path below the mount, without slashes at its ends.
    """

    key: ClassVar[str] = "kv"

    namespace: str
    mount: str
    path: str

    @property
    def vault_path(self) -> str:
        """The path below the mount."""
        return self.path

    @property
    def ui_page(self) -> tuple[str, str]:
        """The path's page, which shows a value only to users who may read it."""
        return f"show/{self.path}", ""

    @property
    def label(self) -> Mapping[str, object]:
        """The label fields that identify this source."""
        return {"path": self.path}

    @classmethod
    def from_label(cls, namespace: str, mount: str, label: Mapping[str, Any]) -> KvPath | None:
        """Parse the fields written by ``label``; None if they describe another kind."""
        return cls(namespace, mount, str(label["path"])) if "path" in label else None

    def current(
        self, document: Document, now: float
    ) -> tuple[int | None, Identity | tuple[Reason, str] | None]:
        """Return Vault's current version number, and the version or why it cannot be used."""
        if not isinstance(document, KvDocument):
            return None, None
        number = document.current
        if number == 0:  # as after `vault kv metadata put`
            return number, (Reason.NO_VERSION, f"{self} has metadata and no version yet")
        version = document.versions.get(number)
        if version is None or version.destroyed:  # None: so old that Vault has dropped it
            message = f"version {number} of {self} is destroyed in Vault"
            return number, (Reason.VERSION_DESTROYED, message)
        # With `delete_version_after`, `deletion_time` may lie in the future.
        if version.deletion_time is not None and version.deletion_time <= now:
            message = f"version {number} of {self} is deleted in Vault"
            return number, (Reason.VERSION_DELETED, message)
        return number, Identity(self, document.path_created, number, version.created)

    def versions(self, document: Document, now: float) -> tuple[Identity, ...]:
        """Return the versions that are neither destroyed nor deleted."""
        if not isinstance(document, KvDocument):
            return ()
        return tuple(
            Identity(self, document.path_created, number, version.created)
            for number, version in sorted(document.versions.items(), reverse=True)
            if not version.destroyed
            and (version.deletion_time is None or version.deletion_time > now)
        )

    def deletion_of(
        self, document: Document | Unreadable, version: Identity, now: float
    ) -> Deletion | None:
        """Return whether and how a version was deliberately removed from Vault.

        None means no evidence. That includes a version lost to ``max_versions`` or to a restore,
        which nobody chose to delete.
        """
        if version.is_hand_made:
            return None
        if isinstance(document, Unreadable) and document.reason in _PATH_GONE:
            return Deletion.DELETED
        if not isinstance(document, KvDocument):
            return None
        metadata = document.versions.get(version.version)
        is_same_path = document.path_created == version.path_created
        if metadata is None or metadata.created != version.created or not is_same_path:
            # The number is missing, or belongs to another version (I12).
            written_anew = parse_nanoseconds(document.path_created) > parse_nanoseconds(
                version.path_created
            )
            return Deletion.DELETED if written_anew else None
        if metadata.destroyed:
            return Deletion.DESTROYED
        if metadata.deletion_time is not None and metadata.deletion_time <= now:
            return Deletion.DELETED
        return Deletion.NONE

    def inferred(
        self, mirrored: Sequence[StoredVersion], refused: Identity | None
    ) -> Document | Unreadable | None:
        """Infer the path's metadata from the mirrored versions and the refused one."""
        identities = [
            m.identity for m in mirrored if not (m.is_lost_in_restore or m.identity.is_hand_made)
        ]
        if refused and refused.source == self:
            identities.append(refused)
        if not identities:
            return Unreadable(Reason.NO_VERSION, f"no version of {self} is mirrored yet")
        newest = max(identities)
        versions = {
            identity.version: KvVersion(identity.created)
            for identity in identities
            if identity.path_created == newest.path_created
        }
        return KvDocument(newest.path_created, newest.version, versions)

    def lease_role(self, leased: StoredLease) -> Source | None:
        """Return the role of the lease that a version contains.

        That role was compared with the configured role when the version was mirrored.
        """
        mount, _, _ = leased.lease.partition(f"/creds/{leased.role}/")
        return DatabaseRole(self.namespace, mount, leased.role).lease_role(leased)


@dataclass(frozen=True, slots=True, order=True)
class KvPrefix(Prefix):
    """A folder of a KV v2 engine, with all folders below it.

    Attributes:
        prefix: Path below the mount, without slashes at its ends; empty for all of the mount.
    """

    key: ClassVar[str] = "kv"

    namespace: str
    mount: str
    prefix: str

    @property
    def vault_path(self) -> str:
        """The folder with a trailing slash; empty for the whole mount."""
        return f"{self.prefix}/" if self.prefix else ""

    @property
    def label(self) -> Mapping[str, object]:
        """The label fields that identify this folder."""
        return {"prefix": f"{self.prefix}/"}

    @classmethod
    def from_label(cls, namespace: str, mount: str, label: Mapping[str, Any]) -> KvPrefix | None:
        """Parse the fields written by ``label``; None if they describe another kind."""
        prefix = label.get("prefix")
        return None if prefix is None else cls(namespace, mount, str(prefix).strip("/"))

    def below(self, path: str) -> KvPath:
        """Return the source for a path relative to this folder."""
        return KvPath(self.namespace, self.mount, f"{self.vault_path}{path}")

    def path_of(self, source: Source) -> str | None:
        """Return a source's path relative to this folder; None if it lies outside."""
        if not isinstance(source, KvPath) or not source.path.startswith(self.vault_path):
            return None
        if (source.namespace, source.mount) != (self.namespace, self.mount):
            return None
        return source.path.removeprefix(self.vault_path)
