"""Tells a stale copy of the operator's folder from the one that the stack was deployed from.

The bridges' service records which files it was deployed with, and from where. Each folder records
the files that it deployed last, and a copy of the folder inherits that record.
"""

from __future__ import annotations

import hashlib
from dataclasses import dataclass

from bridge.sidecar.engine import Json

_FILES = "vault-bridge-deployed-files"
_FOLDER = "vault-bridge-deployed-from"
_STACK_FILE = "vault-bridge-deployed-stack-file"


@dataclass(frozen=True, slots=True)
class DeployOrigin:
    """The source of a deploy.

    Attributes:
        files: Digest of the files.
        folder: As in ``manager-1:/etc/vault-bridge``.
        stack_file: Digest of the stack file alone; None if an earlier release deployed it.
    """

    files: str
    folder: str
    stack_file: str | None = None

    @classmethod
    def of(cls, service: Json | None) -> DeployOrigin | None:
        """Return a service's origin; None unless `vault-bridge deploy` deployed it last."""
        labels = (service["Spec"].get("Labels") or {}) if service else {}
        if _FILES not in labels:
            return None
        return cls(labels[_FILES], labels.get(_FOLDER, "another folder"), labels.get(_STACK_FILE))

    def labels(self) -> dict[str, str]:
        """Return labels for the service. Unlike a container's, they replace no task."""
        labels = {_FILES: self.files, _FOLDER: self.folder}
        if self.stack_file:
            labels[_STACK_FILE] = self.stack_file
        return labels

    def would_undo_deployed_edit(self, deployed: DeployOrigin, base: str) -> bool:
        """Return whether these files may lack an edit that is deployed.

        Args:
            base: Digest of the files that this folder, or its original, deployed last.
        """
        if deployed.folder == self.folder:
            return False  # its record is missing after a timeout, or in a fresh checkout
        return deployed.files not in (self.files, base)


def digest_of_file_contents(*contents: bytes) -> str:
    """Return the digest of files, as an origin records it."""
    return hashlib.sha256(b"\0".join(contents)).hexdigest()[:16]


def stale_copy_warning(deployed: DeployOrigin) -> str:
    """Return the warning for a folder whose deploy would undo the change from another."""
    return (
        f"this folder is a stale copy: the stack was changed from {deployed.folder} since,"
        " and a deploy from here would undo that. Copy that folder here, and repeat your edit"
    )
