"""Whole days of a service without a ``kind``, health check or port."""

from __future__ import annotations

from dataclasses import replace

import pytest

from bridge.decide.versions.commands import default_rollback_target
from bridge.errors import Exit
from bridge.model.configuration.desired import FileFields, Mapping, ServiceKind
from bridge.model.reasons import Reason
from bridge.model.reporting.events import Event
from bridge.model.swarm.service import RECENT_FAILURE_SECONDS
from tests.support.fakes.cluster import HASTY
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
        return document.replaced, [value.version for value in document.freed]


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
    assert (day.document().former, day.document().freed) == ("unchanged", ())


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
