"""A configuration that cannot be loaded does not weaken the verification of evidence."""

import json

import pytest
from click.testing import CliRunner

from bridge.cli import cli
from bridge.errors import ConfigError
from bridge.evidence.chain import next_record
from bridge.model.stored.audit_head import AuditHead


@pytest.mark.parametrize("flags", [(), ("--offline",)])
def test_an_invalid_configuration_is_ignored_only_offline(tmp_path, flags):
    log, config = tmp_path / "audit.jsonl", tmp_path / "bridge.yaml"
    log.write_text(json.dumps(next_record({"act": "mirrored"}, AuditHead())))
    config.write_text("typo: 1\n")
    result = CliRunner().invoke(cli, ["-c", str(config), "evidence", *flags, str(log)])
    assert ("Whole" in result.output) == bool(flags)
    assert isinstance(result.exception, ConfigError) == (not flags)
