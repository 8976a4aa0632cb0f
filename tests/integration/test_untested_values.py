"""`wait` says that a former value may be revoked only if something has tested the new one."""

import json

from tests.integration.vault_status import first, wait
from tests.support.images import docker

_UNUSED = ("--until", "unused")


def _answer(lab, *flags, code):
    output = wait(lab, *_UNUSED, *flags, "--json", code=code)
    result = json.loads(output[output.index("{") :])
    return result["tested"], result["may_revoke"]


def test_a_health_check_does_not_free_the_former_value(lab):
    first(lab)
    check = ("--health-cmd=test -s /run/secrets/key", "--health-interval=1s")
    docker(lab.swarm, "service", "update", "--quiet", "--no-resolve-image", *check, lab.name("api"))
    lab.rotate("key", "key")
    output = wait(lab, *_UNUSED, code=3)
    assert "No task has the former value" in output
    assert "`precheck`" in output
    assert "`--assume-tested`" in output
    assert "may be revoked" not in output
    assert _answer(lab, code=3) == (False, [])
    assert "test it before you revoke" in " ".join(lab.cli("status").split())
    wait(lab)

    assert "version 1 may be revoked" in wait(lab, *_UNUSED, "--assume-tested")
    assert _answer(lab, "--assume-tested", code=0) == (True, ["v1"])
    wait(lab, "--assume-tested", code=2)
