"""``start_with_one``: one service at a time gets a version, until one has tried it."""

from dataclasses import replace

import pytest

from bridge.config import load
from bridge.decide.next_cycle.remember import next_memory
from bridge.decide.preview.forecast import forecast_changes
from bridge.model.configuration.probe import Engine, Precheck
from bridge.model.cycle.actions import RollService
from bridge.model.cycle.memory import Memory, Outcome, Result
from bridge.model.reasons import Reason
from bridge.model.stored.marks import Quarantine, QuarantineCause, RollRecord, quarantine_label_name
from bridge.model.stored.requests import Pause
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import ServiceMode, UpdateState
from bridge.model.versions.labels import GOOD, RETIRING, REVOKE_AT_ONCE, ROLL
from bridge.report.status.plan import plan_markdown
from bridge.setup.first_config import Answers, config_text
from bridge.sources.kv.source import KvPath
from tests.support.builders import (
    NOW,
    PATH,
    PATH_CREATED,
    actions_of,
    after,
    desired_of,
    document,
    generation_secret,
    leased,
    leased_world,
    plan_of,
    secret_of,
    service_of,
    task_of,
    wanted,
    world_of,
)
from tests.support.rollout_rules import serial_rollout
from tests.unit.decide.rollout.wave_scenes import done, under_way

RULES = serial_rollout(starts_with_one=True, max_in_flight=3, bake=30.0)
NAMES = "abcde"
DESIRED = desired_of(*NAMES, rollout=RULES)
IS_GOOD = {GOOD: PATH_CREATED}
KEY = KvPath("", "secret", "key")


def rotation(*changed, labels=None, tasks=None):
    """Return five services on `db_v1`, apart from the changed ones, with `db_v2` mirrored."""
    services = {name: service_of(name, "db_v1") for name in NAMES}
    services |= {service.name: service for service in changed}
    secrets = [secret_of(1, labels=IS_GOOD), secret_of(2, labels=labels)]
    world = world_of(document(2), secrets, services.values())
    if tasks is None:
        return world
    others = [task for task in world.swarm.tasks if task.service_id != changed[0].id]
    return replace(world, swarm=replace(world.swarm, tasks=(*others, *tasks)))


def rolled(plan):
    return "".join(roll.service_name for roll in actions_of(plan, RollService))


def test_by_default_one_service_goes_and_then_five_or_a_quarter(tmp_path):
    def rollout_of(text):
        (tmp_path / "bridge.yaml").write_text(text)
        rollout = load(str(tmp_path / "bridge.yaml"), {}).desired.rollout
        return rollout.starts_with_one, *map(rollout.max_services_in_flight, (1, 10, 23, 24, 100))

    text = config_text(Answers(address="https://vault"))
    bare = text[: text.index("rollout:")]
    assert rollout_of(text) == rollout_of(bare) == (True, 5, 5, 5, 6, 25)
    assert rollout_of(bare + "rollout: {max_in_flight: 5}") == (True, 5, 5, 5, 5, 5)
    assert rollout_of(bare + "rollout: {max_in_flight: 25%}") == (True, 1, 2, 5, 6, 25)


def test_the_key_invalidates_a_plan_file():
    assert DESIRED.digest != replace(DESIRED, rollout=replace(RULES, starts_with_one=False)).digest


def test_one_service_begins_and_the_others_name_it():
    plan = plan_of(DESIRED, rotation())
    assert rolled(plan) == "a"
    assert {(hold.service, hold.reason, hold.waits) for hold in plan.holds} == {
        (name, Reason.WAITING_FOR_TURN, True) for name in "bcde"
    }
    assert plan.holds[0].message == "waiting for a, the first service to get db_v2"


def test_without_the_key_all_places_are_taken_at_once():
    desired = replace(DESIRED, rollout=replace(RULES, starts_with_one=False))
    assert rolled(plan_of(desired, rotation())) == "abc"


def test_nobody_follows_while_swarm_updates_the_first():
    first = service_of("c", "db_v2", update=UpdateState.UPDATING)
    assert rolled(after(DESIRED, rotation(first, labels=under_way("c")), 0, 5)[0]) == ""


@pytest.fixture
def prechecked(monkeypatch):
    monkeypatch.setattr(SecretVersion, "has_passed_precheck", True)


@pytest.mark.usefixtures("prechecked")
def test_after_a_precheck_the_others_follow_after_the_monitor_period():
    world = rotation(service_of("a", "db_v2", monitor=5.0), labels=under_way("a"))
    assert rolled(after(DESIRED, world, 0, 4)[0]) == ""
    assert rolled(after(DESIRED, world, 0, 4, 6)[0]) == "bcd"


