"""`wait` names what may be revoked although no service is left."""

import json

from tests.integration.vault_status import enable, stored, wait
from tests.support.processes import eventually
from tests.support.swarm import IMAGE


def test_a_rotation_after_the_last_service_is_gone_names_the_retired_key(lab):
    lab.rotate("key")
    lab.secret("key", {"api": {"target": "key"}})
    lab.service("api", replicas=1)
    enable(lab, lab.mount)
    bridge = lab.start()
    wait(lab, "--instance", lab.name("bridge"))
    bridge.stop()
    lab.swarm.remove_service(lab.name("api"))
    lab.secret("key", {})
    lab.start()
    eventually(lambda: stored(lab)["summary"] == "v1 is mirrored; no task uses it")

    lab.rotate("key")
    output = wait(lab, "--until", "unused", "--assume-tested", "--version", "2")
    assert "no task has tried it" in output
    assert "Its value of version 1 may be revoked" in output


def test_a_finished_job_is_held_for_the_reason_that_status_gives(lab):
    lab.rotate("key")
    lab.secret("key", {}, alias=True)
    enable(lab, lab.mount)
    lab.start()
    eventually(lambda: lab.name("key") in lab.swarm.secret_names())
    alias = lab.swarm.secret(lab.name("key"))
    file = {"Name": "key", "UID": "0", "GID": "0", "Mode": 0o444}
    reference = {"File": file, "SecretID": alias["ID"], "SecretName": lab.name("key")}
    container = {"Image": IMAGE, "Command": ["true"], "Secrets": [reference]}
    job = {"Name": lab.name("migrate"), "Mode": {"ReplicatedJob": {}}}
    lab.swarm.call("POST", "/services/create", job | {"TaskTemplate": {"ContainerSpec": container}})
    own = json.dumps({"service": [job["Name"]]})
    eventually(lambda: "'State': 'complete'" in str(lab.swarm.call("GET", "/tasks", filters=own)))

    lab.rotate("key")
    output = wait(lab, "--version", "2", code=3)
    assert lab.status(code=3)["key"]["reason"] == "WouldRerun"
    assert "v2 is held (WouldRerun); no task is running, and the next would get v1" in output
