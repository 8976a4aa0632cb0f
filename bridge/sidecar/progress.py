"""Follows a deploy of the bridge's own stack until a new bridge leads."""

import time
from collections.abc import Callable, Collection, Sequence
from contextlib import suppress
from dataclasses import dataclass

from bridge.errors import BridgeError, Exit, SwarmUnreachable
from bridge.model.cycle.leadership import LeaderLeaseHolder
from bridge.model.text.masking import mask_engine_text
from bridge.sidecar.deployment import (
    CONFIG_PATH_IN_TASK,
    IMAGE_ID,
    Deployment,
    digest_of_file_contents,
)
from bridge.sidecar.engine import Json, OperatorEngine, container_of, container_spec, open_engine
from bridge.sidecar.launcher import Launcher
from bridge.sidecar.stack_file import GUARD_SERVICE

_MAX_FAILURES = 3
"""Failures per desired task after which a service counts as failed."""

_STOPPED = {
    "rollback_completed": "Swarm rolled it back",
    "paused": "Swarm paused its update",
    "rollback_paused": "Swarm paused its rollback",
}


class DeployFailed(BridgeError):
    """A service of the stack does not run as it was deployed."""

    exit_code = Exit.ROLL_FAILED


class DeployUnfinished(BridgeError):
    """The stack was deployed, and has not converged yet."""

    exit_code = Exit.HELD


@dataclass(frozen=True, kw_only=True, slots=True)
class ExpectedDeployment:
    """The state that a deploy must reach.

    Attributes:
        config: Digest of the configuration.
        image: Id of the bridge's image.
        failed: Ids of tasks that had failed before the deploy.
    """

    instance: str
    services: list[str]
    config: str
    image: str
    failed: list[str]

    @classmethod
    def of(cls, deployment: Deployment) -> ExpectedDeployment:
        """Record the expectation; call this just before the deploy."""
        tasks = (
            t for service in deployment.services.values() for t in deployment.engine.tasks(service)
        )
        return cls(
            instance=deployment.configuration.desired.instance,
            services=[f"{deployment.launcher.stack}_{key}" for key in deployment.stack.services],
            config=digest_of_file_contents(deployment.content),
            image=deployment.image_id,
            failed=[task["ID"] for task in tasks if _task_error(task)],
        )


def _task_error(task: Json) -> str:
    """Return why a task failed. Swarm stores no error for one that exits with 0 on SIGTERM."""
    if task["Status"]["State"] == "complete":
        return "a task exited with 0, as when it is stopped as unhealthy"
    return mask_engine_text(str(task["Status"].get("Err", "")))


def up_to_date_tasks(service: Json, tasks: Sequence[Json]) -> list[Json]:
    """Return the tasks that run with the service's present spec, and are meant to stay."""
    template = service["Spec"]["TaskTemplate"]
    return [
        task
        for task in tasks
        if task["DesiredState"] == task["Status"]["State"] == "running"
        and task["Spec"]["ContainerSpec"] == container_spec(service)
        and all(task["Spec"].get(key) == template.get(key) for key in ("Resources", "Networks"))
    ]


def why_not_converged(service: Json, tasks: Sequence[Json], earlier: Collection[str]) -> str:
    """Return a message on why a service has not converged; empty once it has.

    Args:
        tasks: All its tasks, the oldest first.
        earlier: Ids of tasks that had failed before the deploy.

    Raises:
        DeployFailed: The service will not converge.
    """
    name = service["Spec"]["Name"]
    state = (service.get("UpdateStatus") or {}).get("State", "completed")
    errors = [error for task in tasks if task["ID"] not in earlier and (error := _task_error(task))]
    cause = f" ({errors[-1]})" if errors else ""
    hint = f"see `docker service logs {name}`"
    if state in _STOPPED:
        raise DeployFailed(f"{name} failed{cause}, and {_STOPPED[state]}", hint=hint)
    if state == "rollback_started":
        return f"{name}: rolling back{cause}"
    ready = len(up_to_date_tasks(service, tasks))
    wanted = service["ServiceStatus"]["DesiredTasks"] or 1  # 0 while a global task is replaced
    if ready >= wanted:
        return "" if state == "completed" else f"{name}: Swarm monitors the new tasks"
    if state == "completed" and len(errors) >= _MAX_FAILURES * wanted:
        raise DeployFailed(f"{name} does not start{cause}", hint=hint)
    return f"{name}: {ready} of {wanted} tasks are ready{cause}"


def wait_for_deploy(
    launcher: Launcher, expected: ExpectedDeployment, timeout: float, log: Callable[[str], None]
) -> LeaderLeaseHolder:
    """Wait until all services have converged and a new bridge leads; return that leader.

    Raises:
        DeployFailed: A service will not converge, or somebody deployed something else.
        DeployUnfinished: The timeout has passed.
    """
    deadline, logged = time.monotonic() + timeout, list[str]()
    while True:
        try:
            with open_engine() as engine:
                pending, leader = _read_deploy_progress(engine, launcher, expected)
        except SwarmUnreachable as error:  # as during an election
            pending, leader = [str(error)], None
        except DeployFailed:
            with suppress(SwarmUnreachable), open_engine() as engine:
                roll_back_mismatched_service(engine, launcher, log)
            raise
        if leader:
            return leader
        if time.monotonic() > deadline:
            raise DeployUnfinished(
                f"the deploy has not finished in time: {'; '.join(pending)}",
                hint=f"Swarm continues it, see `docker stack ps --no-trunc {launcher.stack}`",
            )
        for line in pending:
            if line not in logged:
                log(line)
        logged = pending
        time.sleep(1)


