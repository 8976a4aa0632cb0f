"""Reads a configuration that is spread over several files as if it were one.

Included files may have secrets and trees, but no settings, so that whoever may add a secret cannot
point the bridge at another Vault. A reload expands the patterns again, and so notices added and
removed files.
"""

from __future__ import annotations

import glob
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from bridge.config.yaml_file import YamlDocument, read
from bridge.config.yaml_parser import MAX_VALUES, Key
from bridge.errors import ConfigError, ConfigProblem

_INCLUDABLE_KEYS = ("secrets", "trees")

_JOIN = (
    "if both mean one secret, join them: add this entry's `services`, and any `stack_keys` and"
    " `adopt_names`, to the other entry, and delete this one. Otherwise rename one of them"
)


def read_with_includes(file: str) -> YamlDocument:
    """Read a configuration and its included files. Errors quote none of their contents.

    Raises:
        ConfigError: The file cannot be read or is not YAML. Other errors, including those of
            included files, are in ``problems``.
    """
    main = _read_without_anchor_keys(file)
    patterns = main.data.get("include")
    loaded = {Path(file).resolve()}
    for index, pattern in enumerate(patterns if isinstance(patterns, list) else ()):
        if not isinstance(pattern, str):
            continue
        paths = list(_matching_files(Path(file).parent, pattern))
        if not paths and glob.has_magic(pattern):
            main.unmatched.append(("include", index))  # a folder may be empty for now
        elif not paths:
            main.problems.append(main.problem(("include", index), "there is no such file"))
        for path in paths:
            if path.resolve() not in loaded:
                loaded.add(path.resolve())
                _include_file(main, str(path))
    return main


def _matching_files(folder: Path, pattern: str) -> Iterator[Path]:
    """Yield the files that match a pattern, sorted; hidden ones only if it names them."""
    pattern = os.path.expanduser(pattern)  # noqa: PTH111 - as for all other files
    # The folder is no part of the pattern: its name may contain `[` or `*`.
    names = glob.glob(pattern, root_dir=folder, recursive=True)  # noqa: PTH207 - may be absolute
    if not names and os.path.isfile(folder / pattern):  # noqa: PTH113 - never raises
        names = [pattern]
    for name in sorted(names):
        if not (folder / name).is_dir():
            yield folder / name


def _include_file(main: YamlDocument, file: str) -> None:
    try:
        included = _read_without_anchor_keys(file)
    except ConfigError as error:
        main.problems += error.problems
        return
    main.values += included.values
    if main.values > MAX_VALUES:
        message = f"with this file the configuration exceeds the limit of {MAX_VALUES:,} values"
        raise ConfigError((ConfigProblem(file, 0, "", message),))
    main.problems += included.problems
    for key, value in included.data.items():
        if key not in _INCLUDABLE_KEYS:
            message = "an included file has `secrets` and `trees` only: move this to the main file"
            main.problems.append(included.problem((key,), message))
        elif isinstance(value, dict) and key == "secrets":
            _add_secrets(main, included, value)
        elif isinstance(value, list) and key == "trees":
            _add_trees(main, included, value)
        elif value is not None:
            expected = "a mapping" if key == "secrets" else "a list"
            main.problems.append(included.problem((key,), f"{expected} is needed"))


def _add_secrets(main: YamlDocument, included: YamlDocument, secrets: dict[str, Any]) -> None:
    if main.data.get("secrets") is None:
        main.data["secrets"] = {}
    merged = main.data["secrets"]
    if not isinstance(merged, dict):
        return  # the schema reports this
    for name, secret in secrets.items():
        key: Key = ("secrets", name)
        if name in merged:
            source, source_key = main.origin(key)
            message = f"given twice, also in {source.file}:{source.line(source_key)}; {_JOIN}"
            main.problems.append(included.problem(key, message))
            continue
        merged[name] = secret
        main.elsewhere[key] = included, key


def _add_trees(main: YamlDocument, included: YamlDocument, trees: list[Any]) -> None:
    if main.data.get("trees") is None:
        main.data["trees"] = []
        main.elsewhere["trees",] = included, ("trees",)
    merged = main.data["trees"]
    if not isinstance(merged, list):
        return  # the schema reports this
    for index, tree in enumerate(trees):
        main.elsewhere["trees", len(merged)] = included, ("trees", index)
        merged.append(tree)


def _read_without_anchor_keys(file: str) -> YamlDocument:
    """Leave out the top-level ``x-...`` keys, which as in Compose only hold YAML anchors."""
    source = read(file)
    source.data = {key: value for key, value in source.data.items() if not key.startswith("x-")}
    return source
