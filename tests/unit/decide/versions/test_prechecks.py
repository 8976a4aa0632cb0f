"""A KV value's prechecks, with whole cycles on servers in memory."""

from dataclasses import replace

import pytest

from bridge.decide.status.answer import current_outcome
from bridge.model.configuration.desired import Format
from bridge.model.configuration.probe import Engine, PrecheckFailure
from bridge.model.reasons import State
from bridge.operate.requests import Operator
from bridge.setup.render import current_names
from tests.model.harness.operated import entry
from tests.support.fakes import POISON
from tests.support.fakes.store import secrets_of
from tests.unit.decide.aliases.stack import NAMES, Stack
from tests.unit.decide.versions.checked import PRECHECK, Checked, serving


@pytest.fixture
def server():
    with serving() as server:
        yield server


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


def test_one_service_that_is_down_sends_no_untested_value_to_the_others(server):
    bench = Checked(entry("key"), key={"key": POISON})
    references = secrets_of(bench.swarm.service(bench.api)["Spec"]["TaskTemplate"])
    bench.swarm.deploy(
        "web", 1, "pause", secrets=[r for r in references if r["File"]["Name"] == "pw"]
    )
    bench.seconds_pass(60)
    server.is_away = True
    bench.rotate("db", pw="typo")
    assert bench.values == ["p1", POISON, "p1"]
    assert [version.identity.version for version in bench.look().versions] == [1, 1]


def test_a_value_is_compared_with_the_version_that_worked(server):
    bench = Checked()
    bench.reconfigure(prechecks=())
    bench.run("pause")
    bench.rotate("db", pw="typo")
    bench.reconfigure()
    bench.rotate("db", user="u2")
    assert [version.identity.version for version in bench.look().versions].count(3) == 0
    assert set(server.tries) == {"typo"}


def test_a_return_to_the_value_that_worked_is_tried(server):
    bench = Checked()
    bench.run("pause")
    bench.rotate("db", pw="p2")
    bench.rotate("db", pw="p1")
    assert server.tries == ["p2", "p1"]


def test_a_field_that_no_version_has_read_is_not_unchanged(server):
    bench = Checked()
    bench.rotate("db", pw2="typo")
    bench.read_another_field("pw2")
    bench.rotate("db", user="u2")
    assert (bench.held, bench.values) == (True, ["p1"])


def test_resync_is_held_like_a_write(server):
    bench = Checked()
    bench.rotate("db", pw2="typo")
    bench.read_another_field("pw2")
    bench.run("resync pw")
    for _ in range(3):
        bench.seconds_pass(150)
        bench.restart()
    bench.settle()
    assert (bench.held, bench.values, server.tries) == (True, ["p1"], ["typo"])
    server.accepts_all = True
    bench.run("retry pw")
    bench.settle()
    assert (bench.values, bench.look().verdicts) == (["typo"], {})


def test_a_held_resync_delays_no_rollback(server):
    bench = Checked()
    bench.rotate("db", pw="p2", pw2="typo")
    bench.read_another_field("pw2")
    bench.run("resync pw")
    bench.settle()
    bench.run("rollback pw")
    bench.settle()
    assert bench.values == ["p1"]


def test_approve_lets_a_resync_go_untested(server):
    bench = Checked()
    bench.rotate("db", pw2="p2")
    bench.read_another_field("pw2")
    server.is_away = True
    bench.run("resync pw")
    bench.settle()
    assert bench.held
    bench.run("approve pw")
    bench.settle()
    assert bench.values == ["p2"]


@pytest.mark.parametrize("value", ["p1", "p2"])
def test_no_precheck_tests_the_removal_of_a_field(server, value):
    bench = Checked(content={"format": Format.JSON})
    bench.tick()
    bench.vault.put("db", {"pw": value})
    bench.settle()
    bench.run("approve pw")
    bench.settle()
    assert ("user" in bench.values[0], bench.is_tested) == (False, False)
    bench.rotate("db", pw=value)
    assert not bench.is_tested


def test_a_field_that_the_secret_does_not_read_may_be_removed(server):
    bench = Checked()
    bench.tick()
    bench.vault.put("db", {"pw": "p2"})
    bench.settle()
    assert (bench.values, bench.is_tested) == (["p2"], True)


def test_a_format_that_has_not_worked_is_untested_in_later_versions_too(server):
    bench = Checked(content={"format": Format.JSON})
    bench.run("pause")
    bench.reconfigure(format=Format.DOTENV)
    bench.rotate("db", pw="p2")
    bench.rotate("db", pw="p3")
    bench.run("resume")
    bench.settle()
    assert ("p3" in bench.values[0], bench.is_tested) == (True, False)


def test_an_unchanged_field_is_not_tried_and_stays_tested(server):
    bench = Checked()
    bench.rotate("db", pw="p2")
    bench.rotate("db", user="u2")
    assert (server.tries, bench.is_tested) == (["p2"], True)


