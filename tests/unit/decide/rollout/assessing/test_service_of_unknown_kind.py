"""Whole days of a service without a ``kind``, health check or port."""

from dataclasses import replace

import pytest

from bridge.decide.versions.rollback_targets import default_rollback_target
from bridge.errors import Exit
from bridge.model.configuration.desired import FileFields, Mapping, ServiceKind
from bridge.model.reasons import Reason
from bridge.model.reporting.events import Event
from bridge.model.swarm.service import RECENT_FAILURE_SECONDS
from tests.support.fakes.cluster import HASTY, POISON
from tests.support.fakes.store import references
from tests.support.one_service import NANO
from tests.unit.decide.rollout.exit_scenes import Exiting

DAY = 86400


class Day(Exiting):
    def delay_restarts(self, seconds):
        delay = {"Delay": seconds * NANO}
        self.swarm.edit(self.api, lambda spec: spec["TaskTemplate"]["RestartPolicy"].update(delay))
        self.seconds_pass(12)

    def is_stopped_after(self, seconds):
        self.clock.now += seconds
        self.swarm.stop(self.running(self.api)[0]["ID"])
        self.until(lambda: self.up, 30)
        self.restart()
        self.seconds_pass(2)

    def scale(self, count):
        self.swarm.edit(self.api, lambda spec: spec["Mode"]["Replicated"].update(Replicas=count))
        self.seconds_pass(4)

    def ten_minutes_pass(self):
        self.clock.now += RECENT_FAILURE_SECONDS
        self.seconds_pass(4)

    def awaits_freed_value(self):
        self.until(lambda: self.document().former == "unused", 80)
        document = self.document()
        outcome = document.current_outcome
        return outcome.former_version, [value.version for value in outcome.freed]


def with_an_unconfirmed_typo(**settings):
    day = Day(**settings).begins_to_exit()
    day.rotate("typo")
    return day


@pytest.mark.parametrize("guesses", [False, True])
def test_a_server_that_was_stopped_once_has_an_ordinary_rotation(guesses):
    day = Day(guesses_workers=guesses)
    day.delay_restarts(10)
    day.is_stopped_after(20 * DAY)
    assert day.status()[0] == 0
    day.rotate("right")
    assert day.awaits_freed_value() == (1, [1])


@pytest.mark.parametrize("life", [30, 660])
def test_a_server_that_was_stopped_once_is_rolled_back_from_a_typo(life):
    day = Day()
    day.is_stopped_after(life)
    day.vault.write("db", HASTY)
    day.until(lambda: len(day.sent) == 2, 90)
    assert (day.spec, day.status()[0]) == ("db1", Exit.ROLL_FAILED)


def test_so_is_one_that_swarm_does_not_restart():
    day = Day()
    policy = {"Condition": "on-failure"}
    day.swarm.edit(day.api, lambda spec: spec["TaskTemplate"]["RestartPolicy"].update(policy))
    day.seconds_pass(10)
    day.ten_minutes_pass()  # until then it may be a job in its first run
    day.vault.write("db", "typo")
    day.until(lambda: day.up == ["typo"], 80)
    day.seconds_pass(6)
    day.swarm.stop(day.running(day.api)[0]["ID"])
    day.until(lambda: day.up == ["db1"], 20)


def test_a_kind_confirms_nothing_at_0():
    day = with_an_unconfirmed_typo()
    day.scale(0)
    day.declare(ServiceKind.SERVER)
    day.ten_minutes_pass()
    day.assert_unconfirmed()
    assert "scaled to 0" in day.status()[1].message


@pytest.mark.parametrize("kind", [ServiceKind.SERVER, ServiceKind.WORKER])
def test_a_first_run_confirms_nothing_until_it_has_worked_as_its_kind(kind):
    day = Day().begins_to_exit()
    day.swarm.workers["api"] = 90
    day.rotate("db2")
    day.assert_unconfirmed()  # although it has outlasted the bake
    assert day.status()[1].reason == Reason.KIND_UNKNOWN

    day.scale(0)
    day.declare(kind)
    day.scale(1)
    day.seconds_pass(70)
    day.assert_unconfirmed()
    if kind == ServiceKind.SERVER:
        day.swarm.workers.clear()
        day.ten_minutes_pass()
    assert day.awaits_freed_value() == (1, [1])


def test_a_kind_that_comes_with_the_correction_does_not_confirm_the_typo():
    day = with_an_unconfirmed_typo()
    day.vault.write("db", "corrected")
    day.declare(ServiceKind.WORKER)
    day.restart()
    day.until(lambda: day.spec == "corrected", 20)
    assert day.awaits_freed_value() == (1, [1])


def test_a_new_version_settles_nothing_together_with_a_kind():
    day = with_an_unconfirmed_typo()
    day.scale(0)
    day.swarm.workers["api"] = 120
    day.declare(ServiceKind.SERVER)
    day.vault.write("db", "typo")
    day.restart()
    day.seconds_pass(10)
    day.scale(1)
    day.seconds_pass(40)
    day.assert_unconfirmed()


def test_an_unconfirmed_version_is_not_named_as_the_former_value():
    day = with_an_unconfirmed_typo()
    day.rotate("corrected")
    day.declare(ServiceKind.WORKER)
    assert day.awaits_freed_value() == (1, [1])


