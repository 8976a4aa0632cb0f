"""Where the server lists a folder's metadata, the listing equals the reads of its paths."""

import itertools
from abc import ABC, abstractmethod
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any, cast
from urllib.parse import quote

import pytest

from bridge.model.configuration.auth.token_file import TokenFile
from bridge.model.configuration.settings import VaultSettings
from bridge.model.reasons import Reason
from bridge.model.vault.folder import ReadUnit, UnbatchedReason
from bridge.model.versions.documents import Document, KvDocument, Unreadable
from bridge.observe.vault.read import read_unit
from bridge.servers.vault import Vault, kv
from bridge.sources.kv.kind import Kv
from bridge.sources.kv.source import KvPath
from bridge.sources.units import group_into_read_units
from tests.contract.sides import new_mount
from tests.support.fakes import Clock, FakeVault
from tests.support.processes import eventually
from tests.support.proxy import Proxy
from tests.support.vault import VaultServer

NAMES = (
    *("db", "a b", "ü", "日本", "\U0001f600", "p%q", "p%2Fq", "plus+x", "q?x=1", "h#x", "b&c=d"),
    *(
        "quo'te",
        'quo"te',
        "back\\slash",
        "eins:zwei",
        "@at",
        "~tilde",
        "x,y;z",
        "dots...x",
        "Z",
        "z",
    ),
)


class FolderSide(ABC):
    """A KV v2 mount, and the actions of a security team."""

    def __init__(self, client: Vault, mount: str) -> None:
        self.client = client
        self.mount = mount

    def unit(self, *paths: str) -> ReadUnit:
        """Return the single unit that the paths form."""
        (unit,) = group_into_read_units(KvPath("", self.mount, path) for path in paths)
        return unit

    def read_unit(self, unit: ReadUnit) -> Mapping[str, Document | Unreadable]:
        """Read a unit, and return its documents by path."""
        documents = read_unit(self.client, unit, with_retries=True)
        assert not isinstance(documents, UnbatchedReason), documents
        return {source.vault_path: document for source, document in documents.items()}

    def read_path(self, path: str) -> Document | Unreadable:
        """Read one path individually."""
        unit = ReadUnit((KvPath("", self.mount, path),))
        documents = read_unit(self.client, unit, with_retries=True)
        assert not isinstance(documents, UnbatchedReason)
        return documents[unit.sources[0]]

    @abstractmethod
    def write(self, *paths: str) -> None:
        """Write a version of each path."""

    @abstractmethod
    def delete(self, path: str, version: int) -> None:
        """Delete a version."""

    @abstractmethod
    def destroy(self, path: str, version: int) -> None:
        """Destroy a version."""

    @abstractmethod
    def delete_metadata(self, path: str) -> None:
        """Remove a path."""

    @abstractmethod
    def close(self) -> None:
        """Remove everything that the side created."""


class FoldersInMemory(FolderSide):
    """The fake."""

    def __init__(self) -> None:
        self.fake = FakeVault(Clock())
        super().__init__(cast("Vault", self.fake), "kv")

    def write(self, *paths: str) -> None:
        for path in paths:
            self.fake.write(path, "x")

    def delete(self, path: str, version: int) -> None:
        self.fake.delete(path, version)

    def destroy(self, path: str, version: int) -> None:
        self.fake.destroy(path, version)

    def delete_metadata(self, path: str) -> None:
        self.fake.delete_metadata(path)

    def close(self) -> None:
        """Do nothing: the fake holds no resources."""


