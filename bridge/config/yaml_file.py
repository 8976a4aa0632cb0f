"""Reads YAML files as plain data, finds the line of each key, and adds a key to a file's text.

Line numbers take more memory than the data, so they are computed only when one is needed.
"""

import glob
import json
import os
import re
import unicodedata
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import yaml

from bridge.config.yaml_parser import BRACES_HINT, MAX_VALUES, TOO_DEEP, Key, Parser, YamlRefused
from bridge.errors import ConfigError, ConfigProblem
from bridge.runtime.text_files import NotText, decode, read_bytes


@dataclass(slots=True, kw_only=True)
class YamlDocument:
    """The parsed contents of a configuration file.

    Attributes:
        file: The path as the user gave it.
        data: Mappings, lists and scalars; whole numbers are ``IntWithYamlText``.
        problems: Duplicate keys and keys that are not text.
        text: The file's text, from which line numbers are computed.
        lines: The line of each key and list item, counted from 1; empty until one is needed.
        elsewhere: For each key merged from an included file: that file, and the key there.
        unmatched: Keys of patterns in ``include`` that no file matches.
        as_text: Whether scalars were kept as they are written.
        values: How many mappings, lists and scalars were read.
    """

    file: str
    data: dict[str, Any] = field(default_factory=dict)
    problems: list[ConfigProblem] = field(default_factory=list)
    text: str = field(default="", repr=False)
    lines: dict[Key, int] = field(default_factory=dict)
    elsewhere: dict[Key, tuple[YamlDocument, Key]] = field(default_factory=dict)
    unmatched: list[Key] = field(default_factory=list)
    as_text: bool = False
    values: int = 0

    def origin(self, key: Key) -> tuple[YamlDocument, Key]:
        """Return the file that a key comes from, and the key within that file."""
        source, prefix = self.elsewhere.get(key[:2], (self, key[:2]))
        return source, (*prefix, *key[2:])

    def line(self, key: Key) -> int:
        """Return the line of a key, or of its nearest existing parent."""
        if not self.lines and self.text:
            Parser(self.text, as_text=self.as_text, lines=self.lines).document()
        while key and key not in self.lines:
            key = key[:-1]
        return self.lines.get(key, 1 if key else 0)

    def file_and_line(self, location: str) -> tuple[str, int]:
        """Return file and line of a dotted key or its nearest parent; the line is 0 if none exists.

        For several keys, as in ``secrets.a, secrets.b``, the first one counts.
        """
        key: list[str | int] = []
        data: Any = self.data
        rest = location.partition(", ")[0]
        while rest and isinstance(data, dict):
            # A name may have dots in it.
            name = rest
            while name and name not in data:
                name = name.rpartition(".")[0]
            if not name:
                break
            key.append(name)
            data, rest = data[name], rest.removeprefix(name).removeprefix(".")
        source, source_key = self.origin(tuple(key))
        return source.file, source.line(source_key) if key else 0

    def problem(self, key: Key, message: str) -> ConfigProblem:
        """Return a problem with the file and line of a key."""
        source, source_key = self.origin(key)
        if source_key and (invisible := _describe_invisible_character(str(source_key[-1]))):
            message = f"the key has {invisible}; {message}"
        return ConfigProblem(source.file, source.line(source_key), dotted_key(source_key), message)


def dotted_key(key: Key) -> str:
    """Format a key path as users write it: ``notify[0].format``."""
    text = ""
    for part in key:
        text += f"[{part}]" if isinstance(part, int) else f".{part}" if text else part
    return text


def read(file: str) -> YamlDocument:
    """Read a YAML file; nothing of its contents is quoted in an error.

    Raises:
        ConfigError: The file cannot be read or is not YAML. Other errors are in ``problems``.
    """
    try:
        text = decode(read_bytes(file))
    except OSError as error:
        hint = "" if isinstance(error, NotText) else ": name the file with -c or $BRIDGE_CONFIG"
        problem = ConfigProblem(file, 0, "", f"cannot be read ({error.strerror}){hint}")
        raise ConfigError((problem,)) from None
    return parse_yaml_text(file, text)


def parse_yaml_text(file: str, text: str, *, as_text: bool = False) -> YamlDocument:
    """Parse the text of a file; otherwise as ``read``. For ``as_text`` see ``Parser``."""
    text = _without_surrogate_pairs(text)
    try:
        parser = Parser(text, as_text=as_text)
        data = parser.document()
    except (YamlRefused, yaml.YAMLError) as error:
        line, message = (
            error.args if isinstance(error, YamlRefused) else _describe_syntax_error(error, text)
        )
        raise ConfigError((ConfigProblem(file, line, "", message),)) from None
    source = YamlDocument(file=file, text=text, as_text=as_text, values=parser.values)
    source.problems += (
        ConfigProblem(file, line, dotted_key(key), reason) for line, key, reason in parser.problems
    )
    if isinstance(data, dict):
        source.data = data
    elif data is not None:
        example_key = "services" if as_text else "vault"
        message = f"a mapping is needed: keys such as `{example_key}:` and `secrets:`"
        source.problems.append(ConfigProblem(file, 1, "", message))
    return source


