"""Reads KV v2 paths: one path's versions and values, or the names and metadata of many at once.

With ``pagination_limit``, OpenBao cuts a plain list short and does not say so. But it denies a list
that asks for more than that limit. So the first request asks for very many names, and only a folder
that denies this is read page by page. HashiCorp Vault ignores both ``limit`` and ``after``.

OpenBao's folders are polled with ``LIST detailed-metadata``. ``SCAN`` has no page limit, and needs
a broader grant.
"""

import json
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from hashlib import blake2b
from typing import Any
from urllib.parse import quote

from bridge import encode
from bridge.errors import PARSE_ERRORS, NotVault, VaultError, VaultRefused, VaultUnreachable
from bridge.model.reasons import Reason
from bridge.model.vault.folder import CachedResponse, ReadUnit, UnbatchedReason
from bridge.model.versions.documents import Document, PathList
from bridge.model.versions.source import Prefix, Source
from bridge.runtime.clock import boot_clock
from bridge.servers.vault.answers import HttpError, Json, data_of
from bridge.servers.vault.session import Session, error_for_response, missing_mount_error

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
        self._scan_failed_at_login: dict[Prefix, int] = {}

    def metadata(self, path: Source, *, with_retries: bool = True) -> Json:
        """Read the metadata document of a KV v2 path: its versions, no values.

        Args:
            with_retries: Whether to retry after transient errors.

        Raises ``VaultRefused`` with the reasons ``PathMissing``, ``PermissionDenied``, ``NotKvV2``,
        ``MountMissing``, ``NamespaceMissing`` and ``VaultRefused``.
        """
        api = self._session.reads if with_retries else self._session.reads_without_retry
        try:
            return data_of(api.kv.read_secret_metadata(path.vault_path, path.mount))
        except HttpError as error:
            raise self._error_for_failed_read(error, path, "metadata") from None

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

    def list_paths(self, prefix: Prefix, *, with_retries: bool = True) -> PathList:
        """Return the paths below a prefix.

        A folder that the bridge's token may not list is skipped, and reported in ``denied``.
        OpenBao lists all folders with one request if the policy has ``scan``. If the token lacks
        that right, it is not tried again with the same login.

        Args:
            with_retries: Whether to retry after transient errors.

        Raises:
            VaultUnreachable: Vault gives no usable answer for one of the folders.
            LoginRefused: Vault does not accept the bridge's credential.
            VaultRefused: The prefix itself cannot be listed, or there is nothing below it.
        """
        root = f"{prefix.mount}/metadata/{prefix.vault_path}"
        if self._scan_failed_at_login.get(prefix) != self._session.login.count:
            try:
                # A scan has no pages, so `pagination_limit` denies it.
                # Empty is ambiguous: no paths, or a server that ignores `scan`.
                if scanned := _request_names_in_folder(
                    self._session, root, f"scan=true&limit={NO_LIMIT}", with_retries
                ):
                    return PathList(tuple(sorted(scanned)))
            except HttpError, NotVault:  # a gateway may block it; lists work too
                self._scan_failed_at_login[prefix] = self._session.login.count
        paths: list[str] = []
        denied: list[str] = []
        folders, requests_sent = [""], 0
        while folders:
            folder = folders.pop()
            try:
                listing = list_folder(self._session, root + folder, retry=with_retries)
            except HttpError as error:
                requests_sent += 1
                if not folder:
                    raise self._error_for_failed_listing(error, prefix) from None
                if error.forbidden:
                    denied.append(folder)
                elif error.errors or not error.not_found:  # else it was just emptied
                    raise VaultUnreachable(f"Vault answered {error.text} for {folder}") from None
                continue
            requests_sent += listing.requests
            folders += (folder + name for name in listing.names if name.endswith("/"))
            paths += (folder + name for name in listing.names if not name.endswith("/"))
        return PathList(tuple(sorted(paths)), tuple(sorted(denied)), requests_sent)

    # --- answers ---------------------------------------------------------------------------------

    def _error_for_failed_listing(self, error: HttpError, prefix: Prefix) -> VaultError:
        api_path = f"{prefix.mount}/metadata/{prefix.vault_path}"
        absent = VaultRefused(
            Reason.PATH_MISSING,
            f"there is no path below {prefix} in Vault",
            hint="write one, or correct `mount` and `prefix`",
        )
        refused = error_for_response(error, prefix, f"{api_path}*", "list", absent=absent)
        return self.error_if_not_kv2(prefix.below("")) or refused if refused is absent else refused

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
        except HttpError, VaultError:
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
            except HttpError, VaultError:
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


# --- many paths at once ---------------------------------------------------------------------------


PAGE_SIZE = 500
"""Maximum names in one answer, which is then about 300 kB if each path has three versions."""

MAX_UNWANTED_PER_NAME = 8
"""Unwanted names listed per requested name, beyond which single reads cost the server less.

A read takes OpenBao 0.6 ms of CPU, a listed document 0.06 ms.
"""

Read = Callable[[Mapping[str, Any]], Document]
"""Parses a metadata document. Raises as ``Kind.read_metadata`` does if it is malformed."""


