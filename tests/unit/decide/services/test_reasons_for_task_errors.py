"""The errors that Swarm and the engine put on a task lead to the right reason and remedy."""

import pytest

from bridge.decide.services.unstarted import reason_for_task_start_error, steps_for_scheduler_error
from bridge.model.advice.sentences import format_steps
from bridge.model.reasons import Reason
from tests.support.builders import service_of, task_of

API = service_of("api")


@pytest.mark.parametrize("form", ["no suitable node ({})", "{}"], ids=["replicated", "global"])
@pytest.mark.parametrize(
    ("error", "remedy"),
    [
        ("2 nodes not available for new tasks", "drained"),
        ("insufficient resources on 1 node", "reservations"),
        ("missing plugin on 1 node", "driver"),
        ("scheduling constraints not satisfied on 3 nodes", "constraints"),
        ("unsupported platform on 1 node", "platform"),
        ("host-mode port already in use on 1 node", "stop-first"),
        ("max replicas per node limit exceed", "max_replicas_per_node"),
        ("cannot fulfill requested CSI volume mounts on 1 node", "volume"),
    ],
)
def test_each_filter_of_the_scheduler_has_its_remedy(form, error, remedy):
    text = form.format(error)
    assert reason_for_task_start_error(text) == Reason.CANNOT_BE_SCHEDULED
    assert remedy in format_steps(steps_for_scheduler_error(API, text), service=API.name)


@pytest.mark.parametrize(
    ("error", "is_image"),
    [
        ("No such image: shop:1", True),
        ('failed to resolve reference "r.example/shop:1": r.example/shop:1: not found', True),
        ('Get "https://r.example/v2/": dial tcp: lookup r.example: no such host', True),
        ("unauthorized: authentication required", True),
        ("no matching manifest for linux/arm64 in the manifest list entries", True),
        ('invalid mount config for type "bind": bind source path does not exist: /pull', False),
        ('starting container failed: exec: "image-resizer": executable file not found', False),
        ("network manifest not found", False),
    ],
)
def test_only_a_failed_pull_is_a_missing_image(error, is_image):
    assert reason_for_task_start_error(error) == (
        Reason.IMAGE_MISSING if is_image else Reason.CANNOT_START
    )


@pytest.mark.parametrize(
    ("state", "error", "failed"),
    [
        ("rejected", "attached to volume which is being drained", False),
        ("failed", "dockerexec: container destroyed", False),
        ("failed", "task: non-zero exit (137): dockerexec: unhealthy container", True),
    ],
)
def test_a_task_that_was_stopped_from_outside_has_not_failed(state, error, failed):
    assert task_of(API, state=state, error=error).failed == failed