def updating(*tasks, **spec):
    """Return a world in which Swarm updates `a`, with two replicas that have these tasks."""
    usual = {"update": UpdateState.UPDATING, "update_started": NOW - 20, "desired_tasks": 2}
    first = service_of("a", "db_v2", monitor=5.0, **(usual | spec))
    own = [
        task_of(
            first, name, number=n, slot=n % 2 + 1, created=NOW - age, state_at=NOW - age, **more
        )
        for n, (name, age, more) in enumerate(tasks)
    ]
    return rotation(first, labels=under_way("a"), tasks=own)


SEASONED, FRESH = ("db_v2", 15, {}), ("db_v2", 0, {})
STOPPING = ("db_v1", 99, {"desired_state": "shutdown"})
CRASHED = ("db_v2", 18, {"state": "failed", "desired_state": "shutdown", "exit_code": 1})


@pytest.mark.parametrize(
    ("world", "followers"),
    [
        (updating(SEASONED, FRESH), "bcd"),
        (updating(SEASONED, FRESH, STOPPING), "bcd"),
        (updating(SEASONED, FRESH, STOPPING, update=UpdateState.COMPLETED), "bcd"),
        (updating(("db_v2", 4, {}), FRESH), ""),
        (updating(SEASONED, ("db_v2", 0, {"state": "starting"})), ""),
        (updating(SEASONED, FRESH, ("db_v1", 99, {})), ""),
        (updating(SEASONED, FRESH, CRASHED), ""),
        (updating(SEASONED, ("db_v2", 99, {})), ""),  # the update has yet to replace that task
        (updating(SEASONED, FRESH, is_inconsistent=True), ""),
    ],
)
@pytest.mark.usefixtures("prechecked")
def test_the_others_follow_once_all_tasks_run_and_one_has_for_the_monitor_period(world, followers):
    assert rolled(plan_of(DESIRED, world)) == followers


def test_without_a_precheck_they_follow_once_one_task_has_run_for_the_bake():
    world = updating(SEASONED, FRESH)
    assert rolled(after(DESIRED, world, 0, 14)[0]) == ""
    assert rolled(after(DESIRED, world, 0, 14, 15)[0]) == "bcd"


def test_a_service_gives_up_its_place_at_that_moment_without_the_key_too():
    desired = replace(DESIRED, rollout=serial_rollout(max_in_flight=1))
    world = updating(("db_v2", 3, {}), FRESH)
    assert rolled(after(desired, world, 0, 1)[0]) == ""
    assert rolled(after(desired, world, 0, 1, 2)[0]) == "b"


def test_a_new_leader_knows_from_the_record_that_a_service_has_finished():
    assert rolled(plan_of(DESIRED, rotation(service_of("a", "db_v2"), labels=done("a")))) == "bcd"


def test_a_good_version_needs_no_first_service():
    assert rolled(plan_of(DESIRED, rotation(labels=IS_GOOD))) == "abc"


@pytest.mark.parametrize("fact", ["untried", "skipped"])
def test_a_finished_rollout_that_started_no_task_opens_nothing(fact):
    record = RollRecord(before=(), index=5, at=PATH_CREATED, done=PATH_CREATED, **{fact: True})
    first = service_of("a", "db_v2", desired_tasks=int(fact == "skipped"))
    assert rolled(plan_of(DESIRED, rotation(first, labels={ROLL + "id-a": record.write()}))) == "b"


@pytest.mark.parametrize("spec", [{"desired_tasks": 0}, {"kind": ServiceMode.JOB}])
def test_a_job_or_a_service_without_tasks_opens_nothing(spec):
    world = rotation(service_of("a", "db_v2", **spec), labels=under_way("a"))
    assert rolled(after(DESIRED, world, 0, 5)[0]) == "b"


def test_another_goes_first_if_the_first_is_held():
    busy = service_of("a", "db_v1", update=UpdateState.UPDATING)
    assert rolled(plan_of(DESIRED, rotation(busy))) == "b"


def test_an_update_without_an_answer_is_still_the_first():
    sent = plan_of(DESIRED, rotation())
    (update,) = actions_of(sent, RollService)
    world = rotation(labels=under_way("a"))
    lost = Outcome(update, Result.UNKNOWN, "timed out")
    memory = next_memory(DESIRED, Memory(), world, [lost], NOW)
    assert rolled(plan_of(DESIRED, world, memory, NOW + 0.1)) == ""


def test_a_service_that_is_down_does_not_wait():
    down = service_of("e", "db_v1")
    crashes = [
        task_of(down, "db_v1", number=n, state="failed", desired_state="shutdown", exit_code=1)
        for n in range(3)
    ]
    first = service_of("a", "db_v2", update=UpdateState.UPDATING)
    world = rotation(down, first, labels=under_way("a"), tasks=crashes)
    assert rolled(plan_of(DESIRED, world)) == "e"


