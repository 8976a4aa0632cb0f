"""The page and ``status NAME`` list the same marks, each with who, when and why."""

from bridge.decide.status.stored_notes import stored_notes_of
from bridge.model.reasons import Reason
from bridge.model.stored.marks import Quarantine, QuarantineCause
from bridge.model.stored.refusals import ContentVerdict
from bridge.model.stored.requests import (
    Approval,
    FileFieldsRequest,
    OperatorRequest,
    Pause,
    RequestCommand,
)
from bridge.model.versions.labels import OPERATOR_REQUEST
from bridge.report.status.one_secret import secret_details_json
from tests.support.builders import (
    desired_of,
    document,
    identity,
    plan_of,
    secret_of,
    service_of,
    world_of,
)

AT = "2026-11-01T00:00:00Z"


def test_all_pending_requests_are_listed() -> None:
    request = OperatorRequest(
        do=RequestCommand.RETRY,
        at=AT,
        then=(OperatorRequest(do=RequestCommand.ROTATE, at=AT, to=2, why="it leaked"),),
    )
    swarm = world_of(document(1), operator_requests={"db": request}).swarm
    assert [str(mark) for mark in stored_notes_of("db", (), swarm)] == [
        f"Operator: retry ({AT})",
        f"Operator: rotate ({AT}): it leaked",
    ]


def test_each_mark_names_operator_request_and_reason() -> None:
    resumed = {
        OPERATOR_REQUEST: OperatorRequest(do=RequestCommand.RESUME, at=AT, by="eve@desk").write()
    }
    failed = {"vault-bridge.aside.id-api": Quarantine(QuarantineCause.FAILURE, AT, "died").write()}
    world = world_of(
        document(3),
        [secret_of(1, labels=resumed), secret_of(2, labels=failed)],
        [service_of("api", "db_v1")],
        pauses={"db": Pause(AT, "freeze", "alice@desk")},
        operator_requests={
            "db": OperatorRequest(
                do=RequestCommand.ROLLBACK, at=AT, to=1, by="bob@desk", refused="it is gone"
            )
        },
        approvals={"db": Approval(version=2, created="c", at=AT, why="fine", by="carol@desk")},
        fields={"db": FileFieldsRequest(AT, by="dan@desk")},
        verdicts={"db": ContentVerdict(identity(3), "", Reason.FIELD_MISSING, "no field password")},
    )
    (condition,) = plan_of(desired_of("api"), world).conditions
    versions = world.swarm.versions_of("default", "db")
    shown = secret_details_json(condition, world.swarm, "default")["marks"]
    assert shown == [str(mark) for mark in stored_notes_of("db", versions, world.swarm)]
    assert shown == [
        f"Operator alice@desk: pause of this secret ({AT}): freeze",
        "v3 is refused (FieldMissing): no field password",
        f"Operator bob@desk: rollback to v1 ({AT})",
        "Refused: rollback: it is gone",
        f"Operator carol@desk: approve v2 ({AT}): fine",
        f"Operator dan@desk: apply file fields ({AT})",
        f"v2 on api set aside: it failed ({AT}): died",
        f"Operator eve@desk: `resume` chose v1 for the services ({AT})",
    ]