class FolderMetadataLister:
    """Lists the metadata of folders (``detailed-metadata``), page by page.

    The unit caches the pages of the previous poll. A page that has not changed is not parsed again.
    """

    def __init__(self, session: Session) -> None:
        self._session = session

    def documents(
        self, unit: ReadUnit, names: Sequence[str], read: Read, *, with_retries: bool = True
    ) -> Mapping[str, Document] | UnbatchedReason:
        """Return the listed documents of names in the unit's folder, or why listing is no use.

        Only the part of the folder with these names is listed.

        Args:
            names: The requested names, in alphabetical order.
            with_retries: Whether to retry after transient errors.

        Raises:
            VaultUnreachable: Vault gives no usable answer.
            LoginRefused: Vault does not accept the bridge's credential.
        """
        assert unit.folder  # noqa: S101 - a unit of several sources has a folder
        folder = quote(f"{unit.folder.mount}/detailed-metadata/{unit.folder.path}".rstrip("/"))
        documents: dict[str, Document] = {}
        pages: dict[str, CachedResponse] = {}
        remaining, listed_count, after = list(names), 0, ""
        while remaining:
            after = max(after, _string_sorting_just_before(remaining[0]))
            limit = min(PAGE_SIZE, len(remaining) * (1 + MAX_UNWANTED_PER_NAME))
            api_path = f"{folder}/?list=true&limit={limit}&after={quote(after, safe='')}"
            try:
                content = self._session.read_bytes(api_path, with_retries=with_retries)
                pages[api_path] = page = _parse_page(
                    content, remaining, read, unit.pages.get(api_path)
                )
            except HttpError as error:
                if reason := _why_folder_cannot_be_listed(error):
                    return reason
                break  # nothing is listed after that name
            except PARSE_ERRORS:
                return UnbatchedReason.NO_ANSWER
            documents.update(page.documents)
            listed_count += page.count
            if page.count < limit or page.last <= after:
                break
            after = page.last
            remaining = [name for name in remaining if name > after]
            if remaining and listed_count >= len(names) * (1 + MAX_UNWANTED_PER_NAME):
                return UnbatchedReason.COSTLIER
        if len(documents) <= len(pages):
            return UnbatchedReason.COSTLIER
        unit.pages.clear()
        unit.pages.update(pages)
        return documents


def _string_sorting_just_before(name: str) -> str:
    """Return a string that sorts just before a name.

    A list starts behind the name in ``after``, so this one makes it start at the name. The server
    sorts by bytes of UTF-8, which is the same order as Python's.
    """
    head, last = name[:-1], ord(name[-1])
    if last <= ord(" ") or last == _AFTER_SURROGATES:
        return head
    return f"{head}{chr(last - 1)}\U0010fffd"


_AFTER_SURROGATES = 0xE000
"""The first code point after the surrogates, which cannot be encoded in a request."""

_REQUEST_ID = re.compile(rb'\A\{"request_id":\s*"[^"]*",')
"""The only part that differs between two answers with equal content."""


def _parse_page(
    content: bytes, names: Sequence[str], read: Read, previous: CachedResponse | None
) -> CachedResponse:
    """Parse an answer, or return the previous page if its content is unchanged.

    Raises:
        ValueError, KeyError, TypeError, AttributeError: The answer is malformed.
    """
    digest = blake2b(_REQUEST_ID.sub(b"", content, count=1), digest_size=16).digest()
    if previous and previous.digest == digest:
        return previous
    data = json.loads(content)["data"]
    infos: Mapping[str, Any] = data["key_info"]
    last = max(data["keys"], default="")
    if not isinstance(last, str):
        raise TypeError("names are texts")
    cached_documents = previous.documents if previous else {}
    documents: dict[str, Document] = {}
    for name in names:
        if name in infos:
            with suppress(*PARSE_ERRORS):  # a single read follows and reports the error
                document = read(infos[name])
                cached = cached_documents.get(name)
                documents[name] = cached if cached is not None and cached == document else document
    return CachedResponse(digest, documents, last, len(data["keys"]))


def _why_folder_cannot_be_listed(error: HttpError) -> UnbatchedReason | None:
    """Return why an error answer rules out listing the folder; None if the list is just empty."""
    if error.forbidden:
        return UnbatchedReason.NOT_GRANTED  # the policy has no `list` for the folder
    if not error.not_found:
        return UnbatchedReason.NOT_OFFERED  # the engine does not know the operation
    if error.body is None or error.errors:
        return UnbatchedReason.NO_ANSWER  # no such mount or namespace; single reads show more
    # Some engines without this list answer 404 with a null `data` and a warning. An empty folder
    # gives a 404 with only an empty list of errors.
    return UnbatchedReason.NOT_OFFERED if "data" in error.body else None


NO_LIMIT = 1_000_000
"""A ``limit`` that no folder reaches."""


@dataclass(frozen=True, slots=True)
class Listing:
    """The names in a folder, and the number of requests that a repetition takes."""

    names: list[str]
    requests: int = 1


def list_folder(session: Session, folder: str, *, retry: bool) -> Listing:
    """Return all names in a folder, given as an API path. Raises as ``Session.read`` does."""
    if folder not in session.paged_folders:
        try:
            names = _request_names_in_folder(session, folder, f"list=true&limit={NO_LIMIT}", retry)
        except HttpError as error:
            if not error.forbidden:
                raise
            session.paged_folders.add(folder)
        else:
            # A warning about the unknown `limit` hides Vault's 404, which a plain list then gets.
            if names:
                return Listing(names)

    page = _request_names_in_folder(session, folder, "list=true", retry)
    names = list(page)
    requests = 1
    while page:
        last = max(page)
        requests += 1
        try:
            query = f"list=true&after={quote(last, safe='')}"
            page = _request_names_in_folder(session, folder, query, retry)
        except HttpError as error:
            if error.is_empty_path:
                break  # no name follows
            raise
        page = [name for name in page if name > last]  # a server without pages repeats them all
        names += page
    return Listing(names, requests)


def _request_names_in_folder(session: Session, folder: str, query: str, retry: bool) -> list[str]:
    names = data_of(session.read(f"{quote(folder)}?{query}", with_retries=retry)).get("keys", [])
    if not isinstance(names, list) or not all(isinstance(name, str) for name in names):
        raise VaultUnreachable(f"Vault's list of {folder} is not understood")
    return names
