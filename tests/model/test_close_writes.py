"""Several writes close together cost a service neither time nor its working tasks."""

import pytest

from bridge.model.reasons import State
from tests.model.harness.operated import Operated, entry
from tests.support.fakes import POISON


def during_a_long_bake(action):
    bench = Operated(entry("crt"), entry("pw"), action=action, crt={"crt": "c1"}, pw={"pw": "p1"})
    bench.configure_rollout(bake=120.0)
    bench.patch("crt", crt="c2")
    bench.seconds_pass(10)
    return bench


def test_a_password_waits_for_no_long_bake_and_shortens_none():
    bench = during_a_long_bake("pause")
    bench.patch("pw", pw="p2")
    bench.seconds_pass(40)
    assert bench.values == ["c2", "p2"]
    assert bench.condition("crt").state == State.ROLLING
    bench.seconds_pass(220)
    assert {bench.condition(name).state for name in ("crt", "pw")} == {State.SYNCED}


@pytest.mark.parametrize("action", ["pause", "rollback"])
def test_a_typo_during_a_long_bake_does_not_take_the_baking_version_away(action):
    bench = during_a_long_bake(action)
    bench.patch("pw", pw=POISON)
    bench.seconds_pass(260)
    assert ["c2", POISON] in bench.specs
    assert all(crt == "c2" for crt, _ in bench.specs[1:])
    assert bench.values == ["c2", "p1"]
    assert not any(version.quarantined for version in bench.look().versions_of("default", "crt"))
