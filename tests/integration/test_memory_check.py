"""`check` tells when a configuration will outgrow the stack's limit of memory."""

import re
import time

from bridge.check import check
from bridge.config import load
from bridge.model.reporting.findings import Finding, Level
from tests.support.lab import Lab

TIGHT = 91.0
"""MiB that leave room for about 35 fields."""


def _findings(lab: Lab, limit: float, *, values: bool = False) -> list[Finding]:
    loaded = load(str(lab.write_config()), {})
    findings = check(
        loaded.desired, loaded.settings, time.time(), values=values, memory_limit=limit
    )
    return [finding for finding in findings if "MiB" in finding.message]


def test_each_field_of_a_tree_counts_as_a_secret(lab: Lab) -> None:
    for path, count in (("small", 2), ("large", 70), ("deleted", 9)):
        lab.vault.write(lab.mount, f"apps/{path}", **{f"F{n}": "value" for n in range(count)})
    lab.vault.call("DELETE", f"{lab.mount}/data/apps/deleted")
    tree = {"kv": {"mount": lab.mount, "prefix": "apps"}, "name": lab.name("{path}")}
    lab.settings(trees=[tree | {"files": "all"}])
    assert not _findings(lab, TIGHT)  # no service asks for a path

    lab.settings(trees=[tree | {"files": "all", "mirror": "always"}])
    lab.vault.policy(lab.name("policy"), lab.cli("policy"))
    lab.token_file.write_text(lab.vault.make_token(lab.name("policy")))
    (without_values,) = _findings(lab, TIGHT)
    assert without_values.level == Level.NOTE
    assert "`check --values` counts them" in without_values.message

    (warning,) = _findings(lab, TIGHT, values=True)
    assert warning.level == Level.WARNING
    assert warning.message.startswith("with 72 secrets")
    (advised,) = re.findall(r"`memory: (\d+)M`", warning.message)
    assert not _findings(lab, float(advised), values=True)


def test_fields_are_counted_by_their_names_where_vault_shows_those(lab: Lab) -> None:
    lab.vault.write(lab.mount, "api", **{f"F{number}": "value" for number in range(70)})
    lab.secret("api", {}, files="all")
    lab.secret("db", {})
    lab.rotate("db")
    (warning,) = _findings(lab, TIGHT)
    assert warning.level == Level.WARNING
    assert warning.message.startswith("with 71 secrets")
