"""`rollback` ends on the value that the operator means."""

import pytest

from bridge.decide.status.advice import advice_steps_for
from bridge.model.advice.step import Command
from bridge.model.configuration.desired import Retain
from bridge.model.reasons import Reason
from tests.model.harness.operated import Operated, entry
from tests.support.fakes import POISON


def on_version_2(action="pause"):
    bench = Operated(entry("db"), action=action, db={"db": "p1"})
    bench.rotate("db", db="p2")
    return bench


@pytest.mark.parametrize(("mirrored", "unseen"), [(1, 0), (5, 0), (0, 1), (1, 2)])
def test_it_passes_the_versions_with_the_same_content(mirrored, unseen):
    bench = on_version_2()
    for number in range(mirrored):
        bench.rotate("db", other=str(number))
    bench.poll_rarely()
    for _ in range(unseen):
        bench.patch("db", other="unseen")
    assert "back to version 1" in bench.run("rollback db --wait")
    bench.seconds_pass(70)
    assert bench.values == [bench.alias("db")] == ["p1"]


def test_an_unseen_wrong_value_and_a_patch_leave_services_where_they_are():
    bench = on_version_2()
    bench.poll_rarely()
    bench.patch("db", db="wrong")
    bench.patch("db", other="x")
    bench.run("rollback db --wait")
    assert bench.values == ["p2"]


def test_an_unseen_patch_before_a_wrong_value_leaves_services_where_they_are():
    bench = on_version_2()
    bench.poll_rarely()
    bench.patch("db", other="x")
    bench.patch("db", db="wrong")
    bench.run("rollback db --wait")
    assert bench.values == ["p2"]


def test_without_other_content_it_is_refused():
    bench = Operated(entry("db"), db={"db": "p1"})
    for number in range(4):
        bench.rotate("db", other=str(number))
    assert "other content" in bench.run("rollback db --wait", code=3)


def test_without_vault_it_does_not_guess_at_a_value_that_may_be_revoked():
    bench = on_version_2()
    bench.patch("db", db="wrong")
    bench.vault.away = True
    reply = bench.run("rollback db --wait", code=3)
    assert not bench.look().operator_requests
    assert "`vault-bridge rollback db --to 1`" in reply
    assert "`vault-bridge rollback db --to 2`" in reply
    bench.run("rollback db --to 2 --wait")
    bench.vault.away = False
    bench.seconds_pass(90)
    assert bench.specs == [["p1"], ["p2"]]


@pytest.mark.parametrize("action", ["pause", "rollback"])
@pytest.mark.parametrize("wrong", ["unseen", "sealed", "failed"])
def test_the_alias_and_the_advice_follow_a_service_that_returns(action, wrong):
    bench = on_version_2(action)
    bench.configure(retain=Retain(5, 0.0))
    bench.swarm.rejected.add("p1")
    bench.poll_rarely()
    bench.patch("db", db=POISON)
    if wrong == "failed":
        bench.seconds_pass(90)
    bench.vault.away = wrong == "sealed"
    bench.run("rollback db --to 1")
    bench.specs.clear()
    advised_after_failure = []
    for _ in range(40):
        bench.seconds_pass(1)
        condition = bench.condition("db")
        if condition.reason in (Reason.SERVICE_UNHEALTHY, Reason.ROLL_FAILED):
            advised_after_failure += [step.action for step in advice_steps_for(condition)]
    assert advised_after_failure
    assert Command("resume") not in advised_after_failure, "it would let the poisoned v3 in"
    bench.vault.away = False
    bench.seconds_pass(90)
    assert bench.values == [bench.alias("db")] == ["p2"]
    assert "`vault-bridge rollback db --to 2`" in bench.advice("db")
    assert "resume" not in bench.advice("db")

    bench.run("rollback db --to 2 --wait")
    bench.settle()
    assert bench.condition("db").reason == Reason.SET_ASIDE
    bench.rotate("db", db="p4")
    bench.seconds_pass(60)
    assert bench.alias("db") == "p4"
    assert [POISON] not in bench.specs
