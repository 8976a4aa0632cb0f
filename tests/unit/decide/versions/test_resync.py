"""Changed content is reported, and takes effect with the next version or with ``resync``."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

import pytest

from bridge.model.configuration.desired import (
    Content,
    Decode,
    Desired,
    DesiredSecret,
    FileFields,
    Format,
    KvLease,
    Retain,
    TrailingNewline,
)
from bridge.model.configuration.desired import Mapping as ServiceMapping
from bridge.model.cycle.actions import (
    Annotate,
    CreateSecret,
    MintGeneration,
    NoteState,
    RemoveSecret,
    RollService,
)
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.plan import Plan
from bridge.model.reasons import Reason, State
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.stored.leased import lease_labels
from bridge.model.stored.marks import Quarantine, QuarantineCause, RollRecord
from bridge.model.stored.refusals import ContentVerdict
from bridge.model.stored.requests import OperatorRequest, RequestCommand
from bridge.model.versions.documents import KvDocument, Unreadable
from bridge.model.versions.labels import GOOD, REMADE, SHAPE
from bridge.model.versions.names import candidate_docker_names
from bridge.report.next_step import next_step
from tests.support.builders import (
    PATH,
    ROLE,
    actions_of,
    desired_of,
    document,
    generation_secret,
    identity,
    leased,
    leased_world,
    plan_of,
    reference,
    secret_of,
    seen,
    service_of,
    shown,
    task_of,
    world_of,
)

RAW, JSON = Content(format=Format.RAW, field="password"), Content(format=Format.JSON)
QUARANTINE = {"vault-bridge.aside.id-api": Quarantine(QuarantineCause.FAILURE, "t", "died").write()}
OPERATOR = {"vault-bridge.aside": Quarantine(QuarantineCause.OPERATOR, "t", "because").write()}
AGAIN = candidate_docker_names("db", identity(3), 1)[0]


def desired(content: Content = JSON, **more: Any) -> Desired:
    """Return the secret ``db`` with a content, on one service."""
    mapping = ServiceMapping("api", (FileFields(),))
    return desired_of(
        secrets=[DesiredSecret(name="db", source=PATH, content=content, services=(mapping,))],
        **more,
    )


def made(
    content: Content | None = RAW,
    remade: int = 0,
    labels: Mapping[str, str] | None = None,
    *,
    version: int = 3,
) -> DockerSecret:
    """Return a good version with a content's shape; None gives one without that label."""
    own = {GOOD: "t"} | ({SHAPE: content.shape} if content else {}) | dict(labels or {})
    own |= {REMADE: str(remade)} if remade else {}
    name = candidate_docker_names("db", identity(version), remade)[0]
    return secret_of(version, labels=own, docker_name=name)


def plan(
    *secrets: DockerSecret,
    on: str = "db_v3",
    content: Content = JSON,
    vault: KvDocument | Unreadable | None = None,
    resync: bool | str | OperatorRequest = True,
    memory: Memory = Memory(),
    **more: Any,
) -> Plan:
    """Plan for a service that is on one of the secrets, and a request to recreate version 3."""
    shape = resync if isinstance(resync, str) else content.shape
    request = (
        resync
        if isinstance(resync, OperatorRequest)
        else OperatorRequest(do=RequestCommand.RESYNC, at="t", shape=shape)
    )
    requests = {"db": request} if resync else {}
    service = service_of("api", references=(reference(on),))
    world = world_of(vault or document(3), secrets, [service], operator_requests=requests, **more)
    return plan_of(desired(content), world, memory)


def refusal(planned: Plan) -> str:
    """Return why the plan refuses the request."""
    (note,) = actions_of(planned, NoteState)
    request = OperatorRequest.read(note.put["vault-bridge.wish.db"])
    assert request
    return request.refused


@pytest.mark.parametrize(
    ("before", "now"),
    [
        (RAW, JSON),
        (RAW, Content(format=Format.RAW, field="other")),
        (RAW, Content(format=Format.RAW, field="password", decode=Decode.BASE64)),
        (RAW, Content(format=Format.RAW, field="password", trailing_newline=TrailingNewline.ADD)),
        (RAW, Content(format=Format.RAW, field="password", template_driver="golang")),
        (
            Content(format=Format.TEMPLATE, template="a"),
            Content(format=Format.TEMPLATE, template="b"),
        ),
    ],
)
def test_a_changed_content_is_reported_and_rolls_nothing_by_itself(
    before: Content, now: Content
) -> None:
    planned = plan(made(before), content=now, resync=False)
    assert not planned.chains
    assert planned.finished
    (notice,) = planned.notices
    assert notice.reason == Reason.CONTENT_CHANGED
    assert "vault-bridge resync db" in shown(planned)
    condition = planned.conditions[0]
    assert (condition.state, condition.reason) == (State.SYNCED, Reason.CONTENT_CHANGED)
    assert "sha" not in notice.message
    same = plan(made(now), content=now, resync=False)
    assert not same.notices
    assert same.conditions[0].reason == Reason.UP_TO_DATE


