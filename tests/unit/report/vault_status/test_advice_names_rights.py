"""Advice for the security team names each further right before the command that needs it."""

import re
from dataclasses import replace

import pytest

from bridge.model.advice.table import USUAL_STEPS
from bridge.model.configuration.settings import RequestSettings
from bridge.model.reasons import Reason
from bridge.report.vault_status.advice import RequestPath
from tests.support.builders import wanted
from tests.unit.report.row_scenes import held
from tests.unit.report.wait_scenes import to_do

REQUESTS = RequestPath(RequestSettings(), "paris")

_WRITES_A_VALUE = re.compile(r"vault kv (put|patch) secret/apps/db ")


@pytest.mark.parametrize("kind", ["kv", "database"])
@pytest.mark.parametrize("reason", USUAL_STEPS)
def test_only_a_write_of_the_value_comes_without_a_right_or_an_addressee(reason, kind):
    advice = to_do(replace(held(reason), kind=kind), wanted("db"), 1, requests=REQUESTS)
    for before, command in re.findall("([^`]*)`([^`]*)`", advice):
        if command.startswith("vault ") and not _WRITES_A_VALUE.match(command):
            assert "(needs " in before or "ask Vault's administrators" in advice, advice


def test_a_destroyed_version_cannot_be_patched():
    assert "vault kv put " in to_do(held(Reason.VERSION_DESTROYED), wanted("db"), 1)
