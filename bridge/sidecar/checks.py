"""Finds settings that work in the operator's command, but would fail in a task of the stack."""

import os
import re
import stat
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from urllib.parse import urlsplit

from bridge.config.yaml_file import parse_yaml_text, read_with_includes
from bridge.encode import shell
from bridge.errors import Exit
from bridge.model.reporting.findings import Finding, Level
from bridge.runtime.text_files import decode
from bridge.setup.first_config import HTTP_CONFIG_LINE, LOOPBACK_ADVICE, reaches_only_own_container
from bridge.sidecar.deployment import CONFIG_PATH_IN_TASK, Deployment
from bridge.sidecar.engine import Json, container_of
from bridge.sidecar.stand_in import network_stand_in_service_name

_USER = 65532
_SYSTEM_CAS = "/etc/ssl/certs/ca-certificates.crt"


def downgrade_unreachable_database(finding: Finding) -> Finding:
    """Return an unreachable database as a warning, and any other finding as it is."""
    if finding.unreachable and finding.code == Exit.HELD:
        return replace(finding, level=Level.WARNING, code=Exit.DONE)
    return finding


def with_network_hint_if_unreachable(finding: Finding, deployment: Deployment) -> Finding:
    """Add to a finding on an unreachable server which networks were tried, and which one has it."""
    host = finding.unreachable
    if host is None:
        return finding
    if network_stand_in_service_name() is None:
        # A command that reads stdin cannot be repeated, so it may lack the bridge's networks.
        return downgrade_unreachable_database(finding)
    joined = deployment.stack.networking.networks
    message = f"{finding.message}. The bridge's networks: {', '.join(sorted(joined))}"
    hosts_networks = deployment.engine.networks_that_resolve_host(host)
    if reaches_only_own_container(host):
        message += f". There, {host} is the bridge's own container"
    elif hosts_networks and joined.isdisjoint(hosts_networks):
        message += (
            f". The service {host} is on {', '.join(sorted(hosts_networks))}: add such a network to"
            f" the service `bridge` in {deployment.launcher.stack_file}, as"
            " docs/how-to/vault-in-the-swarm.md shows"
        )
    return replace(finding, message=message)


def check_stack(deployment: Deployment, config: str) -> Iterator[Finding]:
    """Yield a finding for each conflict between a configuration and the stack."""
    confinement = EngineSecurityOptions.of(deployment.engine.api.info())
    for where, message in (
        *_unmounted_file_problems(deployment, config),
        *_audit_problems(deployment, confinement),
        *_proxy_socket_access_problems(deployment, confinement),
        *_address_problems(deployment),
        *_instance_conflicts_with_running_bridges(deployment),
    ):
        yield Finding(Level.ERROR, where, message, Exit.USAGE)
    http = deployment.configuration.settings.http
    if http and http.local and not deployment.stack.publishes_status_page:
        message = "only the bridge's own container reaches it: see `vault-bridge init --publish`"
        yield Finding(Level.WARNING, "http.listen", message)
    wanted = {f"{deployment.launcher.stack}_{key}" for key in deployment.stack.services}
    for name in sorted(deployment.services.keys() - wanted - {network_stand_in_service_name()}):
        message = f"it is not in the stack file, but keeps running: `docker service rm {name}`"
        yield Finding(Level.WARNING, name, message)


def _unmounted_file_problems(deployment: Deployment, config: str) -> Iterator[tuple[str, str]]:
    settings = deployment.configuration.settings
    named = dict(_config_keys_naming_files(read_with_includes(config).data, ()))
    if settings.docker.host.startswith("unix://"):
        named["docker.host"] = settings.docker.host.removeprefix("unix://")
    for key, file in named.items():
        path = str(Path(CONFIG_PATH_IN_TASK).parent / file)
        if not deployment.stack.provides_path(path) and path not in (
            *deployment.rotated_references,
            _SYSTEM_CAS,
        ):
            stack_file = deployment.launcher.stack_file
            yield (
                key,
                f"the bridge's containers have no {path}: correct it, or mount it in {stack_file}",
            )


def _audit_problems(
    deployment: Deployment, confinement: EngineSecurityOptions
) -> Iterator[tuple[str, str]]:
    audit = deployment.configuration.settings.audit
    if audit and audit.file:
        uid, gid = (root + _USER for root in confinement.root)
        log = Path(audit.file)
        target = log if os.access(log, os.F_OK) else log.parent
        if os.access(target, os.F_OK) and not _may_write(target, uid, gid):
            yield "audit.file", f"the bridge's user may not write it: `chown {uid} {target}`"


