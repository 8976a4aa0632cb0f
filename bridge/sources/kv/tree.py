"""The kind of tree for KV v2: how the paths below a prefix are configured and listed."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, ClassVar

from bridge.errors import Exit
from bridge.keys.base import Model
from bridge.keys.values import VaultFolder, VaultPath
from bridge.model.configuration.desired import Desired, Tree
from bridge.model.reasons import Reason
from bridge.model.reporting.findings import Finding, Level
from bridge.model.vault.policy_rule import Rule
from bridge.model.versions.documents import Document, PathList
from bridge.model.versions.source import Source
from bridge.sources.kind import Kind
from bridge.sources.kv.kind import Kv, check_read
from bridge.sources.kv.source import KvPath, KvPrefix

if TYPE_CHECKING:
    from bridge.servers.vault import Vault


class KvTreeSection(Model):
    """A folder of a KV v2 engine."""

    mount: VaultPath
    """Mount of the engine, as in `secret`."""
    prefix: VaultFolder
    """Folder below the mount, as in `apps/shop/`: each path in it, and in the folders below it, is
    a secret. `/`: all of the mount."""


class KvTree(Kind[KvPrefix, KvTreeSection]):
    """The paths below a prefix, each of which is a source of the kind ``Kv``."""

    describes: ClassVar[str] = "A folder of a KV v2 engine: each path below it is a secret."
    noun: ClassVar[type[Source]] = KvPrefix
    section: ClassVar[type[Model]] = KvTreeSection

    def source(self, section: KvTreeSection, namespace: str) -> KvPrefix:
        """Return the folder."""
        return KvPrefix(namespace, section.mount, section.prefix)

    def look(self, vault: Vault, source: KvPrefix, *, patient: bool) -> Document:
        """Return the names of the existing paths."""
        return vault.lists.below(source, patient=patient)

    def rules(self, source: KvPrefix) -> tuple[Rule, ...]:
        """Return the rules to list the folder, and to watch and read the paths in it."""
        metadata, data, detailed = (
            f"{source.mount}/{part}/{source.place}*"
            for part in ("metadata", "data", "detailed-metadata")
        )
        return (
            Rule(metadata, ("list", "read"), "see which paths and which versions there are"),
            Rule(data, ("read",), "read a version once, to mirror it"),
            Rule(
                detailed,
                ("list",),
                "optional, for OpenBao (inert on Vault): see the versions of a folder by one"
                " request",
            ),
        )

    def check(
        self, vault: Vault, source: KvPrefix, seen: Document, desired: Desired, now: float
    ) -> Iterator[Finding]:
        """Report how many paths each tree has, and whether they may be read."""
        del now
        if not isinstance(seen, PathList):
            return
        for number, tree in enumerate(desired.trees):
            if tree.place == source:
                found = [path for path in seen.paths if tree.has(path)]
                yield from _check_tree(vault, tree, f"trees.{number}", found, seen)


def _check_tree(
    vault: Vault, tree: Tree, where: str, paths: list[str], seen: PathList
) -> Iterator[Finding]:
    """Report on one tree.

    Args:
        where: Its key in the configuration.
        paths: Those that it has.
    """
    count = f"{len(paths)} path{'s' * (len(paths) != 1)}"
    if len(paths) > tree.max_secrets:
        message = f"{Reason.TOO_MANY_SECRETS}: {count} below {tree.place}, and `max_secrets` is"
        yield Finding(Level.ERROR, where, f"{message} {tree.max_secrets}", Exit.HELD)
    else:
        asked = f", listed by {seen.requests} requests" if seen.requests > 1 else ""
        example = (
            f"; {tree.place.below(paths[0])} becomes {tree.name_of(paths[0])}" if paths else ""
        )
        yield Finding(Level.OK, where, f"{count} below {tree.place}{asked}{example}")
    for folder in seen.denied:
        message = f"the bridge's token may not list {tree.place}{folder}, so nothing in it is found"
        yield Finding(Level.WARNING, where, message)
    if paths:
        first = tree.place.below(paths[0])
        assert isinstance(first, KvPath)  # noqa: S101 - it is of this kind
        _, read = Kv().rules(first)
        yield from check_read(vault, first, read, where)
