"""A task's known errors are put in plain words, and any other is quoted."""

import pytest

from bridge.model.text.engine_phrases import describe_task_error
from bridge.model.text.masking import mask_engine_text

UNHEALTHY = "task: non-zero exit (137): dockerexec: unhealthy container"


@pytest.mark.parametrize(
    ("error", "clause"),
    [
        ("task: non-zero exit (3)", "a task exited with code 3"),
        (UNHEALTHY, "its health check failed (exit 137)"),
        (f"{UNHEALTHY}: Hunter2", "its health check failed (exit 137)"),
        ("dockerexec: unhealthy container", "its health check failed"),
        (
            "task: non-zero exit (3): disk full",
            "a task reported: task: non-zero exit (3): disk full",
        ),
        ("unsupported protocol v1", "a task reported: unsupported protocol v1"),
        ("", "a task reported: no error"),
    ],
)
def test_a_tasks_error(error, clause):
    assert describe_task_error(mask_engine_text(error)) == clause
