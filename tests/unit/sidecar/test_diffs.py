"""`deploy` shows the edit, and not what merging the included files does to the text."""

import pytest

from bridge.sidecar.deployment import configuration_diff

OLD = """\
# Written by init.
secrets:
  db:  # the shop's
    kv: {mount: secret, path: db}
    mode: 0400
"""
GENERATED = "secrets:\n  db:\n    mode: 0440\n    kv:\n      path: db\n      mount: secret\n"


@pytest.mark.parametrize(
    ("old", "new", "changes"),
    [
        (OLD, GENERATED, ["-    mode: 0400", "+    mode: 0440"]),
        (OLD, OLD + "poll: {at_rest: 1s}\n", ["+poll: {at_rest: 1s}"]),
        ("secrets: [", "secrets: {}", ["-secrets: [", "+secrets: {}"]),
    ],
)
def test_only_the_edit_is_shown(old, new, changes):
    assert [line for line in configuration_diff(old, new)[2:] if line[0] in "+-"] == changes
