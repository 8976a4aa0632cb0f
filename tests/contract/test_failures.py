"""The bridge's assumptions about failed updates and rollbacks."""

from typing import Any

import pytest

from bridge.errors import SwarmRefused
from bridge.model.text.times import parse_nanoseconds
from tests.contract.sides import SwarmSide, is_finished
from tests.support.fakes import FIRST, LATE, POISON
from tests.support.swarm import LONG_MONITOR

# --- failures ------------------------------------------------------------------------------------


def _bad_roll(
    side: SwarmSide, action: str, replicas: int = 3, content: str = POISON, **update: Any
) -> str:
    side.secret("good")
    side.secret("bad", content)
    if content == POISON and action != "continue":
        update["Monitor"] = LONG_MONITOR
    service = side.deploy("api", "good", replicas, action, **update)
    side.roll(service, "bad")
    return service


def test_failed_task_reports_its_error(side: SwarmSide) -> None:
    service = _bad_roll(side, "pause", 1)
    side.until_state(service, "paused")
    failed = [t for t in side.holders(service, "bad") if t["Status"]["State"] == "failed"]
    assert failed
    assert {task["Status"]["Err"] for task in failed} == {"task: non-zero exit (3)"}
    assert {task["DesiredState"] for task in failed} == {"shutdown"}
    assert any(
        task["ID"] in side.client.service(service)["UpdateStatus"]["Message"] for task in failed
    )


def test_automatic_rollback_leaves_no_previous_spec(side: SwarmSide) -> None:
    """Only the tasks still show which secret was tried."""
    service = _bad_roll(side, "rollback")
    side.until_state(service, "rollback_started", "rollback_completed")
    assert side.spec(service) == ("good",)
    assert side.previous(service) is None
    side.until_state(service, "rollback_completed")
    side.until_running(service, "good", "good", "good")
    side.until_ended(service, "bad")
    assert any(t["Status"]["State"] == "failed" for t in side.holders(service, "bad"))
    with pytest.raises(SwarmRefused, match="does not have a previous spec"):
        side.roll_back(service)


def test_new_task_on_a_drained_node_counts_as_a_failure(side: SwarmSide) -> None:
    """The task that Swarm blames is shut down, and has no error."""
    side.secret("good")
    side.secret("new")
    service = side.deploy("api", "good", 1, "rollback", Monitor=60 * 10**9)
    side.roll(service, "new")
    side.until_running(service, "new")
    (new_task,) = side.running(service)
    side.drain()
    side.until_state(service, "rollback_started")
    assert side.client.service(service)["UpdateStatus"]["Message"].endswith(f"of task {new_task}")
    (ended,) = [task for task in side.tasks(service) if task["ID"] == new_task]
    assert (ended["Status"]["State"], ended["DesiredState"]) == ("shutdown", "shutdown")
    assert not ended["Status"].get("Err")
    side.room()
    side.until_running(service, "good")


def test_paused_update_keeps_healthy_old_tasks(side: SwarmSide) -> None:
    """Slots that began are finished: the failed one keeps crashing, and maybe one more."""
    service = _bad_roll(side, "pause", 4)
    side.until_state(service, "paused")
    assert side.spec(service) == ("bad",)
    assert side.previous(service) == ("good",)
    side.until(lambda: _has_settled(side, service))
    failed = {t["ID"] for t in side.holders(service, "bad") if t["Status"]["State"] == "failed"}
    side.until(lambda: _failed_since(side, service, failed))
    assert ("good",) in side.running(service).values()
    assert side.state(service) == "paused"


def _has_settled(side: SwarmSide, service: str) -> bool:
    """Return whether each slot that a paused update began has had a task finish."""
    bad = side.holders(service, "bad")
    return {t["Slot"] for t in bad} == {t["Slot"] for t in bad if is_finished(t)}


def _failed_since(side: SwarmSide, service: str, before: set[str]) -> bool:
    """Return whether a further task has failed; the engine keeps restarting them."""
    bad = side.holders(service, "bad")
    return any(t["Status"]["State"] == "failed" and t["ID"] not in before for t in bad)


