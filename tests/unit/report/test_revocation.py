"""What `status` and the page add to the list of unused values."""

from dataclasses import replace

from bridge.model.reasons import Reason
from bridge.model.versions.source import HAND_MADE_VERSION
from bridge.model.versions.version_name import VersionName
from bridge.report.revocation import revocation_lines
from tests.unit.report.row_scenes import held


def test_an_unused_hand_made_secret_may_be_the_only_copy():
    names = VersionName(HAND_MADE_VERSION, "key_v2"), VersionName(1, "key_v3")
    freed = tuple((name, ()) for name in names)
    condition = replace(held(Reason.PAUSED), freed=freed)
    *_, warning = revocation_lines([condition])
    assert warning.startswith("Vault may lack the value of key_v2. Keep")
