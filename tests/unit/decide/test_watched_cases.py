"""Tries of mirrored values where features meet, at a server that counts failures by account."""

from collections import Counter
from dataclasses import replace
from math import inf
from unittest.mock import patch

import pytest

from bridge.errors import SwarmRefused
from bridge.model.configuration.desired import Format
from bridge.model.configuration.probe import PrecheckFailure
from bridge.model.cycle.plan import CycleReport
from bridge.model.versions.labels import TRIED
from bridge.report.notifications.problems import problems_of
from tests.model.harness.field_shop import ALL, FIRST, FieldShop
from tests.model.harness.operated import Operated, entry
from tests.model.harness.providers import answered_by
from tests.support.commands import run_command
from tests.support.fakes import POISON
from tests.unit.decide.versions.checked import SPOILT, serving
from tests.unit.decide.watched_bench import (
    API,
    DAY,
    FINE,
    LOGIN,
    REFUSED,
    later,
    said,
    shown,
    watched,
)

USERS = replace(LOGIN, user_field="user")
FIELD_LOGIN = replace(LOGIN, user_field="USER", password_field="DB")
JSON = {"format": Format.JSON}
DEAD = "refuses th"  # this value, or these values


class Accounts:
    """Accepts the pairs of user and password in ``valid``.

    Attributes:
        most_in_a_row: The longest run of refusals that an account has had.
    """

    def __init__(self):
        self.valid = {("", "p1"), ("u1", "p1")}
        self.is_away = False
        self.logins, self.most_in_a_row = [], 0
        self.in_a_row = Counter()

    def try_value(self, precheck, fields):
        if self.is_away:
            return PrecheckFailure("it cannot be reached", is_refusal=False)
        login = fields.get(precheck.user_field, ""), fields[precheck.password_field]
        self.logins.append(login)
        self.in_a_row[login[0]] = 0 if login in self.valid else self.in_a_row[login[0]] + 1
        self.most_in_a_row = max(self.most_in_a_row, self.in_a_row[login[0]])
        return None if login in self.valid else PrecheckFailure("db refuses it", is_refusal=True)


@pytest.fixture
def server():
    server = Accounts()
    with answered_by(server.try_value), patch("bridge.model.logins._spoilt", lambda _: SPOILT):
        yield server


def just_after_a_try(bench):
    later(bench, 300 - bench.clock() % 300)


def problems(bench):
    report = CycleReport(at=0, took=0, plan=bench.plan, world=object())
    return [problem.subject.event for problem in problems_of(report)]


def test_a_former_value_is_not_dead_by_a_refusal_from_before_its_rotation(server):
    bench = watched(USERS, content=JSON)
    server.valid = set()
    later(bench, 300)
    server.valid = {("u1", "p1"), ("u2", "p2")}
    bench.rotate("db", user="u2", pw="p2")
    later(bench, 300)
    assert DEAD not in said(bench)


def test_a_former_key_is_not_dead_because_its_sibling_is(server):
    both = replace(API, user_field="", password_field="", header_fields=("pw", "app"))
    valid = {"p1", "p2", "a1", "a2"}

    def answer(_precheck, fields):
        is_valid = {fields["pw"], fields["app"]} <= valid
        return None if is_valid else PrecheckFailure("401", is_refusal=True)

    with answered_by(answer):
        secret = replace(entry("pw", "db", **JSON), prechecks=(both,))
        bench = Operated(secret, db={"pw": "p1", "app": "a1"})
        bench.rotate("db", pw="p2", app="a2")
        valid.remove("p1")
        bench.run("retry pw")
        later(bench, 0)
    assert "still works" in said(bench)


def renamed_user_then_new_password(server):
    server.valid = {("user-1", "db-one-1"), ("user-2", "db-one-1"), ("user-2", "db-two-2")}
    shop = FieldShop((replace(ALL, prechecks=(FIELD_LOGIN,)),), mounts={"api": ("USER", "DB")})
    shop.patch(USER="user-2")
    server.valid.remove(("user-1", "db-one-1"))
    shop.patch(DB="db-two-2")
    shop.seconds_pass(10)
    return shop


def test_a_former_password_is_tried_with_the_user_that_last_had_it(server):
    shop = renamed_user_then_new_password(server)
    (former,) = next(c for c in shop.plan.conditions if c.name == "shop_DB").delivery.former
    assert former.proof.result == "still works"


def test_a_rollback_of_a_password_is_tried_with_the_user_that_stays(server):
    shop = renamed_user_then_new_password(server)
    shop.operator.rollback("shop_DB", None, "")
    shop.settle()
    assert shop.files("api") == {"USER": "user-2", "DB": "db-one-1"}


def test_a_rollback_after_a_refusal_adds_no_second_one(server):
    bench = watched()
    server.valid = {("", "p1"), ("", "p2")}
    bench.rotate("db", pw="p2")
    server.valid = {("", "p1")}
    later(bench, 300)
    bench.run("rollback pw")
    bench.settle()
    assert (bench.values, server.most_in_a_row) == (["p1"], 1)


