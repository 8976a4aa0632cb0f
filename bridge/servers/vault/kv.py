"""Reads versions and values of KV v2 paths, and explains why one cannot be read."""

from __future__ import annotations

from collections.abc import Iterator
from urllib.parse import quote

from bridge import encode
from bridge.errors import VaultError, VaultRefused
from bridge.model.reasons import Reason
from bridge.model.versions.source import Source
from bridge.runtime.clock import boot_clock
from bridge.servers.vault.answers import HttpError, Json
from bridge.servers.vault.session import Session, data_of, missing_mount_error

_MOUNT_CACHE_SECONDS = 60.0
"""Seconds for which a mount stays known as KV v2. Otherwise each poll of a missing path would take
two requests, and the path of ``vault.requests`` is missing until somebody writes a request."""


class KvClient:
    """Reads KV v2 paths.

    Every method raises ``VaultUnreachable`` if Vault gives no usable answer, ``LoginRefused`` if it
    does not accept the bridge's credential, ``VaultRefused`` if the answer concerns only one path,
    and ``Cancelled`` if no time is left.
    """

    def __init__(self, session: Session) -> None:
        self._session = session
        self._versioned_until: dict[str, float] = {}

    def metadata(self, path: Source, *, with_retries: bool = True) -> Json:
        """Read the metadata document of a KV v2 path: its versions, no values.

        Args:
            with_retries: Whether to retry after transient errors.

        Raises ``VaultRefused`` with the reasons ``PathMissing``, ``PermissionDenied``, ``NotKvV2``,
        ``MountMissing``, ``NamespaceMissing`` and ``VaultRefused``.
        """
        api = self._session.reads if with_retries else self._session.reads_without_retry
        try:
            answer = api.kv.read_secret_metadata(path.vault_path, path.mount)
        except HttpError as error:
            raise self._error_for_failed_read(error, path, "metadata") from None
        return data_of(answer)

    def read_version(self, path: Source, version: int) -> Json:
        """Read one version: ``data`` with its fields, and ``metadata`` with its ``created_time``.

        Raises ``VaultRefused`` as ``metadata`` does, and with ``VersionDeleted`` if it is gone.
        """
        read = self._session.reads.kv.read_secret_version
        try:
            answer = read(path.vault_path, version, path.mount, raise_on_deleted_version=True)
        except HttpError as error:
            if error.not_found and (error.body or {}).get("data"):
                raise VaultRefused(
                    Reason.VERSION_DELETED, f"version {version} of {path} cannot be read any more"
                ) from None
            raise self._error_for_failed_read(error, path, "data") from None
        data = data_of(answer)
        if not isinstance(data.get("data"), dict) or not isinstance(data.get("metadata"), dict):
            raise VaultRefused(Reason.VERSION_DELETED, f"version {version} of {path} has no data")
        return data

    def subkeys(self, path: Source, version: int) -> Json | None:
        """Read the names of a version's fields, with null instead of each value.

        Returns:
            None if the engine does not support this.

        Raises ``VaultRefused`` with the reason ``PermissionDenied``.
        """
        api_path = f"{quote(path.mount)}/subkeys/{quote(path.vault_path)}?version={version}&depth=2"
        try:  # hvac has no method for it
            subkeys = data_of(self._session.read(api_path)).get("subkeys")
        except HttpError as error:
            if error.forbidden:
                raise VaultRefused(
                    Reason.PERMISSION_DENIED,
                    f"the bridge's token may not see the names of {path}'s fields",
                ) from None
            return None
        return subkeys if isinstance(subkeys, dict) else None

    # --- answers ---------------------------------------------------------------------------------

    def _error_for_failed_read(self, error: HttpError, path: Source, part: str) -> VaultError:
        """Return the error for an answer that is not a success.

        Args:
            part: The endpoint that was requested: ``metadata`` or ``data``.
        """
        if error.forbidden:
            grant = f'grant `read` on "{path.mount}/{part}/{path.vault_path}"'
            return VaultRefused(
                Reason.PERMISSION_DENIED,
                f"the bridge's token may not read {path}",
                hint=error.with_login_hint(
                    "; or ".join(filter(None, (self._suggest_path(path), grant)))
                ),
            )
        if error.not_found:
            if diagnosis := missing_mount_error(error, path) or self.error_if_not_kv2(path):
                return diagnosis
            hint = self._suggest_path(path) or "correct `path`, or write a version"
            message = f"there is nothing at {path} in Vault"
            return VaultRefused(Reason.PATH_MISSING, message, hint=hint)
        return VaultRefused(Reason.VAULT_REFUSED, f"Vault answered {error.text} for {path}")

    def error_if_not_kv2(self, path: Source) -> VaultRefused | None:
        """Return an error if the path's engine is known not to be KV version 2."""
        if boot_clock() < self._versioned_until.get(path.mount, 0.0):
            return None
        api_path = f"sys/internal/ui/mounts/{quote(path.mount)}/{quote(path.vault_path)}"
        try:
            mount = data_of(self._session.http.get(api_path, self._session.token()))
        except (HttpError, VaultError):
            return None
        if not mount:
            return None
        # A KV engine that was enabled without options has version 1, and reports none.
        if str((mount.get("options") or {}).get("version")) == "2":
            self._versioned_until[path.mount] = boot_clock() + _MOUNT_CACHE_SECONDS
            return None
        engine = mount.get("type")
        if engine not in ("kv", "generic"):
            message = f"{path.mount}/ is a {engine} engine, not KV"
            return VaultRefused(Reason.MOUNT_MISSING, message, hint="correct `mount`")
        return VaultRefused(
            Reason.NOT_KV_V2,
            f"{path.mount}/ is a KV version 1 engine, which has no versions",
            hint=f"run `vault kv enable-versioning {encode.shell(f'{path.mount}/')}`",
        )

    def _suggest_path(self, path: Source) -> str:
        """Return a hint naming an existing path that was probably meant; empty if none exists."""
        for mount, shorter in _possible_path_corrections(path):
            try:
                self._session.reads_without_retry.kv.read_secret_metadata(shorter, mount)
            except (HttpError, VaultError):
                continue
            keys = {"mount": (path.mount, mount), "path": (path.vault_path, shorter)}
            corrections = (f"`{key}: {new}`" for key, (old, new) in keys.items() if new != old)
            return (
                f"write {' and '.join(corrections)}, which is there: a path has neither"
                " its mount in it nor the API's `data/` and `metadata/`"
            )
        return ""


_API_SEGMENTS = ("data", "metadata")


def _possible_path_corrections(path: Source) -> Iterator[tuple[str, str]]:
    """Yield variants of mount and path without API segments or a repeated mount name."""
    base, _, last = path.mount.rpartition("/")
    for mount in (base if last in _API_SEGMENTS else "", path.mount):
        rest = path.vault_path.removeprefix("v1/").removeprefix(f"{mount}/")
        first, _, below = rest.partition("/")
        for candidate in (below if first in _API_SEGMENTS else "", rest):
            if mount and candidate and (mount, candidate) != (path.mount, path.vault_path):
                yield mount, candidate
