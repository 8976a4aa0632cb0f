"""The YAML reader agrees with PyYAML's loader, knows the lines, and keeps its limits."""

import json
from pathlib import Path
from typing import Any

import pytest
import yaml
from click.testing import CliRunner
from hypothesis import example, given
from hypothesis import strategies as st

from bridge.cli import cli
from bridge.config import load, yaml_file, yaml_parser
from bridge.config.yaml_file import parse_yaml_text, read
from bridge.errors import ConfigError
from tests.support.lab import ROOT

_EXAMPLE = (ROOT / "config" / "bridge.example.yaml").read_text()
_VAULT = "vault: {address: 'https://v:8200', auth: {method: token, token_file: t}}\n"
_SECRET = "secrets:\n  db:\n    kv: {mount: secret, path: db, field: v}\n"

_WORDS = st.sampled_from(
    [
        *("vault", "kv", "secrets", "a b", "x#y", "http://h:8200", "0400", "0o17", "1_000", "1.5"),
        *("yes", "null", "~", "", "=", "<<", "-", "--", "---", "...", "?", "?a", "a?", ":", ":a"),
        *("a:", "a:b", "{{ user }}", "%", "@", "`", "!", "&a", "*a", "'", '"', "a'b", "é€", "\\n"),
        *("2024-01-02", "12:30:45", "0x1F", "-7", "+.inf", "key: value", "# no", "a #b", "|", ">-"),
        *("[", "]", "{", "}", ",", "a,b", " lead", "trail ", "two\nlines", "end\n", "\n", "a\n\nb"),
    ]
)
_DATA = st.recursive(
    _WORDS | st.integers(-9, 99) | st.booleans() | st.none() | st.floats(allow_nan=False),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(_WORDS, inner, max_size=3),
    max_leaves=8,
)


@given(
    st.dictionaries(_WORDS, _DATA, min_size=1, max_size=4),
    st.sampled_from([None, True, False]),
    st.sampled_from([None, "'", '"', "|", ">"]),
    st.sampled_from(["\n", "\r\n", "\r"]),
    st.integers(12, 90),
)
def test_data_dumped_by_pyyaml_reads_back(
    data: dict[str, Any], flow: bool | None, style: str | None, newline: str, width: int
) -> None:
    text = yaml.safe_dump(
        data, default_flow_style=flow, default_style=style, width=width, allow_unicode=True
    )
    assert parse_yaml_text("f", text.replace("\n", newline)).data == data


_PIECES = st.sampled_from(
    [
        *("a", "b", "key", "0400", "null", "yes", "<<", "=", "1", "é", "{{ x }}", "http://x:1"),
        *(": ", ":", "- ", "-", "? ", "?", ", ", ",", "[", "]", "{", "}", "#", " # c", "'", '"'),
        *("\n", "\n  ", "\n    ", "\n- ", "\n  - ", "\n\n", "\r\n", "\r", " ", "  ", "\t", "\\"),
        *(
            "&a ",
            "*a",
            "!",
            "!!str ",
            "|",
            ">",
            "|-",
            "|2",
            "---",
            "...",
            "\n---\n",
            "\n...\n",
            "%",
        ),
        *("%", "@", "`", "~", "\ufeff", "\x85", "\u2028", "\xa0", "\x07", "\U0001f511"),
    ]
)


def _lined(rows: list[tuple[int, list[str]]]) -> str:
    """Return lines that begin with a key of their own, most of which fit together."""
    return "".join(
        f"{'  ' * indent}k{number}: {''.join(pieces)}\n"
        for number, (indent, pieces) in enumerate(rows)
    )


_ROWS = st.lists(st.tuples(st.integers(0, 2), st.lists(_PIECES, max_size=5)), max_size=5)


@given(st.lists(_PIECES, max_size=12).map("".join) | _ROWS.map(_lined))
@example("a: {b: c?d}")
@example("a: [b?, c]")
@example("a:\tb")
@example("a: |#\n  b")
@example("\ufeffa: b")
@example("a: b\u2028c: d")
@example("a: {b: c}\n\n\n")
@example("a: b\n...\n# end")
@example("%YAML 1.1\n---\na: b\n")
def test_any_text_is_refused_or_read_as_pyyaml_reads_it(text: str) -> None:
    try:
        source = parse_yaml_text("f", text)
        expected = yaml.load(text, yaml.CSafeLoader)
    except ConfigError, yaml.YAMLError:
        return
    assert source.problems or source.data == (expected or {})


