"""Moves a command of the launcher into the networks that the bridge has, or will have.

Only tasks can join an overlay network that is not attachable, so a command shares the network of a
local task. That is a bridge, if one has the wanted networks. Otherwise the command starts an idle
service as a stand-in, and exits. The launcher repeats it there, and then removes the stand-in.
"""

import os
import sys
from contextlib import ExitStack

from bridge.errors import ConfigError, ConfigProblem
from bridge.model.swarm.service import STACK_LABEL
from bridge.sidecar.engine import Json, OperatorEngine, container_of
from bridge.sidecar.launcher import Launcher
from bridge.sidecar.stack_file import Networking

REPEAT_EXIT_CODE = 75
"""The exit code that tells the launcher to repeat the command beside the stand-in."""

_LIFETIME = 86_400
"""Seconds after which a stand-in exits, in case its launcher was killed."""


def network_stand_in_service_name() -> str | None:
    """Return the launcher's name for a stand-in; None if it cannot repeat this command."""
    return os.environ.get("BRIDGE_STAND_IN") or None


def join_networks(engine: OperatorEngine, launcher: Launcher, wanted: Networking) -> None:
    """Return if this command has the wanted networks, or cannot get them; else exit to repeat it.

    Raises:
        ConfigError: An external network does not exist.
        SwarmRefused: The stand-in does not start.
    """
    name, services = network_stand_in_service_name(), engine.services(launcher.stack)
    if name is None or name in services:
        return
    bridge = _task_whose_network_we_share(engine, services.get(launcher.service))
    if bridge and Networking.of_task(bridge) == wanted:
        return
    _start_stand_in_service(engine, launcher, wanted, name)
    sys.exit(REPEAT_EXIT_CODE)


def join_deployed_networks(engine: OperatorEngine, launcher: Launcher, service: Json) -> None:
    """Do as ``join_networks`` for the running stack, on a manager that has no bridge."""
    tasks = engine.tasks(service)
    if tasks and not _task_whose_network_we_share(engine, service):
        join_networks(engine, launcher, Networking.of_task(tasks[-1]))


def _task_whose_network_we_share(engine: OperatorEngine, service: Json | None) -> Json | None:
    """Return the task of a service whose network this command shares, if any."""
    _, _, container = os.environ.get("BRIDGE_NETWORK_MODE", "").partition("container:")
    if not (container and service):
        return None
    return next((t for t in engine.tasks(service) if container_of(t).startswith(container)), None)


def _start_stand_in_service(
    engine: OperatorEngine, launcher: Launcher, wanted: Networking, name: str
) -> None:
    existing = {
        network["Name"]: network
        for network in engine.api.networks()
        if network["Scope"] == "swarm" or network["Name"] in ("host", "bridge")
    }
    if missing := [name for name in wanted.external if name not in existing]:
        message = (
            f"the swarm has no network {', '.join(missing)}: use a name that"
            " `docker network ls -f scope=swarm` lists, or create it"
        )
        raise ConfigError((ConfigProblem(str(launcher.stack_file), 0, "networks", message),))
    networks = sorted(wanted.networks & existing.keys())
    # so `docker stack rm` removes what a killed launcher left
    labels = {STACK_LABEL: launcher.stack}
    with ExitStack() as undo:
        is_isolated = all(existing[network].get("Internal") for network in networks)
        if is_isolated and wanted.networks - existing.keys():
            # The stack's own network, which leads out of the swarm, comes with the first deploy.
            engine.api.create_network(name, driver="overlay", labels=labels)
            undo.callback(engine.try_remove_network, name)
            networks.append(name)
        template = engine.sleeping_task_template(
            launcher.image, _LIFETIME, wanted.container_fields()
        )
        template["Networks"] = [{"Target": network} for network in networks]
        service = engine.api.create_service(
            template, name=name, labels=labels, endpoint_spec={"Mode": "dnsrr"}
        )
        undo.callback(engine.api.remove_service, service["ID"])
        next(engine.running_tasks(service, "networks"))
        undo.pop_all()
