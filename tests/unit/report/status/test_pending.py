"""`status` shows changes that nobody has started: pending requests, and work without a bridge."""

from dataclasses import replace

import pytest

from bridge.errors import Exit
from bridge.model.reasons import Reason, State
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.stored.marks import Quarantine, QuarantineCause, quarantine_label_name
from bridge.model.stored.requests import OperatorRequest, RequestCommand
from bridge.model.swarm.service import UpdateState
from bridge.model.versions.former_value import FormerValue
from bridge.model.versions.labels import GOOD
from bridge.model.versions.source import HAND_MADE_VERSION
from bridge.model.versions.version_name import VersionName
from bridge.report.status.exits import exit_code
from bridge.report.status.messages import message_and_step_lines
from bridge.report.status.pending import plan_as_shown_by_status
from tests.support.builders import (
    NOW,
    PATH_CREATED,
    desired_of,
    document,
    plan_of,
    secret_of,
    service_of,
    task_of,
    world_of,
)
from tests.unit.decide.rollout.verdict_scenes import rolled

OLD = secret_of(1, labels={GOOD: PATH_CREATED})
QUARANTINED = secret_of(
    2,
    labels={
        quarantine_label_name(): Quarantine(
            QuarantineCause.OPERATOR, PATH_CREATED, "it leaks"
        ).write()
    },
)
SERVICES = [service_of(name, "db_v1") for name in ("api", "web")]
WAITS = "it waits for a bridge, and none runs"


def _status(
    secrets: list[DockerSecret], leader: str = "", **requests: OperatorRequest
) -> tuple[State, str]:
    """Return the state of ``db``, and the text that `status` prints below its table."""
    world = world_of(document(2), secrets, SERVICES)
    plan = plan_as_shown_by_status(plan_of(desired_of("api", "web"), world), requests, leader)
    (condition,) = plan.conditions
    return condition.state, "\n".join(message_and_step_lines(condition, holds=plan.holds))


@pytest.mark.parametrize(
    "secrets", [[OLD, secret_of(2)], [OLD], []], ids=["mirrored", "new", "first"]
)
def test_where_no_bridge_runs_nothing_is_being_rolled(secrets: list[DockerSecret]) -> None:
    state, text = _status(secrets)
    assert state == State.HELD
    assert (
        f"{WAITS} ({Reason.NO_BRIDGE})\n  To do: make the changes once: `vault-bridge sync`" in text
    )
    assert text.count("\n") == 1
    assert _status(secrets, "vm1")[0] == State.ROLLING


@pytest.mark.parametrize("names", [["api"], ["api", "web"]])
@pytest.mark.parametrize("update", [UpdateState.UPDATING, UpdateState.COMPLETED])
def test_a_rollout_that_nobody_will_finish_is_held(names: list[str], update: UpdateState) -> None:
    new = secret_of(2, labels=rolled("api", "db_v1"))
    services = [service_of("api", "db_v2", update=update), *SERVICES[1:]]
    plan = plan_of(desired_of(*names), world_of(document(2), [OLD, new], services[: len(names)]))
    assert plan.conditions[0].state == State.ROLLING
    assert exit_code(plan_as_shown_by_status(plan, {}, "vm1")) == Exit.DONE

    shown = plan_as_shown_by_status(plan, {}, "")
    (condition,) = shown.conditions
    for part in (condition, *condition.services):
        assert (part.state, part.reason) == (State.HELD, Reason.NO_BRIDGE)
    assert "`vault-bridge sync`" in "".join(message_and_step_lines(condition, holds=shown.holds))
    assert exit_code(shown) == Exit.HELD


def test_a_deploy_needs_no_bridge_unless_another_service_waits() -> None:
    deployed = service_of("api", "db_v2", update=UpdateState.UPDATING)
    world = world_of(document(2), [OLD, secret_of(2)], [deployed])
    plan = plan_of(desired_of("api"), world)
    assert plan.conditions[0].reason == Reason.ROLLING
    assert plan_as_shown_by_status(plan, {}, "") == plan

    world = world_of(document(2), [OLD, secret_of(2)], [deployed, SERVICES[1]])
    (condition,) = plan_as_shown_by_status(
        plan_of(desired_of("api", "web"), world), {}, ""
    ).conditions
    assert [service.reason for service in condition.services] == [Reason.ROLLING, Reason.NO_BRIDGE]
    assert condition.reason == Reason.NO_BRIDGE


def test_a_request_that_nobody_carries_out_is_no_success() -> None:
    plan = plan_of(desired_of("api", "web"), world_of(document(1), [OLD], SERVICES))
    requests = {"db": OperatorRequest(do=RequestCommand.RESYNC, at=PATH_CREATED)}
    assert exit_code(plan_as_shown_by_status(plan, requests, "vm1")) == Exit.DONE
    assert exit_code(plan_as_shown_by_status(plan, requests, "")) == Exit.HELD