def roll_back_mismatched_service(
    engine: OperatorEngine, launcher: Launcher, log: Callable[[str], None]
) -> None:
    """Roll back the guard if Swarm has rolled back only the bridges, or the reverse.

    With another configuration than theirs, a guard refuses what the bridges need.
    """
    names = launcher.service, f"{launcher.stack}_{GUARD_SERVICE}"
    for _ in range(_MAX_FAILURES):
        bridge, proxy = map(engine.services(launcher.stack).get, names)
        if not (bridge and proxy) or _are_bridge_and_proxy_compatible(
            bridge["Spec"], proxy["Spec"]
        ):
            return
        if _is_rolled_back(bridge) and _are_bridge_and_proxy_compatible(
            bridge["Spec"], proxy.get("PreviousSpec")
        ):
            ahead = proxy
        elif _is_rolled_back(proxy) and _are_bridge_and_proxy_compatible(
            bridge.get("PreviousSpec"), proxy["Spec"]
        ):
            ahead = bridge
        else:
            break
        if engine.roll_back(ahead):
            log(f"{ahead['Spec']['Name']}: rolling back too, so that guard and bridges agree")
            return
    log(f"{' and '.join(names)} differ in configuration or image: deploy again")


def _is_rolled_back(service: Json) -> bool:
    return str((service.get("UpdateStatus") or {}).get("State")).startswith("rollback_")


def _are_bridge_and_proxy_compatible(bridge: Json | None, proxy: Json | None) -> bool:
    """Return whether two specs exist and work together."""
    if not (bridge and proxy):
        return False
    return _image_and_config_ids(bridge) == _image_and_config_ids(proxy)


def _image_and_config_ids(spec: Json) -> tuple[str | None, list[str]]:
    container = spec["TaskTemplate"]["ContainerSpec"]
    configs = (
        each
        for each in container.get("Configs") or ()
        if each["File"]["Name"] == CONFIG_PATH_IN_TASK
    )
    return (container.get("Labels") or {}).get(IMAGE_ID), [each["ConfigID"] for each in configs]


def _read_deploy_progress(
    engine: OperatorEngine, launcher: Launcher, expected: ExpectedDeployment
) -> tuple[list[str], LeaderLeaseHolder | None]:
    """Return messages on the pending work, or else the new leader."""
    services = engine.services(launcher.stack)
    if gone := sorted(set(expected.services) - services.keys()):
        raise DeployFailed(f"somebody removed {', '.join(gone)} meanwhile")
    tasks = {name: engine.tasks(services[name]) for name in expected.services}
    pending = [why_not_converged(services[name], tasks[name], expected.failed) for name in tasks]
    if any(pending):
        return list(filter(None, pending)), None
    service = services[launcher.service]
    _require_expected_image_and_config(engine, service, expected)
    proxy = services.get(f"{launcher.stack}_{GUARD_SERVICE}")
    if proxy and not _are_bridge_and_proxy_compatible(service["Spec"], proxy["Spec"]):
        raise DeployFailed(
            f"{proxy['Spec']['Name']} runs with another configuration or image than the bridges",
            hint=f"give it the config `bridge` at {CONFIG_PATH_IN_TASK}, and deploy again",
        )
    leader = engine.leader(expected.instance)
    new_containers = map(container_of, up_to_date_tasks(service, tasks[launcher.service]))
    if leader and leader.container in new_containers:
        return [], leader
    return [f"{launcher.service}: no new bridge leads yet"], None


def _require_expected_image_and_config(
    engine: OperatorEngine, service: Json, expected: ExpectedDeployment
) -> None:
    """Raise ``DeployFailed`` unless the service has the files and the image that were checked."""
    name, container = service["Spec"]["Name"], container_spec(service)
    image = (container.get("Labels") or {}).get(IMAGE_ID)
    config = digest_of_file_contents(engine.config(service, CONFIG_PATH_IN_TASK) or b"")
    if (image, config) != (expected.image, expected.config):
        raise DeployFailed(
            f"{name} runs with another configuration or image",
            hint="somebody deployed or rolled it back meanwhile",
        )
    tag, _, digest = container["Image"].partition("@")
    repo_digests = engine.api.inspect_image(expected.image).get("RepoDigests") or ()
    if digest and not any(repo_digest.endswith(digest) for repo_digest in repo_digests):
        raise DeployFailed(
            f"{name} runs the registry's {tag}, which differs from this manager's",
            hint="push yours, and deploy again",
        )
