"""Lists the names of all paths below a prefix of KV v2, without versions and values."""

from __future__ import annotations

from typing import Any
from urllib.parse import quote

from bridge.errors import NotVault, VaultError, VaultRefused, VaultUnreachable
from bridge.model.reasons import Reason
from bridge.model.versions.documents import PathList
from bridge.model.versions.source import Prefix
from bridge.servers.vault.http import HttpError
from bridge.servers.vault.kv import Kv
from bridge.servers.vault.session import Session, data_of, refusal


class Lists:
    """Lists paths folder by folder, or with one request if the server supports that.

    OpenBao lists all folders below a prefix if the policy has ``scan``. If the token lacks that
    right, it is not tried again with the same login.
    """

    def __init__(self, session: Session, kv: Kv) -> None:
        self._session = session
        self._kv = kv
        self._unscanned: dict[Prefix, int] = {}

    def below(self, prefix: Prefix, *, patient: bool = True) -> PathList:
        """Return the paths below a prefix.

        A folder that the bridge's token may not list is left out, and named.

        Args:
            patient: Whether to retry after errors that pass.

        Raises:
            VaultUnreachable: Vault gives no usable answer for one of the folders.
            LoginRefused: Vault does not accept the bridge's credential.
            VaultRefused: The prefix itself cannot be listed, or there is nothing below it.
        """
        if self._unscanned.get(prefix) != self._session.login.count:
            try:
                found = self._names(prefix, "", "scan", patient=patient)
            except (HttpError, NotVault):  # a gateway may block it; the lists give the same
                self._unscanned[prefix] = self._session.login.count
            else:
                if found:  # else there may be nothing, or the server has read something else
                    return PathList(tuple(sorted(found)))
        paths: list[str] = []
        denied: list[str] = []
        left, requests_sent = [""], 0
        while left:
            folder = left.pop()
            requests_sent += 1
            try:
                names = self._names(prefix, folder, "list", patient=patient)
            except HttpError as error:
                if not folder:
                    raise self._refusal(error, prefix) from None
                if error.forbidden:
                    denied.append(folder)
                elif error.errors or not error.not_found:  # else just emptied
                    raise VaultUnreachable(f"Vault answered {error.text} for {folder}") from None
                continue
            left += (f"{folder}{name}" for name in names if name.endswith("/"))
            paths += (f"{folder}{name}" for name in names if not name.endswith("/"))
        return PathList(tuple(sorted(paths)), tuple(sorted(denied)), requests_sent)

    def _names(self, prefix: Prefix, folder: str, how: str, *, patient: bool) -> list[str]:
        """Return the names in a folder. Raises ``HttpError``."""
        place = quote(f"{prefix.mount}/metadata/{prefix.place}{folder}")  # hvac has no `scan`
        found: Any = data_of(self._session.read(f"{place}?{how}=true", patient=patient))
        names = found.get("keys", [])
        if not isinstance(names, list) or not all(isinstance(name, str) for name in names):
            raise VaultUnreachable(f"Vault's list of {prefix} is not understood")
        return names

    def _refusal(self, error: HttpError, prefix: Prefix) -> VaultError:
        place = f"{prefix.mount}/metadata/{prefix.place}"
        what = f"there is no path below {prefix} in Vault"
        hint = "write one, or correct `mount` and `prefix`"
        absent = VaultRefused(Reason.PATH_MISSING, what, hint=hint)
        why = refusal(error, prefix, f"{place}*", "list", absent=absent)
        return self._kv.unversioned(prefix.below("")) or why if why is absent else why
