"""The bridge's assumptions about successful service updates."""

import copy

import pytest

from bridge.errors import NotFound, OutOfSequence, SwarmRefused
from bridge.model.text.times import parse_nanoseconds
from tests.contract.sides import SwarmSide, is_finished
from tests.support.fakes import Json


@pytest.fixture
def api(side: SwarmSide) -> str:
    """A service with two tasks on the secret ``one``; ``two`` and ``three`` exist too."""
    for name in ("one", "two", "three"):
        side.secret(name)
    return side.deploy("api", "one")


@pytest.fixture
def parked(side: SwarmSide) -> str:
    """A service without tasks on the secret ``one``; ``two`` exists too."""
    side.secret("one")
    side.secret("two")
    return side.deploy("parked", "one", 0)


# --- the write -----------------------------------------------------------------------------------


def test_new_service_has_no_previous_spec_or_update_status(side: SwarmSide, api: str) -> None:
    (listed,) = [s for s in side.client.services() if s["ID"] == api]
    assert listed["ServiceStatus"]["DesiredTasks"] == 2
    service = side.client.service(api)
    assert service["Spec"] == listed["Spec"]
    assert "PreviousSpec" not in service
    assert "UpdateStatus" not in service
    assert {task["Slot"] for task in side.tasks(api)} == {1, 2}
    assert {task["NodeID"] for task in side.tasks(api)} <= {n["ID"] for n in side.client.nodes()}


def test_a_write_makes_the_old_spec_the_previous_one(side: SwarmSide, parked: str) -> None:
    before = side.client.service(parked)
    wanted = copy.deepcopy(before["Spec"])
    wanted["TaskTemplate"]["ContainerSpec"]["Secrets"] = [side.reference("two")]
    side.client.update_service(parked, before["Version"]["Index"], wanted)
    after = side.client.service(parked)
    assert after["Spec"] == wanted
    assert after["PreviousSpec"] == before["Spec"]
    assert after["Version"]["Index"] > before["Version"]["Index"]


def test_write_with_a_stale_index_changes_nothing(side: SwarmSide, parked: str) -> None:
    before = side.client.service(parked)
    side.label(parked, "quicker")
    spec = before["Spec"]
    spec["TaskTemplate"]["ContainerSpec"]["Secrets"] = [side.reference("two")]
    with pytest.raises(OutOfSequence):
        side.client.update_service(parked, before["Version"]["Index"], spec)
    after = side.client.service(parked)
    assert side.spec(parked) == ("one",)
    assert after["Spec"]["Labels"] == {"note": "quicker"}


def test_a_service_that_is_not_there_is_not_found(side: SwarmSide, parked: str) -> None:
    spec = side.client.service(parked)["Spec"]
    with pytest.raises(NotFound):
        side.client.service("nowhere")
    with pytest.raises(NotFound):
        side.client.update_service("nowhere", 1, spec)


@pytest.mark.parametrize("field", ["SecretID", "SecretName"])
def test_mismatched_secret_id_and_name_are_refused(
    side: SwarmSide, parked: str, field: str
) -> None:
    before = side.client.service(parked)
    spec = copy.deepcopy(before["Spec"])
    spec["TaskTemplate"]["ContainerSpec"]["Secrets"][0][field] = side.reference("two")[field]
    with pytest.raises(SwarmRefused, match="secret not found"):
        side.client.update_service(parked, before["Version"]["Index"], spec)
    assert side.client.service(parked) == before


def test_two_references_with_one_target_are_refused(side: SwarmSide, parked: str) -> None:
    before = side.client.service(parked)
    spec = copy.deepcopy(before["Spec"])
    spec["TaskTemplate"]["ContainerSpec"]["Secrets"].append(side.reference("two"))
    with pytest.raises(SwarmRefused, match="conflicting target"):
        side.client.update_service(parked, before["Version"]["Index"], spec)
    assert side.client.service(parked) == before


def test_only_a_spec_keeps_a_secret_from_being_removed(side: SwarmSide, api: str) -> None:
    """A PreviousSpec does not, and neither does a running task."""
    one, two = (side.reference(name)["SecretID"] for name in ("one", "two"))
    with pytest.raises(SwarmRefused, match="in use"):
        side.client.remove_secret(one)
    side.roll(api, "two")
    assert side.previous(api) == ("one",)
    assert not all(is_finished(task) for task in side.holders(api, "one"))
    side.client.remove_secret(one)
    with pytest.raises(SwarmRefused, match="in use"):
        side.client.remove_secret(two)