class RealFolders(FolderSide):
    """A real server, behind a proxy that records requests.

    Skips the test if the server lists no folders, like HashiCorp Vault.
    """

    def __init__(self, server: VaultServer, folder: Path) -> None:
        self.server = server
        self.folder = folder
        self.proxy = Proxy(server.address, folder)
        mount = new_mount()
        super().__init__(self.session(server.token), mount)
        server.mount_kv(mount)
        self.write("probe/a", "probe/b", "probe/c")
        probe = read_unit(
            self.client, self.unit("probe/a", "probe/b", "probe/c"), with_retries=True
        )
        if probe == UnbatchedReason.NOT_OFFERED:
            self.close()
            pytest.skip("this Vault lists no metadata of folders")
        self.proxy.exchanges.clear()

    def session(self, token: str, namespace: str = "") -> Vault:
        """Return a session with a token."""
        file = self.folder / f"token-{len(list(self.folder.iterdir()))}"
        file.write_text(token)
        auth, address = TokenFile(str(file)), self.proxy.address
        return Vault(VaultSettings(address=address, auth=auth, namespace=namespace, max_rps=1e6))

    def take_listings(self) -> list[str]:
        """Return the listing requests since the last call."""
        paths = [
            exchange.path
            for exchange in self.proxy.exchanges
            if "detailed-metadata" in exchange.path
        ]
        self.proxy.exchanges.clear()
        return paths

    def write(self, *paths: str) -> None:
        for path in paths:
            self.server.write(self.mount, quote(path), password="x")

    def delete(self, path: str, version: int) -> None:
        self.server.call("POST", f"{self.mount}/delete/{quote(path)}", {"versions": [version]})

    def destroy(self, path: str, version: int) -> None:
        self.server.call("PUT", f"{self.mount}/destroy/{quote(path)}", {"versions": [version]})

    def delete_metadata(self, path: str) -> None:
        self.server.call("DELETE", f"{self.mount}/metadata/{quote(path)}")

    def close(self) -> None:
        self.server.unmount(self.mount)
        self.client.close()
        self.proxy.close()


