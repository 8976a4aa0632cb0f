"""The fields that one write changes move as one in a service."""

from dataclasses import replace

import pytest

from bridge.model.configuration.desired import FileFields, Format, Mapping
from bridge.model.reasons import Reason, State
from bridge.model.stored.marks import Quarantine, QuarantineCause, quarantine_label_name
from bridge.model.versions.labels import RETIRED
from bridge.servers.label_writes import write_labels
from tests.model.harness.operated import Operated, entry
from tests.model.harness.proxy import Proxy
from tests.support.fakes import POISON
from tests.support.status_documents import build_status_documents

OLD, NEW, TYPO = ["u1", "p1"], ["u2", "p2"], ["u2", POISON]


class Login(Operated):
    """``api`` has the fields ``user`` and ``pw`` of one path, and perhaps further secrets."""

    def __init__(self, *more, action="pause", **paths):
        fields = {"user": "u1", "pw": "p1", "token": "t1"}
        secrets = entry("user", "db"), entry("pw", "db"), *more
        super().__init__(*secrets, action=action, db=fields, **paths)

    def settle(self):
        self.seconds_pass(60, rest=6)

    def reasons(self, *names):
        return {self.condition(name).reason for name in names}


@pytest.mark.parametrize("action", ["pause", "rollback"])
def test_a_typo_takes_both_fields_back_and_its_correction_brings_both(action):
    bench = Login(action=action)
    bench.rotate("db", user="u2", pw=POISON)
    assert bench.specs == [OLD, TYPO, OLD]
    assert bench.reasons("user", "pw") == {Reason.ROLL_FAILED}
    assert "`vault-bridge retry pw user`" in bench.advice("user")

    bench.run("retry user")
    bench.settle()
    assert bench.condition("user").state == State.HELD
    assert "`vault-bridge status pw`" in bench.advice("user")

    bench.rotate("db", pw="p2")
    assert bench.specs == [OLD, TYPO, OLD, NEW]


def test_both_have_one_try_together_if_a_third_secret_may_be_the_cause():
    bench = Login(entry("key"), key={"key": "k1"})
    bench.vault.put("key", {"key": POISON})
    bench.rotate("db", user="u2", pw="p2")
    bench.settle()
    assert [*NEW, POISON] in bench.specs
    assert all(spec[:2] in (OLD, NEW) for spec in bench.specs)
    assert bench.values == [*NEW, "k1"]


def test_a_pause_of_one_holds_the_other_but_no_field_of_another_write():
    bench = Login(entry("token", "db"))
    bench.run("pause user")
    bench.rotate("db", user="u2", pw="p2")
    assert bench.condition("pw").state == State.HELD
    assert "together with user: paused" in bench.condition("pw").message
    bench.rotate("db", token="t2")
    bench.run("resume user --wait")
    assert [spec for spec in bench.specs if spec != [*OLD, "t1"]] == [[*OLD, "t2"], [*NEW, "t2"]]


@pytest.mark.parametrize(
    "writes",
    [
        [{"user": "u2", "pw": ""}],
        [{"user": "u2", "pasword": "p2"}],
        [{"user": "u1", "pw": " "}, {"user": "u2", "pw": "  "}],
    ],
    ids=["empty", "missing", "damaged twice"],
)
def test_a_field_waits_for_one_that_is_refused(writes):
    bench = Login()
    for fields in writes:
        bench.vault.put("db", fields)
        bench.settle()
    assert {bench.condition(name).state for name in ("user", "pw")} == {State.HELD}
    bench.rotate("db", pw="p2")
    assert bench.specs == [OLD, NEW]


def test_each_version_of_the_path_is_read_once():
    bench = Login()
    read, numbers = bench.vault.read_version, []

    def counted(*arguments):
        answer = read(*arguments)
        numbers.append(answer["metadata"]["version"])
        return answer

    bench.vault.read_version = counted
    bench.patch("db", user="u2", pw="p2")
    bench.cycle()
    assert len(bench.look().versions) == 4
    assert sorted(numbers) == [1, 2]


def test_a_rollback_takes_only_its_field_and_names_the_other():
    bench = Login(entry("token", "db"))
    bench.rotate("db", user="u2", pw="p2")
    reply = bench.run("rollback pw --wait")
    assert bench.values == ["u2", "p1", "t1"]
    assert "`vault-bridge rollback user`" in reply
    assert "token" not in reply
    assert "same write" not in bench.run("rollback user --wait")
    assert bench.values == [*OLD, "t1"]
    bench.run("resume pw")
    bench.settle()
    assert (bench.values, bench.condition("pw").state) == ([*OLD, "t1"], State.HELD)
    bench.run("resume user --wait")
    assert bench.values == [*NEW, "t1"]


