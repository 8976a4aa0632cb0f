"""`init` and `config convert` write `on_finished_job: scale_to_zero`, with a comment."""

from __future__ import annotations

import pytest
from click.testing import CliRunner

from bridge.cli import cli
from bridge.config import load
from bridge.setup.first_config import Answers, config_text

NONE = "deploy: {restart_policy: {condition: none}}"
ON_FAILURE = "deploy: {restart_policy: {condition: on-failure}}"


def _is_commented(text):
    lines = [line for line in text.splitlines() if line.lstrip().startswith("on_finished_job")]
    return bool(lines) and all("#" in line for line in lines)


def test_init_scales_all_finished_jobs_to_zero(tmp_path):
    text = config_text(Answers(address="https://vault"))
    (tmp_path / "bridge.yaml").write_text(text)
    assert load(str(tmp_path / "bridge.yaml"), {}).desired.rollout.scales_to_zero("any")
    assert _is_commented(text)


@pytest.mark.parametrize(
    ("settings", "override", "is_job"),
    [
        (NONE, "", True),
        (ON_FAILURE, "", True),
        ("restart: 'on-failure:3'", "", True),
        ("deploy: {mode: replicated-job}", "", True),
        ("deploy: {mode: '${UNSET_MODE:-replicated-job}'}", "", True),
        ("deploy: {replicas: 1}", NONE, True),
        (NONE, "deploy: {replicas: 2}", True),
        (NONE, "deploy: {restart_policy: {condition: any}}", False),
        (ON_FAILURE, "ports: ['80:80']", False),
        (ON_FAILURE, "healthcheck: {test: [CMD, 'true']}", False),
        ("deploy: {mode: global-job}", "", False),
        ("restart: 'no'", "", False),
        ("deploy: {mode: '${UNSET_MODE:?}', restart_policy: 5}", "", False),
        ("deploy: ", "", False),
    ],
)
def test_convert_scales_each_job_to_zero(tmp_path, settings, override, is_job):
    files = {
        "stack.yml": f"services:\n  s:\n    {settings}\n"
        "    secrets: [a, b, {source: b, target: c}]\n"
        "secrets: {a: {external: true}, b: {external: true}}\n",
        "second.yml": f"services:\n  s: {{{override}}}\n",
        "bridge.yaml": "include: [shop.yaml]\n"
        "vault: {address: 'https://v', auth: {method: token, token_file: t}}\n",
    }
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    stack = [str(tmp_path / "stack.yml"), str(tmp_path / "second.yml")][: 2 if override else 1]
    result = CliRunner().invoke(cli, ["config", "convert", *stack, "--stack", "shop"])
    assert result.exit_code == 0, result.output
    (tmp_path / "shop.yaml").write_text(result.stdout)
    rollout = load(str(tmp_path / "bridge.yaml"), {}).desired.rollout
    assert (rollout.scales_to_zero("shop_s"), _is_commented(result.stdout)) == (is_job, is_job)