def test_rollbacks_take_all_places_even_if_their_target_is_unproven():
    mark = Quarantine(QuarantineCause.OPERATOR, PATH_CREATED, "wrong").write()
    secrets = [secret_of(1), secret_of(2, labels={quarantine_label_name(""): mark})]
    world = world_of(document(2), secrets, [service_of(name, "db_v2") for name in NAMES])
    assert rolled(plan_of(DESIRED, world)) == "abc"


def test_a_leaked_credential_that_still_works_is_replaced_on_one_service_first():
    def first_updates(labels):
        secrets = [generation_secret(1, labels=labels), generation_secret(2, good=False, age=9)]
        world = leased_world(secrets, [service_of(name, "db_v1") for name in NAMES])
        return rolled(plan_of(desired_of(secrets=[leased(*NAMES)], rollout=RULES), world))

    assert first_updates({REVOKE_AT_ONCE: "now"}) == "a"
    assert first_updates({REVOKE_AT_ONCE: "first", RETIRING: PATH_CREATED}) == "abc"


def two_secrets(**has):
    """Return a configuration and a world in which `db` and `key` have both been rotated."""
    secrets = [
        wanted(secret, *(name for name in has if secret in has[name].split()), path=path)
        for secret, path in (("db", PATH), ("key", KEY))
    ]
    versions = [
        secret_of(number, name=secret.name, path=secret.source, labels=labels)
        for secret in secrets
        for number, labels in ((1, IS_GOOD), (2, None))
    ]
    services = [service_of(name, *(f"{s}_v1" for s in has[name].split())) for name in has]
    world = world_of({PATH: document(2), KEY: document(2)}, versions, services)
    return desired_of(secrets=secrets, rollout=RULES), world


@pytest.mark.parametrize(
    ("has", "first"),
    [
        ({"a": "db", "b": "db", "c": "key", "d": "key"}, "ac"),
        ({"a": "db", "b": "db key", "c": "key"}, "ac"),
        ({"a": "db key", "b": "db", "c": "key"}, "a"),
        ({"a": "db key", "b": "key db"}, "a"),
    ],
)
def test_each_version_has_its_own_first_service_and_an_update_waits_for_all(has, first):
    assert rolled(plan_of(*two_secrets(**has))) == first


def test_the_services_of_a_paused_secret_widen_no_other_rollout():
    has = {f"{secret}{number}": secret for secret in ("db", "key") for number in range(8)}
    desired, world = two_secrets(**has)
    desired = replace(desired, rollout=serial_rollout(part_in_flight=0.25))
    assert len(actions_of(plan_of(desired, world), RollService)) == 4
    paused = replace(world.swarm, pauses={"key": Pause(PATH_CREATED, "an operator")})
    assert rolled(plan_of(desired, replace(world, swarm=paused))) == "db0db1"


def forecast_of(desired, world):
    return forecast_changes(desired, world, plan_of(desired, world), Memory(), NOW)


TURN, BAKE = 2 + 1, 30 - 1
"""Seconds of one update, and of the bake after it."""

TRIAL = 2 + 30
"""Seconds until the first task has run an untested value for the bake."""


@pytest.mark.parametrize(
    ("world", "seconds"),
    [
        (rotation(), TRIAL + 2 * TURN),  # 1, 3 and 1
        (rotation(labels=IS_GOOD), 2 * TURN),
        (rotation(service_of("a", "db_v1", desired_tasks=0)), 1 + TRIAL + TURN),
    ],
)
def test_the_estimate_follows_the_rule(world, seconds):
    forecast = forecast_of(DESIRED, world)
    assert [change.name for change in forecast.changes] == list(NAMES)
    assert (forecast.duration, forecast.holds) == (seconds + BAKE, ())


def test_the_estimate_lets_two_secrets_start_side_by_side():
    forecast = forecast_of(*two_secrets(a="db", b="db", c="key", d="key"))
    assert forecast.duration == TRIAL + TURN + BAKE


def test_the_estimate_has_no_first_service_in_a_later_wave():
    desired = desired_of(*NAMES, rollout=replace(RULES, waves=(("d", "e"),)))
    assert forecast_of(desired, rotation()).duration == TRIAL + 2 * TURN + 2 * BAKE


def test_the_estimate_has_no_bake_before_the_others_if_there_is_a_precheck():
    precheck = Precheck(engine=Engine.REDIS, host="db", port=6379)
    desired = replace(DESIRED, secrets=(replace(DESIRED.secrets[0], prechecks=(precheck,)),))
    assert forecast_of(desired, rotation()).duration == 3 * TURN + BAKE


@pytest.mark.parametrize("labels", [None, IS_GOOD])
def test_plan_mentions_the_first_service_only_if_somebody_waits_for_one(labels):
    text = plan_markdown(forecast_of(DESIRED, rotation(labels=labels)), max_in_flight=3)
    assert ("goes to one service first" in text) == (labels is None)