def test_version_without_a_shape_label_counts_as_unchanged() -> None:
    assert not plan(made(None), resync=False).notices


def test_a_new_version_brings_the_content_and_says_nothing_more() -> None:
    planned = plan(made(version=2), on="db_v2", resync=False)
    (create,) = actions_of(planned, CreateSecret)
    assert create.labels[SHAPE] == JSON.shape
    assert REMADE not in create.labels
    assert not planned.notices


@pytest.mark.parametrize("before", [RAW, None])
def test_resync_recreates_the_version_under_a_suffix(before: Content | None) -> None:
    """The request stays until the copy exists; a Docker secret with equal bytes is reused."""
    planned = plan(made(before))
    (create,) = actions_of(planned, CreateSecret)
    assert (create.docker_name, create.identity) == (AGAIN, identity(3))
    assert AGAIN.startswith("db_v3_")
    assert (create.labels[SHAPE], create.labels[REMADE]) == (JSON.shape, "1")
    assert create.former == ("id-db_v3", "db_v3")
    assert not actions_of(planned, NoteState)
    assert not planned.notices


def test_another_template_driver_makes_another_file_of_the_same_bytes() -> None:
    planned = plan(made(), content=replace(RAW, template_driver="golang"))
    (create,) = actions_of(planned, CreateSecret)
    assert create.former is None


def test_services_move_to_the_recreated_copy_and_the_request_completes() -> None:
    fresh = secret_of(3, labels={SHAPE: JSON.shape, REMADE: "1"}, docker_name=AGAIN)
    planned = plan(made(), fresh)
    (note,) = actions_of(planned, NoteState)
    assert list(note.drop) == ["vault-bridge.wish.db"]
    (roll,) = actions_of(plan(made(), fresh, resync=False), RollService)
    assert (roll.reason, roll.swaps[0].to_name) == (Reason.CONTENT_CHANGED, AGAIN)


def test_resync_is_repeated_without_effect() -> None:
    planned = plan(made(), made(JSON, 1), on=AGAIN)
    (note,) = actions_of(planned, NoteState)
    assert note.drop
    assert not actions_of(planned, CreateSecret)
    assert not plan(made(), made(JSON, 1), on=AGAIN, resync=False).chains


def test_content_that_is_configured_again_is_recreated_again() -> None:
    planned = plan(made(), made(JSON, 1), on=AGAIN, content=RAW)
    (create,) = actions_of(planned, CreateSecret)
    assert create.docker_name == candidate_docker_names("db", identity(3), 2)[0]
    assert create.labels[REMADE] == "2"


def test_failed_copy_is_rolled_back_to_the_former_copy() -> None:
    """Each Docker secret has its own marks; the copy is not created again."""
    record = RollRecord(before=(reference("db_v3").write(),), index=9, at="t").write()
    failed = made(JSON, 1, {**QUARANTINE, "vault-bridge.roll.id-api": record})
    (roll,) = actions_of(plan(made(), failed, on=AGAIN, resync=False), RollService)
    assert roll.reason == Reason.GOING_BACK
    assert roll.swaps[0].to_name == "db_v3"
    there = plan(made(), made(JSON, 1, QUARANTINE), resync=False)
    assert not actions_of(there, RollService)
    again = plan(made(), made(JSON, 1, QUARANTINE))
    assert not actions_of(again, CreateSecret)
    assert "is set aside" in refusal(again)


def test_version_that_failed_in_its_former_content_is_recreated() -> None:
    """For all services, as with ``on_failure: all``: the mended template is tried."""
    quarantine = {"vault-bridge.aside": Quarantine(QuarantineCause.FAILURE, "t", "died").write()}
    planned = plan(made(version=2), made(RAW, 0, quarantine), on="db_v2")
    (create,) = actions_of(planned, CreateSecret)
    assert create.docker_name == AGAIN


