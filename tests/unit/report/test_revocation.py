"""What `status` and the page add to the list of unused values."""

from dataclasses import replace

from bridge.model.cycle.conditions import Delivery
from bridge.model.reasons import Reason
from bridge.model.versions.former_value import FormerValue
from bridge.model.versions.source import HAND_MADE_VERSION
from bridge.model.versions.version_name import VersionName
from bridge.report.revocation import revocation_lines
from tests.unit.report.row_scenes import held


def test_an_unused_hand_made_secret_may_be_the_only_copy():
    names = VersionName(HAND_MADE_VERSION, "key_v2"), VersionName(1, "key_v3")
    unused = (FormerValue(version=n, doubt=None, is_marked=True, is_whole=True) for n in names)
    condition = replace(held(Reason.PAUSED), delivery=Delivery(former=tuple(unused)))
    *_, warning = revocation_lines([condition])
    assert warning.startswith("Vault may lack the value of key_v2. Keep")
