"""Tries of mirrored values: the one in use, a rollback's target, and former ones."""

from dataclasses import replace
from math import inf

import pytest

from bridge.decide.status.answer import former_values_of
from bridge.model.configuration.desired import Format
from bridge.model.configuration.notification import Topic
from bridge.model.content.payload import Concealed
from bridge.model.cycle.plan import CycleReport
from bridge.model.reasons import Reason
from bridge.model.versions.former_value import Answer
from bridge.report.notifications.problems import problems_of
from bridge.report.status.exits import exit_code
from tests.model.harness.operated import entry
from tests.support.fakes import POISON
from tests.support.fakes.store import secrets_of
from tests.unit.decide.versions.checked import SPOILT, Checked, serving
from tests.unit.decide.watched_bench import (
    API,
    DAY,
    DOUBTFUL,
    FINE,
    LOGIN,
    REFUSED,
    later,
    said,
    shown,
    watched,
)


@pytest.fixture
def server():
    with serving() as server:
        yield server


def test_the_value_in_use_is_tried_every_five_minutes_without_a_write(server):
    bench = watched()
    before, logins = bench.swarm.contents(), len(server.logins)
    for _ in range(3):
        later(bench, 294)
    assert (server.logins[logins:], bench.swarm.contents()) == (["p1"] * 3, before)


def test_a_disabled_key_is_reported_until_it_works_again_and_restarts_nothing(server):
    bench = watched(API)
    bench.rotate("db", pw="p2")
    server.revoked = {"p2"}
    later(bench, 300)
    assert (shown(bench), exit_code(bench.plan)) == (REFUSED, 3)
    report = CycleReport(at=0, took=0, plan=bench.plan, world=object())
    assert [problem.subject.event for problem in problems_of(report)] == [Topic.LEASE_DANGER]
    assert Answer.REVOKE not in {value.answer for value in former_values_of(bench.condition("pw"))}

    server.revoked = set()
    later(bench, 300)
    assert (shown(bench), bench.is_tested, bench.specs) == (FINE, True, [["p1"], ["p2"]])


def test_a_refused_password_is_tried_again_only_after_retry(server):
    bench = watched(LOGIN, replace(entry("url", "db", format=Format.JSON), prechecks=(LOGIN,)))
    server.revoked = {"p1"}
    for _ in range(3):
        later(bench, 300)
        bench.restart()
    later(bench, 300)
    assert (shown(bench), shown(bench, "url")) == (REFUSED, REFUSED)
    assert max(server.refused_in_a_row) == 1
    assert "`vault-bridge retry pw`" in bench.advice("pw")

    server.revoked = set()
    bench.run("retry pw")
    later(bench, 0)
    assert shown(bench) == FINE
    later(bench, 300)
    assert shown(bench, "url") == FINE


def test_a_new_value_replaces_a_refused_one_without_a_second_refusal(server):
    bench = watched()
    server.revoked = {"p1"}
    later(bench, 300)
    bench.restart()
    bench.rotate("db", pw="p2")
    later(bench, 300)
    assert (shown(bench), bench.values, max(server.refused_in_a_row)) == (FINE, ["p2"], 1)
    assert "refuses this value since" in said(bench)


def test_an_outage_of_the_server_or_of_vault_blames_no_value(server):
    bench = watched()
    server.is_away = True
    later(bench, 300)
    assert (shown(bench), bench.condition("pw").unchecked) == (FINE, "Inconclusive")
    server.is_away = False
    later(bench, 300)
    assert (shown(bench), bench.condition("pw").unchecked) == (FINE, None)


def test_never_leaves_only_the_tries_that_somebody_asks_for(server):
    bench = watched(replace(API, every=inf))
    bench.rotate("db", pw="p2")
    logins = len(server.logins)
    later(bench, 2 * DAY)
    bench.restart()
    later(bench, 300)
    assert (server.logins[logins:], "not checked" in said(bench)) == ([], True)
    bench.run("retry pw")
    later(bench, 0)
    assert "still works" in said(bench)


def test_a_value_that_went_out_untested_is_tested_once_the_server_answers(server):
    bench = watched()
    server.is_away = True
    bench.rotate("db", pw="p2")
    bench.run("approve pw")
    bench.settle()
    assert (bench.values, bench.is_tested) == (["p2"], False)
    server.is_away = False
    later(bench, 120)
    assert bench.is_tested


def test_an_approved_typo_is_reported_and_reaches_no_further_service(server):
    bench = watched()
    bench.run("pause")
    server.is_away = True
    bench.rotate("db", pw="typo")
    bench.run("approve pw")
    bench.settle()
    server.is_away = False
    later(bench, 120)
    bench.run("resume")
    bench.settle()
    assert (bench.condition("pw").reason, bench.specs) == (Reason.CREDENTIAL_ENDED, [["p1"]])
    assert (bench.alias("pw"), max(server.refused_in_a_row)) == ("p1", 1)


