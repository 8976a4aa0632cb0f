"""The health check's quick scan finds the instance name that a full load finds, or none."""

from pathlib import Path

import pytest

from bridge.cli.health import instance_name
from bridge.config import load

_REST = "vault: {address: 'http://v:1', auth: {method: token, token_file: t}}\n"


@pytest.mark.parametrize(
    ("text", "plain"),
    [
        ("", True),
        ("# instance: other\n---\n", True),
        ("instance: shop\n", True),
        ("instance: shop   # ours\n", True),
        ('instance: "shop-2"\r\n', True),
        ("instance: 'shop'\n", True),
        ("'instance': shop\n", False),
        ("instance:\n  shop\n", False),
        ("instance: &name shop\n", False),
    ],
)
def test_the_scanned_name_agrees_with_the_loaded_configuration(
    tmp_path: Path, text: str, *, plain: bool
) -> None:
    name = instance_name((text + _REST).splitlines(keepends=True))
    assert (name is not None) == plain
    file = tmp_path / "bridge.yaml"
    file.write_text(text + _REST, newline="")
    assert name in (None, load(str(file), {}).desired.instance)


@pytest.mark.parametrize(
    "text",
    [
        "{instance: shop}\n",
        "instance: shop\ninstance: other\n",
        "instance: true\n",
        "instance: [shop]\n",
        "<<: *base\n",
        "? instance\n: shop\n",
        "secrets: {a: {x: 1},\ninstance: shop}\n",
    ],
)
def test_complex_yaml_is_left_to_the_parser(text: str) -> None:
    assert instance_name(text.splitlines(keepends=True)) is None
