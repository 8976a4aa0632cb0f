"""The evidence names who requested a credential or its revocation, from plan to record."""

from dataclasses import replace
from typing import Any

import pytest

from bridge.evidence.records import RecordAuthor, records_of_outcome
from bridge.model.cycle.actions import Action, Annotate, MintGeneration, RollService, TendGeneration
from bridge.model.cycle.memory import Outcome, Result
from bridge.model.cycle.world import World
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.stored.leased import GenerationView, Gone
from bridge.model.stored.requests import OperatorRequest, RequestCommand
from bridge.model.text.times import timestamp
from bridge.model.versions.documents import KvDocument, KvVersion
from bridge.model.versions.labels import RETIRING
from bridge.sources.kv.source import KvPath
from tests.support.builders import (
    NOW,
    ROLE,
    ROLE_TTLS,
    actions_of,
    desired_of,
    generation_secret,
    leased,
    leased_world,
    plan_of,
    service_of,
)
from tests.unit.decide.credentials.static_scenes import DAY, configured, password, planned, world

GO = KvPath("", "kv", "go")
ALICE = {"command": "rotate", "name": "alice@desk", "reason": "it leaked", "at": timestamp(NOW)}
OPERATOR = {"kind": "operator", **ALICE}


def _record(action: Action, observed: World) -> dict[str, Any]:
    (record,) = records_of_outcome(
        Outcome(action, Result.DONE), RecordAuthor("default", "b"), observed, NOW
    )
    return record


def _vault_paths(by: tuple[tuple[str, str], ...] = ()) -> dict[Any, Any]:
    """Return Vault's paths, in which somebody wrote version 3 of ``GO`` a while ago."""
    version = KvVersion(timestamp(NOW - 50), created_by=by)
    return {ROLE: ROLE_TTLS, GO: KvDocument(timestamp(1.0), 3, {3: version})}


def _secret(issue: MintGeneration) -> DockerSecret:
    """Return the Docker secret that an action makes."""
    return generation_secret(issue.version, labels=issue.labels, good=False, age=0.0)


@pytest.mark.parametrize("every", [None, 60.0])
def test_credential_requested_through_rotate_on_names_that_version(every: float | None) -> None:
    """This holds even if it was due by age: the request is answered, and not repeated."""
    desired = desired_of(secrets=[leased("api", rotate_on=GO, rotate_every=every)])
    one, api = generation_secret(1), service_of("api", "db_v1")
    observed = leased_world([one], [api], lives=_vault_paths((("actor", "ci"),)))
    (issue,) = actions_of(plan_of(desired, observed), MintGeneration)
    asked_by = {
        "kind": "vault",
        "through": "lease.rotate_on",
        "source": "kv/go",
        "version": 3,
        "created": timestamp(NOW - 50),
        "created_by": {"actor": "ci"},
    }
    assert _record(issue, observed)["asked_by"] == asked_by
    # Its rolls follow from it, whatever has been written there since.
    observed = leased_world([one, _secret(issue)], [api])
    (roll,) = actions_of(plan_of(desired, observed), RollService)
    assert _record(roll, observed)["asked_by"] == asked_by


def test_credential_due_only_by_age_is_attributed_to_the_schedule() -> None:
    desired = desired_of(secrets=[leased("api", rotate_every=60.0)])
    observed = leased_world(
        [generation_secret(1)], [service_of("api", "db_v1")], lives=_vault_paths()
    )
    (issue,) = actions_of(plan_of(desired, observed), MintGeneration)
    assert _record(issue, observed)["asked_by"] == {"kind": "schedule"}


def _rotate_request(*, first: bool) -> OperatorRequest:
    request = OperatorRequest(
        do=RequestCommand.ROTATE, at=timestamp(NOW), why="it leaked", by="alice@desk"
    )
    return replace(request, to=1, at_once=True, first=first)


def _noted(secret: DockerSecret, note: Annotate) -> DockerSecret:
    return replace(secret, labels={**secret.labels, **note.put})


def test_password_revoked_first_names_the_operator_and_the_remaining_tasks() -> None:
    one, two = password(1, "a", DAY), password(2, "b", 0.0, good=False)
    requested = world(
        {"a": DAY, "b": DAY}, one, on="db_v1", operator_requests={"db": _rotate_request(first=True)}
    )
    (note,) = (a for a in actions_of(planned(requested), Annotate) if a.docker_name == "db_v1")
    assert _record(note, requested)["asked_by"] == OPERATOR
    observed = world({"a": DAY, "b": 0.0}, _noted(one, note), two, on="db_v1")
    (rotated,) = actions_of(planned(observed, configured(grace=9.0)), TendGeneration)
    record = _record(rotated, observed)
    assert (record["act"], record["asked_by"]) == ("static_role_rotated", OPERATOR)
    assert record["message"] == "an operator wants it revoked at once, and services still use it"
    assert record["tasks"] == [{"service": "api", "node": "", "version": 1, "tasks": 1}]


@pytest.mark.parametrize("first", [True, False])
def test_lease_revoked_on_request_names_the_operator_in_every_record(*, first: bool) -> None:
    """Without `--revoke-first` it is revoked once services have left it, without grace."""
    desired, one = desired_of(secrets=[leased("api")]), generation_secret(1)
    on_1, on_2 = service_of("api", "db_v1"), service_of("api", "db_v2")
    observed = leased_world([one], [on_1], operator_requests={"db": _rotate_request(first=first)})
    (note,) = (a for a in actions_of(plan_of(desired, observed), Annotate) if a.secret_id == one.id)
    retiring, two = _noted(one, note), generation_secret(2)
    observed = leased_world([retiring, two], [on_1 if first else on_2])
    actions = [
        a for a in actions_of(plan_of(desired, observed), TendGeneration) if a.secret_id == one.id
    ]
    records = [_record(action, observed) for action in actions]
    assert [r["act"] for r in records][-1] == "lease_revoked"
    assert [r["asked_by"] for r in records] == [OPERATOR] * len(records)
    assert ("services still use it" in records[-1]["message"]) is first
    revoked = {"db_v1": GenerationView(NOW, Gone(), Gone())}
    retiring = replace(retiring, labels={**retiring.labels, RETIRING: timestamp(NOW)})
    observed = leased_world([retiring, two], [on_2], revoked)
    (ended,) = (
        a for a in actions_of(plan_of(desired, observed), Annotate) if a.secret_id == one.id
    )
    assert _record(ended, observed)["asked_by"] == OPERATOR
