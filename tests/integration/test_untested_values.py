"""`wait` says that a former value may be revoked only if something has tested the new one."""

import json

from tests.integration.vault_status import first, wait
from tests.support.images import docker

_UNUSED = ("--until", "unused")


def _tested(lab):
    output = wait(lab, *_UNUSED, "--json")
    return json.loads(output[output.index("{") :])["tested"]


def test_only_a_health_check_frees_the_former_value(lab):
    first(lab)
    lab.rotate("key", "key")
    output = wait(lab, *_UNUSED)
    assert "test it before you revoke the value of version 1" in output
    assert "may be revoked" not in output
    assert _tested(lab) is False

    check = ("--health-cmd=test -s /run/secrets/key", "--health-interval=1s")
    docker(lab.swarm, "service", "update", "--quiet", "--no-resolve-image", *check, lab.name("api"))
    lab.rotate("key", "key")
    assert "version 2 may be revoked" in wait(lab, *_UNUSED)
    assert _tested(lab) is True
