"""Each cell of the rule for a service's kind."""

from dataclasses import replace
from math import inf

import pytest

from bridge.model.configuration.desired import ServiceKind, ServiceRule
from bridge.model.stored.marks import Quarantine, QuarantineCause, RollRecord, UnconfirmedServices
from bridge.model.swarm.service_kinds import kind_unknown_until, with_service_kinds
from bridge.model.text.times import timestamp
from tests.support.builders import NOW, document, secret_of, service_of, task_of, world_of
from tests.support.rollout_rules import serial_rollout

API = service_of("api", "db_v2", restart_delay=5.0)
TIMER = replace(API, restart_delay=600.0)
SERVER, WORKER, JOB, UNKNOWN = ServiceKind

GOOD = {"vault-bridge.good": timestamp(NOW - 9000)}
UNCONFIRMED = {**GOOD, "vault-bridge.unconfirmed": UnconfirmedServices(frozenset({"api"})).write()}
OF_ANOTHER = {**GOOD, "vault-bridge.unconfirmed": UnconfirmedServices(frozenset({"web"})).write()}
SET_ASIDE = {
    f"vault-bridge.aside.{API.id}": Quarantine(QuarantineCause.FAILURE, timestamp(NOW), "").write()
}


def record(*, is_open=False, **fields):
    done = "" if is_open else timestamp(NOW - 9000)
    written = RollRecord(before=(), index=1, at=timestamp(NOW - 9900), done=done, **fields).write()
    return {f"vault-bridge.roll.{API.id}": written}


def slot(*lives, service=API, up_for=1.0, on="db_v2", number=1):
    """Return ended tasks and a running one. A life is in seconds, or a pair with a final state."""
    started = NOW - up_for
    at = started - service.restart_delay
    tasks = [task_of(API, "db_v2", number=number * 100, slot=number, created=at, state_at=started)]
    for count, life in enumerate(reversed(lives), 1):
        seconds, state = life if isinstance(life, tuple) else (life, "complete")
        times = {"created": at - seconds - service.restart_delay, "written": at, "state_at": at}
        ended = {"state": state, "desired_state": "shutdown", "slot": number, **times}
        tasks.append(task_of(API, on, number=number * 100 + count, **ended))
        at = times["created"]
    return tasks


def view(tasks, service=API, v1=GOOD, v2=GOOD):
    secrets = [secret_of(1, labels=v1), secret_of(2, labels=v2)]
    return world_of(document(2), secrets, [service], tasks).swarm


def presumed(swarm, **settings):
    return with_service_kinds(swarm, serial_rollout(**settings)).services[0].counts_as


@pytest.mark.parametrize(
    ("tasks", "kind"),
    [
        pytest.param(slot(), SERVER, id="no exit"),
        pytest.param(slot(20), SERVER, id="one exit"),
        pytest.param(slot(20, 20), UNKNOWN, id="two in a row"),
        pytest.param(slot(599, 1), UNKNOWN, id="of any lengths below ten minutes"),
        pytest.param(slot(600, 20), SERVER, id="one after a long life"),
        pytest.param(slot(900, 20, 20), UNKNOWN, id="two after a long life"),
        pytest.param(slot(20, (20, "failed"), 20), SERVER, id="a crash in between"),
        pytest.param(slot(20, (20, "shutdown"), 20), UNKNOWN, id="a deploy in between"),
        pytest.param(slot(20) + slot(20, number=2), SERVER, id="one in each slot"),
        pytest.param(slot(20, 20, on="db_v1"), SERVER, id="two on a version that it has left"),
        pytest.param(slot(20, 20, 600), SERVER, id="a long life since"),
        pytest.param(slot(20, 20, (600, "shutdown")), SERVER, id="one that a deploy ended"),
    ],
)
def test_exits_with_0(tasks, kind):
    assert presumed(view(tasks)) == kind


@pytest.mark.parametrize(
    ("labels", "at_rest", "when_leaving"),
    [
        pytest.param({}, True, True, id="never rolled"),
        pytest.param(record(run=9.0), True, True, id="rolled as a worker"),
        pytest.param(record(), False, True, id="rolled as a server"),
        pytest.param(record(is_open=True, is_rollback=True), False, True, id="rolled back to"),
        pytest.param(record(is_open=True), False, False, id="on trial"),
        pytest.param(SET_ASIDE, False, False, id="set aside"),
    ],
)
def test_two_exits_count_only_on_a_former_version(labels, at_rest, when_leaving):
    swarm = view(slot(20, 20), v2=labels)
    assert bool(kind_unknown_until(API, swarm)) == at_rest
    assert bool(kind_unknown_until(API, swarm, is_leaving=True)) == when_leaving


