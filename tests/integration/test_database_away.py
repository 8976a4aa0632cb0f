"""A rotation that meets a database outage ends without an operator."""

import pytest

from tests.support.as_a_user import tasks_in_state, use_defaults, wait
from tests.support.password_client import PasswordClients
from tests.support.processes import eventually

pytestmark = pytest.mark.delivery


def test_a_service_recovers_alone_although_its_former_password_is_revoked(lab, postgres):
    clients = PasswordClients(lab, postgres)
    use_defaults(lab)
    lab.settings(rollout={"bake": "10s"})
    lab.secret("key", {})
    lab.vault.write(lab.mount, "key", password=clients.former)
    lab.sync()
    clients.create("api", "key_v1", "--restart-delay=2s")
    eventually(lambda: clients.up_since("api") is not None)
    bridge = lab.start()
    bridge.wait_for("good", version=1)

    def has_failed_on_the_former_version():
        failed = tasks_in_state(lab, "api", "failed")
        return any(lab.name("key_v1") in str(task["Spec"]) for task in failed)

    clients.revoke_former()
    postgres.stop()
    try:
        lab.vault.write(lab.mount, "key", password=clients.new)
        eventually(has_failed_on_the_former_version)
    finally:
        postgres.start()

    bridge.wait_for("good", version=2)
    wait(lab)
    assert clients.up_since("api")
    assert lab.swarm.read(lab.name("api"), "key") == [clients.new]
    assert lab.status()["key"]["state"] == "Synced"
