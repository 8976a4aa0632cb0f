"""Reads ``poll.trigger``: a KV v2 path whose field ``paths`` names the paths to read at once.

A write brings reads forward, and the heartbeat reports which write they answer. A write that is
lost or not understood stands for all paths. The content is never logged, since somebody may write a
secret there by accident.
"""

import re
from collections import deque
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from bridge.errors import PARSE_ERRORS, VaultRefused, VaultUnreachable
from bridge.model.configuration.desired import Desired
from bridge.model.configuration.settings import Trigger
from bridge.model.reasons import Reason
from bridge.model.versions.source import Prefix, Source
from bridge.servers.vault import Vault
from bridge.sources.kv.source import KvPath

PERIOD = 1.0
"""Seconds between two reads."""

MAX_VERSIONS_PER_POLL = 10
"""Most versions that one poll reads, which is as many as Vault keeps by default."""


@dataclass(frozen=True, slots=True)
class WritesToTriggerPath:
    """The writes to the trigger since the previous poll.

    Attributes:
        created: Vault's ``created_time`` of the newest version.
        names: Paths and folders, each with its mount.
        everything: Whether all other paths are to be read too.
    """

    created: str
    names: frozenset[str]
    everything: bool


class TriggerReader:
    """Follows the versions of the trigger, with one request per poll while nothing changes."""

    def __init__(self, trigger: Trigger, namespace: str) -> None:
        self._path = KvPath(namespace, trigger.mount, trigger.path)
        self._version, self._created = 0, ""

    def poll(self, vault: Vault) -> WritesToTriggerPath | None:
        """Return the new writes, if any. Raises ``VaultError``; the next poll then returns them."""
        path = self._path
        try:
            newest = vault.read(path, f"{path.mount}/data/{path.path}", with_retries=False)
            metadata = newest["metadata"]
            version, created = int(metadata["version"]), str(metadata["created_time"])
        except VaultRefused as error:
            if error.reason != Reason.PATH_MISSING:
                raise
            self._version = 0
            return None
        except PARSE_ERRORS:
            raise VaultUnreachable(f"Vault's answer for {path} is not understood") from None
        if (version, created) == (self._version, self._created):
            return None
        written = [_paths_named_in_trigger_version(newest)]
        complete = 0 < version - self._version <= MAX_VERSIONS_PER_POLL
        if complete:
            for missed in range(self._version + 1, version):
                try:
                    document = vault.kv.read_version(path, missed)
                except VaultRefused:
                    document = {}  # it names no path, and so stands for all
                written.append(_paths_named_in_trigger_version(document))
        self._version, self._created = version, created
        return WritesToTriggerPath(
            created, frozenset().union(*written), not (complete and all(written))
        )


@dataclass(frozen=True, slots=True)
class _PendingTriggerWrite:
    created: str
    seen_at: float
    unread: list[Source]


class PendingTriggerWrites:
    """Tracks each write to the trigger until its sources were read again (I16).

    Attributes:
        answered: Vault's ``created_time`` of the newest write whose sources were all read; else
            empty.
    """

    def __init__(self, desired: Desired) -> None:
        self.answered = ""
        self._rotations = [(s.lease.rotate_on, s.source) for s in desired.secrets if s.leased]
        self._open: deque[_PendingTriggerWrite] = deque()
        self._read: set[Source] = set()

    def with_rotated_roles(self, named: list[Source]) -> list[Source]:
        """Add the roles whose ``rotate_on`` is named: that path stands for their credentials."""
        paths = set(named)
        return named + [role for rotate_on, role in self._rotations if rotate_on in paths]

    def add(self, created: str, sources: Iterable[Source], now: float) -> None:
        """Track a write that was just observed."""
        unread = set(sources)
        # merge writes, as when only the trigger is readable
        if len(self._open) >= MAX_VERSIONS_PER_POLL:
            unread.update(self._open.pop().unread)
        self._open.append(_PendingTriggerWrite(created, now, list(unread)))

    def close_completed(self, was_read_since: Callable[[Source, float], bool]) -> bool:
        """Close the writes whose sources were read, in their order; return whether any was."""
        before = self.answered
        while self._open:
            write = self._open[0]
            while write.unread and was_read_since(write.unread[-1], write.seen_at):
                self._read.add(write.unread.pop())
            if write.unread:
                break
            self.answered = self._open.popleft().created
        return self.answered != before

    def take_sources_read_for_trigger(self) -> set[Source]:
        """Return the sources that were read for a write since the previous call."""
        sources, self._read = self._read, set()
        return sources


def _paths_named_in_trigger_version(version: Mapping[str, Any]) -> set[str]:
    data = version.get("data")
    paths = data.get("paths") if isinstance(data, dict) else None
    if isinstance(paths, str):
        # `vault kv put` stores a JSON list as text. The whole text may be one path with spaces.
        tokens = re.findall(r"""[^\s,"'\[\]]+""", paths)
        paths = tokens and [paths, *tokens]
    if not isinstance(paths, list) or not all(isinstance(path, str) for path in paths):
        return set()
    return {path.strip().strip("/") for path in paths} - {""}


def sources_named_by(names: Collection[str], sources: Collection[Source]) -> list[Source]:
    """Return the sources that are named, or lie in a named folder.

    A tree is included if a name in it is not among the sources, since that path may be new. Other
    unknown names are ignored: instances may share a trigger.
    """
    matches: list[Source] = []
    for mount in {source.mount for source in sources}:
        in_mount = [source for source in sources if source.mount == mount]
        paths = {name[len(mount) + 1 :] for name in names if f"{name}/".startswith(f"{mount}/")}
        paths |= {re.sub(r"^(meta)?data/", "", path) for path in paths}
        unknown = paths.difference(source.vault_path for source in in_mount)
        matches += (
            source for source in in_mount if _is_source_named_in_paths(source, paths, unknown)
        )
    return matches


def _is_source_named_in_paths(source: Source, paths: set[str], unknown: set[str]) -> bool:
    parts = source.vault_path.split("/")
    if any("/".join(parts[:length]) in paths for length in range(len(parts) + 1)):
        return True
    if isinstance(source, Prefix):
        return any(path.startswith(source.vault_path) for path in unknown)
    # A role has several paths: creds/, roles/, static-creds/, rotate-role/.
    return source.leased and any(source.holds_role(path.rpartition("/")[2]) for path in paths)