def test_a_return_to_the_proved_value_frees_none():
    day = with_an_unconfirmed_typo()
    day.rotate("db1")
    day.declare(ServiceKind.WORKER)
    day.until(lambda: day.document().complete, 30)
    assert (day.document().former, day.document().current_outcome.freed) == ("unchanged", ())


def test_the_default_rollback_skips_what_was_never_proved():
    day = with_an_unconfirmed_typo()
    day.rotate("another typo")
    assert default_rollback_target(day.look().versions_of("default", "db")) == day.version(1)


def test_a_removed_service_confirms_nothing_and_a_new_version_ends_that():
    day = Day()
    day.swarm.deploy("web", 1, "pause")
    (db,) = day.desired.secrets
    web = Mapping("web", (FileFields("db"),))
    day.desired = replace(day.desired, secrets=(replace(db, services=(web,)),))
    day.cycles_come_to_rest()
    day.begins_to_exit().rotate("typo")
    day.swarm.remove_service(day.api)
    day.ten_minutes_pass()
    day.assert_unconfirmed()
    code, condition = day.status()
    assert (code, condition.reason) == (Exit.HELD, Reason.KIND_UNKNOWN)
    assert "removed" in condition.message

    day.vault.write("db", "right")
    day.restart()
    assert day.awaits_freed_value() == (1, [1])
    assert day.events.count(Event.GOOD) == 1


def test_a_long_proof_says_why():
    day = Day(kind=ServiceKind.WORKER)
    day.delay_restarts(10)
    day.is_stopped_after(3600)
    day.vault.write("db", "db2")
    day.until(lambda: "outlasts rollout.timeout" in day.status()[1].message, 90)


def with_a_passing_reader():
    """Return a day on which ``db_v2`` is proved, and then read by a service that exits with 0."""
    day = Day()
    day.rotate("db2")
    day.awaits_freed_value()
    day.swarm.workers["cat"] = 1
    secrets = references(day.swarm.service(day.api)["Spec"])
    reader = day.swarm.deploy("cat", 1, "pause", secrets=secrets, restart={"Delay": 5 * NANO})
    day.until(lambda: day.version(2).unconfirmed, 40)
    assert day.status()[1].reason == Reason.KIND_UNKNOWN
    day.events.clear()
    return day, reader


@pytest.mark.parametrize("end", ["is removed", "loses the secret", "is removed with the stack"])
def test_a_doubt_that_arose_after_the_proof_ends_with_its_service(end):
    day, reader = with_a_passing_reader()
    if end == "loses the secret":
        day.swarm.edit(reader, lambda spec: references(spec).clear())
    else:
        day.swarm.remove_service(reader)
    if end == "is removed with the stack":
        day.swarm.remove_service(day.api)
    assert day.status()[1].reason != Reason.KIND_UNKNOWN  # even before the next cycle
    day.seconds_pass(6)
    assert day.version(2).unconfirmed is None
    assert Event.GOOD not in day.events
    if end != "is removed with the stack":
        assert day.status()[0] == 0
        assert day.awaits_freed_value() == (1, [1])


def test_such_a_doubt_outlasts_the_removal_of_another_service():
    day, _ = with_a_passing_reader()
    day.swarm.remove_service(day.api)
    day.seconds_pass(6)
    assert day.version(2).unconfirmed.services == {"cat"}


def with_a_loop_that_has_run_once(action="pause", history=5, *, is_proved=True):
    day = Day()
    day.swarm.remove_service(day.api)
    if not is_proved:
        day.swarm.remove_unused_secrets()
        day.restart()
        day.seconds_pass(8)
    day.swarm.keep_history(history)
    day.swarm.workers["api"] = 3
    file = {"Name": "db", "UID": "0", "GID": "0", "Mode": 0o444}
    secrets = [{"File": file, "SecretID": day.version(1).id, "SecretName": "db_v1"}]
    update = {"Order": "stop-first", "Monitor": 5 * NANO}
    day.api = day.swarm.deploy(
        "api", 1, action, secrets=secrets, restart={"Delay": 300 * NANO}, **update
    )
    day.seconds_pass(20)
    day.events.clear()
    return day


@pytest.mark.parametrize("is_proved", [False, True])
@pytest.mark.parametrize(("history", "sent"), [(5, ["right"]), (2, ["right", "db1", "right"])])
def test_the_bridges_updates_do_not_reset_the_count_of_exits(history, sent, is_proved):
    day = with_a_loop_that_has_run_once(history=history, is_proved=is_proved)
    day.vault.write("db", "right")
    day.seconds_pass(130)
    assert [value for _, value in day.sent] == sent
    assert (Event.SET_ASIDE in day.events) == ("db1" in sent)
    assert day.status()[1].reason == Reason.KIND_UNKNOWN
    day.assert_unconfirmed()
    day.declare(ServiceKind.WORKER)
    day.until(lambda: day.document().former == "unused", 20)


def test_such_a_loop_is_not_tried_for_ever_on_a_value_that_crashes():
    day = with_a_loop_that_has_run_once()
    day.vault.write("db", POISON)
    day.seconds_pass(400)
    assert (day.spec, day.status()[0]) == ("db1", Exit.ROLL_FAILED)
    assert len(day.sent) <= 6


def test_such_a_loop_blames_no_version_if_swarm_rolls_it_back():
    day = with_a_loop_that_has_run_once("rollback")
    day.vault.write("db", "right")
    day.until(lambda: day.version(2).was_rolled_back_for_short_worker_run(day.api), 90)
    assert not day.version(2).failed_service_ids
