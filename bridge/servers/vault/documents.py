"""Reads and writes KV v2 documents that hold no secret: the status and the trigger."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from http import HTTPStatus
from math import inf
from urllib.parse import quote

from bridge.errors import NOT_UNDERSTOOD, LoginRefused, NotVault, VaultError, VaultUnreachable
from bridge.model.text.times import instant, moment
from bridge.servers.vault.http import Answer, Json
from bridge.servers.vault.session import Session, data_of, refusal
from bridge.sources.kv.source import KvPath


class WrittenMeanwhile(VaultError):
    """A check-and-set write found another version than it expected."""


@dataclass(frozen=True, slots=True)
class Stored:
    """The current version of a path.

    Attributes:
        version: 0 if the path does not exist.
        created: Seconds since the epoch, by Vault's clock.
        lifetime: Seconds from then until Vault deletes it (``delete_version_after``).
        data: None if the version is deleted, and in the answer to a write.
    """

    version: int = 0
    created: float = 0.0
    lifetime: float = inf
    data: Json | None = None


class Documents:
    """One KV v2 mount. Every method raises ``VaultError``."""

    def __init__(self, session: Session, mount: str) -> None:
        self._session = session
        self._mount = mount

    def read(self, path: str) -> Stored:
        """Return the current version."""
        with self._request("data", path, "read") as place:
            found = self._find(place)
            return _stored(found["metadata"], found["data"]) if found else Stored()

    def metadata(self, path: str) -> Json:
        """Return the metadata; empty if the path does not exist."""
        with self._request("metadata", path, "read") as place:
            return self._find(place)

    def names(self, folder: str) -> list[str]:
        """List a folder, given with its final slash. Names of subfolders end in a slash."""
        with self._request("metadata", folder, "list") as place:
            return [str(name) for name in self._find(f"{place}?list=true").get("keys", ())]

    def write(self, path: str, data: Json, cas: int | None = None) -> Stored:
        """Write a version; with ``cas`` only if that is still the current one."""
        body = {"data": data, "options": {} if cas is None else {"cas": cas}}
        with self._request("data", path, "update" if cas else "create") as place:
            # Repeating it is safe, so it gets the short timeout of a read.
            return _stored(data_of(self._session.ask(place, body)))

    def delete(self, path: str) -> None:
        """Delete a path with all its versions."""
        with self._request("metadata", path, "delete") as place:
            self._session.delete(place)

    def annotate(self, path: str, key: str, text: str) -> None:
        """Set one key of the custom metadata, which makes no new version."""
        with self._request("metadata", path, "patch") as place:
            self._session.patch(place, {"custom_metadata": {key: text}})

    def _find(self, place: str) -> Json:
        try:
            return data_of(self._session.read_once(place))
        except Answer as error:
            if error.status != HTTPStatus.NOT_FOUND or error.body is None or error.errors:
                raise
            return error.body.get("data") or {}  # a deleted version comes with its metadata

    @contextmanager
    def _request(self, part: str, path: str, capability: str) -> Iterator[str]:
        place = f"{self._mount}/{part}/{path}"
        try:
            yield quote(place)
        except Answer as error:
            if "check-and-set parameter did not match" in error.text:
                raise WrittenMeanwhile(f"somebody else has written {place}") from None
            source, denied = KvPath("", self._mount, path), "permission denied"
            raise refusal(error, source, place, capability, denied=denied) from None
        except NOT_UNDERSTOOD:
            raise VaultUnreachable(f"the answer for {place} is not one of KV version 2") from None


def mount_of(session: Session, path: str) -> tuple[str, str]:
    """Return the mount that a path lies in, and the type of its engine, as ``kv1`` or ``kv2``.

    Both are empty if there is no such mount, or the token may do nothing in it.
    """
    try:
        found = data_of(session.read(f"sys/internal/ui/mounts/{quote(path)}"))
    except (Answer, LoginRefused, NotVault):  # gateways often block sys/internal
        return "", ""
    kind = str(found.get("type"))
    version = (found.get("options") or {}).get("version", "1") if kind == "kv" else ""
    return str(found.get("path", "")).strip("/"), f"{kind}{version}"


def _stored(metadata: Json, data: Json | None = None) -> Stored:
    created = instant(metadata["created_time"]) / 1e9
    lifetime = moment(metadata.get("deletion_time") or "", inf) - created
    return Stored(int(metadata["version"]), created, lifetime, data)
