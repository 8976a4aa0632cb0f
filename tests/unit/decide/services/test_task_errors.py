"""What is reported of tasks that failed."""

from __future__ import annotations

from bridge.decide.services.progress import NO_ERROR, last_error
from tests.support.builders import service_of, task_of

API = service_of("api", "db_v2")


def test_the_latest_error_is_reported_even_if_others_ended_without_one() -> None:
    early = task_of(API, "db_v2", error="exit 1", seen=1.0, state="failed")
    late = task_of(API, "db_v2", error="exit 2", seen=2.0, state="failed")
    done = task_of(API, "db_v2", seen=3.0, state="complete")
    assert last_error([late, early, done], API.secret_ids) == "exit 2"


def test_a_failed_health_check_leaves_no_error() -> None:
    """Nothing told why the version failed, and the service's log did not, either."""
    done = task_of(API, "db_v2", state="complete", desired_state="shutdown")
    assert last_error([done], API.secret_ids) == NO_ERROR
    assert not last_error([done], frozenset({"id-db_v3"}))
    assert not last_error([task_of(API, "db_v2")], API.secret_ids)
