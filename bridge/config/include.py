"""Reads a configuration that is spread over several files as if it were one.

Included files have secrets and trees, and no settings: who may add a secret cannot send the bridge
to another Vault. A reload reads all files again, so those that were added or removed since count.
"""

from __future__ import annotations

import glob
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from bridge.config.yaml_file import Source, read
from bridge.config.yaml_parser import MAX_VALUES, Key
from bridge.errors import ConfigError, Problem

_MAY_HAVE = ("secrets", "trees")


def read_whole(file: str) -> Source:
    """Read a configuration with all that it includes; nothing of its contents is quoted in errors.

    Raises:
        ConfigError: The file cannot be read or is not YAML. Other mistakes are in ``problems``,
            those of included files too.
    """
    whole = read(file)
    _drop_extensions(whole.data)
    patterns = whole.data.get("include")
    known = {Path(file).resolve()}
    for place, pattern in enumerate(patterns if isinstance(patterns, list) else ()):
        if not isinstance(pattern, str):
            continue
        found = list(_files(Path(file).parent, pattern))
        if not found and glob.has_magic(pattern):
            whole.unmatched.append(("include", place))  # a folder may be empty for now
        elif not found:
            whole.problems.append(whole.problem(("include", place), "there is no such file"))
        for each in found:
            if each.resolve() not in known:
                known.add(each.resolve())
                _add(whole, str(each))
    return whole


def _files(folder: Path, pattern: str) -> Iterator[Path]:
    """Yield the files that a pattern means, sorted; hidden ones only where it names them."""
    pattern = os.path.expanduser(pattern)  # noqa: PTH111 - as for all other files
    # The folder is no part of the pattern: its name may contain `[` or `*`.
    names = glob.glob(pattern, root_dir=folder, recursive=True)  # noqa: PTH207 - may be absolute
    if not names and os.path.isfile(folder / pattern):  # noqa: PTH113 - never raises
        names = [pattern]
    for name in sorted(names):
        if not (folder / name).is_dir():
            yield folder / name


def _add(whole: Source, file: str) -> None:
    try:
        part = read(file)
    except ConfigError as error:
        whole.problems += error.problems
        return
    whole.values += part.values
    if whole.values > MAX_VALUES:
        message = f"with this file the configuration exceeds the limit of {MAX_VALUES:,} values"
        raise ConfigError((Problem(file, 0, "", message),))
    _drop_extensions(part.data)
    whole.problems += part.problems
    for key, found in part.data.items():
        if key not in _MAY_HAVE:
            message = "an included file has `secrets` and `trees` only: move this to the main file"
            whole.problems.append(part.problem((key,), message))
        elif isinstance(found, dict) and key == "secrets":
            _add_secrets(whole, part, found)
        elif isinstance(found, list) and key == "trees":
            _add_trees(whole, part, found)
        elif found is not None:
            what = "a mapping" if key == "secrets" else "a list"
            whole.problems.append(part.problem((key,), f"{what} is needed"))


def _add_secrets(whole: Source, part: Source, secrets: dict[str, Any]) -> None:
    if whole.data.get("secrets") is None:
        whole.data["secrets"] = {}
    known = whole.data["secrets"]
    if not isinstance(known, dict):
        return  # which is reported
    for name, secret in secrets.items():
        key: Key = ("secrets", name)
        if name in known:
            source, own = whole.origin(key)
            message = f"given twice, also in {source.file}:{source.line(own)}"
            whole.problems.append(part.problem(key, message))
            continue
        known[name] = secret
        whole.elsewhere[key] = part, key


def _add_trees(whole: Source, part: Source, trees: list[Any]) -> None:
    if whole.data.get("trees") is None:
        whole.data["trees"] = []
        whole.elsewhere["trees",] = part, ("trees",)
    known = whole.data["trees"]
    if not isinstance(known, list):
        return  # which is reported
    for place, tree in enumerate(trees):
        whole.elsewhere["trees", len(known)] = part, ("trees", place)
        known.append(tree)


def _drop_extensions(data: dict[str, Any]) -> None:
    """Take out ``x-...`` at the top, where Compose has what anchors name and nothing reads."""
    for key in [key for key in data if key.startswith("x-")]:
        del data[key]