def test_a_later_typo_does_not_take_back_the_field_that_an_operator_has_left():
    bench = Login()
    bench.rotate("db", user="u2", pw="p2")
    bench.run("rollback pw --wait")
    bench.settle()
    bench.rotate("db", pw=POISON)
    assert bench.specs[-2:] == [["u2", POISON], ["u2", "p1"]]


def test_a_verdict_that_was_only_half_written_is_completed_before_the_rollback():
    bench = Login()
    bench.patch("db", user="u2", pw=POISON)
    while not (user := bench.look().versions_of("default", "user")[0]).quarantined:
        bench.tick()
        bench.cycle()
    write_labels(bench.swarm, user.id, {}, frozenset({quarantine_label_name(bench.api)}))
    bench.restart()
    bench.settle()
    assert bench.specs == [OLD, TYPO, OLD]
    assert bench.reasons("user", "pw") == {Reason.ROLL_FAILED}


@pytest.mark.parametrize("has_way_back", [True, False])
def test_a_field_that_has_failed_elsewhere_is_not_rolled_back_alone(has_way_back):
    """With `on_failure: all`, a service that has only the password may give the verdict."""
    bench = Login()
    bench.configure_rollout(bake=40.0)
    bench.patch("db", user="u2", pw="p2")
    bench.seconds_pass(15)
    if not has_way_back:
        former = bench.look().versions_of("default", "user")[1]
        write_labels(bench.swarm, former.id, {RETIRED: bench.clock.text})
    failed = bench.look().versions_of("default", "pw")[0]
    mark = Quarantine(QuarantineCause.FAILURE, bench.clock.text, "it died")
    write_labels(bench.swarm, failed.id, {quarantine_label_name(): mark.write()})
    bench.settle()
    assert bench.specs == ([OLD, NEW, OLD] if has_way_back else [OLD, NEW])


def test_opposite_waves_do_not_make_two_services_wait_for_each_other():
    bench = Login()
    bench.swarm.deploy("web", 1, "pause")
    user, pw = bench.desired.secrets
    both = (*user.services, Mapping("web", (FileFields(),)))
    user = replace(user, services=both, waves=(("api",), ("web",)))
    pw = replace(pw, services=both, waves=(("web",), ("api",)))
    bench.configure(secrets=(user, pw))
    bench.settle()
    bench.rotate("db", user="u2", pw="p2")
    bench.settle()
    assert sorted(bench.values) == sorted(NEW * 2)


@pytest.mark.parametrize("is_stuck", [False, True])
def test_no_deploy_gets_one_field_while_another_service_has_yet_to_prove_the_other(is_stuck):
    bench = Login()
    bench.swarm.deploy("web", 1, "pause")
    user, pw = bench.desired.secrets
    pw = replace(pw, services=(*pw.services, Mapping("web", (FileFields(),))))
    bench.configure(secrets=(user, pw))
    bench.configure_rollout(waves=(("api",), ("web",)))
    bench.settle()
    if is_stuck:
        bench.swarm.sick.add("web")
    bench.patch("db", user="u2", pw="p2")
    has_deployed = False
    for _ in range(40):
        bench.seconds_pass(1)
        assert [bench.alias("user"), bench.alias("pw")] in (OLD, NEW)
        assert bench.values[:2] in (OLD, NEW)
        if bench.look().versions_of("default", "user")[0].good and not has_deployed:
            bench.swarm.edit(bench.api, lambda spec: Proxy.name_aliases(bench, spec))
            has_deployed = True
    assert has_deployed
    assert bench.alias("user") == ("u1" if is_stuck else "u2")
    assert bench.condition("user").state == (State.HELD if is_stuck else State.SYNCED)


def outcomes_of_newest_write(bench):
    """Return what the status in Vault says of the newest write, by secret."""
    documents = build_status_documents(bench.desired, bench.look_at_all(), bench.plan).documents
    outcomes = {name: documents[f"secrets/{name}"].outcomes for name in bench.entries()}
    return {name: max(each, key=lambda o: o.version).state for name, each in outcomes.items()}


@pytest.mark.parametrize("is_at_once", [False, True])
def test_a_write_of_another_field_does_not_end_a_rollback(is_at_once):
    bench = Login(entry("token", "db"))
    bench.rotate("db", pw="p2")
    bench.run("rollback pw")
    if is_at_once:
        bench.vault.put("db", {"user": "u1", "pw": "p2", "token": "t0"})
    bench.settle()
    for token in ("t2", "t3"):
        bench.rotate("db", token=token)
        assert bench.values == [*OLD, token]
        assert bench.condition("pw").reason == Reason.SET_ASIDE
        assert outcomes_of_newest_write(bench)["pw"] == "held"
    assert bench.alias("pw") == "p1"
    assert [spec for spec in bench.specs if "p2" in spec] == [["u1", "p2", "t1"]]

    bench.run("resume pw --wait")
    assert bench.values == ["u1", "p2", "t3"]