# --- the update ----------------------------------------------------------------------------------


def test_update_replaces_slots_in_turn_and_reports_its_state(side: SwarmSide, api: str) -> None:
    """The engine writes the service meanwhile, so an index soon becomes stale."""
    first = set(side.running(api))
    side.roll(api, "two")
    side.until_state(api, "updating")
    sent = side.index(api)
    assert side.until_state(api, "completed") == ["updating", "completed"]
    assert side.index(api) > sent
    status = side.client.service(api)["UpdateStatus"]
    assert parse_nanoseconds(status["StartedAt"]) < parse_nanoseconds(status["CompletedAt"])
    assert status["Message"] == "update completed"
    assert side.spec(api) == ("two",)
    assert side.previous(api) == ("one",)
    running = side.running(api)
    assert list(running.values()) == [("two",), ("two",)]
    assert not first & running.keys()
    side.until_ended(api, "one")
    left = {task["ID"]: task for task in side.holders(api, "one")}
    assert {left[task]["DesiredState"] for task in first} == {"shutdown"}
    one, two = sorted(
        side.holders(api, "two"), key=lambda task: parse_nanoseconds(task["CreatedAt"])
    )
    assert parse_nanoseconds(one["Status"]["Timestamp"]) <= parse_nanoseconds(two["CreatedAt"])


@pytest.mark.parametrize("action", ["rollback", "pause", "continue"])
@pytest.mark.parametrize("order", ["start-first", "stop-first"])
def test_engine_monitors_new_tasks_before_completing(
    side: SwarmSide, order: str, action: str
) -> None:
    """It waits for Monitor after the last task runs, and does not write the tasks meanwhile."""
    side.secret("one")
    side.secret("two")
    service = side.deploy("api", "one", 2, action, Order=order)
    side.roll(service, "two")
    side.until_state(service, "completed")
    inspected = side.client.service(service)
    monitor = inspected["Spec"]["UpdateConfig"]["Monitor"]
    running = [task for task in side.tasks(service) if task["ID"] in side.running(service)]
    assert len(running) == 2
    written = max(parse_nanoseconds(task["UpdatedAt"]) for task in running)
    assert parse_nanoseconds(inspected["UpdateStatus"]["CompletedAt"]) - written >= monitor
    assert (
        min(
            parse_nanoseconds(task["UpdatedAt"]) - parse_nanoseconds(task["CreatedAt"])
            for task in running
        )
        > 0
    )


@pytest.mark.parametrize("order", ["start-first", "stop-first"])
def test_order_decides_whether_the_old_task_stops_first(side: SwarmSide, order: str) -> None:
    side.secret("one")
    side.secret("two")
    service = side.deploy("single", "one", 1, Order=order)
    side.roll(service, "two")
    side.until_state(service, "completed")
    side.until_ended(service, "one")
    (old,), (new,) = side.holders(service, "one"), side.holders(service, "two")
    ended, ran = (parse_nanoseconds(task["Status"]["Timestamp"]) for task in (old, new))
    assert ran < ended if order == "start-first" else ended <= ran


def test_service_without_tasks_gets_no_update_status(side: SwarmSide, parked: str) -> None:
    """A rollback is the exception: the request itself sets the status."""
    side.roll(parked, "two")
    side.pass_by()
    assert side.state(parked) is None
    assert side.spec(parked) == ("two",)
    assert side.previous(parked) == ("one",)
    assert not side.tasks(parked)
    side.roll_back(parked)
    side.until_state(parked, "rollback_completed")
    assert side.spec(parked) == ("one",)
    assert side.previous(parked) == ("two",)


# --- edits by others -----------------------------------------------------------------------------


def _change_nothing(_: Json) -> None:
    """Change nothing."""


def test_write_without_restarts_clears_update_status_and_rollback_target(side: SwarmSide) -> None:
    """The tasks keep running."""
    side.secret("one")
    side.secret("two")
    service = side.deploy("single", "one", 1)
    side.roll(service, "two")
    side.until_state(service, "completed")
    tasks, index = side.running(service), side.index(service)
    side.label(service, "x")
    assert side.state(service) is None
    assert side.previous(service) == ("two",)
    assert side.index(service) > index
    side.edit(service, _change_nothing)
    side.pass_by()
    assert side.state(service) is None
    assert side.running(service) == tasks


