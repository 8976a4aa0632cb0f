"""One rotation with a typo and its correction, for each kind of server that `precheck` asks."""

from collections.abc import Callable
from typing import Any

from tests.integration.vault_status import enable, wait
from tests.support.lab import Lab
from tests.support.processes import eventually


def rotate_past_a_typo(lab: Lab, precheck: Any, accept: Callable[[str], object]) -> None:
    """Rotate behind the guard; ``accept`` makes the server accept a password."""
    api, name = lab.name("api"), lab.name("key")
    lab.behind_guard()
    accept(first := lab.rotate("key"))
    lab.secret("key", {"api": {"target": "key"}}, alias=True, precheck=precheck)
    lab.service("api", replicas=1)
    enable(lab, lab.mount)
    lab.start()
    wait(lab, "--instance", lab.name("bridge"))
    assert "refuses a wrong value" in lab.cli("check", code=None)

    def tasks_and_alias() -> tuple[set[str], str]:
        return {task["ID"] for task in lab.swarm.tasks(api)}, lab.swarm.secret(name)["ID"]

    eventually(lambda: name in lab.swarm.secret_names(name))
    before = tasks_and_alias()
    lab.rotate("key")
    said = wait(lab, "--until", "unused", code=3)
    assert "PrecheckFailed" in said
    assert "refuses it" in said
    assert "Do not revoke" in said
    assert lab.status(code=3)["key"]["reason"] == "PrecheckFailed"
    assert (tasks_and_alias(), lab.versions("key")) == (before, {1})
    assert lab.swarm.read(api, "key") == [first]

    accept(corrected := f"{lab.canary()}é")
    lab.vault.write(lab.mount, "key", password=corrected)
    assert "may be revoked" in wait(lab, "--until", "unused")
    assert lab.swarm.read(api, "key") == [corrected]