def test_continue_reports_completed_while_every_task_crashes(side: SwarmSide) -> None:
    """The engine keeps a few finished tasks for each slot, and soon none of the old ones."""
    service = _bad_roll(side, "continue", 1)
    assert side.until_state(service, "completed")[-2:] == ["updating", "completed"]
    assert side.spec(service) == ("bad",)
    side.until(lambda: not side.holders(service, "good"))
    assert side.state(service) == "completed"
    assert 1 < len(side.tasks(service)) <= 6


def test_continue_completes_without_monitoring_a_restarted_task(side: SwarmSide) -> None:
    monitor = 5_000_000_000
    service = _bad_roll(side, "continue", 1, LATE, Monitor=monitor)
    side.until_state(service, "completed")
    side.until(lambda: bool(side.running(service)))
    (task,) = [task for task in side.tasks(service) if task["ID"] in side.running(service)]
    completed = parse_nanoseconds(side.client.service(service)["UpdateStatus"]["CompletedAt"])
    assert completed - parse_nanoseconds(task["UpdatedAt"]) < monitor


def test_failure_after_monitoring_leaves_the_update_completed(side: SwarmSide) -> None:
    """This holds even while the update runs; the engine restarts it with the current spec."""
    service = _bad_roll(side, "rollback", 4, LATE)
    side.until_state(service, "completed")
    side.until(lambda: _failed_since(side, service, set()))
    assert side.state(service) == "completed"
    assert side.spec(service) == ("bad",)


def test_a_failed_rollback_is_paused(side: SwarmSide) -> None:
    """The secret of the rollback target was removed meanwhile."""
    side.secret("good")
    side.secret("bad", FIRST)
    service = side.deploy("api", "good", 2, Order="stop-first", Parallelism=0, Monitor=LONG_MONITOR)
    reference = side.reference("good")
    side.roll(service, "bad")
    side.client.remove_secret(reference["SecretID"])
    side.until_state(service, "rollback_paused")
    assert side.spec(service) == ("good",)
    assert side.previous(service) is None
    errors = {task["Status"].get("Err", "") for task in side.holders(service, "good")}
    assert any(f"secret {reference['SecretID']} not found" in error for error in errors)
    assert side.client.service(service)["UpdateStatus"]["Message"].startswith("update paused")


@pytest.mark.parametrize(("order", "left"), [("start-first", 1), ("stop-first", 0)])
def test_unstartable_task_spares_the_old_one_only_with_start_first(
    side: SwarmSide, order: str, left: int
) -> None:
    """The engine accepts a non-numeric owner, but no task starts with it."""
    side.secret("good")
    service = side.deploy("api", "good", 1, "pause", Order=order)
    (old,) = side.running(service)
    side.edit(
        service,
        lambda spec: spec["TaskTemplate"]["ContainerSpec"]["Secrets"][0]["File"].update(UID="www"),
    )
    side.until_state(service, "paused")
    side.until(lambda: _unstarted_count(side, service) > 1)
    assert list(side.running(service)) == [old] * left


def _unstarted_count(side: SwarmSide, service: str) -> int:
    """Count the tasks that did not start because of their file's owner."""
    errors = [task["Status"].get("Err", "") for task in side.tasks(service)]
    return sum('parsing "www": invalid syntax' in error for error in errors)


# --- leaving a pause -----------------------------------------------------------------------------


def test_any_write_resumes_a_paused_update(side: SwarmSide) -> None:
    """Even a no-op write does; the update then fails and pauses again."""
    # The updater goes on with the next slot until it learns of a failure, and one must be left.
    service = _bad_roll(side, "pause", 6)
    side.until_state(service, "paused")
    # The updater may have begun a slot whose task is not listed yet. It ignores a no-op write until
    # that slot is done.
    side.pass_by()
    side.until(lambda: _has_settled(side, service))
    started = side.client.service(service)["UpdateStatus"]["StartedAt"]
    side.edit(service, lambda _: None)
    side.until_state(service, "paused")
    assert side.client.service(service)["UpdateStatus"]["StartedAt"] != started
    assert side.previous(service) == ("bad",)