def test_a_server_that_is_away_causes_no_tries_of_an_unchanged_field(server, monkeypatch):
    def try_value(precheck, fields):
        away = PrecheckFailure("it cannot be reached", is_refusal=False)
        return server.try_value(precheck, fields) if precheck == PRECHECK else away

    monkeypatch.setattr("bridge.servers.prechecks.try_value", try_value)
    bench = Checked(first="typo", content={"format": Format.JSON})
    bench.reconfigure((PRECHECK, replace(PRECHECK, host="away", password_field="user")))
    bench.rotate("db", user="u2")
    assert (bench.held, server.tries) == (True, [])


def test_secrets_that_read_one_field_share_their_tries(server):
    twin = replace(entry("pw2", "db", format=Format.RAW, field="pw"), prechecks=(PRECHECK,))
    bench = Checked(twin)
    bench.rotate("db", pw="typo")
    bench.seconds_pass(400)
    assert (len(server.tries), bench.values) == (4, ["p1", "p1"])


def test_a_write_that_corrects_one_of_two_refused_fields_stays_refused(server):
    bench = Checked(content={"format": Format.JSON})
    bench.reconfigure((PRECHECK, replace(PRECHECK, host="api", password_field="user")))
    bench.rotate("db", pw="typo", user="typo")
    server.is_away = True
    bench.rotate("db", pw="p2")
    assert "//api:6379/ has refused the same value" in bench.run("approve pw", code=3)


def test_a_write_to_another_field_adds_no_tries(server):
    bench = Checked()
    bench.rotate("db", pw="typo")
    bench.rotate("db", user="u2")
    bench.seconds_pass(450)
    assert (len(server.tries), bench.held) == (4, True)


def test_a_refusal_outlasts_a_write_to_another_field_and_restarts(server):
    bench = Checked()
    bench.rotate("db", pw="typo")
    server.is_away = True
    bench.patch("db", user="u2")
    for _ in range(3):
        bench.restart()
        bench.tick()
        bench.cycle()
    bench.settle()
    assert "write a corrected value" in bench.run("approve pw", code=3)
    bench.rotate("db", pw="p2")
    bench.run("approve pw")
    bench.settle()
    assert (bench.specs, bench.look().verdicts) == ([["p1"], ["p2"]], {})


@pytest.mark.parametrize(
    "settings",
    [{"format": Format.JSON}, {"prechecks": (replace(PRECHECK, port=6380),)}],
    ids=["format", "precheck"],
)
def test_a_refusal_outlasts_other_settings_until_a_try_passes(server, settings):
    bench = Checked()
    bench.rotate("db", pw="typo")
    server.is_away = True
    bench.reconfigure(**settings)
    bench.settle()
    assert "write a corrected value" in bench.run("approve pw", code=3)
    server.is_away, server.accepts_all = False, True
    bench.seconds_pass(90)
    assert ("typo" in bench.values[0], bench.look().verdicts) == (True, {})


def test_a_refusal_ends_with_the_precheck(server):
    bench = Checked()
    bench.rotate("db", pw="typo")
    bench.reconfigure(prechecks=())
    bench.settle()
    assert (bench.values, bench.look().verdicts) == (["typo"], {})


@pytest.mark.parametrize("between", ["deleted", "damaged"])
@pytest.mark.parametrize(("value", "code", "expected"), [("typo", 3, "p1"), ("p2", 0, "p2")])
def test_a_refused_value_that_is_written_again_goes_nowhere_untested(
    server, between, value, code, expected
):
    bench = Checked()
    bench.rotate("db", pw="typo")
    server.is_away = True
    if between == "deleted":
        bench.vault.delete("db", 2)
    else:
        bench.vault.put("db", {"user": "u1"})
    bench.settle()
    bench.vault.put("db", {"pw": value, "user": "u1"})
    bench.settle()
    bench.run("approve pw", code=code)
    bench.settle()
    assert bench.values == [expected]


def test_sync_does_not_finish_during_a_further_try(server):
    bench = Checked()
    bench.rotate("db", pw="typo")
    server.hangs = True
    bench.clock.now += 500
    bench.restart()
    for _ in range(3):
        bench.cycle()
        assert (bench.plan.finished, bench.held) == (False, True)
    bench.seconds_pass(40)
    assert (bench.plan.finished, bench.held) == (True, True)


