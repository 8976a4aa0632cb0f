"""A KV value's prechecks, with whole cycles on servers in memory."""

from concurrent.futures import Future
from dataclasses import replace

import pytest

from bridge.apply import prechecks
from bridge.decide.status.outcome.answer import current_outcome
from bridge.model.configuration.desired import Format
from bridge.model.configuration.probe import Engine, Precheck
from bridge.model.reasons import Reason, State
from bridge.operate.requests import Operator
from bridge.servers.prechecks import PrecheckFailure
from bridge.setup.render import current_names
from tests.model.harness.operated import Operated, entry
from tests.support.fakes import POISON
from tests.support.fakes.store import secrets_of
from tests.unit.decide.aliases.stack import NAMES, Stack

PRECHECK = Precheck(engine=Engine.REDIS, host="db", port=6379, user_field="", password_field="pw")


class Server:
    """Refuses the passwords that begin with `typo`, unless it is away or hangs."""

    def __init__(self):
        self.is_away = self.hangs = self.accepts_all = False
        self.tries = []

    def start(self, call):
        result = Future()
        if not self.hangs:
            result.set_result(call())
        return result

    def try_value(self, precheck, fields):
        if self.is_away:
            return PrecheckFailure("it cannot be reached", is_refusal=False)
        self.tries.append(fields[precheck.password_field])
        is_wrong = self.tries[-1].startswith("typo") and not self.accepts_all
        return PrecheckFailure("db refuses it", is_refusal=True) if is_wrong else None


@pytest.fixture
def server(monkeypatch):
    server = Server()
    monkeypatch.setattr(prechecks, "start_in_thread", server.start)
    monkeypatch.setattr(prechecks, "try_value", server.try_value)
    return server


class Checked(Operated):
    """``api`` has the password ``pw`` of the path ``db``, and perhaps further secrets."""

    def __init__(self, *more, first="p1", content=None, **paths):
        secret = replace(entry("pw", "db", **(content or {})), prechecks=(PRECHECK,))
        super().__init__(secret, *more, db={"pw": first, "user": "u1"}, **paths)

    def settle(self):
        self.seconds_pass(30, rest=6)

    @property
    def held(self):
        condition = self.condition("pw")
        return (condition.state, condition.reason) == (State.HELD, Reason.PRECHECK_FAILED)


def test_a_refused_value_has_four_tries_despite_restarts_and_four_more_after_retry(server):
    bench = Checked()
    bench.rotate("db", pw="typo")
    assert bench.held
    assert "`vault-bridge retry pw`" in bench.advice("pw")
    assert "write a corrected value" in bench.run("approve pw", code=3)
    for _ in range(5):
        bench.restart()
        bench.seconds_pass(150)
    assert (len(server.tries), bench.held) == (4, True)

    bench.run("retry pw")
    bench.seconds_pass(600)
    assert (len(server.tries), bench.held) == (8, True)
    assert (bench.specs, bench.alias("pw")) == ([["p1"]], "p1")

    server.accepts_all = True
    bench.run("retry pw")
    bench.settle()
    assert (bench.values, bench.look().verdicts) == (["typo"], {})


def test_a_value_that_the_server_accepts_late_goes_through(server):
    bench = Checked()
    bench.rotate("db", pw="typo")
    server.accepts_all = True
    bench.seconds_pass(90)
    assert (bench.values, bench.condition("pw").state) == (["typo"], State.SYNCED)


def test_a_value_waits_for_a_server_that_is_away(server):
    bench = Checked()
    server.is_away = True
    bench.rotate("db", pw="p2")
    bench.seconds_pass(700)
    assert (bench.held, bench.values) == (True, ["p1"])
    server.is_away = False
    bench.seconds_pass(150)
    assert (bench.values, current_outcome(bench.condition("pw")).tested) == (["p2"], True)


def test_approve_lets_a_value_go_untested(server):
    bench = Checked()
    server.is_away = True
    bench.rotate("db", pw="p2")
    assert "`vault-bridge approve pw`" in bench.advice("pw")
    assert "untested" in bench.run("approve pw")
    bench.settle()
    assert (bench.values, current_outcome(bench.condition("pw")).tested) == (["p2"], False)


