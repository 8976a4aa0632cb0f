"""A rollback passes over a version that was superseded before any service had proved it."""

import pytest

from tests.model.harness.pair import Pair
from tests.support.fakes import LATE, POISON
from tests.support.fakes.store import secrets_of


def superseded(action, second, seconds):
    """Write a second and, after some seconds, a bad third version; return the later updates."""
    pair, sent = Pair(action), []

    def note(_id, _before, after):
        names = (reference["SecretName"] for reference in secrets_of(after["TaskTemplate"]))
        sent.extend(name for name in names if name.startswith("db"))

    pair.comes("db", second)
    pair.seconds_pass(seconds)
    pair.swarm.seen_update = note
    pair.comes("db", POISON)
    return pair, sent


@pytest.mark.parametrize("action", ["pause", "continue"])
def test_the_service_returns_to_the_good_version_at_once(action):
    pair, sent = superseded(action, LATE, 2)
    assert pair.rests() == (["db_v1", "key_v1"], ["db_v3"])
    assert sent == ["db_v3", "db_v1"]


def test_swarms_own_rollback_goes_to_the_version_between_and_the_bridge_then_goes_on():
    pair, sent = superseded("rollback", LATE, 2)
    assert pair.rests() == (["db_v1", "key_v1"], ["db_v2", "db_v3"])
    assert sent == ["db_v3", "db_v1", "db_v3"], "either may have failed, so one is tried alone"


def test_a_version_that_the_service_has_baked_on_is_its_rollback_target():
    pair, sent = superseded("pause", "second", 30)
    pair.rests()
    assert sent == ["db_v3", "db_v2"]


def test_the_version_between_is_tried_if_the_good_one_fails_too():
    pair = Pair("pause")
    pair.comes("key", "another")
    pair.rests()
    pair.comes("db", "second")
    pair.seconds_pass(2)
    pair.swarm.rejected.add("good")
    pair.comes("db", POISON)
    assert pair.rests()[0] == ["db_v2", "key_v2"]
