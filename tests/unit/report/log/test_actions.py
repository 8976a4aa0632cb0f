"""Each action has one line in the log; people search and alert for its event and its keys."""

import json
from io import StringIO
from typing import Any

import pytest

from bridge.model.cycle.actions import (
    Action,
    Annotate,
    CreateSecret,
    CredentialStep,
    RemoveSecret,
    TendGeneration,
)
from bridge.model.cycle.memory import Outcome, Result
from bridge.model.reasons import Reason
from bridge.model.stored.refusals import ContentVerdict
from bridge.model.versions.labels import GOOD
from bridge.model.versions.names import rotation_name
from bridge.report.log.actions import ActionLog
from bridge.runtime import logs
from tests.support.builders import identity, wanted

CREATE = CreateSecret(
    secret="db",
    identity=identity(2),
    content=wanted("db").content,
    docker_name="db_v2",
    labels={},
    reason=Reason.NEW_VERSION,
    why="n",
)
REMOVE = RemoveSecret(
    secret="db", secret_id="id1", docker_name="db_v1", reason=Reason.OUTDATED, why="why"
)


def _mark(reason: Reason, *labels: str) -> Annotate:
    return Annotate(
        secret="db",
        secret_id="id2",
        docker_name="db_v2",
        reason=reason,
        why="why",
        put=dict.fromkeys(labels, "t"),
    )


def _lease_step(step: CredentialStep, reason: Reason) -> TendGeneration:
    return TendGeneration(
        secret="db", secret_id="id1", docker_name="db_v1", step=step, reason=reason, why="why"
    )


def _line(outcome: Outcome) -> dict[str, Any]:
    stream = StringIO()
    logs.configure(stream)
    ActionLog(logs.logger(), "default").log_action(outcome)
    line: dict[str, Any] = json.loads(stream.getvalue())
    for key in ("timestamp", "instance", "bridge"):  # the process may have a name by now
        line.pop(key, None)
    return line


@pytest.mark.parametrize(
    ("action", "event", "level"),
    [
        (CREATE, "mirrored", "info"),
        (_mark(Reason.CONVERGED, GOOD), "good", "info"),
        (_mark(Reason.CONVERGED), "converged", "info"),
        (_mark(Reason.ROLL_FAILED), "set_aside", "warning"),
        (REMOVE, "pruned", "info"),
        (_lease_step(CredentialStep.RETIRE, Reason.RETIRING), "retiring", "info"),
        (_lease_step(CredentialStep.RELEASE, Reason.LEASE_VANISHED), "custody_revoked", "warning"),
    ],
)
def test_completed_action_has_its_event_and_level(action: Action, event: str, level: str) -> None:
    line = _line(Outcome(action, Result.DONE))
    assert (line["event"], line["level"]) == (event, level)
    assert (line["secret"], line["reason"]) == ("db", str(action.reason))


def test_version_that_exists_is_logged_as_already_mirrored() -> None:
    assert _line(Outcome(CREATE, Result.DONE, "db_v1 holds the same bytes")) == {
        "event": "already_mirrored",
        "level": "info",
        "reason": "NewVersion",
        "message": "db_v1 holds the same bytes",
        "rotation": rotation_name("default", "db", identity(2)),
        "secret": "db",
        "version": 2,
        "docker_secret": "db_v2",
    }


@pytest.mark.parametrize("result", [Result.MOVED, Result.UNKNOWN])
def test_uncertain_outcome_is_logged_as_looking_again(result: Result) -> None:
    line = _line(Outcome(REMOVE, result, "something refers to it again"))
    assert (line["event"], line["level"]) == ("looking_again", "info")
    assert line["wanted"] == REMOVE.summary
    assert line["message"] == "something refers to it again"


def test_a_refusal_has_the_reason_of_the_verdict() -> None:
    verdict = ContentVerdict(identity(2), "shape", Reason.CONTENT_DIFFERS, "other content")
    line = _line(Outcome(CREATE, Result.REFUSED, "other content", verdict))
    assert (line["event"], line["level"]) == ("refused", "warning")
    assert (line["reason"], line["message"]) == ("ContentDiffers", "other content")


def test_failure_names_the_intended_action() -> None:
    line = _line(Outcome(CREATE, Result.FAILED, "no answer"))
    assert (line["event"], line["level"]) == ("failed", "warning")
    assert (line["wanted"], line["message"]) == (CREATE.summary, "no answer")
