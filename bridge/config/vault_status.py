"""The section ``vault.status``, and the rules that keep the bridge's own paths out of secrets."""

from __future__ import annotations

import glob
from collections.abc import Iterator
from contextlib import suppress
from typing import Any

from pydantic import TypeAdapter, ValidationError

from bridge.keys.base import Model
from bridge.keys.values import VaultFolder, VaultPath
from bridge.sources.validation import Mistakes, mapping


class Status(Model):
    """Where the bridge writes the outcome of each rotation, for people who have only Vault."""

    mount: VaultPath = "secret"
    """Mount of a KV v2 engine."""
    prefix: VaultPath = "bridge-status"
    """Folder below the mount that holds nothing else. Give all instances the same one."""
    annotate: bool = False
    """Also write a summary to each KV source, as the custom metadata `vault-bridge.INSTANCE`. The
    `patch` capability for this lets the bridge change other custom metadata of those paths too."""


def overlaps(data: dict[str, Any]) -> Mistakes:
    """Yield the configured paths that lie within the status prefix."""
    try:
        status = Status.model_validate(mapping(data.get("vault")).get("status"))
    except ValidationError:
        return  # it is absent, or the schema reports it
    folder, normal = f"{status.mount}/{status.prefix}/", TypeAdapter(VaultFolder).validate_python
    for key, section in _kv_sections(data):
        with suppress(ValidationError):
            path = "/".join(normal(mapping(section).get(part)) for part in ("mount", str(key[-1])))
            if f"{path}/".startswith(folder):
                what = f"{path} overlaps {folder}, where the bridge writes and deletes its status"
                yield key, f"{what}: choose another `vault.status.prefix`"


def _kv_sections(data: dict[str, Any]) -> Iterator[tuple[tuple[str | int, ...], object]]:
    """Yield the key of each KV path or prefix, and the section that has it."""
    for name, secret in mapping(data.get("secrets")).items():
        yield ("secrets", name, "kv", "path"), mapping(secret).get("kv")
        lease = mapping(mapping(secret).get("lease"))
        yield ("secrets", name, "lease", "rotate_on", "path"), lease.get("rotate_on")
    trees = data.get("trees")
    for number, tree in enumerate(trees if isinstance(trees, list) else ()):
        yield ("trees", number, "kv", "prefix"), mapping(tree).get("kv")
    yield ("poll", "trigger", "path"), mapping(data.get("poll")).get("trigger")


def own_paths(tree: str, status: Status | None, trigger: str = "") -> Iterator[str]:
    """Yield the ``exclude`` patterns that keep the status and the trigger out of a tree.

    Args:
        tree: Its folder, as ``MOUNT/PREFIX``.
        trigger: As ``MOUNT/PATH``; empty if there is none.
    """
    folder = f"{tree.rstrip('/')}/"
    for path, below in ((f"{status.mount}/{status.prefix}" if status else "", "/*"), (trigger, "")):
        if path.startswith(folder):
            yield glob.escape(path.removeprefix(folder)) + below