@pytest.mark.parametrize("is_by_swarm", [False, True])
def test_nor_does_a_write_of_another_field_in_the_same_file(is_by_swarm):
    content = {"format": Format.TEMPLATE, "template": "{{ pw }} {{ token }}"}
    bench = Operated(entry("env", "db", **content), db={"pw": "p1", "token": "t1"})
    bench.rotate("db", pw="p0")
    bench.rotate("db", pw="p2")
    if is_by_swarm:
        bench.swarm.roll_back(bench.api)
    else:
        bench.run("rollback env")
    bench.settle()
    for token in ("t2", "t3", "t4", "t5"):
        bench.rotate("db", token=token)
        assert bench.values == ["p0 t1"]
        assert bench.condition("env").reason == Reason.SET_ASIDE
        assert outcomes_of_newest_write(bench)["env"] == "held"
    bench.rotate("db", pw="p3")
    assert bench.values == ["p3 t5"]
    assert bench.condition("env").reason == Reason.UP_TO_DATE


@pytest.mark.parametrize("is_by_swarm", [False, True])
def test_the_end_of_a_rollback_delivers_the_field_that_has_waited(is_by_swarm):
    content = {"format": Format.TEMPLATE, "template": "{{ pw }} {{ token }}"}
    bench = Operated(entry("env", "db", **content), db={"pw": "p1", "token": "t1"})
    bench.rotate("db", pw="p0")
    bench.rotate("db", pw="p2")
    for command in ("rollback env", "resume env"):
        if is_by_swarm:
            bench.swarm.roll_back(bench.api)
        else:
            bench.run(command)
        bench.settle()
        if command == "rollback env":
            bench.rotate("db", token="t2")
    assert bench.values == ["p2 t2"]
    assert bench.condition("env").reason == Reason.UP_TO_DATE


def test_the_correction_of_one_field_ends_the_rollback_of_its_whole_write():
    content = {"format": Format.TEMPLATE, "template": "{{ user }} {{ pw }}"}
    bench = Operated(entry("env", "db", **content), db={"user": "u1", "pw": "p1"})
    bench.rotate("db", user="u2", pw="typo")
    bench.run("rollback env --wait")
    bench.rotate("db", pw="p2")
    assert bench.values == ["u2 p2"]


def test_nor_does_it_end_a_rollback_in_swarm():
    bench = Login(entry("token", "db"))
    bench.rotate("db", pw="p0")  # so that the previous spec names no alias
    bench.rotate("db", pw="p2")
    bench.swarm.roll_back(bench.api)
    bench.settle()
    bench.rotate("db", token="t2")
    assert bench.values == ["u1", "p0", "t2"]
    bench.rotate("db", pw="p3")
    assert bench.values == ["u1", "p3", "t2"]
    assert bench.reasons("user", "pw", "token") == {Reason.UP_TO_DATE}


def test_a_second_rollback_in_swarm_ends_it_also_for_the_versions_with_that_value():
    bench = Operated(entry("pw", "db"), db={"pw": "p1"})
    bench.rotate("db", pw="p0")
    bench.rotate("db", pw="p2")
    bench.swarm.roll_back(bench.api)
    bench.settle()
    for token in ("t2", "t3"):
        bench.rotate("db", token=token)
    assert bench.values == ["p0"]
    bench.swarm.roll_back(bench.api)
    bench.settle()
    assert bench.values == ["p2"]
    assert bench.condition("pw").reason == Reason.UP_TO_DATE


def test_a_correction_waits_for_the_field_of_its_write_that_is_still_rolled_back():
    bench = Login()
    bench.rotate("db", user="u2", pw="p2")
    bench.run("rollback user")
    bench.run("rollback pw --wait")
    bench.rotate("db", pw="p3")
    assert bench.values == OLD
    assert "`vault-bridge resume user`" in bench.advice("pw")
    bench.run("resume user --wait")
    assert bench.specs[-2:] == [OLD, ["u2", "p3"]]


def test_a_failed_value_is_tried_with_the_next_write_which_may_be_its_cure():
    bench = Login(entry("token", "db"))
    bench.rotate("db", pw=POISON)
    bench.rotate("db", token="t2")
    bench.settle()
    assert bench.values == [*OLD, "t2"]
    assert outcomes_of_newest_write(bench)["pw"] == "failed"


def test_a_field_that_is_dropped_for_good_names_the_way_out():
    bench = Login(entry("token", "db"))
    bench.vault.put("db", {"user": "u1", "pw": "p2"})
    bench.settle()
    assert bench.values == [*OLD, "t1"]
    assert "take token out of the configuration" in bench.advice("pw")
    bench.configure(secrets=bench.desired.secrets[:2])
    bench.settle()
    assert bench.values[:2] == ["u1", "p2"]
    assert bench.reasons("user", "pw") == {Reason.UP_TO_DATE}