_JSON_ESCAPE = re.compile(r"\\\\|(\\u[dD][89abAB]..\\u[dD][c-fC-F]..)")


def _without_surrogate_pairs(text: str) -> str:
    """Replace the one escape of a JSON file that YAML lacks, that of a character above U+FFFF."""
    if not any(match[1] for match in _JSON_ESCAPE.finditer(text)):
        return text
    try:
        json.loads(text)
    except ValueError, RecursionError:
        return text
    return _JSON_ESCAPE.sub(lambda m: json.loads(f'"{m[1]}"') if m[1] else m[0], text)


def _describe_syntax_error(error: yaml.YAMLError, text: str) -> tuple[int, str]:
    """Return the line and message of a syntax error, with a remedy if the line suggests one."""
    if isinstance(error, yaml.MarkedYAMLError):
        mark = error.problem_mark or error.context_mark
        line, problem = mark.line + 1 if mark else 0, error.problem or "it cannot be parsed"
    else:
        match = yaml.reader.Reader.NON_PRINTABLE.search(text)
        line = text.count("\n", 0, match.start()) + 1 if match else 0
        problem = "control characters are not allowed"
    if "nesting depth" in problem:  # libyaml scans ahead, and may reach its own limit first
        return line, TOO_DEEP
    lines = text.split("\n", line)[:line] or [""]
    if re.match(r"[ -]*\t", lines[-1]) or repr("\t") in problem:
        return line, "not YAML: a tab stands where YAML takes spaces only"
    # These two quote only YAML's punctuation. Any other quote may be part of a credential.
    if not problem.startswith(("did not find expected", "could not find expected")):
        problem = problem.split("'", 1)[0].removesuffix("but found ").rstrip(" ,:")
    return line, f"not YAML: {problem}{_syntax_error_hint(lines)}"


def _syntax_error_hint(lines: list[str]) -> str:
    """Return a hint from the lines up to an error. The parser may notice it a few lines late."""
    if lines[-1].startswith("```"):
        return "; remove the ``` lines of Markdown"
    for offset, written in enumerate(reversed(lines[-5:])):
        if invisible := _describe_invisible_character(written.replace("\t", " ")):
            return f"; line {len(lines) - offset} has {invisible}"
    return f"; {BRACES_HINT}" if "{{" in lines[-1] else ""


_BLANK = re.compile("[\u034f\u115f\u1160\u2800\u3164\ufe00-\ufe0f\uffa0]")
"""Characters that count as printable and show nothing."""


def _describe_invisible_character(text: str) -> str:
    """Name the first invisible character of a text; empty if it has none."""
    for letter in text:
        if not letter.isprintable() or _BLANK.match(letter):
            name = unicodedata.name(letter, "control character")
            return f"the invisible character U+{ord(letter):04X} ({name})"
    return ""


def yaml_text_with_key_added(text: str, parent: Key, name: str, value: str) -> str | None:
    """Return the text with ``name: value`` in a mapping; None if more than that would change.

    Name and value must need no quotes.
    """
    if text.lstrip().startswith("{"):
        return None  # probably JSON, which its other readers would no longer parse
    try:
        node: Any = yaml.compose(text, Loader=yaml.SafeLoader)
        for part in parent:
            node = {key.value: child for key, child in node.value}[part]
        first_key = node.value[0][0].start_mark
        line_end = "\r\n" if "\r\n" in text else "\n"
        separator = ", " if node.flow_style else line_end + " " * first_key.column
        edited = f"{text[: first_key.index]}{name}: {value}{separator}{text[first_key.index :]}"
        before = parse_yaml_text("", text)
        after = parse_yaml_text("", edited)
    except LookupError, yaml.YAMLError, ConfigError:
        return None
    # Through an anchor, the key would reach other mappings too.
    if after.problems or after.data != _with_nested_value(before.data, (*parent, name), value):
        return None
    return edited


def _with_nested_value(data: Any, key: Key, value: str) -> Any:
    if not key:
        return value
    return {**data, key[0]: _with_nested_value(data.get(key[0]), key[1:], value)}


_INCLUDABLE_KEYS = ("secrets", "trees")

_JOIN = (
    "if both mean one secret, join them: add this entry's `services`, and any `stack_keys` and"
    " `adopt_names`, to the other entry, and delete this one. Otherwise rename one of them"
)


def read_with_includes(file: str) -> YamlDocument:
    """Read a configuration and its included files. Errors quote none of their contents.

    Included files may have secrets and trees, but no settings, so that whoever may add a secret
    cannot point the bridge at another Vault. A reload expands the patterns again.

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