def test_a_restart_adds_no_refusal_to_those_of_a_held_value_and_its_control(server):
    bench = watched()
    just_after_a_try(bench)
    server.valid = {("", "p2")}
    bench.rotate("db", pw="typo")
    bench.restart()
    later(bench, 300)
    assert server.most_in_a_row == 2


def test_a_restart_lets_no_former_value_follow_a_typo_of_its_user(server):
    bench = watched(USERS, content=JSON)
    server.valid.add(("u2", "p2"))
    bench.rotate("db", user="u2", pw="p2")
    bench.settle()
    server.valid = {("u2", "p2"), ("u1", "p3")}
    bench.rotate("db", user="u1", pw="typo")
    bench.restart()
    later(bench, DAY)
    assert server.most_in_a_row == 1


@pytest.mark.parametrize("asks_to_retry", [False, True])
def test_a_rollback_goes_to_a_dead_value_that_the_server_accepts_again(server, asks_to_retry):
    bench = watched(API)
    server.valid = {("", "p2")}
    bench.rotate("db", pw="p2")
    bench.settle()
    assert DEAD in said(bench)
    server.valid.add(("", "p1"))
    if asks_to_retry:
        bench.run("retry pw")
        bench.settle()
    bench.run("rollback pw")
    bench.settle()
    assert bench.values == ["p1"]


def test_a_value_that_its_server_gets_late_goes_out_although_the_former_was_refused(server):
    bench = watched()
    later(bench, 200 - bench.clock() % 300 + 300)
    bench.patch("db", pw="p2")
    bench.seconds_pass(85)
    server.valid = {("", "p2")}
    for _ in range(3):
        later(bench, 200)
    bench.settle()
    assert bench.values == ["p2"]


def test_a_write_keeps_its_login_while_the_server_is_away(server):
    bench = watched()
    server.valid = {("", "p2")}
    later(bench, 300)
    server.is_away = True
    bench.patch("db", pw="p2")
    bench.seconds_pass(3)
    server.is_away = False
    later(bench, 300)
    bench.settle()
    assert bench.values == ["p2"]


def test_a_returning_leader_reports_no_refusal_that_another_has_seen_end(server):
    bench = watched()
    server.valid = set()
    later(bench, 300)
    standby = bench._processes.pop("first")  # noqa: SLF001
    server.valid = {("", "p1")}
    bench.run("retry pw")
    later(bench, 0)
    assert shown(bench) == FINE
    standby.reconciler._values.forget_results()  # noqa: SLF001
    bench._processes["first"] = standby  # noqa: SLF001
    later(bench, 300)
    assert shown(bench) == FINE


def test_a_replaced_password_raises_no_alarm_while_its_successor_rolls_out(server):
    bench = watched()
    later(bench, 280 - bench.clock() % 300 + 300)
    server.valid = {("", "p2")}
    bench.patch("db", pw="p2")
    seen = set()
    for second in range(40):
        bench.clock.now += 15 * (second == 1)
        bench.seconds_pass(1)
        seen |= {*problems(bench), *([REFUSED] if shown(bench) == REFUSED else [])}
    assert ("", "p1") in server.logins[-8:]
    assert (bench.values, seen) == (["p2"], set())


def test_former_values_are_tried_after_a_start_beside_a_sealed_vault(server):
    bench = watched()
    server.valid.add(("", "p2"))
    bench.rotate("db", pw="p2")
    bench.settle()
    bench.vault.away = True
    bench.restart()
    later(bench, 0)
    bench.vault.away = False
    server.valid = {("", "p2")}
    later(bench, 60)
    later(bench, DAY)
    assert DEAD in said(bench)


def without_results(bench):
    for raw in bench.swarm.secrets():
        labels = {k: v for k, v in raw["Spec"]["Labels"].items() if k != TRIED}
        bench.swarm.set_secret_labels(
            raw["ID"], raw["Version"]["Index"], raw["Spec"]["Name"], labels
        )
    bench.restart()


def test_a_disabled_key_that_an_earlier_release_has_tested_is_reported(server):
    bench = watched()
    server.valid = {("", "p2")}
    bench.rotate("db", pw="p2")
    without_results(bench)
    server.valid = set()
    later(bench, 300)
    assert (shown(bench), server.most_in_a_row, "You can revoke" in said(bench)) == (
        REFUSED,
        1,
        False,
    )


def test_a_rollback_of_the_bridge_goes_ahead_once_its_target_works_again(server):
    bench = watched(API)
    server.valid.add(("", POISON))
    bench.patch("db", pw=POISON)
    while bench.values != [POISON]:
        bench.seconds_pass(1)
    server.valid = {("", POISON)}
    bench.seconds_pass(60)
    server.valid.add(("", "p1"))
    later(bench, 300)
    bench.seconds_pass(60)
    assert bench.values == ["p1"]


def test_a_second_rollback_tries_its_target_again(server):
    bench = watched(replace(API, every=inf))
    server.valid.add(("", "p2"))
    bench.rotate("db", pw="p2")
    server.valid = {("", "p2")}
    bench.run("rollback pw")
    bench.settle()
    server.valid.add(("", "p1"))
    bench.run("rollback pw")
    bench.settle()
    assert bench.values == ["p1"]


