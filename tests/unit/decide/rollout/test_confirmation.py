"""Exits with 0 withhold a version's confirmation, and nothing else."""

from dataclasses import replace

import pytest

from bridge.decide.status.advice import advice_steps_for
from bridge.errors import Exit
from bridge.model.advice.sentences import format_steps
from bridge.model.configuration.desired import (
    FileFields,
    Mapping,
    Retain,
    ServiceKind,
)
from bridge.model.reasons import Reason
from bridge.model.reporting.events import Event
from bridge.model.stored.marks import UnconfirmedServices
from bridge.model.swarm.service import RECENT_FAILURE_SECONDS
from bridge.report.revocation import revocation_lines
from tests.support.fakes.cluster import HASTY
from tests.unit.decide.rollout.exit_scenes import Exiting


@pytest.mark.parametrize(
    ("run", "exits", "rotated_before"), [(2, 3, True), (7, 1, False), (20, 3, False)]
)
def test_a_typo_is_not_confirmed_and_its_correction_is(run, exits, rotated_before):
    bench = Exiting()
    if rotated_before:
        bench.rotate("second")  # its record has the server's uptime
    bench.begins_to_exit(run, exits).rotate("typo")
    bench.assert_unconfirmed()
    code, condition = bench.status()
    assert (code, condition.reason) == (Exit.HELD, Reason.KIND_UNKNOWN)

    bench.swarm.workers.clear()
    bench.rotate("right")
    bench.assert_unconfirmed()  # a new version does not settle the kind
    bench.clock.now += RECENT_FAILURE_SECONDS
    bench.until(lambda: bench.document().former == "unused", 10)
    # After a single exit it is a server, and so is rolled back until it exits on v1 too.
    tries = ["typo", "db1", "typo"] if exits == 1 else ["typo"]
    assert [value for _, value in bench.sent] == [*tries, "right"]


def test_each_version_arrives_and_the_advised_line_confirms_the_last():
    bench = Exiting()
    (secret,) = bench.desired.secrets
    unlisted = replace(secret, services=(), aliases=(("", "db"),))
    bench.desired = replace(bench.desired, secrets=(unlisted,), retain=Retain(1, 0.0))
    bench.begins_to_exit()
    assert "`api: {kind: worker}`" in bench.check()
    for value in ("db2", "db3", "db4"):
        bench.rotate(value)
        bench.assert_unconfirmed()
        assert bench.swarm.value(bench.look().secret_by_lower_name["db"].id) == value
    assert bench.status()[1].versions == (
        1,
        3,
        4,
    )  # the last one that is known to have worked stays
    advice = format_steps(advice_steps_for(bench.status()[1]), service="api")
    for code in ("docker service logs api", "api: {kind: worker}", "vault-bridge deploy"):
        assert f"`{code}`" in advice

    bench.declare(ServiceKind.WORKER)
    bench.until(lambda: bench.document().former == "unused", 10)
    assert bench.events.count(Event.GOOD) == 1
    assert [value for _, value in bench.sent] == ["db2", "db3", "db4"]
    assert not bench.check()


def test_a_later_wave_and_another_secret_do_not_wait():
    bench = Exiting(secrets=("db", "key"), waves=(("api",),))
    web = bench.swarm.deploy("web", 1, "pause")
    db, key = bench.desired.secrets
    db = replace(db, services=(*db.services, Mapping("web", (FileFields("db"),))))
    bench.desired = replace(bench.desired, secrets=(db, key))
    bench.cycles_come_to_rest()
    bench.begins_to_exit().rotate("db2")
    assert bench.version(2).has_baked(web)
    bench.rotate("key2", "key")
    bench.assert_unconfirmed()


def test_another_secret_of_the_path_does_not_free_the_value():
    bench = Exiting()
    bench.swarm.deploy("web", 1, "pause")
    (db,) = bench.desired.secrets
    twin = replace(db, name="twin", services=(Mapping("web", (FileFields("db"),)),))
    bench.desired = replace(bench.desired, secrets=(twin, db))
    bench.cycles_come_to_rest()
    bench.begins_to_exit(run=20).rotate("db2")
    assert "" < bench.version(2, "twin").good < bench.version(2).good
    assert Event.UNUSED not in bench.events


def test_kind_server_turns_the_exits_into_failures():
    bench = Exiting().begins_to_exit()
    bench.rotate("typo")
    bench.declare(ServiceKind.SERVER)
    bench.seconds_pass(25)
    bench.assert_unconfirmed()
    assert bench.status()[1].reason == Reason.SERVICE_UNHEALTHY


def test_scaling_to_0_confirms_nothing():
    bench = Exiting().begins_to_exit()
    bench.rotate("typo")
    bench.swarm.edit(bench.api, lambda spec: spec["Mode"]["Replicated"].update(Replicas=0))
    bench.seconds_pass(10)
    bench.assert_unconfirmed()


def test_a_task_that_stays_up_confirms_the_version():
    bench = Exiting().begins_to_exit()
    bench.rotate("db2")
    bench.swarm.workers.clear()
    bench.seconds_pass(15)
    bench.assert_unconfirmed()
    bench.clock.now += RECENT_FAILURE_SECONDS
    bench.until(lambda: bench.document().former == "unused", 10)


def test_with_the_guess_a_success_names_it_and_the_default_withdraws_it():
    bench = Exiting(guesses_workers=True).begins_to_exit()
    assert "guess_workers: true" in bench.check()
    bench.rotate("typo")
    assert bench.document().former == "unused"
    assert "guess that api" in bench.document().summary
    _unused, caveat = revocation_lines([bench.status()[1]])
    assert "guess that api" in caveat

    bench.events.clear()
    bench.configure_rollout(guesses_workers=False)
    bench.seconds_pass(3)
    bench.assert_unconfirmed()
    bench.declare(ServiceKind.WORKER)
    bench.until(lambda: bench.document().former == "unused", 10)
    assert Event.GOOD not in bench.events  # the rotation was recorded already


@pytest.mark.parametrize("text", ["", "[]", '{"services": 1}'])
def test_a_damaged_label_names_no_service(text):
    assert UnconfirmedServices.read(text) == UnconfirmedServices()


@pytest.mark.parametrize("exits", [1, 3])
def test_exits_of_last_week_do_not_cost_a_server_its_rollback(exits):
    day = 86400
    bench = Exiting()
    bench.clock.now += 30 * day
    bench.begins_to_exit(exits=exits)
    bench.swarm.workers.clear()
    bench.seconds_pass(16)
    bench.clock.now += 7 * day
    bench.seconds_pass(4)
    assert bench.status()[0] == 0
    bench.vault.write("db", HASTY)
    bench.seconds_pass(90)
    assert (bench.spec, bench.status()[0]) == ("db1", Exit.ROLL_FAILED)


def test_removing_the_stack_frees_no_value():
    bench = Exiting().begins_to_exit()
    bench.rotate("typo")
    bench.swarm.remove_service(bench.api)
    bench.seconds_pass(10)
    assert Event.UNUSED not in bench.events