def test_a_dead_key_holds_up_no_other_field(server):
    bench = watched(API, content={"format": Format.JSON})
    server.revoked = {"p1"}
    later(bench, 300)
    bench.rotate("db", user="u2")
    later(bench, 300)
    assert ("u2" in bench.values[0], shown(bench)) == (True, REFUSED)


def test_a_first_version_is_tried_but_only_warned_of(server):
    bench = watched(first="typo")
    later(bench, 300)
    assert (bench.values, shown(bench), server.logins) == (["typo"], DOUBTFUL, ["typo"])
    assert exit_code(bench.plan) == 0


@pytest.mark.parametrize(("value", "expected"), [("typo", "by hand"), ("k1", "k1")])
def test_a_first_version_is_held_if_it_would_replace_a_file(server, value, expected):
    bench = watched()
    file = {"Name": "key", "UID": "0", "GID": "0", "Mode": 0o444}
    made = {
        "File": file,
        "SecretID": bench.swarm.create_secret("key_v7", Concealed(b"by hand"), {}),
    }
    add = lambda spec: secrets_of(spec["TaskTemplate"]).append(made | {"SecretName": "key_v7"})  # noqa: E731
    bench.swarm.edit(bench.api, add)
    bench.settle()
    bench.vault.put("key", {"key": value})
    secret = replace(entry("key"), prechecks=(replace(LOGIN, password_field="key"),))
    bench.configure(secrets=(*bench.desired.secrets, secret))
    bench.restart()
    bench.settle()
    assert bench.values == ["p1", expected]


def test_the_status_says_why_a_pass_tests_nothing(server):
    bench = watched()
    server.trusts = True
    bench.rotate("db", pw="typo")
    assert shown(bench) == DOUBTFUL
    assert "accepts a wrong pw too" in bench.condition("pw").message


def test_results_end_with_their_precheck(server):
    bench = watched()
    server.revoked = {"p1"}
    later(bench, 300)
    bench.reconfigure(prechecks=())
    bench.settle()
    assert (shown(bench), [v.tried for v in bench.look().versions]) == (FINE, [{}])


@pytest.mark.parametrize(
    ("revoked", "is_away", "expected"),
    [({"p1"}, False, "p2"), ({"p1"}, True, "p1"), (set(), False, "p1")],
)
def test_the_command_rolls_back_to_no_refused_value(server, revoked, is_away, expected):
    bench = watched()
    bench.rotate("db", pw="p2")
    server.revoked, server.is_away = revoked, is_away
    bench.run("rollback pw")
    bench.settle()
    assert (bench.values, max(server.refused_in_a_row)) == ([expected], 1)
    assert (expected == "p2") == ("refuses the value of v1" in bench.condition("pw").message)


@pytest.mark.parametrize(
    ("revoked", "is_away", "expected"),
    [({"p1"}, False, POISON), ({"p1"}, True, "p1"), (set(), False, "p1")],
)
def test_the_bridge_rolls_back_to_no_refused_value(server, revoked, is_away, expected):
    bench = watched()
    bench.patch("db", pw=POISON)
    while bench.values != [POISON]:
        bench.seconds_pass(1)
    server.revoked, server.is_away = revoked, is_away
    bench.seconds_pass(60)
    assert (bench.values, max(server.refused_in_a_row)) == ([expected], 1)


def test_a_dead_key_that_both_versions_have_stops_no_rollback(server):
    bench = watched(API, content={"format": Format.JSON})
    bench.rotate("db", user="u2")
    server.revoked = {"p1"}
    bench.run("rollback pw")
    bench.settle()
    assert "u1" in bench.values[0]


def test_a_former_value_is_tried_daily_until_its_first_refusal(server):
    bench = watched()
    bench.rotate("db", pw="p2")
    bench.settle()
    assert "The value of pw_v1 still works" in said(bench)
    assert "`vault-bridge retry pw`" in said(bench)
    assert (shown(bench), exit_code(bench.plan)) == (FINE, 0)

    server.revoked, logins = {"p1"}, len(server.logins)
    later(bench, DAY - 600)
    bench.restart()
    later(bench, 0)
    assert "p1" not in server.logins[logins:]
    for _ in range(3):
        later(bench, DAY)
        bench.restart()
    bench.run("retry pw")
    later(bench, 0)
    assert (server.logins[logins:].count("p1"), max(server.refused_in_a_row)) == (1, 1)
    assert "refuses this value since" in said(bench)
    assert "still works" not in said(bench)


