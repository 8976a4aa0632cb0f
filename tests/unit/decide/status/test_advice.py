"""Each reason has its traits and its steps, and a secret gets only the steps that help it."""

from dataclasses import replace

import pytest

from bridge.decide.status.advice import advice_steps_for
from bridge.model.advice.step import Command, OwnSteps, Step, Write
from bridge.model.advice.table import USUAL_STEPS
from bridge.model.cycle.conditions import Condition
from bridge.model.reasons import Owner, Reason, State
from bridge.model.stored.marks import Quarantine, QuarantineCause, quarantine_label_name
from bridge.model.stored.requests import OperatorRequest, RequestCommand
from bridge.model.versions import source
from bridge.sources.kinds import KINDS
from tests.support.builders import (
    PATH_CREATED,
    desired_of,
    document,
    plan_of,
    secret_of,
    service_of,
    world_of,
)


def held(reason, **fields):
    condition = Condition(
        name="db", state=State.HELD, reason=reason, message="", vault_version=1, running_version=1
    )
    return replace(condition, **fields)


def actions(condition, **arguments):
    return [step.action for step in advice_steps_for(condition, **arguments)]


def test_a_reason_has_steps_if_somebody_acts_on_it():
    assert set(USUAL_STEPS) == {reason for reason in Reason if reason.owner != Owner.NOBODY}


@pytest.mark.parametrize("kind", KINDS, ids=lambda kind: kind.key)
def test_steps_name_the_keys_of_every_source_type(kind):
    reasons = [Reason.MOUNT_MISSING, *([Reason.ROLE_MISSING] if kind.source_type.leased else [])]
    for reason in reasons:
        assert any(kind.key in step.kinds for step in USUAL_STEPS[reason]), reason


@pytest.mark.parametrize("kind", KINDS, ids=lambda kind: kind.key)
def test_a_new_source_gets_the_advice_of_one_with_its_properties(kind, monkeypatch):
    monkeypatch.setattr(source, "_KINDS", list(vars(source)["_KINDS"]))
    type("New", (kind.source_type,), {"key": "new"})
    for steps in USUAL_STEPS.values():
        expected = [step for step in steps if step.applies_to(kind.key) and not step.kinds]
        assert [step for step in steps if step.applies_to("new")] == expected


def test_an_unknown_source_is_told_neither_to_write_nor_to_rotate():
    assert actions(held(Reason.FAILED_ELSEWHERE, kind="unknown")) == [Command("retry")]


def test_a_command_stands_in_the_action_and_not_in_the_words():
    steps = (step for steps in USUAL_STEPS.values() for step in steps)
    assert [step for step in steps if "vault-bridge" in f"{step.text} {step.when}"] == []


def test_a_futile_command_is_left_out():
    failed = held(Reason.ROLL_FAILED, kind="database")
    assert Command("retry") in actions(failed)
    assert Command("retry") not in actions(replace(failed, futile_commands=frozenset({"retry"})))
    assert Command("rotate") in actions(replace(failed, futile_commands=frozenset({"retry"})))


@pytest.mark.parametrize(("versions", "writes_first"), [((), False), ((1,), True)])
def test_a_path_that_was_never_seen_is_taken_for_mistyped(versions, writes_first):
    first, *_ = actions(held(Reason.PATH_MISSING, kind="kv", versions=versions))
    assert isinstance(first, Write) is writes_first


@pytest.mark.parametrize("pause", ["", "db"])
def test_a_pause_comes_after_the_cause_and_only_once(pause):
    failed = held(Reason.ROLL_FAILED, kind="kv", pause=pause, futile_commands=frozenset({"resume"}))
    *others, last = actions(failed, gates=[Reason.PAUSED])
    assert last == Command("resume", for_all=not pause)
    assert last not in others


def test_each_service_gets_its_own_steps():
    own = tuple(OwnSteps(Reason.WOULD_RERUN, name, (Step(f"fix {name}"),)) for name in "ab")
    condition = held(Reason.WOULD_RERUN, own_steps=own)
    assert [step.text for step in advice_steps_for(condition)] == ["fix a", "fix b"]
    assert [step.text for step in advice_steps_for(condition, service="b")] == ["fix b"]


def _after_refusal(request, *secrets):
    wishes = {"db": replace(request, refused="no")}
    world = world_of(document(2), secrets, [service_of("api", "db_v1")], operator_requests=wishes)
    (condition,) = plan_of(desired_of("api"), world).conditions
    return actions(condition, cause=Reason.WISH_REFUSED)


@pytest.mark.parametrize(
    ("by", "command"), [(QuarantineCause.FAILURE, "retry"), (QuarantineCause.OPERATOR, "resume")]
)
def test_a_refused_resync_gets_the_command_that_lifts_the_quarantine(by, command):
    second = secret_of(
        2, labels={quarantine_label_name("id-api"): Quarantine(by, PATH_CREATED, "why").write()}
    )
    advised = _after_refusal(
        OperatorRequest(do=RequestCommand.RESYNC, at=PATH_CREATED), secret_of(1), second
    )
    assert advised == [Command(command), Command("resync")]


def test_a_refused_rollback_is_advised_by_name():
    request = OperatorRequest(do=RequestCommand.ROLLBACK, at=PATH_CREATED, to=1)
    assert Command("rollback", to="db_v1") in _after_refusal(request, secret_of(1), secret_of(2))