@pytest.mark.parametrize(
    "text",
    [
        "x-a: &a {replicas: 1}\nx-b: &b {<<: *a, replicas: 2}\nx-c: *b",
        "a: &a {k: 1}\nb: &b {k: 2, j: 2}\nc: {j: 3, <<: [*a, *b]}",
        "a: &a key\n*a : [&l [*a], *l]\n'<<': 1",
        "a: {<<: &a {k: !!str 1}}\nb: *a",
    ],
)
def test_anchors_and_merge_keys(text):
    source = parse_yaml_text("f", text)
    assert (source.problems, source.data) == ([], yaml.safe_load(text))


def test_the_first_mapping_of_a_merge_wins():
    """PyYAML 6.0.4 takes the last, unless the key has only one letter."""
    source = parse_yaml_text("f", "a: &a {path: 1}\nb: &b {path: 2}\nc: {<<: [*a, *b]}")
    assert source.data["c"] == {"path": 1}


def test_an_alias_means_the_latest_anchor_of_its_name():
    source = parse_yaml_text("f", "a: [&x 1, *x, &x 2, *x]")
    assert source.data == {"a": [1, 1, 2, 2]}


def test_a_stack_keeps_the_text_of_its_scalars():
    words = ["no", "1:30", "2024-01-02", "0400", "1.10", "=", "<<"]
    source = parse_yaml_text("f", f"on: !override [{', '.join(words)}, ~]", as_text=True)
    assert source.data == {"on": [*words, None]}


@pytest.mark.parametrize("doubled", ["[*a{0}, *a{0}]", "{{k: {{<<: *a{0}}}, j: {{<<: *a{0}}}}}"])
def test_a_file_that_expands_without_end_is_refused(doubled):
    lines = [f"a{number + 1}: &a{number + 1} {doubled.format(number)}" for number in range(50)]
    with pytest.raises(ConfigError, match="exceeds the limit of 500,000 values"):
        parse_yaml_text("f", "\n".join(["a0: &a0 {k: v}", *lines]))


def test_an_alias_is_a_copy_with_the_lines_of_its_anchor():
    source = parse_yaml_text("f", "a: &a\n  k: [1]\n  j: 1\nb: &b\n  j: 2\n  <<: *a\nc: *b\n---\n")
    assert source.data["c"]["k"] is not source.data["a"]["k"]
    assert [source.line(key) for key in [("c",), ("c", "k", 0), ("c", "j")]] == [7, 2, 5]


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("poll\u200b: {}", r":2: .* U\+200B \(ZERO WIDTH SPACE\)"),
        (_SECRET.replace("db:", "db\ufe0f:"), r":3: .* U\+FE0F"),
        ("poll:\n\xa0\xa0interval: 1s", r":3: .*NO-BREAK SPACE"),
        ("a: é\x1b", r":2: .* U\+001B"),
        ("poll:\n\tinterval: 1s", ":3: not YAML: a tab"),
        ("a:\xa0b\n\nc: d", "line 2 has .*NO-BREAK SPACE"),
        ("```", ":2: .*Markdown"),
        ("a: &a [*a]", ":2: it contains itself"),
        ("a: {<<: {k: 1}, <<: {k: 2}}", ":2: a.<<: given twice"),
        ("a: {<<: 1}", ":2: .*takes a mapping"),
        ("a: 2024-13-45", ":2: .*invalid date"),
        ("---\npoll: {}", ":3: a second YAML document"),
    ],
)
def test_an_error_is_reported_with_its_line(tmp_path, text, said):
    (tmp_path / "bridge.yaml").write_text(_VAULT + text)
    with pytest.raises(ConfigError, match=said):
        load(str(tmp_path / "bridge.yaml"), {})