@pytest.fixture(params=["fake", "real"])
def side(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[FolderSide]:
    folders_side: FolderSide = FoldersInMemory()
    if request.param == "real":
        folders_side = RealFolders(request.getfixturevalue("vault"), tmp_path)
    yield folders_side
    folders_side.close()


@pytest.fixture
def real(vault: VaultServer, tmp_path: Path) -> Iterator[RealFolders]:
    folders_side = RealFolders(vault, tmp_path)
    yield folders_side
    folders_side.close()


# --- over both sides ------------------------------------------------------------------------------


@pytest.mark.parametrize("folder", ["", "apps/", "apps/a b/ü%+/"])
def test_listing_equals_single_reads_for_any_name(side: FolderSide, folder: str) -> None:
    paths = [folder + name for name in NAMES]
    side.write(*paths, *paths[::2])
    documents = side.read_unit(side.unit(*paths))
    assert documents == {path: side.read_path(path) for path in paths}
    assert all(isinstance(document, KvDocument) for document in documents.values())


def test_folders_below_and_neighbours_are_not_taken_for_a_path(side: FolderSide) -> None:
    """A folder may share its name with a path; both are listed."""
    side.write("apps/a", "apps/b", "apps/b/deep", "apps/c/deep", "apps/d", "apps/e", "c")
    paths = ["apps/a", "apps/b", "apps/c", "apps/d"]
    documents = side.read_unit(side.unit(*paths))
    assert documents == {path: side.read_path(path) for path in paths}
    document = documents["apps/c"]
    assert isinstance(document, Unreadable)
    assert document.reason == Reason.PATH_MISSING


def test_each_folder_has_a_list_of_its_own(side: FolderSide) -> None:
    paths = [f"{folder}{name}" for folder in ("", "a/", "a/b/") for name in ("x", "y", "z")]
    side.write(*paths)
    units = group_into_read_units(KvPath("", side.mount, path) for path in paths)
    assert len(units) == 3
    for unit in units:
        assert set(side.read_unit(unit)) == {source.vault_path for source in unit}


def test_listing_reports_deleted_and_destroyed_versions(side: FolderSide) -> None:
    paths = [f"apps/{name}" for name in "abcd"]
    side.write(*paths, *paths)
    side.delete("apps/a", 2)
    side.destroy("apps/b", 1)
    side.delete_metadata("apps/d")
    documents = side.read_unit(side.unit(*paths))
    assert documents == {path: side.read_path(path) for path in paths}
    a, b = documents["apps/a"], documents["apps/b"]
    assert isinstance(a, KvDocument)
    assert isinstance(b, KvDocument)
    assert isinstance(documents["apps/d"], Unreadable)
    assert a.versions[2].deletion_time is not None
    assert b.versions[1].destroyed


def test_next_listing_differs_only_by_the_new_version(side: FolderSide) -> None:
    paths = [f"apps/{name}" for name in "abc"]
    side.write(*paths)
    unit = side.unit(*paths)
    before = side.read_unit(unit)
    assert side.read_unit(unit) == before
    side.write("apps/b")
    after = side.read_unit(unit)
    assert {path for path in paths if after[path] != before[path]} == {"apps/b"}
    changed = after["apps/b"]
    assert isinstance(changed, KvDocument)
    assert changed.current == 2


@pytest.mark.parametrize("written", [[], ["apps/b"]])
def test_listing_with_at_most_one_path_is_costlier(side: FolderSide, written: list[str]) -> None:
    side.write(*written)
    unit = side.unit("apps/a", "apps/b", "apps/c")
    assert read_unit(side.client, unit, with_retries=True) == UnbatchedReason.COSTLIER


# --- the real server ------------------------------------------------------------------------------


def test_unchanged_documents_are_not_parsed_again(real: RealFolders) -> None:
    """Only a document that changed is a new object, and an equal answer is not parsed at all."""
    names = tuple(f"s{number:02d}" for number in range(20))
    real.write(*(f"apps/{name}" for name in names))
    unit = real.unit(*(f"apps/{name}" for name in names))
    read: list[object] = []

    def count(raw: Mapping[str, Any]) -> Document:
        read.append(raw)
        return KvDocument(raw["created_time"], raw["current_version"], {})

    def read_folder() -> Mapping[str, Document]:
        read.clear()
        documents = real.client.folders.documents(unit, names, count)
        assert not isinstance(documents, UnbatchedReason)
        return documents

    first = read_folder()
    assert len(read) == 20
    again = read_folder()
    assert not read
    real.write("apps/s07")
    changed = read_folder()
    assert len(read) == 20
    assert all(again[name] is first[name] for name in names)
    assert [name for name in names if changed[name] is not first[name]] == ["s07"]
    assert len(real.take_listings()) == 3


def test_a_long_folder_is_listed_page_by_page(
    real: RealFolders, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(kv, "PAGE_SIZE", 4)
    paths = [f"apps/{name}" for name in NAMES]
    real.write(*paths)
    unit = real.unit(*paths)
    for _ in range(2):
        assert set(real.read_unit(unit)) == set(paths)
        requests = real.take_listings()
        assert len(requests) == len(unit.pages) == -(-len(NAMES) // 4)
        assert all("limit=4&" in path for path in requests)


def test_paging_skips_unwanted_names(real: RealFolders, monkeypatch: pytest.MonkeyPatch) -> None:
    """There are 60 unwanted names before, between and after the two wanted ranges."""
    monkeypatch.setattr(kv, "PAGE_SIZE", 10)
    wanted = [f"{first}{number:02d}" for first in "bd" for number in range(9)]
    real.write(*wanted, *(f"{first}{number:02d}" for first in "ace" for number in range(60)))
    assert set(real.read_unit(real.unit(*wanted))) == set(wanted)
    assert len(real.take_listings()) == 2


def test_few_paths_among_many_are_cheaper_to_read_individually(real: RealFolders) -> None:
    wanted = ["apps/a00", "apps/a40", "apps/a79"]
    real.write(*(f"apps/a{number:02d}" for number in range(80)))
    assert read_unit(real.client, real.unit(*wanted), with_retries=True) == UnbatchedReason.COSTLIER
    assert len(real.take_listings()) == 1


def test_printed_rule_grants_exactly_one_folder(real: RealFolders) -> None:
    """This includes the mount's root. Other folders yield only ``NOT_GRANTED``."""
    paths = ["", "apps/", "apps/deep/"]
    units = [real.unit(*(folder + name for name in "abc")) for folder in paths]
    for unit in units:
        real.write(*(source.vault_path for source in unit))
    everything = [(real.mount, "metadata", "read"), ("auth/token", "lookup-self", "read")]
    read = "\n".join(f'path "{a}/{b}*" {{ capabilities = ["{c}"] }}' for a, b, c in everything)
    policy = f"{real.mount}-folders"
    for granted, unit in enumerate(units):
        assert unit.folder
        (rule,) = Kv().folder_rules(unit.folder)
        real.server.policy(policy, f"{read}\n{rule.hcl}")
        client = real.session(real.server.make_token(policy))
        for number, other in enumerate(units):
            documents = read_unit(client, other, with_retries=True)
            if number == granted:
                assert not isinstance(documents, UnbatchedReason)
                assert set(documents) == set(other)
            else:
                assert documents == UnbatchedReason.NOT_GRANTED
        client.close()


@contextmanager
def _namespace(server: VaultServer, name: str) -> Iterator[str]:
    server.put(f"sys/namespaces/{name}")
    yield name
    server.call("DELETE", f"sys/namespaces/{name}")


def test_folder_in_a_namespace_is_listed(real: RealFolders) -> None:
    with _namespace(real.server, f"ns-{real.mount}") as namespace:
        mount = f"{namespace}/kv"
        real.server.put(f"{namespace}/sys/mounts/kv", type="kv", options={"version": "2"})
        eventually(lambda: real.server.takes_writes(mount))
        for name in "abc":
            real.server.write(mount, f"apps/{name}", password="x")
        (unit,) = group_into_read_units(KvPath(namespace, "kv", f"apps/{name}") for name in "abc")
        client = real.session(real.server.token, namespace)
        documents = read_unit(client, unit, with_retries=True)
        client.close()
        elsewhere = real.session(real.server.token, f"{namespace}-not")
        (unit,) = group_into_read_units(
            KvPath(f"{namespace}-not", "kv", f"apps/{name}") for name in "abc"
        )
        missing = read_unit(elsewhere, unit, with_retries=True)
        elsewhere.close()
    assert not isinstance(documents, UnbatchedReason)
    assert all(isinstance(document, KvDocument) for document in documents.values())
    assert missing == UnbatchedReason.NO_ANSWER


def test_missing_mount_and_kv_v1_give_no_listing(real: RealFolders) -> None:
    """The single read of each path supplies the diagnosis."""
    old = f"{real.mount}-v1"
    real.server.mount_kv(old, version=1)
    for name in "abc":
        real.server.call("PUT", f"{old}/detailed-metadata/apps/{name}", {"password": "x"})
    for mount in (old, f"{real.mount}-no"):
        for folder in ("apps", "none"):
            (unit,) = group_into_read_units(KvPath("", mount, f"{folder}/{name}") for name in "abc")
            assert read_unit(real.client, unit, with_retries=True) == UnbatchedReason.NO_ANSWER
    real.server.unmount(old)


def test_many_units_of_one_folder_join_without_a_gap(
    real: RealFolders, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("bridge.sources.units.MAX_SOURCES_PER_UNIT", 4)
    monkeypatch.setattr(kv, "PAGE_SIZE", 5)
    paths = [f"apps/{name}" for name in NAMES]
    real.write(*paths)
    units = group_into_read_units(KvPath("", real.mount, path) for path in paths)
    assert len(units) == -(-len(NAMES) // 4)
    listed = [set(real.read_unit(unit)) for unit in units]
    assert sorted(itertools.chain.from_iterable(listed)) == sorted(paths)
    assert len(real.take_listings()) == len(units)
