"""How trees are written in the configuration."""

from pathlib import Path

import pytest

from bridge.config import load
from bridge.errors import ConfigError
from bridge.model.configuration.desired import Content, Format, Tree
from bridge.report.policy.rules import all_bridge_rules
from bridge.sources.kv.source import KvPrefix

_BASE = """\
vault: {address: "https://v", namespace: team, auth: {method: token, token_file: /t}}
max_age: 90d
trees:
"""


def test_a_tree_has_the_keys_of_a_secret_and_its_own(tmp_path: Path) -> None:
    file = tmp_path / "bridge.yaml"
    file.write_text(
        f"{_BASE}"
        "  - {kv: {mount: secret/, prefix: /apps/shop/}, name: 'shop_{path}', field: value,"
        " include: ['*/db'], exclude: [x], mirror: always, max_secrets: 9, max_age: never}\n"
        "  - {kv: {mount: secret, prefix: /}, name: '{path}', format: json}\n"
    )
    configuration = load(str(file), {})
    assert not configuration.warnings
    assert configuration.desired.trees == (
        Tree(
            folder=KvPrefix("team", "secret", "apps/shop"),
            name="shop_{path}",
            content=Content(format=Format.RAW, field="value"),
            max_secrets=9,
            include=("*/db",),
            exclude=("x",),
            mirror_all=True,
        ),
        Tree(
            folder=KvPrefix("team", "secret", ""),
            name="{path}",
            content=Content(format=Format.JSON),
            max_age=90 * 86400.0,
        ),
    )
    rules = {
        rule.path: rule.capabilities
        for rule in all_bridge_rules(configuration.desired, configuration.settings.vault)
    }
    assert rules["secret/metadata/apps/shop/*"] == ("list", "read")
    assert rules["secret/data/apps/shop/*"] == ("read",)
    assert rules["secret/data/*"] == ("read",)


@pytest.mark.parametrize(
    ("tree", "key"),
    [
        ("{kv: {mount: m, prefix: a}, name: shop, format: json}", "trees[0].name"),
        ("{kv: {mount: m, prefix: a}, name: 'a {path}', format: json}", "trees[0].name"),
        ("{kv: {mount: m, prefix: a}, name: 'a{path}'}", "trees[0].field"),
        ("{kv: {mount: m, prefix: a}, name: 'a{path}', format: json, field: x}", "trees[0].field"),
        ("{kv: {mount: m, prefix: ../a}, name: 'a{path}', format: json}", "trees[0].kv.prefix"),
        ("{kv: {mount: m, prefix: a}, name: 'a{path}', template: '{{ x'}", "trees[0].template"),
    ],
)
def test_an_error_is_reported_at_its_key(tmp_path: Path, tree: str, key: str) -> None:
    file = tmp_path / "bridge.yaml"
    file.write_text(f"{_BASE}  - {tree}\n")
    with pytest.raises(ConfigError) as raised:
        load(str(file), {})
    assert [problem.key for problem in raised.value.problems] == [key]