@pytest.mark.parametrize(
    ("delay", "lives", "until"), [(600.0, (), 0), (600.0, (9000,), inf), (599.0, (20,), 0)]
)
def test_a_long_restart_delay_needs_one_exit(delay, lives, until):
    service = replace(API, restart_delay=delay)
    swarm = view(slot(*lives, service=service), service, v2=record(is_open=True))
    assert kind_unknown_until(service, swarm) == until


@pytest.mark.parametrize(
    ("v1", "v2", "kind"),
    [
        pytest.param(GOOD, UNCONFIRMED, UNKNOWN, id="its version is labelled"),
        pytest.param(GOOD, OF_ANOTHER, SERVER, id="for another service"),
        pytest.param(UNCONFIRMED, {}, UNKNOWN, id="a new version settles nothing"),
        pytest.param(UNCONFIRMED, record(skipped=True), UNKNOWN, id="nor a skipped one"),
        pytest.param(UNCONFIRMED, GOOD, SERVER, id="a confirmed one has"),
        pytest.param(UNCONFIRMED, record(), SERVER, id="as has one that only others hold up"),
        pytest.param(GOOD, record(is_open=True, run=9.0), UNKNOWN, id="its rollout says so"),
        pytest.param(GOOD, GOOD | record(run=9.0, untried=True), UNKNOWN, id="it got it at 0"),
        pytest.param(GOOD, GOOD | record(run=9.0), SERVER, id="that rollout is over"),
    ],
)
def test_the_doubt_outlasts_the_task_history(v1, v2, kind):
    assert presumed(view(slot(), v1=v1, v2=v2)) == kind


def test_only_a_task_that_stays_up_settles_it():
    assert kind_unknown_until(API, view(slot(up_for=100), v2=UNCONFIRMED)) == NOW + 500
    assert kind_unknown_until(API, view([], v2=UNCONFIRMED)) == inf
    assert kind_unknown_until(TIMER, view(slot(up_for=900), TIMER, v2=UNCONFIRMED)) == inf
    assert kind_unknown_until(API, view(slot(20, 20) + slot(up_for=900, number=2))) == NOW + 594


@pytest.mark.parametrize(
    ("labels", "lives", "kind"),
    [
        (record(is_open=True), (20,), SERVER),
        (record(), (20,), JOB),
        (record(is_open=True, is_rollback=True), (20,), JOB),
        (record(is_open=True, untried=True), (20,), JOB),
        (record(is_open=True, unhealthy=True), (20,), JOB),
        (record(is_open=True), ((5, "failed"), 20), JOB),
    ],
)
def test_a_completed_service_is_a_server_only_in_a_rollout_that_found_it_up(labels, lives, kind):
    assert presumed(view(slot(*lives)[1:], replace(API, completed=True), v2=labels)) == kind


@pytest.mark.parametrize("guesses", [False, True])
@pytest.mark.parametrize(
    ("spec", "configured", "kind"),
    [
        ({"runs_once": True}, SERVER, SERVER),
        ({"looks_like_server": True}, WORKER, WORKER),
        ({"runs_once": True, "looks_like_server": True}, None, JOB),
        ({"completed": True}, None, JOB),
        ({"looks_like_server": True}, None, SERVER),
    ],
)
def test_the_configuration_and_then_the_spec_outrank_any_exits(spec, configured, kind, guesses):
    swarm = view(slot(20, 20), replace(API, **spec), v2=GOOD | record(run=20.0))
    rules = (ServiceRule("api", configured),)
    assert presumed(swarm, services=rules, guesses_workers=guesses) == kind


def test_with_the_guess_only_an_unknown_kind_counts_as_a_worker():
    assert presumed(view(slot(20, 20)), guesses_workers=True) == WORKER
    assert presumed(view(slot(20)), guesses_workers=True) == SERVER
    assert presumed(view(slot(20), v2=GOOD | record(run=20.0)), guesses_workers=True) == WORKER
