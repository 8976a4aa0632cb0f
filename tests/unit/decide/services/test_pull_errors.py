"""Since Engine 29.7, a task whose image is missing has the error of the pull."""

import pytest

from bridge.decide.services.unstarted import reason_for_task_start_error
from bridge.model.reasons import Reason
from bridge.model.text.masking import mask_engine_text


@pytest.mark.parametrize(
    "error",
    [
        "name unknown",
        "name unknown: repository name not known to registry",
        "repository shop/api not found: name unknown: repository name not known to registry",
        "name invalid",
        "tag invalid: bad tag",
        "unknown: artifact shop/api:1 not found",
        "unknown: ",
        "unsupported",
        "received unexpected HTTP status: 503 Service Unavailable",
    ],
)
def test_an_error_of_the_registry_is_a_missing_image(error):
    assert reason_for_task_start_error(mask_engine_text(error)) == Reason.IMAGE_MISSING


@pytest.mark.parametrize(
    "error",
    [
        "unknown log opt 'size' for json-file log driver",
        "unsupported mount type: npipe",
        "starting container failed: OCI runtime create failed: no such file: unknown",
    ],
)
def test_other_errors_are_none(error):
    assert reason_for_task_start_error(error) == Reason.CANNOT_START
