"""Two secrets of one service rotate close together, in memory: the good one is never blamed."""

from dataclasses import replace

import pytest

from bridge.model.reasons import State
from tests.model.harness.pair import Pair
from tests.support.builders import shown
from tests.support.fakes import LATE, POISON, Json
from tests.support.rollout_rules import serial_rollout


def rotated(action: str) -> Pair:
    """Return a pair that is at rest on the second version of ``db``."""
    pair = Pair(action)
    pair.comes("db", "good")
    pair.rests()
    return pair


ACTIONS = pytest.mark.parametrize("action", ["rollback", "pause", "continue"])


@ACTIONS
def test_a_version_that_comes_while_another_is_failing_is_not_blamed(action: str) -> None:
    pair = Pair(action)
    pair.comes("db", LATE)
    pair.seconds_pass(3)
    pair.comes("key", "newer")
    assert pair.rests() == (["db_v1", "key_v2"], ["db_v2"])


@ACTIONS
def test_a_version_that_comes_during_a_rollback_is_not_blamed(action: str) -> None:
    """An operator chooses a version that has failed there, and it fails again."""
    pair = Pair(action)
    pair.comes("db", LATE)
    pair.rests()
    pair.comes("db", "good")
    pair.rests()
    pair.rolls_back(2)
    pair.seconds_pass(3)
    pair.comes("key", "newer")
    assert pair.rests() == (["db_v3", "key_v2"], ["db_v2"])


@ACTIONS
def test_a_service_recovers_from_a_rollback_to_an_invalid_good_version(action: str) -> None:
    """Its credential is invalid, and nothing older is left. The next version cures the service."""
    pair = rotated(action)
    pair.swarm.spoil(pair.id_of("db_v1"), POISON)
    pair.rolls_back(1)
    assert pair.rests()[0] == ["db_v2", "key_v1"]
    assert pair.plan
    condition = pair.plan.conditions[0]
    assert condition.state == State.DEGRADED
    assert "`vault-bridge rollback db --to 2`" in shown(pair.plan)
    pair.comes("db", "newest")
    pair.comes("key", POISON)
    stays, blamed = pair.rests()
    assert stays == ["db_v3", "key_v1"]
    assert "key_v2" in blamed
    assert "db_v3" not in blamed


@ACTIONS
@pytest.mark.parametrize("ill", [False, True], ids=["the version fails", "the service is ill"])
def test_a_failed_rollback_returns_to_the_version_that_the_service_had(
    action: str, ill: bool
) -> None:
    """Even if another service has yet to prove that version, and an older one exists."""
    pair = rotated(action)
    pair.swarm.unplaced.add("other")
    pair.shares_db("other", 1, action)
    pair.comes("db", "good")
    pair.seconds_pass(100, rest=8)
    if ill:
        pair.swarm.sick.add("api")
    else:
        pair.swarm.spoil(pair.id_of("db_v2"), POISON)
    pair.swarm.started.clear()
    pair.rolls_back(2)
    pair.seconds_pass(50)
    pair.swarm.sick.clear()
    pair.seconds_pass(50)
    assert (pair.service, pair.id_of("db_v1")) not in pair.swarm.started
    assert pair.look().service_by_name["api"].secret_ids == {
        pair.id_of("db_v3"),
        pair.id_of("key_v1"),
    }


@pytest.mark.parametrize("action", ["pause", "continue"])
def test_a_failed_rollback_does_not_return_to_a_version_that_never_worked(action: str) -> None:
    """The operator steps in while the service is rolled back, past versions that it skipped."""
    pair = Pair(action)
    for _ in range(3):
        pair.comes("db", POISON)
        pair.cycle()
    for _ in range(60):
        if not pair.look().versions_of("default", "db")[0].quarantined:
            pair.seconds_pass(1)
    pair.rolls_back(2)
    assert pair.rests() == (["db_v1", "key_v1"], ["db_v2", "db_v4"])


def test_a_bake_is_remembered_while_a_service_is_rolled_to_that_version_again() -> None:
    pair = rotated("pause")
    pair.rolls_back(1)
    pair.rests()
    pair.operator.resume("db", "")
    pair.seconds_pass(6)
    pair.swarm.spoil(pair.id_of("db_v1"), POISON)
    pair.rolls_back(1)
    assert pair.rests() == (["db_v2", "key_v1"], ["db_v1"])


def test_a_blocked_rollback_does_not_try_an_older_version() -> None:
    """Nobody chose an older version, and it may be revoked."""
    pair = Pair("pause")
    for _ in range(2):
        pair.comes("db", "good")
        pair.rests()
    pair.swarm.started.clear()
    pair.swarm.unplaced.add("api")
    pair.rolls_back(2)
    pair.seconds_pass(30)
    pair.swarm.unplaced.clear()
    assert pair.rests() == (["db_v2", "key_v1"], [])
    assert (pair.service, pair.id_of("db_v1")) not in pair.swarm.started


@pytest.mark.parametrize("name", ["db", "key"])
def test_a_rollback_that_is_blocked_gets_no_update_until_its_tasks_start(name: str) -> None:
    """A second task that waits in a slot may cost the one that runs there."""
    pair = rotated("pause")
    pair.swarm.unplaced.add("api")
    pair.rolls_back(1)
    pair.seconds_pass(40)
    waits_on = pair.look().services[0].index
    pair.comes(name, "newer")
    pair.seconds_pass(60)
    assert pair.look().services[0].index == waits_on
    assert sum(task.running for task in pair.look().tasks) == 2
    pair.swarm.unplaced.clear()
    assert {"db": "db_v3", "key": "key_v2"}[name] in pair.rests()[0]


