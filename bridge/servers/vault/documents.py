"""Reads and writes KV v2 documents that hold no secret: the status and the trigger."""

import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from math import inf
from typing import Any
from urllib.parse import quote

from bridge.errors import PARSE_ERRORS, LoginRefused, NotVault, VaultError, VaultUnreachable
from bridge.model.text.times import parse_nanoseconds, parse_seconds
from bridge.model.vault.folder import Folder
from bridge.servers.vault.answers import HttpError, Json, data_of, data_or_empty
from bridge.servers.vault.kv import list_folder
from bridge.servers.vault.session import Session, error_for_response

_JSON_LIMIT_ERROR = re.compile(
    r"refused JSON input due to high complexity"  # OpenBao
    r"|JSON (object|array|input) exceeds allowed"  # Vault
)
"""The refusals of a document that would be accepted as one string."""


class CheckAndSetFailed(VaultError):
    """A check-and-set write lost against a concurrent write."""


class JsonLimitExceeded(VaultError):
    """A write has more strings, entries or elements than the listener allows in a request."""


@dataclass(frozen=True, slots=True)
class StoredDocument:
    """The current version of a path.

    Attributes:
        version: 0 if the path does not exist.
        created: Seconds since the epoch, by Vault's clock.
        lifetime: Seconds from its creation until Vault deletes it (``delete_version_after``).
        data: None if the version is deleted, and in the answer to a write.
    """

    version: int = 0
    created: float = 0.0
    lifetime: float = inf
    data: Json | None = None


class KvDocumentStore:
    """Documents in one KV v2 mount. Every method raises ``VaultError``."""

    def __init__(self, session: Session, mount: str) -> None:
        self._session = session
        self._mount = mount
        self._kv = session.reads_without_retry.kv

    def read(self, path: str) -> StoredDocument:
        """Return the current version."""
        with self._translating_errors("data", path, "read"):
            document = self._read_or_empty(
                self._kv.read_secret_version, path, raise_on_deleted_version=True
            )
            return (
                _parse_stored_document(document["metadata"], document["data"])
                if document
                else StoredDocument()
            )

    def metadata(self, path: str) -> Json:
        """Return the metadata; empty if the path does not exist."""
        with self._translating_errors("metadata", path, "read"):
            return self._read_or_empty(self._kv.read_secret_metadata, path)

    def names(self, folder: str) -> list[str]:
        """List a folder, given with its final slash. Names of subfolders end in a slash."""
        with self._translating_errors("metadata", folder, "list"):
            api_path = f"{self._mount}/metadata/{folder}"
            try:
                return list_folder(self._session, api_path, retry=False).names
            except HttpError as error:
                if not error.is_empty_path:
                    raise
                return []

    def write(self, path: str, data: Json, cas: int | None = None) -> StoredDocument:
        """Write a new version; with ``cas``, only if that is still the current version."""
        kv = self._session.reads.kv  # repeating it is safe, so it gets the short timeout of a read
        with self._translating_errors("data", path, "update" if cas else "create"):
            return _parse_stored_document(
                data_of(kv.create_or_update_secret(path, data, cas, self._mount))
            )

    def delete(self, path: str) -> None:
        """Delete a path with all its versions."""
        with self._translating_errors("metadata", path, "delete"):
            self._session.writes.kv.delete_metadata_and_all_versions(path, self._mount)

    def annotate(self, path: str, key: str, text: str) -> None:
        """Set one key of the custom metadata, which creates no new version."""
        with self._translating_errors(
            "metadata", path, "patch"
        ) as api_path:  # hvac would replace all keys
            self._session.patch(api_path, {"custom_metadata": {key: text}})

    def _read_or_empty(self, read: Callable[..., Any], path: str, **options: bool) -> Json:
        try:
            return data_of(read(path, mount_point=self._mount, **options))
        except HttpError as error:
            if not error.is_empty_path:
                raise
            return data_or_empty(error.body)  # a deleted version comes with its metadata

    @contextmanager
    def _translating_errors(self, part: str, path: str, capability: str) -> Iterator[str]:
        api_path = f"{self._mount}/{part}/{path}"
        try:
            yield quote(api_path)
        except HttpError as error:
            if "check-and-set parameter did not match" in error.text:
                raise CheckAndSetFailed(f"somebody else has written {api_path}") from None
            if _JSON_LIMIT_ERROR.search(error.text):
                raise JsonLimitExceeded(
                    f"{api_path} has too many entries for one request"
                ) from None
            folder, denied = Folder("", self._mount, path.rpartition("/")[0]), "permission denied"
            raise error_for_response(
                error, folder, api_path, capability, denied=denied, requested=api_path
            ) from None
        except PARSE_ERRORS:
            raise VaultUnreachable(
                f"the answer for {api_path} is not one of KV version 2"
            ) from None


def mount_and_engine_type_of(session: Session, path: str) -> tuple[str, str]:
    """Return the mount that serves a path, and its engine type; see ``find_mount``."""
    return find_mount(session.read, path, in_namespace=bool(session.namespace))


def find_mount(read: Callable[[str], Any], path: str, *, in_namespace: bool) -> tuple[str, str]:
    """Return the mount that serves a path, and its engine type, such as ``kv1`` or ``kv2``.

    The mount is named as the path begins, so that of a child namespace is ``team/kv``.
    Both are empty if there is no such mount, or the token may do nothing in it.
    """
    segments = path.split("/")
    # OpenBao shows a child namespace's mount to a token of the parent only in the child's `sys/`.
    depths = range(max(len(segments) - 1, 1)) if in_namespace else range(1)
    for depth in depths:
        child = "".join(f"{segment}/" for segment in segments[:depth])
        below = path.removeprefix(child)
        try:
            mount = data_of(read(quote(f"{child}sys/internal/ui/mounts/{below}")))
        except HttpError, LoginRefused, NotVault:  # gateways often block sys/internal
            continue
        # Vault puts all namespaces before a child's mount. Drop those that the path lacks.
        name = str(mount.get("path", "")).strip("/")
        while name and not f"{below}/".startswith(f"{name}/"):
            name = name.partition("/")[2]
        if name:
            return child + name, _engine_type_and_version(mount)
    return "", ""


def kv2_mounts(session: Session) -> list[str]:
    """Return the KV v2 mounts in which the token may do anything; empty if Vault does not say."""
    try:
        mounts = data_of(session.read("sys/internal/ui/mounts")).get("secret") or {}
    except HttpError, LoginRefused, NotVault:
        return []
    return sorted(
        path.strip("/")
        for path, mount in mounts.items()
        if _engine_type_and_version(mount) == "kv2"
    )


def _engine_type_and_version(mount: Json) -> str:
    engine_type = str(mount.get("type"))
    version = (mount.get("options") or {}).get("version", "1") if engine_type == "kv" else ""
    return f"{engine_type}{version}"


def _parse_stored_document(metadata: Json, data: Json | None = None) -> StoredDocument:
    created = parse_nanoseconds(metadata["created_time"]) / 1e9
    lifetime = parse_seconds(metadata.get("deletion_time") or "", inf) - created
    return StoredDocument(int(metadata["version"]), created, lifetime, data)
