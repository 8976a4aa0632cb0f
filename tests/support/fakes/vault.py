"""A Vault in memory: KV v2 here, its database engine in ``leases``."""

import itertools
from collections.abc import Mapping, Sequence

from bridge.errors import VaultRefused, VaultUnreachable
from bridge.model.reasons import Reason
from bridge.model.vault.folder import CachedResponse, ReadUnit, UnbatchedReason
from bridge.model.versions.documents import Document
from bridge.servers.vault.kv import Read
from bridge.sources.kv.source import KvPath
from tests.support.fakes.leases import FakeLeases
from tests.support.fakes.statics import FakeStaticRoles
from tests.support.fakes.store import Clock, Json, copied


class FakeVault:
    """KV v2 paths that can be written, deleted and recreated.

    Attributes:
        leases: The database engine's dynamic roles.
        statics: The database engine's static roles.
        folders: The listing of many paths at once.
        login_count: How often the bridge has logged in.
    """

    def __init__(self, clock: Clock) -> None:
        self.namespace = ""
        self._clock = clock
        self._ticks = itertools.count(1)
        self.documents: dict[str, Json] = {}
        self.values: dict[tuple[str, int], Json] = {}
        self.leases = FakeLeases(clock)
        self.statics = FakeStaticRoles(clock, self.leases, self._time)
        self.folders = FakeFolders(self)
        self.login_count = 1
        self.is_token_at_max_ttl = False

    @property
    def kv(self) -> FakeVault:
        """The KV v2 client, which is this object itself."""
        return self

    def take_rate_limited(self) -> list[str]:
        """Return the paths that a rate limit has refused; it has none."""
        return []

    @property
    def away(self) -> bool:
        """Whether it does not answer at all."""
        return self.leases.away

    @away.setter
    def away(self, away: bool) -> None:
        self.leases.away = away

    def _time(self) -> str:
        """Return a time that is never the same twice."""
        return self._clock.text.replace("Z", f".{next(self._ticks):09d}Z")

    def set_cancellation(self, _cancellation: object) -> None:
        """Do nothing: calls answer at once, so there is nothing to cancel."""

    def renew_token_if_due(self) -> None:
        """Do nothing: the login never expires."""

    # --- what the bridge calls -------------------------------------------------------------------

    def metadata(self, path: KvPath, *, with_retries: bool = True) -> Json:
        if self.away:
            raise VaultUnreachable("no answer", everywhere=True)
        if path.path not in self.documents:
            raise VaultRefused(Reason.PATH_MISSING, f"there is nothing at {path} in Vault")
        return copied(self.documents[path.path])

    def read_version(self, path: KvPath, version: int) -> Json:
        """Read a version; a deleted one is distinguished from one that never existed."""
        entry = self.metadata(path)["versions"].get(str(version))
        if entry is None:
            raise VaultRefused(Reason.PATH_MISSING, f"there is nothing at {path} in Vault")
        if entry["deletion_time"] or entry["destroyed"]:
            raise VaultRefused(
                Reason.VERSION_DELETED, f"version {version} of {path} cannot be read any more"
            )
        value = self.values[path.path, version]
        return {"data": dict(value), "metadata": {**entry, "version": version}}

    def health(self) -> Json:
        return {"server_time_utc": int(self._clock())}

    def is_up(self) -> bool:
        return not self.away

    # --- what the security team does -------------------------------------------------------------

    def write(self, path: str, value: str, **more: str) -> int:
        """Write a version with the field ``password``, and more; return its number."""
        return self.put(path, {"password": value, **more})

    def put(self, path: str, fields: Json) -> int:
        """Write a version with exactly these fields; return its number."""
        now = self._time()
        document = self.documents.setdefault(
            path, {"created_time": now, "current_version": 0, "versions": {}}
        )
        number = int(document["current_version"]) + 1
        document["current_version"] = number
        entry = {"created_time": now, "deletion_time": "", "destroyed": False}
        document["versions"][str(number)] = entry
        self.values[path, number] = fields
        return number

    def current(self, path: str) -> int:
        """Return the number of the latest version; 0 if there is none."""
        return int(self.documents.get(path, {}).get("current_version", 0))

    def delete(self, path: str, version: int) -> None:
        """Soft-delete a version; like Vault, succeed even if it does not exist."""
        entry = self._entry(path, version)
        if entry and not entry["destroyed"]:
            entry["deletion_time"] = self._clock.text

    def undelete(self, path: str, version: int) -> None:
        """Bring a deleted version back; a destroyed one stays so."""
        entry = self._entry(path, version)
        if entry and not entry["destroyed"]:
            entry["deletion_time"] = ""

    def destroy(self, path: str, version: int) -> None:
        """Destroy a version's value permanently."""
        entry = self._entry(path, version)
        if entry:
            entry["destroyed"] = True
            self.values.pop((path, version), None)

    def delete_metadata(self, path: str) -> None:
        """Remove a path with all its versions; what is written there next is a new document."""
        self.documents.pop(path, None)
        for key in [key for key in self.values if key[0] == path]:
            del self.values[key]

    def _entry(self, path: str, version: int) -> Json | None:
        versions: Json = self.documents.get(path, {}).get("versions", {})
        return versions.get(str(version))


class FakeFolders:
    """Lists the metadata of folders.

    Attributes:
        apart: Why listing is unavailable; None if it works.
    """

    def __init__(self, vault: FakeVault) -> None:
        self._vault = vault
        self.apart: UnbatchedReason | None = None

    def documents(
        self, unit: ReadUnit, names: Sequence[str], read: Read, *, with_retries: bool = True
    ) -> Mapping[str, Document] | UnbatchedReason:
        assert unit.folder
        if self._vault.away:
            raise VaultUnreachable("no answer", everywhere=True)
        if self.apart:
            return self.apart
        below = f"{unit.folder.path}/" if unit.folder.path else ""
        listed = {name: self._vault.documents.get(below + name) for name in names}
        documents = {name: read(copied(raw)) for name, raw in listed.items() if raw is not None}
        if len(documents) <= 1:
            return UnbatchedReason.COSTLIER
        unit.pages[""] = CachedResponse(b"", documents, names[-1], len(documents))
        return documents


class NoFolders:
    """Cannot list metadata, like HashiCorp Vault."""

    @staticmethod
    def documents(*_: object, **__: object) -> UnbatchedReason:
        return UnbatchedReason.NOT_OFFERED
