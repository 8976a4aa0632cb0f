"""Reads the image, environment, secrets, mounts and networks of the bridge's tasks."""

import os
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from pathlib import Path, PurePosixPath
from typing import Any

from bridge.config.yaml_file import read
from bridge.errors import PARSE_ERRORS, ConfigError, ConfigProblem
from bridge.model.swarm.service import mount_path_of
from bridge.setup.stack_file import interpolate
from bridge.sidecar import publishing
from bridge.sidecar.engine import SOCKET_PATH, Json

GUARD_SERVICE = "proxy"
"""The guard's key in the stack file. A stack lacks it if its guard runs elsewhere."""


@dataclass(frozen=True, kw_only=True, slots=True)
class Networking:
    """A task's networks and name resolution. Tasks with equal values reach the same servers.

    Attributes:
        networks: Their names in the swarm.
        external: Those of them that the stack does not create.
        hosts: The further lines of ``/etc/hosts``.
    """

    networks: frozenset[str] = frozenset()
    external: tuple[str, ...] = field(default=(), compare=False)
    hosts: frozenset[str] = frozenset()
    nameservers: tuple[str, ...] = ()
    search: tuple[str, ...] = ()

    @classmethod
    def of_task(cls, task: Json) -> Networking:
        """Read a task as the engine lists it."""
        container = task["Spec"]["ContainerSpec"]
        dns = container.get("DNSConfig") or {}
        attached = (each["Network"]["Spec"] for each in task.get("NetworksAttachments") or ())
        return cls(
            networks=frozenset(spec["Name"] for spec in attached if not spec.get("Ingress")),
            hosts=frozenset(container.get("Hosts") or ()),
            nameservers=tuple(dns.get("Nameservers") or ()),
            search=tuple(dns.get("Search") or ()),
        )

    @classmethod
    def of_compose(cls, service: Json, definitions: Json | None, stack: str) -> Networking:
        """Read a service of a stack file, whose top-level ``networks`` are ``definitions``."""
        definitions = {"default": None, **(definitions or {})}
        own, external = [], []
        for key in service.get("networks") or ("default",):
            definition = definitions[key] or {}
            if name := swarm_name_if_external(key, definition):
                external.append(name)
            else:
                own.append(str(definition.get("name") or f"{stack}_{key}"))
        return cls(
            networks=frozenset((*own, *external)),
            external=tuple(external),
            hosts=_etc_hosts_lines(service.get("extra_hosts") or []),
            nameservers=_as_string_tuple(service.get("dns")),
            search=_as_string_tuple(service.get("dns_search")),
        )

    def container_fields(self) -> Json:
        """Return the name resolution as fields of a ``ContainerSpec``."""
        dns = {"Nameservers": self.nameservers, "Search": self.search}
        return {"Hosts": sorted(self.hosts), "DNSConfig": dns}


def swarm_name_if_external(key: str, definition: Json) -> str | None:
    """Return the swarm's name of a stack file's network or secret; None unless it is external."""
    external = definition.get("external")
    if not external:
        return None
    named = external if isinstance(external, dict) else definition
    return str(named.get("name") or key)


def _etc_hosts_lines(extra_hosts: Json | list[str]) -> frozenset[str]:
    if isinstance(extra_hosts, dict):
        return frozenset(f"{address} {name}" for name, address in extra_hosts.items())
    pairs = (entry.partition("=" if "=" in entry else ":") for entry in extra_hosts)
    return frozenset(f"{address} {name}" for name, _, address in pairs)


def _as_string_tuple(value: str | list[str] | None) -> tuple[str, ...]:
    return (value,) if isinstance(value, str) else tuple(value or ())


@dataclass(frozen=True, slots=True)
class BridgeStackSecret:
    """A secret of the bridges' service.

    Attributes:
        key: Its key below ``secrets``.
        name: Its name in the swarm, if it is external.
        file: Its file on this machine otherwise.
    """

    key: str
    name: str = ""
    file: Path | None = None


@dataclass(frozen=True, kw_only=True, slots=True)
class StackFile:
    """The bridges' service as the stack file defines it.

    Attributes:
        services: Keys of all services of the stack.
        secrets: By their paths in a task.
        mounts: Paths of volumes and Docker configs in a task.
        proxy_socket: The machine's path of the socket that the proxy mounts, if any.
        proxy_user: The proxy's user and group.
        proxy_labels: The labels of the proxy's service.
        memory_limit: The MiB that a bridge may use; None if there is no limit.
    """

    version: str
    services: tuple[str, ...]
    image: str
    environment: Mapping[str, str]
    secrets: Mapping[str, BridgeStackSecret]
    mounts: tuple[str, ...]
    proxy_socket: str | None = None
    proxy_user: str = ""
    proxy_labels: Mapping[str, str] = field(default_factory=dict)
    networking: Networking = field(default_factory=Networking)
    memory_limit: float | None = None

    @property
    def publishes_status_page(self) -> bool:
        """Whether the stack publishes the status page."""
        return publishing.SERVICE in self.services

    @property
    def has_guard(self) -> bool:
        """Whether the guard runs in the stack."""
        return GUARD_SERVICE in self.services

    def provides_path(self, path: str) -> bool:
        """Return whether the stack puts a path into the bridges' containers."""
        return any(map(PurePosixPath(path).is_relative_to, (*self.secrets, *self.mounts)))