def _proxy_socket_access_problems(
    deployment: Deployment, confinement: EngineSecurityOptions
) -> Iterator[tuple[str, str]]:
    socket, user = deployment.stack.proxy_socket, deployment.stack.proxy_user
    if not socket or not (confinement.uses_userns_remap or confinement.selinux):
        return
    if deployment.engine.is_socket_denied_to_tasks(socket, user, deployment.image_id):
        yield f"{deployment.launcher.stack}_proxy", confinement.socket_denied_message(socket)


def _config_keys_naming_files(data: object, keys: tuple[str, ...]) -> Iterator[tuple[str, str]]:
    """Yield each key that names a file, with its value."""
    if isinstance(data, dict | list):
        for key, value in data.items() if isinstance(data, dict) else enumerate(data):
            yield from _config_keys_naming_files(value, (*keys, str(key)))
    elif isinstance(data, str) and (keys[-1].endswith("_file") or keys == ("audit", "file")):
        yield ".".join(keys), data


def _may_write(path: Path, uid: int, gid: int) -> bool:
    status = path.stat()
    others = stat.S_IWGRP if status.st_gid == gid else stat.S_IWOTH
    return bool(status.st_mode & (stat.S_IWUSR if status.st_uid == uid else others))


def _address_problems(deployment: Deployment) -> Iterator[tuple[str, str]]:
    settings = deployment.configuration.settings
    if reaches_only_own_container(urlsplit(settings.vault.address).hostname or ""):
        yield "vault.address", LOOPBACK_ADVICE
    http = settings.http
    if deployment.stack.publishes_status_page and not (http and http.token_file and not http.local):
        yield "http", f"the stack publishes the status page, so it needs `{HTTP_CONFIG_LINE}`"


def _instance_conflicts_with_running_bridges(deployment: Deployment) -> Iterator[tuple[str, str]]:
    instance, service = deployment.configuration.desired.instance, deployment.service
    leader = deployment.engine.leader(instance)
    tasks = deployment.engine.tasks(service) if service else []
    if leader and leader.container not in filter(None, map(container_of, tasks)):
        message = (
            f"the bridge on {leader.host} leads, and is not of the stack"
            f" {deployment.launcher.stack}: stop it, or name its stack with `init --stack-name`"
        )
        yield "instance", message
    if deployment.deployed_content:
        former = parse_yaml_text(CONFIG_PATH_IN_TASK, decode(deployment.deployed_content)).data.get(
            "instance"
        )
        if (former := str(former or "default")) != instance:
            yield "instance", f"it was {former}: no bridge would renew that instance's leases"


PAGE = "docs/how-to/run-on-other-hosts.md"


@dataclass(frozen=True, slots=True)
class EngineSecurityOptions:
    """The limits that an engine puts on every task: `userns-remap` and SELinux.

    `docker stack deploy` can exempt a service from neither, so only the machine's owner can help.

    Attributes:
        root: The machine's user and group ids of a container's root.
    """

    root: tuple[int, int] = (0, 0)
    selinux: bool = False

    @classmethod
    def of(cls, info: Json) -> EngineSecurityOptions:
        """Read an engine's ``/info``."""
        names = {option.partition(",")[0] for option in info.get("SecurityOptions") or ()}
        selinux = "name=selinux" in names
        # The engine keeps the data of each mapping in a folder named UID.GID.
        ids = re.search(r"/(\d+)\.(\d+)$", info.get("DockerRootDir", ""))
        if "name=userns" in names and ids:
            return cls((int(ids[1]), int(ids[2])), selinux)
        return cls(selinux=selinux)

    @property
    def uses_userns_remap(self) -> bool:
        """Whether the engine runs with `userns-remap`."""
        return self.root != (0, 0)

    def socket_denied_message(self, socket: str) -> str:
        """Return the message for a proxy that may not open a socket: each cause and its remedy."""
        causes = []
        if self.uses_userns_remap:
            command = shell("chown", str(self.root[0]), socket)
            causes.append(f"with userns-remap it is not root, so run `{command}` on each manager")
        if self.selinux:
            causes.append("SELinux denies that to containers, unless a policy module allows it")
        return (
            f"it may not open {socket}: {'; '.join(causes)}. Or run the bridge with systemd: {PAGE}"
        )