def test_rollback_names_the_copy_to_return_to() -> None:
    """Both are version 3; without a name it is the latest that is not quarantined."""
    secrets = (made(version=2), made(), made(JSON, 1))
    for secret, marked in (("db_v3", {AGAIN}), ("", set())):
        request = OperatorRequest(do=RequestCommand.ROLLBACK, at="t", to=3, secret=secret)
        assert OperatorRequest.read(request.write()) == request
        planned = plan(*secrets, on=AGAIN, resync=request)
        notes = [n for n in actions_of(planned, Annotate) if n.reason == Reason.SET_ASIDE]
        assert {note.docker_name for note in notes} == marked
    rolled_back = plan(made(), made(JSON, 1, OPERATOR), on=AGAIN, resync=False)
    (roll,) = actions_of(rolled_back, RollService)
    assert roll.swaps[0].to_name == "db_v3"
    assert "is set aside" in refusal(plan(made(), made(JSON, 1, OPERATOR)))


def test_resync_is_refused_on_lasting_errors_and_waits_on_transient_ones() -> None:
    gone = plan(made(), vault=document(3, destroyed=True))
    assert "destroyed" in refusal(gone)
    away = Unreadable(Reason.VAULT_UNREACHABLE, "away", everywhere=True)
    assert not plan(made(), vault=away).chains
    verdict = ContentVerdict(
        identity(3), JSON.shape, Reason.FORMAT_CANNOT_HOLD, "it has a nut in it"
    )
    refused = plan(made(), verdicts={"db": verdict})
    assert "a nut" in refusal(refused)
    assert refused.conditions[0].versions == (3,)
    assert refused.conditions[0].state == State.SYNCED


def test_a_bridge_that_has_not_read_the_same_configuration_refuses() -> None:
    """That bridge would see no difference, and consider the request carried out."""
    assert "another configuration" in refusal(plan(made(), resync="json:of another"))


def test_value_of_a_recreated_version_is_not_retired() -> None:
    """No task has the former Docker secret, and its value is in use all the same."""
    planned = plan(made(version=2), made(), made(JSON, 1), on=AGAIN, resync=False)
    names = {n.docker_name for n in actions_of(planned, Annotate) if n.put}
    assert names == {"db_v2"}


def test_recreated_version_counts_once_for_retain() -> None:
    secrets = [made(version=1), made(version=2), made(), made(JSON, 1)]
    world = world_of(document(3), secrets, [service_of("api", references=(reference(AGAIN),))])
    planned = plan_of(desired(retain=Retain(2, 0.0)), world)
    assert [removal.docker_name for removal in actions_of(planned, RemoveSecret)] == ["db_v1"]
    assert planned.conditions[0].versions == (1, 2, 3)


def test_a_generation_is_rotated_instead() -> None:
    """Vault gives its credential out once; `plan` names the command."""
    secret = generation_secret(1, labels={SHAPE: RAW.shape})
    requests = {"db": OperatorRequest(do=RequestCommand.RESYNC, at="t", shape=JSON.shape)}
    service = service_of("api", "db_v1")
    desired = desired_of(secrets=[leased("api")])
    planned = plan_of(desired, leased_world([secret], [service], operator_requests=requests))
    assert refusal(planned) == ROLE.not_remade
    (notice,) = planned.notices
    assert "vault-bridge rotate db" in next_step(planned.conditions[0], cause=notice.reason)
    (mint,) = actions_of(plan_of(desired, leased_world([])), MintGeneration)
    assert mint.labels[SHAPE] == JSON.shape


def test_lease_shared_by_two_copies_of_a_version_stays_valid() -> None:
    """Both copies name the same lease, so retiring one must not revoke it."""
    lease = lease_labels(f"{ROLE.lease_prefix}1", "accessor", "shop")
    held = KvLease("lease_id", "accessor", ROLE)
    before, now = (replace(content, lease=held) for content in (RAW, JSON))
    secrets = [made(before, 0, lease), made(now, 1, lease)]
    service = service_of("api", references=(reference(AGAIN),))
    world = leased_world(
        secrets,
        [service],
        {AGAIN: seen(), "db_v3": seen()},
        lives={PATH: document(3)},
        tasks=[task_of(service, AGAIN)],
    )
    planned = plan_of(desired(now), world)
    (note,) = actions_of(planned, Annotate)
    assert (note.docker_name, note.reason) == ("db_v3", Reason.CREDENTIAL_ENDED)
    assert "has the same credential" in note.why
