"""An adoption that the guard refuses holds nothing, and is tried again when it may succeed."""

from dataclasses import replace

import pytest

from bridge.decide.cycle import decide
from bridge.decide.next_cycle.remember import next_memory
from bridge.model.cycle.actions import Annotate, CreateSecret, NoteState
from bridge.model.cycle.memory import Memory, Outcome, Result
from bridge.model.reasons import Reason
from bridge.model.stored.requests import (
    REQUEST_PREFIX,
    AdoptionMatch,
    OperatorRequest,
    RequestCommand,
)
from bridge.model.text.times import timestamp
from tests.support.builders import (
    actions_of,
    created,
    desired_of,
    document,
    unmanaged_secret,
    world_of,
)

NOW = 1_800_000_000.0
REQUEST = OperatorRequest(
    do=RequestCommand.ADOPT,
    at=timestamp(NOW - 10),
    adopts=(AdoptionMatch("id-db.7", 1, created(1)),),
)
OWNER = "403: the guard's rule `owner` refuses it"


def plan(request, *, memory=None, adopt_names=(), hand_made=("db.7",)):
    return decide(*scene(request, adopt_names, hand_made), memory or Memory(), NOW)


def scene(request, adopt_names=(), hand_made=("db.7",)):
    desired = desired_of()
    desired = replace(desired, secrets=(replace(desired.secrets[0], adopt_names=adopt_names),))
    return desired, world_of(
        document(1), list(map(unmanaged_secret, hand_made)), (), operator_requests={"db": request}
    )


def after_failure(message, at=NOW):
    (note,) = actions_of(plan(REQUEST), Annotate)
    desired, world = scene(REQUEST)
    outcome = Outcome(note, Result.FAILED, message, reason=Reason.SWARM_REFUSED)
    return next_memory(desired, Memory(), world, [outcome], at)


def refused_request(adopt_names=()):
    planned = plan(REQUEST, memory=after_failure(OWNER), adopt_names=adopt_names)
    (note,) = actions_of(planned, NoteState)
    assert not planned.refusals
    return OperatorRequest.read(note.put[f"{REQUEST_PREFIX}db"])


@pytest.mark.parametrize("adopt_names", [(), ("db.*",)])
def test_refused_request_names_the_rule_and_lets_the_version_be_mirrored(adopt_names):
    assert not actions_of(plan(REQUEST), CreateSecret)
    request = refused_request(adopt_names)
    assert "`owner`" in request.refused
    assert ("adopt_names: [db.7]" in request.refused) == (not adopt_names)
    planned = plan(request, adopt_names=adopt_names)
    assert actions_of(planned, CreateSecret)
    assert not actions_of(planned, Annotate)


@pytest.mark.parametrize("message", ["403: Forbidden", "403: the guard's rule `name` refuses it"])
def test_request_stays_after_a_proxys_refusal_and_while_the_guard_lacks_the_secret(message):
    planned = plan(REQUEST, memory=after_failure(message))
    assert not actions_of(planned, NoteState)
    assert planned.refusals["db"].message == message


def test_repeated_request_is_tried_although_an_earlier_one_was_refused():
    assert actions_of(plan(REQUEST, memory=after_failure(OWNER, at=NOW - 60)), Annotate)


def test_other_adopt_names_revive_it_before_a_version_is_mirrored():
    request = refused_request()
    planned = plan(request, adopt_names=("db.7",))
    assert [note.docker_name for note in actions_of(planned, Annotate)] == ["db.7"]
    assert not actions_of(planned, CreateSecret)
    (note,) = actions_of(planned, NoteState)
    assert note.drop == {f"{REQUEST_PREFIX}db": request.stored_text}


def test_it_ends_once_the_hand_made_secret_is_gone():
    (note,) = actions_of(plan(refused_request(), hand_made=()), NoteState)
    assert (list(note.drop), note.put) == ([f"{REQUEST_PREFIX}db"], {})