@pytest.mark.parametrize("leader", ["", "vm1"])
def test_pending_request_is_shown_and_not_advised_again(leader: str) -> None:
    who = "the bridge on vm1" if leader else "no bridge runs, but `vault-bridge sync`"
    advice = "`vault-bridge resume db`"
    assert advice in _status([OLD, QUARANTINED], leader)[1]
    state, text = _status(
        [OLD, QUARANTINED], leader, db=OperatorRequest(do=RequestCommand.RESUME, at=PATH_CREATED)
    )
    assert state == State.HELD
    assert text.startswith(f"db: resume is asked for; {who} carries it out ({Reason.WISHED})\n")
    assert "it leaks" in text
    assert advice not in text


def test_blocked_request_is_shown_with_the_cause() -> None:
    plan = plan_of(desired_of("api", "web"), world_of(document(1), [OLD], SERVICES))
    requests = {"db": OperatorRequest(do=RequestCommand.ROTATE, at=PATH_CREATED)}
    (free,) = plan_as_shown_by_status(plan, requests, "vm1").conditions
    (held,) = plan_as_shown_by_status(plan, requests, "vm1", {"db": "it is paused"}).conditions
    assert (free.state, held.state) == (State.ROLLING, State.HELD)
    assert held.message.endswith("the bridge on vm1 carries it out once it can: it is paused")


@pytest.mark.parametrize(
    ("wish", "to"),
    [
        (OperatorRequest(do=RequestCommand.ROLLBACK, at=PATH_CREATED, to=1), "v1"),
        (
            OperatorRequest(
                do=RequestCommand.ROLLBACK, at=PATH_CREATED, to=HAND_MADE_VERSION, secret="old-db"
            ),
            "old-db",
        ),
    ],
)
def test_a_rollback_names_its_version(wish: OperatorRequest, to: str) -> None:
    """The secret is held until the rollback is done, although every service is on the newest."""
    world = world_of(document(1), [OLD], SERVICES)
    plan = plan_of(desired_of("api", "web"), world)
    assert plan.conditions[0].state == State.SYNCED
    unused = FormerValue(version=VersionName(1), doubt=None, is_marked=True, is_whole=True)
    delivery = replace(plan.conditions[0].delivery, former=(unused,))
    plan = replace(plan, conditions=(replace(plan.conditions[0], delivery=delivery),))
    (condition,) = plan_as_shown_by_status(plan, {"db": wish}, "").conditions
    assert condition.unused == ()
    assert (condition.state, condition.message.partition(";")[0]) == (
        State.HELD,
        f"rollback to {to} is asked for",
    )


def test_refused_request_is_not_pending() -> None:
    refused = OperatorRequest(do=RequestCommand.RESUME, at=PATH_CREATED, refused="it cannot be")
    assert "asked for" not in _status([OLD, QUARANTINED], db=refused)[1]


def test_expired_credential_is_named_along_with_the_request() -> None:
    """Services fail to log in, and a pause blocks the rotation that would help."""
    plan = plan_of(desired_of("api"), world_of(document(1), [OLD], SERVICES))
    message = "paused, and the credential in use is no longer valid"
    expired = replace(
        plan.conditions[0], state=State.HELD, reason=Reason.LEASE_ENDING, message=message
    )
    requests = {"db": OperatorRequest(do=RequestCommand.ROTATE, at=PATH_CREATED)}
    (condition,) = plan_as_shown_by_status(
        replace(plan, conditions=(expired,)), requests, "vm1"
    ).conditions
    assert condition.reason == Reason.LEASE_ENDING
    assert condition.message.startswith(f"{message}. rotate is asked for; ")


def test_a_failure_keeps_its_reason_while_a_request_is_pending():
    failed = secret_of(
        2,
        labels={
            quarantine_label_name("id-api"): Quarantine(
                QuarantineCause.FAILURE, PATH_CREATED, "x"
            ).write()
        },
    )
    plan = plan_of(desired_of("api"), world_of(document(2), [OLD, failed], SERVICES[:1]))
    retry = {"db": OperatorRequest(do=RequestCommand.RETRY, at=PATH_CREATED)}
    (condition,) = plan_as_shown_by_status(plan, retry, "vm1").conditions
    assert (condition.state, condition.reason) == (State.DEGRADED, Reason.ROLL_FAILED)
    text = " ".join(message_and_step_lines(condition))
    assert "retry is asked for" in text
    assert "To do" not in text


@pytest.mark.parametrize("labels", [{}, rolled("api", untried=True)], ids=["deploy", "scale-up"])
def test_the_first_tasks_of_a_deploy_or_a_scale_up_need_no_bridge(labels: dict[str, str]) -> None:
    service = service_of("api", "db_v1")
    tasks = [task_of(service, "db_v1", state_at=NOW - 1)]
    world = world_of(document(1), [secret_of(1, labels=labels)], [service], tasks)
    plan = plan_of(desired_of("api"), world)
    assert plan.conditions[0].reason == Reason.BAKING
    assert plan_as_shown_by_status(plan, {}, "") == plan
