"""`init` turns the guess at workers off, and `config convert` names those that a file shows."""

from __future__ import annotations

import pytest
from click.testing import CliRunner

from bridge.cli import cli
from bridge.config import load
from bridge.setup.first_config import Answers, config_text


def test_init_turns_the_guess_off(tmp_path):
    (tmp_path / "bridge.yaml").write_text(config_text(Answers(address="https://vault")))
    assert not load(str(tmp_path / "bridge.yaml"), {}).desired.rollout.guesses_workers


@pytest.mark.parametrize(
    ("keys", "is_named"),
    [
        ("deploy: {restart_policy: {delay: 1h}}", True),
        ("deploy: {restart_policy: {delay: 1h}}, ports: [80]", False),
        ("deploy: {restart_policy: {delay: 1h, condition: on-failure}}", False),
        ("deploy: {restart_policy: {delay: 5s}}", False),
        ("deploy: {restart_policy: [delay]}", False),
        ("deploy: null", False),
    ],
)
def test_convert_names_a_timer(keys, is_named):
    stack = f"services: {{s: {{secrets: [a], {keys}}}}}\nsecrets: {{a: {{external: true}}}}\n"
    result = CliRunner().invoke(cli, ["config", "convert", "-", "--stack", "shop"], input=stack)
    assert result.exit_code == 0, result.output
    assert ("`shop_s: {kind: worker}`" in result.stderr) == is_named
