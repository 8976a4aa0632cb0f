"""A failure is shown for as long as it counts, and no value is called unused meanwhile."""

import pytest

from bridge.model.reasons import Reason, State
from bridge.model.stored.marks import Quarantine, QuarantineCause, quarantine_label_name
from bridge.model.text.times import timestamp
from bridge.model.versions.labels import GOOD, UNUSED
from tests.support.builders import (
    NOW,
    desired_of,
    document,
    plan_of,
    secret_of,
    service_of,
    task_of,
    world_of,
)

LONG_AGO = NOW - 3600


@pytest.mark.parametrize("has_failed", [False, True])
def test_no_value_is_called_unused_while_the_newest_version_has_failed(has_failed):
    """The crashes are forgotten, and version 1 was declared unused before them."""
    api, at = service_of("api", "db_v2"), timestamp(LONG_AGO)
    secrets = [secret_of(1, labels={GOOD: at, UNUSED: at}), secret_of(2, labels={GOOD: at})]
    if has_failed:
        failure = Quarantine(QuarantineCause.FAILURE, at, "a task did not stay up on it")
        secrets.append(secret_of(3, labels={quarantine_label_name(api.id): failure.write()}))
    (db,) = plan_of(desired_of("api"), world_of(document(len(secrets)), secrets, [api])).conditions
    expected = (Reason.ROLL_FAILED, ()) if has_failed else (Reason.UP_TO_DATE, (1,))
    assert (db.reason, db.unused) == expected


@pytest.mark.parametrize(("age", "state"), [(30, State.DEGRADED), (90, State.SYNCED)])
def test_one_crash_in_a_short_task_history_is_reported_for_a_minute(age, state):
    api = service_of("api", "db_v1", created=LONG_AGO, written=LONG_AGO, update_started=LONG_AGO)
    crash = {"state": "failed", "desired_state": "shutdown", "error": "task: non-zero exit (3)"}
    began = NOW - age
    tasks = [
        task_of(api, "db_v1", slot=1, created=began, seen=began + 5, **crash),
        task_of(api, "db_v1", number=2, slot=1, created=began + 5, seen=began + 10),
    ]
    secret = secret_of(1, labels={GOOD: timestamp(LONG_AGO)})
    (db,) = plan_of(desired_of("api"), world_of(document(1), [secret], [api], tasks)).conditions
    assert db.state == state