class WithDatabase(Stack):
    """The first service is a database, and the password is being rotated to ``p2``."""

    def __init__(self, *, engine=Engine.POSTGRESQL, host=NAMES[0], other=""):
        super().__init__()
        self.swarm.edit(self.ids[NAMES[0]], self._make_database)
        if other:
            self.swarm.edit(self.swarm.deploy(other, 1, "pause"), self._make_database)
        (secret,) = self.desired.secrets
        field = secret.content.field
        precheck = replace(PRECHECK, engine=engine, host=host, password_field=field)
        self.desired = replace(self.desired, secrets=(replace(secret, prechecks=(precheck,)),))
        self.restart()
        self.seconds_pass(60)
        self.old_password = self.passwords[0]
        self.vault.put(secret.source.path, {field: "p2"})
        self.seconds_pass(120)

    @staticmethod
    def _make_database(spec):
        mount = {"Type": "cluster", "Source": "db", "Target": "/var/lib/postgresql/data"}
        spec["TaskTemplate"]["ContainerSpec"]["Mounts"] = [mount]
        spec["UpdateConfig"]["Order"] = "stop-first"

    @property
    def passwords(self):
        specs = (self.swarm.service(self.ids[name])["Spec"]["TaskTemplate"] for name in NAMES)
        return [self.swarm.value(secrets_of(spec)[0]["SecretID"]) for spec in specs]


def test_a_database_holds_only_itself_once_it_accepts_the_value(server):
    stack = WithDatabase()
    database, *clients = stack.passwords
    assert (database, set(clients)) == (stack.old_password, {"p2"})
    rendered = current_names(stack.desired, stack.look()).current["db"].docker_name
    assert stack.swarm.value(stack.id_of(rendered)) == stack.old_password
    Operator(stack.swarm, stack.desired, clock=stack.clock).approve("db", "")
    stack.seconds_pass(60)
    assert set(stack.passwords) == {"p2"}


@pytest.mark.parametrize(
    ("settings", "is_held"),
    [
        pytest.param({"engine": Engine.REDIS}, True, id="redis"),
        pytest.param({"other": f"crm_{NAMES[0]}"}, True, id="either"),
        pytest.param({"other": "crm_pg", "host": "pg"}, True, id="other"),
        pytest.param({"other": "crm_pg", "host": f"tasks.{NAMES[0]}"}, False, id="named"),
    ],
)
def test_only_a_login_at_that_database_frees_its_clients(server, settings, is_held):
    stack = WithDatabase(**settings)
    assert set(stack.passwords[1:]) == {stack.old_password if is_held else "p2"}


def test_no_two_refused_logins_follow_each_other(server):
    bench = Checked()
    bench.rotate("db", pw="typo")
    bench.restart()
    bench.seconds_pass(400)
    bench.rotate("db", pw="p2")
    assert (bench.values, bench.is_tested) == (["p2"], True)
    assert (len(server.tries), max(server.refused_in_a_row)) == (5, 1)


def test_a_refusal_without_a_control_is_not_repeated(server):
    bench = Checked()
    bench.patch("db", pw="typo")
    bench.vault.destroy("db", 1)
    bench.settle()
    bench.restart()
    bench.seconds_pass(90)
    assert (bench.held, server.tries) == (True, ["typo"])


def test_a_server_that_accepts_a_spoilt_copy_tests_nothing(server):
    bench = Checked()
    server.trusts = True
    bench.rotate("db", pw="typo")
    assert (bench.values, bench.is_tested) == (["typo"], False)


def test_a_precheck_that_fails_the_value_in_use_too_blames_nothing(server):
    bench = Checked()
    server.revoked = {"p1", "p2"}
    bench.rotate("db", pw="p2")
    bench.seconds_pass(60)
    assert (bench.held, server.tries) == (True, ["p2"])
    assert "both it and the value in use fail" in bench.condition("pw").message
    assert "reach the server" not in bench.advice("pw")
    bench.run("approve pw")
    bench.settle()
    assert (bench.values, bench.is_tested) == (["p2"], False)


def test_a_leaf_of_nested_json_is_tried(server):
    bench = Checked(content={"format": Format.JSON})
    bench.rotate("db", db={"pw": "d1"})
    bench.reconfigure((replace(PRECHECK, password_field="db.pw"),))
    bench.rotate("db", db={"pw": "d2"})
    assert (server.tries, bench.is_tested) == (["d2"], True)


def test_neither_a_second_precheck_nor_an_approval_adds_to_refused_logins(server):
    bench = Checked()
    bench.reconfigure((PRECHECK, replace(PRECHECK, database="1")))
    server.revoked = {"p1"}
    bench.rotate("db", pw="typo")
    assert bench.held
    bench.run("approve pw")
    bench.settle()
    assert (bench.values, max(server.refused_in_a_row)) == (["typo"], 2)


def test_retry_tries_a_precheck_that_was_left_out_for_its_account(server):
    bench = Checked()
    bench.reconfigure((PRECHECK, replace(PRECHECK, database="1")))
    server.revoked = {"p1", "p2"}
    bench.rotate("db", pw="p2")
    server.revoked = {"p1"}
    bench.run("retry pw")
    bench.settle()
    assert (bench.values, bench.is_tested, server.tries) == (["p2"], True, ["p2"] * 3)
