"""The error that is reported for failed tasks."""

from dataclasses import replace

from bridge.decide.services.progress import CLEAN_EXIT_MESSAGE, latest_task_error, progress_of
from bridge.model.configuration.desired import ServiceKind
from tests.support.builders import service_of, task_of

API = service_of("api", "db_v2")


def test_latest_error_is_reported_even_if_later_tasks_exited_without_one() -> None:
    early = task_of(API, "db_v2", error="exit 1", state_at=1.0, state="failed")
    late = task_of(API, "db_v2", error="exit 2", state_at=2.0, state="failed")
    done = task_of(API, "db_v2", state_at=3.0, state="complete")
    assert latest_task_error([late, early, done], API.secret_ids) == "a task reported: exit 2"


def test_a_failed_health_check_leaves_no_error() -> None:
    """Neither the engine nor the service's log says why the version failed, so the bridge does."""
    done = task_of(API, "db_v2", state="complete", desired_state="shutdown")
    assert latest_task_error([done], API.secret_ids) == CLEAN_EXIT_MESSAGE
    assert not latest_task_error([done], frozenset({"id-db_v3"}))
    assert not latest_task_error([task_of(API, "db_v2")], API.secret_ids)


def test_kind_is_advised_only_where_it_is_not_set() -> None:
    done = task_of(API, "db_v2", state="complete", desired_state="shutdown")
    for kind in (None, *ServiceKind):
        error = progress_of(replace(API, configured_kind=kind), (done,), API.secret_ids).error
        assert "exited with code 0" in error
        assert ("`kind: " in error) == (kind is None)


def test_no_more_old_tasks_are_counted_than_there_are_replicas() -> None:
    progress = replace(progress_of(API, (), API.secret_ids), desired=2)
    assert "2 old tasks" in replace(progress, others=2).text
    assert "3" not in replace(progress, others=3).text
