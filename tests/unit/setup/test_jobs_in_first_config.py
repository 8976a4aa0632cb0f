"""`init` writes `on_finished_job: scale_to_zero`, with a comment, and `config convert` does not."""

from click.testing import CliRunner

from bridge.cli import cli
from bridge.config import load
from bridge.setup.first_config import Answers, config_text


def _is_commented(text):
    lines = [line for line in text.splitlines() if line.lstrip().startswith("on_finished_job")]
    return bool(lines) and all("#" in line for line in lines)


def test_init_scales_all_finished_jobs_to_zero(tmp_path):
    text = config_text(Answers(address="https://vault"))
    (tmp_path / "bridge.yaml").write_text(text)
    assert load(str(tmp_path / "bridge.yaml"), {}).desired.rollout.scales_to_zero("any")
    assert _is_commented(text)


def test_convert_gives_no_job_a_key_of_its_own(tmp_path):
    """That key would scale a job too which cron starts with `--force`."""
    (tmp_path / "stack.yml").write_text(
        "services:\n  s:\n    deploy: {restart_policy: {condition: none}}\n    secrets: [a]\n"
        "secrets: {a: {external: true}}\n"
    )
    (tmp_path / "bridge.yaml").write_text(
        "include: [shop.yaml]\n"
        "vault: {address: 'https://v', auth: {method: token, token_file: t}}\n"
    )
    arguments = ["config", "convert", str(tmp_path / "stack.yml"), "--stack", "shop"]
    result = CliRunner().invoke(cli, arguments)
    assert result.exit_code == 0, result.output
    (tmp_path / "shop.yaml").write_text(result.stdout)
    assert (
        load(str(tmp_path / "bridge.yaml"), {}).desired.rollout.scale_to_zero_override("shop_s")
        is None
    )
