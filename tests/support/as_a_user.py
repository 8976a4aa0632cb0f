"""A user's steps in a lab: services with Docker's own defaults, and `wait`."""

import json
from pathlib import Path

from tests.support.images import docker
from tests.support.lab import Json, Lab

_SYSTEM = ("/usr", "/lib", "/lib64", "/etc/ld.so.cache", "/etc/passwd", "/etc/group")


def mount(source: Path | str, target: str) -> str:
    """Return the option for a read-only bind mount."""
    return f"--mount=type=bind,source={source},target={target},readonly"


def system_mounts() -> list[str]:
    """Return the options that let a task run this machine's programs."""
    return [mount(path, path) for path in _SYSTEM if Path(path).exists()]


def create_service(lab: Lab, name: str, secret: str, *arguments: str) -> None:
    """Run ``docker service create``, with a Docker secret at the target ``key``."""
    docker(
        lab.swarm,
        *("service", "create", "--detach", "--no-resolve-image", "--endpoint-mode=dnsrr"),
        f"--name={lab.name(name)}",
        f"--secret=source={lab.name(secret)},target=key",
        *arguments,
    )


def tasks_in_state(lab: Lab, service: str, state: str) -> list[Json]:
    tasks = lab.swarm.call("GET", "/tasks", filters=json.dumps({"service": [lab.name(service)]}))
    return [task for task in tasks if task["Status"]["State"] == state]


def use_defaults(lab: Lab) -> None:
    """Replace the lab's quick timings with the bridge's defaults, and publish the status.

    Only the poll stays quick, since nothing happens until it has seen a write.
    """
    auth = {"method": "token", "token_file": str(lab.token_file)}
    status = {"mount": lab.mount, "annotate": True}
    vault = {"address": lab.vault_address, "auth": auth, "status": status}
    lab.settings(vault=vault, poll={"at_rest": "1s"}, rollout={}, retain={})


def wait(lab: Lab, *flags: str, code: int | None = 0) -> tuple[int, str]:
    """Run `wait` for the path ``key``; return its exit code and output."""
    arguments = ("wait", f"{lab.mount}/key", "--instance", lab.name("bridge"), *flags)
    result = lab.run(
        *arguments, code=code, VAULT_ADDR=lab.vault.address, VAULT_TOKEN=lab.vault.token
    )
    return result.returncode, result.stdout + result.stderr