def shop_with_an_approved_login(server, *, is_paused, **fields):
    server.valid = {("user-1", "db-one-1"), ("user-2", "db-two-2")}
    shop = FieldShop((replace(ALL, prechecks=(FIELD_LOGIN,)),), mounts={"api": ("USER", "DB")})
    if is_paused:
        shop.operator.pause("shop", "")
    server.is_away = True
    shop.write(**fields)
    shop.seconds_pass(5)
    assert run_command(shop, "approve shop")[0] == 0
    shop.seconds_pass(30)
    server.is_away = False
    later(shop, 300)
    return shop


def test_a_user_that_went_out_untested_is_tested_with_its_password(server):
    shop = shop_with_an_approved_login(server, is_paused=False, USER="user-2", DB="db-two-2")
    later(shop, 300)
    assert shop.files("api") == {"USER": "user-2", "DB": "db-two-2"}
    unchecked = [c.name for c in shop.plan.conditions if c.unchecked]
    assert (unchecked, shop.wait(assumes_tested=False)["exit_code"]) == ([], 0)


def test_a_user_stays_back_with_its_refused_password(server):
    shop = shop_with_an_approved_login(server, is_paused=True, USER="user-2", DB="typo-two-2")
    shop.operator.resume("shop", "")
    shop.seconds_pass(40)
    first = {"USER": "user-1", "DB": "db-one-1"}
    assert (shop.files("api"), shop.aliases()) == (first, FIRST)


def test_an_entry_without_the_precheck_hands_out_no_refused_value(server):
    bench = watched(LOGIN, entry("url", "db", **JSON))
    bench.run("pause")
    server.is_away = True
    bench.rotate("db", pw="typo")
    bench.run("approve pw")
    bench.settle()
    server.is_away = False
    later(bench, 120)
    bench.run("resume")
    bench.settle()
    assert "typo" not in str([bench.specs, bench.alias("url")])


def test_an_entry_without_the_precheck_is_rolled_back_to_no_refused_value(server):
    bench = watched(LOGIN, entry("url", "db", **JSON))
    server.valid = {("", "p2")}
    bench.rotate("db", pw="p2")
    bench.settle()
    run_command(bench, "rollback url")
    bench.settle()
    assert "p1" not in str(bench.values)


def test_the_bridge_rolls_back_no_user_without_its_password(server):
    bench = watched(USERS, entry("user", "db"))
    server.valid.add(("u2", POISON))
    bench.patch("db", user="u2", pw=POISON)
    while POISON not in bench.values:
        bench.seconds_pass(1)
    server.valid = {("u2", POISON)}
    bench.seconds_pass(60)
    assert bench.values == [POISON, "u2"]


def test_the_second_of_two_users_goes_out_after_a_short_outage(server):
    bench = watched(USERS, content=JSON)
    server.valid.add(("u2", "p2"))
    bench.rotate("db", user="u2", pw="p2")
    server.valid = {("u2", "p2"), ("u1", "p3")}
    later(bench, DAY)
    server.is_away = True
    bench.patch("db", user="u1", pw="p3")
    bench.seconds_pass(3)
    server.is_away = False
    later(bench, 300)
    bench.settle()
    assert "p3" in bench.values[0]


def test_a_rollback_goes_ahead_although_the_result_of_its_try_cannot_be_stored(server):
    bench = watched(API)
    server.valid.add(("", POISON))
    bench.patch("db", pw=POISON)
    while bench.values != [POISON]:
        bench.seconds_pass(1)
    server.is_away, write = True, bench.swarm.set_secret_labels

    def without_new_results(secret_id, index, name, labels):
        if "no answer" in labels.get(TRIED, ""):
            raise SwarmRefused("it is refused")
        return write(secret_id, index, name, labels)

    with patch.object(bench.swarm, "set_secret_labels", without_new_results):
        bench.seconds_pass(200)
    assert bench.values == ["p1"]


@pytest.mark.parametrize("command", ["retry", "rollback"])
def test_a_request_ends_beside_a_hanging_server(command):
    with serving() as server:
        bench = watched()
        bench.rotate("db", pw="p2")
        server.hangs = True
        if command == "retry":
            assert bench.request(command=command, secret="pw") != "refused"
        else:
            bench.run("rollback pw")
        bench.seconds_pass(90)
        assert not bench.look().operator_requests
        assert bench.values == ["p1" if command == "rollback" else "p2"]


def test_sync_adds_no_refusal_to_that_of_an_earlier_run(server):
    bench = watched(USERS, content=JSON)
    server.valid.add(("u2", "p2"))
    bench.rotate("db", user="u2", pw="p2")
    server.valid = {("u2", "p2"), ("u1", "p3")}
    bench.patch("db", user="u1", pw="typo")
    for seconds in (0, DAY):
        bench.restart()
        bench.process().prechecks.keeps_running = False
        later(bench, seconds)
    assert server.most_in_a_row == 1