def read_stack(file: Path, environ: Mapping[str, str]) -> StackFile:
    """Read the stack file. Raises ``ConfigError``."""
    data = _read_with_variables_expanded(file, environ)
    try:
        bridge = data["services"]["bridge"]
        proxy = data["services"].get(GUARD_SERVICE) or {}
        proxy_labels = (proxy.get("deploy") or {}).get("labels") or {}
        secrets = (_source_and_target(reference) for reference in bridge.get("secrets") or ())
        configs = (_source_and_target(reference) for reference in bridge.get("configs") or ())
        return StackFile(
            version=str(data.get("version", "")),
            services=tuple(data["services"]),
            image=str(bridge["image"]),
            environment=_parse_service_environment(bridge.get("environment") or {}),
            secrets={
                mount_path_of(target): _parse_secret_definition(
                    key, data["secrets"][key], file.parent
                )
                for key, target in secrets
            },
            mounts=(
                *(str(PurePosixPath("/", target)) for _, target in configs),
                *map(_volume_target, bridge.get("volumes") or ()),
            ),
            proxy_socket=_volume_source_for_target(SOCKET_PATH, proxy.get("volumes") or ()),
            proxy_user=str(proxy.get("user", "")),
            proxy_labels=_parse_service_environment(proxy_labels),
            networking=Networking.of_compose(
                bridge, data.get("networks"), environ.get("BRIDGE_STACK", "bridge")
            ),
            memory_limit=_memory_limit_of(bridge),
        )
    except PARSE_ERRORS as error:
        problem = f"{error} is not defined" if isinstance(error, KeyError) else "it is not valid"
        message = f"{problem}; `vault-bridge init --existing` prints a working stack"
        raise ConfigError((ConfigProblem(str(file), 0, "services.bridge", message),)) from None


def _memory_limit_of(service: Json) -> float | None:
    """Return a service's limit in MiB, from a size such as ``256M`` or ``1.5GiB``."""
    limits = ((service.get("deploy") or {}).get("resources") or {}).get("limits") or {}
    size = re.fullmatch(r"([\d.]+) ?([kmgt]?)i?b?", str(limits.get("memory")).lower())
    if size is None:
        return None
    exponent = ("", "k", "m", "g", "t").index(size[2]) - 2
    return float(size[1]) * 1024.0**exponent


def _read_with_variables_expanded(file: Path, environ: Mapping[str, str]) -> Any:
    if not os.path.lexists(file):  # as between install.sh and `init`
        advice = "`vault-bridge init` writes it; add --existing if you have a configuration"
        raise ConfigError((ConfigProblem(str(file), 0, "", f"is not there: {advice}"),))
    source = read(str(file))
    if source.problems:
        raise ConfigError(tuple(source.problems))
    try:
        return _with_variables_expanded(source.data, {**environ, "HAPROXY_IMAGE": "chosen later"})
    except ValueError as error:
        raise ConfigError((ConfigProblem(str(file), 0, "", str(error)),)) from None


def _with_variables_expanded(value: Any, environ: Mapping[str, str]) -> Any:
    if isinstance(value, dict):
        return {key: _with_variables_expanded(item, environ) for key, item in value.items()}
    if isinstance(value, list):
        return [_with_variables_expanded(item, environ) for item in value]
    return interpolate(value, environ) if isinstance(value, str) else value


def _source_and_target(reference: str | Json) -> tuple[str, str]:
    """Return source and target of a reference in Compose's short or long syntax."""
    if isinstance(reference, str):
        return reference, reference
    return reference["source"], reference.get("target") or reference["source"]


def _volume_target(volume: str | Json) -> str:
    return volume.split(":")[:2][-1] if isinstance(volume, str) else str(volume["target"])


def _volume_source_for_target(target: str, volumes: Iterable[str | Json]) -> str | None:
    for volume in volumes:
        if _volume_target(volume) == target:
            return volume.split(":")[0] if isinstance(volume, str) else str(volume["source"])
    return None


def _parse_service_environment(variables: Json | list[str]) -> dict[str, str]:
    pairs = (
        variables.items()
        if isinstance(variables, dict)
        else (e.partition("=")[::2] for e in variables)
    )
    return {name: str(value) for name, value in pairs if value}


def _parse_secret_definition(key: str, definition: Json, folder: Path) -> BridgeStackSecret:
    if name := swarm_name_if_external(key, definition):
        return BridgeStackSecret(key, name=name)
    return BridgeStackSecret(key, file=folder / definition["file"])
