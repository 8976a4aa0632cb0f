"""Lists all names in a folder, also where a policy limits the length of an answer.

With ``pagination_limit``, OpenBao cuts a plain list short and does not say so. But it denies a list
that asks for more than that limit. So the first request asks for very many names, and only a folder
that denies this is read page by page. HashiCorp Vault ignores both ``limit`` and ``after``.
"""

from __future__ import annotations

from dataclasses import dataclass
from urllib.parse import quote

from bridge.errors import VaultUnreachable
from bridge.servers.vault.answers import HttpError
from bridge.servers.vault.session import Session, data_of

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
            if error.not_found and error.body is not None and not error.errors:
                break  # no name follows
            raise
        page = [name for name in page if name > last]  # a server without pages repeats them all
        names += page
    return Listing(names, requests)


def scan_folder(session: Session, folder: str, *, retry: bool) -> list[str]:
    """Return all paths below a folder. A scan has no pages, so ``pagination_limit`` denies it."""
    return _request_names_in_folder(session, folder, f"scan=true&limit={NO_LIMIT}", retry)


def _request_names_in_folder(session: Session, folder: str, query: str, retry: bool) -> list[str]:
    names = data_of(session.read(f"{quote(folder)}?{query}", with_retries=retry)).get("keys", [])
    if not isinstance(names, list) or not all(isinstance(name, str) for name in names):
        raise VaultUnreachable(f"Vault's list of {folder} is not understood")
    return names
