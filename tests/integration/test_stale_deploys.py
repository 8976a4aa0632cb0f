"""A real `docker stack deploy` of a file that names a retired version is reported."""

import json
import signal

import pytest

from tests.support.images import docker
from tests.support.lab import Lab
from tests.support.processes import eventually
from tests.support.swarm import IMAGE

pytestmark = pytest.mark.delivery

SERVICE = "shop_api"
SERVES = 'trap "exit 0" TERM; sleep 99999 & wait'


def deploy(
    lab: Lab, release: str, *more: str, revoked: str = "nothing", name: str = "db_v1"
) -> None:
    """Deploy a release whose file names version 1; its tasks exit on the revoked value."""
    service = {
        "image": IMAGE,
        "command": ["sh", "-c", f"grep -q {revoked} /run/secrets/db && exit 1; {SERVES}"],
        "environment": {"RELEASE": release},
        "stop_grace_period": "1s",
        "secrets": [{"source": "db", "target": "db"}],
        "deploy": {
            "endpoint_mode": "dnsrr",
            "restart_policy": {"delay": "500ms"},
            "update_config": {
                "order": "start-first",
                "failure_action": "rollback",
                "monitor": "2s",
            },
        },
    }
    secrets = {"db": {"external": True, "name": lab.name(name)}}
    file = lab.folder / "stack.yml"
    file.write_text(
        json.dumps({"version": "3.8", "services": {"api": service}, "secrets": secrets})
    )
    arguments = ["stack", "deploy", "--resolve-image", "never", "-c", str(file), *more]
    docker(lab.swarm, *arguments, lab.name("shop"))


def wait_for_update(lab: Lab, state: str) -> None:
    def reached() -> bool:
        status = lab.swarm.service(lab.name(SERVICE)).get("UpdateStatus") or {}
        return status.get("State") == state

    eventually(reached)


def rotate_once(lab: Lab) -> str:
    """Deploy the stack and retire its version; return a part of the retired value."""
    lab.settings(audit={"file": str(lab.folder / "audit.jsonl")})
    vault = {"address": lab.vault_address, "max_rps": 1000}
    vault_login = {"method": "token", "token_file": str(lab.token_file)}
    lab.settings(vault={**vault, "auth": vault_login, "status": {"mount": lab.mount}})
    lab.secret("db", {SERVICE: {"target": "db"}})
    first = lab.rotate("db")
    lab.cli("sync", code=3)
    deploy(lab, "1")
    lab.swarm.wait_running(lab.name(SERVICE), 1)
    lab.sync()
    lab.rotate("db")
    lab.sync()
    assert lab.status()["db"]["unused"] == [1]
    return first[-12:]


def recorded(lab: Lab, act: str) -> int:
    lines = (lab.folder / "audit.jsonl").read_text().splitlines()
    return sum(json.loads(line)["act"] == act for line in lines)


def wait_until_unused(lab: Lab) -> str:
    environ = {"VAULT_ADDR": lab.vault_address, "VAULT_TOKEN": lab.vault.token}
    return lab.cli(
        "wait",
        f"{lab.mount}/db",
        "--until",
        "unused",
        "--assume-tested",
        "--timeout",
        "30s",
        **environ,
    )


@pytest.mark.drift("Swarm carries it out; the bridge moves the service back")
def test_a_repaired_deploy_is_a_warning(lab: Lab) -> None:
    rotate_once(lab)
    bridge = lab.start()
    bridge.wait_for("state", state="Synced")
    deploy(lab, "2")
    bridge.wait_for("rolling", reason="Drifted")
    bridge.wait_for("unused", version=1)
    bridge.wait_for("state", state="Synced", reason="StaleDeploy")
    assert "alias: true" in lab.cli("status")
    wait_until_unused(lab)
    assert (len(bridge.lines("stale_deploy")), recorded(lab, "stale_deploy")) == (1, 1)


@pytest.mark.parametrize(("is_running", "remedy"), [(True, "alias"), (False, "render")])
@pytest.mark.drift("Swarm rolls it back, **with the rest of the release**")
def test_a_release_that_swarm_rolled_back_is_not_synced(
    lab: Lab, is_running: bool, remedy: str
) -> None:
    revoked = rotate_once(lab)
    bridge = lab.start() if is_running else None
    if bridge:
        bridge.wait_for("state", state="Synced")
    deploy(lab, "2", revoked=revoked)
    wait_for_update(lab, "rollback_completed")
    eventually(lambda: lab.status(code=3)["db"]["reason"] == "ReleaseRolledBack")

    bridge = bridge or lab.start()
    bridge.wait_for("release_rolled_back", service=lab.name(SERVICE))
    wait_until_unused(lab)
    path = f"{lab.mount}/data/bridge-status/{lab.name('bridge')}/secrets/{lab.name('db')}"
    assert "alias: true" in lab.vault.call("GET", path)["data"]["data"]["to_do"]

    if remedy == "alias":
        lab.secret("db", {SERVICE: {"target": "db"}}, alias=True)
        lab.write_config()
        bridge.signal(signal.SIGHUP)
        bridge.wait_for("alias_switched")
        deploy(lab, "2", revoked=revoked, name="db")
    else:
        override = lab.folder / "secrets.yml"
        override.write_text(lab.cli("render", str(lab.folder / "stack.yml")))
        deploy(lab, "2", "-c", str(override), revoked=revoked)
    wait_for_update(lab, "completed")
    eventually(lambda: lab.status(code=None)["db"]["state"] == "Synced")
    assert recorded(lab, "release_rolled_back") == 1
    assert lab.status()["db"]["reason"] == ("UpToDate" if remedy == "alias" else "StaleDeploy")