def test_rollback_from_a_pause_keeps_healthy_old_tasks(side: SwarmSide) -> None:
    service = _bad_roll(side, "pause")
    side.until_state(service, "paused")
    side.until(lambda: _has_settled(side, service))
    # A slot that is still starting a bad task may lose its old one before the rollback.
    busy = {task["Slot"] for task in side.holders(service, "bad") if not is_finished(task)}
    healthy = {task["ID"] for task in side.holders(service, "good") if task["Slot"] not in busy}
    kept = healthy & set(side.running(service))
    side.roll(service, "good")
    side.until_state(service, "completed")
    side.until_running(service, "good", "good", "good")
    assert kept
    assert kept <= set(side.running(service))
    side.until_ended(service, "bad")


# --- docker service rollback ---------------------------------------------------------------------


def test_manual_rollback_swaps_spec_and_previous_spec(side: SwarmSide) -> None:
    side.secret("one")
    side.secret("two")
    service = side.deploy("api", "one", 1)
    side.roll(service, "two")
    side.until_state(service, "completed")
    for now, then in (("one", "two"), ("two", "one")):
        before = side.client.service(service)["UpdateStatus"]
        side.roll_back(service)
        assert side.spec(service) == (now,)
        assert side.previous(service) == (then,)
        states = side.until_state(service, "rollback_completed")
        assert states == ["rollback_started", "rollback_completed"]
        side.until_running(service, now)
        status = side.client.service(service)["UpdateStatus"]
        assert status["Message"] == "rollback completed"
        assert parse_nanoseconds(status["StartedAt"]) >= parse_nanoseconds(before["CompletedAt"])
        assert parse_nanoseconds(status["CompletedAt"]) > parse_nanoseconds(status["StartedAt"])


def test_service_that_was_never_updated_cannot_be_rolled_back(side: SwarmSide) -> None:
    side.secret("one")
    service = side.deploy("api", "one", 1)
    with pytest.raises(SwarmRefused, match="does not have a previous spec"):
        side.roll_back(service)


def test_manual_rollback_interrupts_a_running_update(side: SwarmSide) -> None:
    side.secret("one")
    side.secret("two")
    service = side.deploy("api", "one", 2)
    side.roll(service, "two")
    side.until(lambda: ("two",) in side.running(service).values())
    side.roll_back(service)
    side.until_state(service, "rollback_completed")
    side.until_running(service, "one", "one")
    assert side.previous(service) == ("two",)


def test_manual_rollback_to_a_removed_secret_is_accepted_and_fails(side: SwarmSide) -> None:
    """Afterwards only a write that replaces the reference is accepted, not even a rollback."""
    side.secret("one")
    side.secret("two")
    service = side.deploy("api", "one", 1)
    reference = side.reference("one")
    side.roll(service, "two")
    side.until_state(service, "completed")
    side.until_ended(service, "one")
    side.client.remove_secret(reference["SecretID"])
    side.roll_back(service)
    side.until_state(service, "rollback_paused")
    assert side.spec(service) == ("one",)
    errors = [task["Status"].get("Err", "") for task in side.holders(service, "one")]
    assert any(f"secret {reference['SecretID']} not found" in error for error in errors)
    with pytest.raises(SwarmRefused, match="secret not found"):
        side.label(service, "x")
    with pytest.raises(SwarmRefused, match="secret not found"):
        side.roll_back(service)
    side.roll(service, "two")
    side.until_state(service, "completed")
    side.until(lambda: ("two",) in side.running(service).values())


def test_node_keeps_a_removed_secret_while_a_task_has_it(side: SwarmSide) -> None:
    """So a rollback to it may succeed, until its last task has stopped."""
    side.secret("one")
    side.secret("two")
    service = side.deploy("api", "one", 3)
    side.roll(service, "two")
    side.until(lambda: ("two",) in side.running(service).values())
    kept = {task for task, held in side.running(service).items() if held == ("one",)}
    side.client.remove_secret(side.reference("one")["SecretID"])
    side.roll_back(service)
    side.until_state(service, "rollback_completed")
    side.until_running(service, "one", "one", "one")
    assert kept
    assert kept <= set(side.running(service))
