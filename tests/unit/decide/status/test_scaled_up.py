"""The first tasks of a service that was scaled up are judged like those of a new one."""

import pytest

from bridge.model.cycle.actions import Annotate
from bridge.model.stored.marks import Quarantine, QuarantineCause, quarantine_label_name
from bridge.report.status.exits import exit_code
from tests.support.builders import (
    NOW,
    actions_of,
    desired_of,
    document,
    plan_of,
    secret_of,
    service_of,
    task_of,
    unmanaged_secret,
    world_of,
)
from tests.unit.decide.rollout.untried_scenes import PROVED, record

FORMER = {
    "db_v1": [secret_of(1, labels=PROVED)],
    "by_hand": [unmanaged_secret("by_hand")],
    "removed": [],
}


@pytest.mark.parametrize("former", FORMER)
@pytest.mark.parametrize(
    ("crashes", "is_retried", "has_failed"),
    [(0, True, False), (1, True, False), (1, False, True), (2, True, True)],
)
def test_the_version_becomes_a_suspect_if_a_rollback_is_possible(
    former, crashes, is_retried, has_failed
):
    api = service_of("api", "db_v2", index=12, update_started=NOW - 3600, template_hash="f")
    crash = {"state": "failed", "desired_state": "shutdown", "error": "task: non-zero exit (3)"}
    tasks = [
        task_of(api, "db_v2", number=n, slot=1, state_at=NOW - n, **crash) for n in range(crashes)
    ]
    if is_retried:
        tasks.append(task_of(api, "db_v2", number=9, slot=1, state="ready"))
    secrets = [
        *FORMER[former],
        secret_of(2, labels=record(before=former, template_hash="f", untried=True)),
    ]
    plan = plan_of(desired_of("api"), world_of(document(2), secrets, [api], tasks))
    labels = (note.put.get(quarantine_label_name(api.id)) for note in actions_of(plan, Annotate))
    marks = [Quarantine.read(label).by for label in labels if label]
    assert marks == ([QuarantineCause.SUSPECT] if has_failed and FORMER[former] else [])
    if crashes > 1:
        assert exit_code(plan)
