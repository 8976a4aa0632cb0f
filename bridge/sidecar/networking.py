"""The settings that decide which servers a task of the bridge can reach, and by which names."""

from __future__ import annotations

from dataclasses import dataclass, field

from bridge.sidecar.engine import Json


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
