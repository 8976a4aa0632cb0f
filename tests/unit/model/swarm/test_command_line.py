"""The script of "Move in" changes no guess about a service."""

import pytest

from bridge.guard.shown import visible_service
from bridge.model.swarm.restart_risks import restart_risks_of
from bridge.setup.stack_edit import EXPORT_SCRIPT


def spec_of(**container):
    return {"Name": "a", "TaskTemplate": {"ContainerSpec": container}}


@pytest.mark.parametrize(
    ("image", "arguments"),
    [("hashicorp/vault", ["agent"]), ("postgres", ["-c", "archive_command=backup %p"])],
)
def test_the_risks_are_those_before_the_edit(image, arguments):
    entrypoint = ["/bin/sh", "-c", EXPORT_SCRIPT, "KEY", "docker-entrypoint.sh"]
    edited = visible_service({"Spec": spec_of(Image=image, Command=entrypoint, Args=arguments)})
    before = restart_risks_of(spec_of(Image=image, Args=arguments))
    assert restart_risks_of(edited["Spec"]) == before