def test_label_write_restarts_a_running_update(side: SwarmSide, api: str) -> None:
    side.roll(api, "two")
    side.until_state(api, "updating")
    started = side.client.service(api)["UpdateStatus"]["StartedAt"]
    side.until(lambda: ("two",) in side.running(api).values())
    kept = {task for task, held in side.running(api).items() if held == ("two",)}
    side.label(api, "x")
    side.until_state(api, "updating")
    assert side.client.service(api)["UpdateStatus"]["StartedAt"] != started
    assert side.previous(api) == ("two",)
    side.until_state(api, "completed")
    side.until_running(api, "two", "two")
    assert kept <= set(side.running(api))


def test_label_write_leaves_no_new_task_waiting(side: SwarmSide) -> None:
    """The task that waits for its predecessor to stop outlives the updater that created it."""
    side.secret("one")
    side.secret("two")
    api = side.deploy("api", "one", 1, "pause", Order="stop-first")
    side.until_running(api, "one")
    side.roll(api, "two")
    side.until(lambda: len(side.tasks(api)) > 1)
    side.label(api, "x")
    side.until_running(api, "two")


def test_no_op_write_hides_a_running_update(side: SwarmSide, api: str) -> None:
    """The update continues, but is reported neither as running nor as completed."""
    side.roll(api, "two")
    side.until(lambda: ("two",) in side.running(api).values())
    side.edit(api, _change_nothing)
    assert side.state(api) is None
    side.until_running(api, "two", "two")
    side.pass_by()
    assert side.state(api) is None
    assert side.previous(api) == ("two",)


def test_a_second_update_supersedes_the_first(side: SwarmSide, api: str) -> None:
    side.roll(api, "two")
    side.until(lambda: ("two",) in side.running(api).values())
    side.roll(api, "three")
    assert side.until_state(api, "completed")[-2:] == ["updating", "completed"]
    side.until_running(api, "three", "three")
    assert side.spec(api) == ("three",)
    assert side.previous(api) == ("two",)
    side.until_ended(api, "one")
    side.until_ended(api, "two")


def test_an_update_goes_on_when_the_service_is_scaled_up(side: SwarmSide, api: str) -> None:
    side.roll(api, "two")
    side.until(lambda: ("two",) in side.running(api).values())
    side.scale(api, 3)
    side.until_state(api, "completed")
    side.until_running(api, "two", "two", "two")
    assert side.previous(api) == ("two",)
    side.until_ended(api, "one")


def test_an_update_goes_on_when_the_service_is_scaled_down(side: SwarmSide, api: str) -> None:
    """If the remaining slot is already new, no update status is reported."""
    side.roll(api, "two")
    side.until(lambda: ("two",) in side.running(api).values())
    side.scale(api, 1)
    side.until_running(api, "two")
    side.until_ended(api, "one")
    assert side.state(api) in (None, "updating", "completed")


def test_scaling_down_removes_tasks_without_an_update_status(side: SwarmSide, api: str) -> None:
    first = set(side.running(api))
    side.scale(api, 0)
    side.until(lambda: not side.tasks(api))
    assert side.state(api) is None
    side.scale(api, 2)
    side.until_running(api, "one", "one")
    assert not first & side.running(api).keys()
    assert side.state(api) is None


# --- removal of a service ------------------------------------------------------------------------


def test_removed_service_is_gone_and_its_tasks_stop(side: SwarmSide, api: str) -> None:
    """Its secret can be removed at once, although the tasks take time to stop."""
    (one,) = [s["ID"] for s in side.client.secrets() if s["Spec"]["Name"] == side.name("one")]
    side.remove(api)
    assert api not in {service["ID"] for service in side.client.services()}
    with pytest.raises(NotFound):
        side.client.service(api)
    side.client.remove_secret(one)
    side.until(lambda: not side.running(api))


def test_recreated_service_has_another_id(side: SwarmSide, api: str) -> None:
    """It inherits neither the previous spec nor the tasks."""
    side.roll(api, "two")
    side.remove(api)
    anew = side.deploy("api", "one", 1)
    assert anew != api
    assert "PreviousSpec" not in side.client.service(anew)
    assert set(side.running(anew).values()) == {("one",)}