def test_resume_cancels_a_rollback_that_cannot_be_scheduled() -> None:
    pair = rotated("pause")
    running = {task.id for task in pair.look().tasks if task.running}
    pair.swarm.unplaced.add("api")
    pair.rolls_back(1)
    pair.seconds_pass(40)
    pair.operator.resume("db", "")
    assert pair.rests() == (["db_v2", "key_v1"], [])
    assert {task.id for task in pair.look().tasks if task.running} == running


def test_a_newer_version_is_tried_if_nodes_reject_the_tasks_of_a_rollback() -> None:
    """The older version itself may be why they do not start."""
    pair = rotated("pause")
    pair.swarm.imageless.add("api")
    pair.rolls_back(1)
    pair.seconds_pass(40)
    pair.comes("db", "newer")
    pair.seconds_pass(20)
    assert pair.look().versions_of("default", "db")[0].blocked_rollout_to(pair.service)


@pytest.mark.parametrize(("paused", "tries"), [(False, 2), (True, 1)])
def test_a_version_gets_a_second_try_only_if_another_secret_may_cure_the_service(
    paused: bool, tries: int
) -> None:
    pair = Pair("pause")
    pair.desired = replace(pair.desired, rollout=serial_rollout(bake=11.0, timeout=20.0))
    sent: list[Json] = []
    pair.swarm.seen_update = lambda _id, _before, after: sent.append(after)
    if paused:
        pair.operator.pause("key", "")
    pair.comes("db", POISON)
    pair.seconds_pass(11)  # the rollback has converged, and bakes
    pair.comes("key", "newer")
    pair.swarm.rejected.add("another typo")
    pair.comes("db", "another typo")
    assert pair.rests()[1] == ["db_v2", "db_v3"]
    assert sum("db_v3" in repr(spec) for spec in sent) == tries


def test_a_service_that_fails_by_itself_keeps_no_suspect_from_others() -> None:
    """I8: it is never healthy enough for the second try."""
    pair = Pair("pause")
    pair.shares_db("web", 2, "pause")
    pair.rests()
    pair.swarm.sick.add("api")
    pair.comes("db", "newer")
    pair.seconds_pass(60)
    pair.comes("db", "newest")
    pair.comes("key", "newer")
    pair.seconds_pass(80)
    assert [ref.secret_name for ref in pair.look().service_by_name["web"].references] == ["db_v3"]


def test_a_blocked_roll_does_not_take_away_a_file_that_was_just_restored() -> None:
    pair = Pair("pause")
    pair.loses_its_files()
    pair.seconds_pass(4)
    pair.swarm.unplaced.add("api")
    pair.seconds_pass(5)
    pair.comes("db", "good")
    pair.seconds_pass(25)
    assert "db_v1" in {ref.secret_name for ref in pair.look().services[0].references}


def test_a_blocked_roll_without_a_rollback_target_does_not_hold_a_newer_version() -> None:
    """Its tasks start at last, and fail: only the newer one can help."""
    pair = rotated("pause")
    pair.swarm.spoil(pair.id_of("db_v1"), POISON)
    pair.swarm.unplaced.add("api")
    pair.rolls_back(1)
    pair.seconds_pass(30)
    pair.swarm.unplaced.clear()
    pair.comes("db", "good")
    assert pair.rests()[0] == ["db_v3", "key_v1"]


@pytest.mark.parametrize("bad", [POISON, LATE])
@ACTIONS
def test_a_bad_version_takes_no_other_file_away(action: str, bad: str) -> None:
    """A stack deploy has removed both files, which come back with one update."""
    pair = Pair(action)
    pair.comes("db", bad)
    pair.loses_its_files()
    assert pair.rests() == (["db_v1", "key_v1"], ["db_v2"])


def test_a_scaled_up_service_is_not_rolled_back_while_its_database_starts() -> None:
    """The password was rotated at night: a rollback would leave the service down permanently."""
    pair = Pair("pause")
    pair.scales(0)
    pair.comes("db", "good")
    pair.rests()
    pair.swarm.spoil(pair.id_of("db_v1"), POISON)
    pair.swarm.sick.add("api")
    pair.scales(2)
    pair.seconds_pass(20)
    pair.swarm.sick.clear()
    assert pair.rests() == (["db_v2", "key_v1"], [])


def test_a_service_comes_to_rest_after_bad_versions_of_both_secrets() -> None:
    """They come at once, and the next ones while the service is down on them."""
    pair = Pair("rollback")
    pair.comes("key", "good")
    pair.rests()
    for name, value, seconds in (("db", LATE, 0), ("key", LATE, 2), ("db", "new", 10)):
        pair.comes(name, value)
        pair.seconds_pass(seconds)
    pair.comes("key", "new")
    assert pair.rests()[0] == ["db_v3", "key_v4"]


@ACTIONS
def test_a_version_fails_while_the_rollback_of_another_secret_is_paused(
    action: str,
) -> None:
    pair = Pair(action)
    pair.comes("db", "good")
    pair.seconds_pass(2)
    pair.rolls_back(1)
    pair.clock.now += 1  # the later command counts
    pair.operator.pause("db", "")
    pair.seconds_pass(30)
    pair.comes("key", POISON)
    assert pair.rests() == (["db_v2", "key_v1"], ["key_v2"])


def test_sync_leaves_nothing_to_do_if_tasks_start_slowly() -> None:
    """Two versions failed together, and the service comes back before each is tried alone."""
    pair = Pair("rollback")
    pair.swarm.slow.add("api")
    pair.swarm.roll_back_at_once()
    pair.comes("db", POISON)
    pair.comes("key", "newer")
    pair.syncs()
    written = len(pair.swarm.writes)
    assert pair.rests() == (["db_v1", "key_v2"], ["db_v2"])
    assert pair.swarm.writes[written:] == []