@pytest.mark.parametrize("revoked", [{"p1", "p2"}, {"p2"}])
def test_no_former_value_is_dead_while_the_value_in_use_fails(server, revoked):
    bench = watched(API)
    bench.rotate("db", pw="p2")
    server.revoked = revoked
    bench.run("retry pw")
    later(bench, DAY)
    assert (shown(bench), "refuses this value" in said(bench)) == (REFUSED, False)


@pytest.mark.parametrize("end", ["revoked", "deleted", "destroyed", "beyond max_versions"])
def test_a_former_value_that_still_works_outlasts_retain(server, end):
    bench = watched(API)
    for value in ("p2", "p3", "p4", "p5"):
        bench.rotate("db", pw=value)
        bench.settle()
    server.revoked = {"p2", "p3", "p4"}
    later(bench, DAY)
    assert "The value of pw_v1 still works" in said(bench)
    assert sorted(bench.condition("pw").versions) == [1, 4, 5]

    match end:
        case "revoked":
            server.revoked.add("p1")
        case "deleted":
            bench.vault.delete("db", 1)
        case "destroyed":
            bench.vault.destroy("db", 1)
        case _:
            del bench.vault.documents["db"]["versions"]["1"]
    later(bench, DAY)
    assert sorted(bench.condition("pw").versions) == [4, 5]


def test_a_former_value_whose_tries_get_no_answer_outlasts_retain(server):
    bench = watched(API)
    server.hangs_up_on = {"p1"}
    for value in ("p2", "p3", "p4", "p5"):
        bench.rotate("db", pw=value)
        bench.settle()
    server.revoked = {"p2", "p3", "p4"}
    later(bench, DAY)
    assert "The value of pw_v1 is not checked" in said(bench)

    server.hangs_up_on = set()
    later(bench, DAY)
    assert "The value of pw_v1 still works" in said(bench)


def test_a_destroyed_value_is_not_checked(server):
    bench = watched()
    bench.rotate("db", pw="p2")
    bench.vault.destroy("db", 1)
    later(bench, 60)
    assert "pw_v1 is not checked" in said(bench)


def test_a_value_that_may_not_be_revoked_is_not_tried(server):
    bench = watched()
    server.trusts = True
    bench.rotate("db", pw="p2")
    logins = len(server.logins)
    later(bench, DAY)
    assert set(server.logins[logins:]) == {"p2", SPOILT}


def test_one_command_serves_the_entries_that_share_a_precheck(server):
    bench = watched(LOGIN, replace(entry("url", "db", format=Format.JSON), prechecks=(LOGIN,)))
    server.is_away = True
    bench.rotate("db", pw="p2")
    bench.run("approve pw")
    bench.settle()
    assert all("p2" in value for value in bench.values)


def test_a_key_that_was_moved_in_with_a_newline_is_tried_without_it(server):
    bench = watched(API, first="p1\n")
    assert (shown(bench), bench.is_tested) == (FINE, False)
    bench.rotate("db", pw="p2")
    bench.settle()
    assert ("still works" in said(bench), "p1\n" in server.logins) == (True, False)


def test_retry_ends_the_report_of_a_refused_rollback(server):
    bench = watched()
    bench.rotate("db", pw="p2")
    server.revoked = {"p1"}
    bench.run("rollback pw")
    bench.settle()
    assert "`vault-bridge retry pw`" in bench.advice("pw")
    bench.run("retry pw")
    bench.settle()
    assert (shown(bench), exit_code(bench.plan)) == (FINE, 0)


def test_a_first_version_that_has_passed_is_a_control_before_services_have_worked_on_it(server):
    bench = watched(first=POISON)
    bench.rotate("db", pw="typo")
    assert "write a corrected value" in bench.run("approve pw", code=3)
    assert server.logins[-2:] == ["typo", POISON]


class JustMovedIn(Checked):
    """Its tasks have yet to stay up on the first version."""

    def settle(self):
        self.configure_rollout(bake=30.0)
        self.seconds_pass(4)


@pytest.mark.parametrize(("first", "is_proved"), [("p1", True), ("typo 1", False)])
def test_a_first_value_that_has_passed_is_followed_after_an_early_rotation(
    server, first, is_proved
):
    bench = JustMovedIn(precheck=API, first=first, content={"format": Format.JSON})
    assert bench.condition("pw").reason == Reason.BAKING
    bench.patch("db", pw="typo")
    bench.seconds_pass(5)
    bench.patch("db", pw="p2")
    bench.seconds_pass(300, rest=40)
    assert (bench.is_tested, "pw_v1 still works" in said(bench)) == (is_proved, is_proved)


def test_a_proof_outlasts_the_loss_of_the_value_in_use(server):
    bench = watched(API)
    server.revoked = {"p1"}
    bench.rotate("db", pw="p2")
    bench.settle()
    server.revoked = {"p1", "p2"}
    later(bench, 300)
    assert (shown(bench), "refuses this value since" in said(bench)) == (REFUSED, True)
