"""``config convert`` warns of a Redis that shares its only password with its clients."""

import pytest
import yaml
from click.testing import CliRunner

from bridge.cli import cli


@pytest.mark.parametrize(
    ("service", "warns"),
    [
        ({"image": "redis:7-alpine"}, True),
        ({"image": "valkey/valkey"}, True),
        ({"image": "own", "command": ["sh", "-c", "serve --requirepass $$(cat pw)"]}, True),
        ({"image": "own", "environment": {"REDIS_HOST": "redis-server"}}, False),
        ({"image": "redis_exporter"}, False),
        ({"image": "redis", "secrets": []}, False),
    ],
)
def test_a_redis_with_a_converted_secret(tmp_path, service, warns):
    services = {"cache": {"secrets": ["pw"], **service}, "api": {"secrets": ["pw"]}}
    compose = tmp_path / "stack.yml"
    compose.write_text(
        yaml.safe_dump({"services": services, "secrets": {"pw": {"external": True}}})
    )
    result = CliRunner().invoke(cli, ["config", "convert", str(compose), "--stack", "shop"])
    assert result.exit_code == 0, result.output
    assert ("#redis-or-valkey" in result.stderr) == warns