def test_an_approval_before_the_first_try_skips_no_precheck(server):
    bench = Checked()
    server.is_away = True
    bench.poll_rarely()
    bench.patch("db", pw="p2")
    bench.run("approve pw")
    bench.seconds_pass(60)
    assert (bench.held, bench.values) == (True, ["p1"])


@pytest.mark.parametrize(("value", "expected"), [("p2", "p2"), ("typo", POISON)])
def test_a_service_that_is_down_waits_only_for_a_refused_value(server, value, expected):
    bench = Checked(first=POISON)
    bench.seconds_pass(60)
    server.is_away = value == "p2"
    bench.rotate("db", pw=value)
    server.is_away = True
    bench.seconds_pass(90)
    assert bench.values == [expected]


def test_a_first_version_is_not_held(server):
    assert Checked(first="typo").values == ["typo"]


def test_a_changed_precheck_is_tried_anew(server):
    bench = Checked()
    bench.rotate("db", pw="typo")
    bench.seconds_pass(500)
    server.accepts_all = True
    moved = replace(bench.desired.secrets[0], prechecks=(replace(PRECHECK, host="other"),))
    bench.configure(secrets=(moved,))
    bench.restart()
    bench.settle()
    assert bench.values == ["typo"]


def test_a_hanging_server_holds_up_no_other_secret_for_good(server):
    bench = Checked(entry("key"), key={"key": "k1"})
    server.hangs = True
    bench.patch("db", pw="p2")
    bench.patch("key", key="k2")
    bench.seconds_pass(90)
    assert (bench.held, bench.values) == (True, ["p1", "k2"])


@pytest.mark.parametrize("hangs", [False, True])
def test_the_other_field_of_a_write_stays_with_the_held_one(server, hangs):
    bench = Checked(entry("user", "db"))
    server.hangs = hangs
    bench.rotate("db", user="u2", pw="typo")
    bench.seconds_pass(60)
    server.hangs = False
    bench.rotate("db", pw="p2")
    assert bench.specs == [["p1", "u1"], ["p2", "u2"]]


def test_a_precheck_tests_and_holds_only_for_its_own_fields(server):
    bench = Checked(content={"format": Format.JSON})
    bench.rotate("db", pw="p2")
    assert current_outcome(bench.condition("pw")).tested
    bench.rotate("db", pw="p3", user="u2")
    assert not current_outcome(bench.condition("pw")).tested
    server.is_away = True
    bench.rotate("db", user="u3")
    assert "u3" in bench.values[0]


@pytest.mark.parametrize(("fields", "is_good"), [({}, True), ({"user": "u2"}, False)])
def test_only_a_value_that_has_passed_needs_no_assumed_health_check(server, fields, is_good):
    bench = Checked(content={"format": Format.JSON})
    bench.configure_rollout(bake=30.0)
    bench.patch("db", pw="p2", **fields)
    bench.seconds_pass(90)
    assert (bench.condition("pw").state == State.SYNCED) == is_good


def test_a_database_holds_only_itself_once_it_accepts_the_value(server):
    def make_database(spec):
        mount = {"Type": "bind", "Source": "/srv/db", "Target": "/var/lib/postgresql/data"}
        spec["TaskTemplate"]["ContainerSpec"]["Mounts"] = [mount]
        spec["UpdateConfig"]["Order"] = "stop-first"

    def values():
        specs = (stack.swarm.service(stack.ids[name])["Spec"]["TaskTemplate"] for name in NAMES)
        return [stack.swarm.value(secrets_of(spec)[0]["SecretID"]) for spec in specs]

    stack = Stack()
    stack.swarm.edit(stack.ids[NAMES[0]], make_database)
    (secret,) = stack.desired.secrets
    precheck = replace(PRECHECK, password_field=secret.content.field)
    stack.desired = replace(stack.desired, secrets=(replace(secret, prechecks=(precheck,)),))
    stack.restart()
    stack.seconds_pass(60)
    former = values()[0]
    stack.vault.put(secret.source.path, {secret.content.field: "p2"})
    stack.seconds_pass(120)
    database, *clients = values()
    assert (database, set(clients)) == (former, {"p2"})
    rendered = current_names(stack.desired, stack.look()).current["db"].docker_name
    assert stack.swarm.value(stack.id_of(rendered)) == former
    Operator(stack.swarm, stack.desired, clock=stack.clock).approve("db", "")
    stack.seconds_pass(60)
    assert set(values()) == {"p2"}
