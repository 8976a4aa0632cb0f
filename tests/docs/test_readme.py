"""The README's example configuration is one that the bridge accepts."""

from __future__ import annotations

import re

from bridge.config.load import load
from tests.support.lab import ROOT


def test_the_example_mirrors_a_kv_field_under_an_alias(tmp_path):
    (example,) = re.findall(r"```yaml\n(.*?)```", (ROOT / "README.md").read_text(), re.DOTALL)
    file = tmp_path / "bridge.yaml"
    file.write_text(example)

    (secret,) = load(str(file), {}).desired.secrets

    assert (secret.source.mount, secret.source.path) == ("secret", "shop/db")
    assert secret.content.field == "password"
    assert dict(secret.aliases) == {"": "db_password"}
