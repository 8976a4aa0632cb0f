"""One key is added to a file as its author wrote it, or the file is left alone."""

import pytest

from bridge.config.yaml_file import yaml_text_with_key_added


@pytest.mark.parametrize(
    "marked",
    [
        "s:\n  a:  # ä\n    # why\n    «k: v\n    »x: 1\n  b: {x: 1}\n",
        "s:\r\n    'a':\r\n        «k: v\r\n        »x: 1",
        "\ufeff# 🔑\ns: {b: {x: 1}, a: {«k: v, »x: {y: 1}}}\n",
        "x-all: &all {x: 1}\ns:\n  a:\n    «k: v\n    »<<: *all\n",
    ],
)
def test_only_the_key_is_added(marked):
    before = marked.partition("«")[0] + marked.partition("»")[2]
    assert yaml_text_with_key_added(before, ("s", "a"), "k", "v") == marked.replace(
        "«", ""
    ).replace("»", "")


@pytest.mark.parametrize(
    "text",
    [
        "s: {a: &both {x: 1}, b: *both}",
        "s: {b: &both {x: 1}, a: *both}",
        "s: {<<: {a: {x: 1}}}",
        "s: {a: {k: null}}",
        '{"s": {"a": {"x": 1}}}',
    ],
)
def test_an_edit_with_another_effect_is_refused(text):
    assert yaml_text_with_key_added(text, ("s", "a"), "k", "v") is None
