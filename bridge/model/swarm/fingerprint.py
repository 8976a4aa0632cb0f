"""Fingerprints of services and nodes, which detect a change without storing the former state.

Engines print one stored spec differently, and managers differ during a rolling upgrade. Engine 25
adds ``Privileges.NoNewPrivileges: false``; 29.0 and 29.1 add ``Resources.MemorySwappiness: null``.
A template is therefore hashed without such unset fields, as Engine 20.10 prints it.

Stored labels may have the hash of a template as some engine printed it, so a service matches the
hash of any engine.
"""

import hashlib
import ipaddress
import json
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, NamedTuple

FINGERPRINT, TEMPLATE_HASH_KEY, UNFORCED_TEMPLATE_HASH_KEY = "Fingerprint", "Frame", "UnforcedFrame"
"""Keys that the guard adds to a TaskTemplate, with fingerprints of the real spec that it hides."""

HASHES_BY_ENGINE_KEY = "FramesByEngine"
"""The key under which the guard adds ``template_hashes_by_engine``."""

_KEPT_IF_UNSET = frozenset(("Init", "CredentialSpec", "SELinuxContext", "Disable", "Spread"))
"""``Init: false`` overrides the engine's default. Every engine prints the others, even if unset."""


class TemplateHashes(NamedTuple):
    """The hashes of a TaskTemplate without its secrets: with ``ForceUpdate``, and without it.

    Other modules call the latter the *template hash*. The bridge's rollouts change neither.
    """

    forced: str
    unforced: str


def fingerprint(spec: Mapping[str, Any]) -> str:
    """Return a hash of a Spec's TaskTemplate, the only part whose change restarts tasks.

    With the restart condition ``none``, the hash includes the replica count. A scheduler such as
    swarm-cronjob may start a run after an update was planned, and the update must not restart it.
    """
    template = spec.get("TaskTemplate") or {}
    if FINGERPRINT in template:
        return str(template[FINGERPRINT])
    template = _without_unset_fields(_with_canonical_nameservers(template))
    if (template.get("RestartPolicy") or {}).get("Condition") == "none":
        return _digest([template, spec.get("Mode")])
    return _digest(template)


def template_hashes_as_printed(spec: Mapping[str, Any]) -> TemplateHashes:
    """Return the hashes of a TaskTemplate as this engine prints it, with any unset fields."""
    template = spec.get("TaskTemplate") or {}
    if FINGERPRINT in template:
        return TemplateHashes(template[TEMPLATE_HASH_KEY], template[UNFORCED_TEMPLATE_HASH_KEY])
    return _hashes_of(_without_secrets(template))


def template_hashes_by_engine(spec: Mapping[str, Any]) -> list[TemplateHashes]:
    """Return the hashes of a TaskTemplate in each form that engines print, oldest first."""
    template = spec.get("TaskTemplate") or {}
    if FINGERPRINT in template:
        return [TemplateHashes(*map(str, pair)) for pair in template[HASHES_BY_ENGINE_KEY]]
    as_written = _without_secrets(template)
    canonical = _with_canonical_nameservers(as_written)
    forms = [*_forms_by_engine(canonical)]
    if canonical != as_written:
        forms += _forms_by_engine(as_written)  # the labels of releases up to 0.10.0 hold these
    return [_hashes_of(form) for form in forms]


def _with_canonical_nameservers(template: Mapping[str, Any]) -> Mapping[str, Any]:
    """Spell nameservers as Engine 29 prints them. Earlier engines print the user's spelling."""
    container = template.get("ContainerSpec") or {}
    dns = container.get("DNSConfig") or {}
    if not dns.get("Nameservers"):
        return template
    dns = {**dns, "Nameservers": [_canonical_address(text) for text in dns["Nameservers"]]}
    return {**template, "ContainerSpec": {**container, "DNSConfig": dns}}


def _canonical_address(text: str) -> str:
    try:
        address = ipaddress.IPv6Address(text)
    except ValueError:
        return text  # an IPv4 address has only one spelling
    # Python's own spelling of a mapped address depends on its version.
    return f"::ffff:{address.ipv4_mapped}" if address.ipv4_mapped else str(address)


def _forms_by_engine(template: Mapping[str, Any]) -> Iterator[Mapping[str, Any]]:
    template = _without_unset_fields(template)
    yield template  # up to Engine 24

    container = template["ContainerSpec"]
    if "Privileges" in container:
        privileges = {"NoNewPrivileges": False, **container["Privileges"]}
        template = {**template, "ContainerSpec": {**container, "Privileges": privileges}}
        yield template  # since Engine 25

    if "Resources" in template:
        resources = {"MemorySwappiness": None, **template["Resources"]}
        yield {**template, "Resources": resources}  # Engines 29.0 and 29.1


def _without_unset_fields(value: Any) -> Any:
    """Return JSON without the fields that are null or false, which any later engine may add.

    Zeros and empty values stay. ``Delay: 0`` or ``MemorySwappiness: 0`` is not the default.
    """
    if isinstance(value, list):
        return [_without_unset_fields(each) for each in value]
    if not isinstance(value, dict):
        return value
    return {
        key: _without_unset_fields(each)
        for key, each in value.items()
        if (each is not None and each is not False) or key in _KEPT_IF_UNSET
    }


def _hashes_of(template: Mapping[str, Any]) -> TemplateHashes:
    return TemplateHashes(_digest(template), _digest(_without_key(template, "ForceUpdate")))


def _without_secrets(template: Mapping[str, Any]) -> dict[str, Any]:
    container = template.get("ContainerSpec") or {}
    return {**template, "ContainerSpec": _without_key(container, "Secrets")}


def _without_key(fields: Mapping[str, Any], left_out: str) -> dict[str, Any]:
    return {key: value for key, value in fields.items() if key != left_out}


def release_hash_ignoring_force(task_spec: Mapping[str, Any]) -> str:
    """Return the fingerprint of a task's spec without secrets, placement and ``--force`` counter.

    Swarm may keep a task when only the placement changes, and ``--force`` only restarts tasks.
    """
    if UNFORCED_TEMPLATE_HASH_KEY in task_spec:
        return str(task_spec[UNFORCED_TEMPLATE_HASH_KEY])
    release = _without_key(_without_key(task_spec, "Placement"), "ForceUpdate")
    return _digest(_without_unset_fields(_with_canonical_nameservers(_without_secrets(release))))


def service_settings_hash(spec: Mapping[str, Any]) -> str:
    """Return the fingerprint of a service's mode, ports and update settings."""
    return _digest([spec.get(key) for key in ("Mode", "EndpointSpec", "UpdateConfig")])


def scheduler_inputs_hash(nodes: Iterable[Mapping[str, Any]]) -> str:
    """Return a hash of the nodes with their states and resources, on which placement depends."""
    summaries = [
        [
            node.get("ID"),
            _dict_field_or_empty(node, "Status").get("State"),
            node.get("Spec"),
            {k: v for k, v in _dict_field_or_empty(node, "Description").items() if k != "TLSInfo"},
        ]
        for node in nodes
        if isinstance(node, dict)
    ]
    return _digest(sorted(summaries, key=lambda node: str(node[0])))


def _dict_field_or_empty(node: Mapping[str, Any], key: str) -> Mapping[str, Any]:
    """Return ``node[key]`` of a swarm node's JSON; an empty dict if it is missing or no dict."""
    part = node.get(key)
    return part if isinstance(part, dict) else {}


def _digest(value: object) -> str:
    return hashlib.sha256(json.dumps(value, sort_keys=True).encode()).hexdigest()[:32]