def test_included_files_in_utf_16_in_a_folder_that_looks_like_a_pattern(tmp_path):
    folder = tmp_path / "shop [prod] é"
    folder.mkdir()
    (folder / "main.yaml").write_text(_VAULT + "include: ['*.yml']", encoding="utf-8-sig")
    (folder / "db.yml").write_text(_SECRET, encoding="utf-16", newline="\r\n")
    assert [s.name for s in load(str(folder / "main.yaml"), {}).desired.secrets] == ["db"]


def test_included_files_share_the_limit(tmp_path, monkeypatch):
    monkeypatch.setattr(yaml_file, "MAX_VALUES", 20)
    (tmp_path / "main.yaml").write_text(_VAULT + "include: ['*.yml']")
    for name in "ab":
        (tmp_path / f"{name}.yml").write_text(_SECRET.replace("db", name))
    with pytest.raises(ConfigError, match=r"b\.yml: .* limit of 20 values"):
        load(str(tmp_path / "main.yaml"), {})


@pytest.mark.parametrize("flags", [[], ["--json"], ["--json", "--resolved"]])
def test_the_shown_configuration_loads_again(tmp_path, flags):
    file, shown = tmp_path / "bridge.yaml", tmp_path / "shown"
    file.write_text(_EXAMPLE.replace('mode: "0400"', "mode: 0440"))
    shown.write_text(CliRunner().invoke(cli, ["-c", str(file), "config", "show", *flags]).stdout)
    assert load(str(shown), {}).desired == load(str(file), {}).desired


def test_json_with_tabs_and_surrogate_pairs():
    data = {"a": ["🔑", "\\ud83d\\udd11"]}
    assert parse_yaml_text("f", json.dumps(data, indent="\t")).data == data


def test_line_numbers_are_computed_lazily() -> None:
    source = read(str(ROOT / "config" / "bridge.example.yaml"))
    assert source.lines == {}
    number = _EXAMPLE[: _EXAMPLE.index("\nsecrets:") + 1].count("\n") + 1
    assert source.line(("secrets",)) == number
    assert source.line(("secrets", "none", "such")) == number


def test_results_are_equal_without_libyaml(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    file = tmp_path / "bridge.yaml"
    file.write_text(_EXAMPLE)
    invalid = tmp_path / "mistaken.yaml"
    invalid.write_text(_EXAMPLE.replace("secrets:", "rollouts: 1\nsecrets:"))

    def problems() -> tuple[str, ...]:
        with pytest.raises(ConfigError) as raised:
            load(str(invalid), {})
        return tuple(map(str, raised.value.problems))

    with_libyaml, libyaml_problems = load(str(file), {}), problems()
    monkeypatch.setattr(yaml_parser, "_LOADER", yaml.SafeLoader)
    assert load(str(file), {}) == with_libyaml
    assert problems() == libyaml_problems


def test_a_file_that_is_nested_too_deeply_is_refused(tmp_path: Path) -> None:
    file = tmp_path / "deep.yaml"
    file.write_text("a: " + "[" * 5000)
    with pytest.raises(ConfigError, match=r"nested too deeply|not YAML"):
        load(str(file), {})


@pytest.mark.parametrize("count", [1, 199, 200, 201, 450])
def test_batched_validation_keeps_all_secrets_in_order(tmp_path: Path, count: int) -> None:
    names = [f"s{number}" for number in reversed(range(count))]
    entry = '  {0}: {{kv: {{mount: secret, path: "{0}", field: v}}}}\n'
    base = "vault: {address: 'https://v:8200', auth: {method: token, token_file: t}}\nsecrets:\n"
    file = tmp_path / "bridge.yaml"
    file.write_text(base + "".join(map(entry.format, names)))
    assert [secret.name for secret in load(str(file), {}).desired.secrets] == names
    wrong = [names[0], names[-1]]
    file.write_text(base + "".join(entry.format(n).replace("field", "feild") for n in names))
    with pytest.raises(ConfigError) as raised:
        load(str(file), {})
    problems = [str(problem) for problem in raised.value.problems]
    assert len({text.split(":")[1] for text in problems}) == count
    for name in wrong:
        assert any(f"secrets.{name}.kv.feild: unknown key" in text for text in problems)
