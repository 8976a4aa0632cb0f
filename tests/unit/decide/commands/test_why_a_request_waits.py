"""The reasons why the leader has not carried out an operator's request."""

from dataclasses import replace

import pytest

from bridge.decide.commands.pending_work import why_next_credential_waits, why_request_waits
from bridge.model.cycle.conditions import Hold
from bridge.model.cycle.plan import Plan
from bridge.model.reasons import Reason
from bridge.model.stored.requests import OperatorRequest, Pause, RequestCommand
from bridge.model.swarm.service import Service
from tests.support.builders import PATH_CREATED, document, secret_of, service_of, task_of, world_of

IDLE = service_of("api")
NOTHING = Plan(chains=(), holds=(), conditions=())


@pytest.mark.parametrize(
    ("service", "runs", "expected"),
    [
        (service_of("api", "db_v1"), True, "services refer to it: api"),
        (IDLE, True, "it is used by unfinished tasks of api"),
        (
            replace(IDLE, previous=frozenset({"id-db_v1"})),
            False,
            "rollback of api in Swarm would restore",
        ),
        (IDLE, False, ""),
    ],
)
def test_forget_reports_what_still_needs_the_versions(
    service: Service, runs: bool, expected: str
) -> None:
    tasks = (task_of(service, "db_v1"),) if runs else ()
    swarm = world_of(document(1), [secret_of(1)], [service], tasks).swarm
    reason = why_request_waits(
        "db",
        OperatorRequest(do=RequestCommand.FORGET, at=PATH_CREATED),
        swarm.versions,
        swarm,
        {},
        NOTHING,
    )
    assert expected in reason
    assert bool(expected) == bool(reason)


@pytest.mark.parametrize(("paused", "command"), [("", "resume`"), ("db", "resume db`")])
def test_no_credential_is_made_during_a_pause(paused: str, command: str) -> None:
    swarm = world_of(document(1), [secret_of(1)], []).swarm
    held = replace(swarm, pauses={paused: Pause(PATH_CREATED, "a freeze")})
    rotate = OperatorRequest(do=RequestCommand.ROTATE, at=PATH_CREATED)
    assert f"a freeze; `vault-bridge {command}" in why_request_waits(
        "db", rotate, (), held, {}, NOTHING
    )
    assert not why_request_waits("db", rotate, (), swarm, {}, NOTHING)
    assert not why_request_waits(
        "db", OperatorRequest(do=RequestCommand.RETRY, at=PATH_CREATED), (), held, {}, NOTHING
    )


def test_a_window_that_is_closed_holds_up_a_rotation_and_nothing_else() -> None:
    swarm = world_of(document(1), [secret_of(1)], []).swarm
    closed = Hold(secret="db", reason=Reason.WINDOW_CLOSED, message="the next window opens at 2")
    plan = replace(NOTHING, holds=(closed,))
    rotate, resync = (
        OperatorRequest(do=do, at=PATH_CREATED)
        for do in (RequestCommand.ROTATE, RequestCommand.RESYNC)
    )
    assert why_request_waits("db", rotate, (), swarm, {}, plan) == closed.message
    assert not why_request_waits("db", resync, (), swarm, {}, plan)
    assert not why_request_waits("web", rotate, (), swarm, {}, plan)


def test_a_pause_holds_up_the_next_generation_after_a_retry() -> None:
    swarm = replace(world_of(document(1)).swarm, pauses={"db": Pause(PATH_CREATED, "a freeze")})
    assert "a freeze; `vault-bridge resume db`" in why_next_credential_waits("db", swarm, NOTHING)
