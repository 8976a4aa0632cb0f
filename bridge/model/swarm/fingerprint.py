"""Fingerprints of services and nodes, which detect a change without storing the former state."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterable, Mapping
from typing import Any

FINGERPRINT, TEMPLATE_HASH_KEY, UNFORCED_TEMPLATE_HASH_KEY = "Fingerprint", "Frame", "UnforcedFrame"
"""Keys that the guard adds to a TaskTemplate, with fingerprints of the real spec that it hides."""


def fingerprint(spec: Mapping[str, Any]) -> str:
    """Return a hash of a Spec's TaskTemplate, the only part whose change restarts tasks.

    With the restart condition ``none``, the hash includes the replica count. A scheduler such as
    swarm-cronjob may start a run after an update was planned, and the update must not restart it.
    """
    template = spec.get("TaskTemplate")
    if template and FINGERPRINT in template:
        return str(template[FINGERPRINT])
    if ((template or {}).get("RestartPolicy") or {}).get("Condition") == "none":
        return _digest([template, spec.get("Mode")])
    return _digest(template)


def template_hash_without_secrets(spec: Mapping[str, Any]) -> str:
    """Return a hash of a Spec's TaskTemplate without its secret references.

    Other modules call this the *template hash*. The bridge's own rollouts leave it unchanged.
    """
    template = dict(spec.get("TaskTemplate") or {})
    if TEMPLATE_HASH_KEY in template:
        return str(template[TEMPLATE_HASH_KEY])
    container = template.get("ContainerSpec") or {}
    template["ContainerSpec"] = {key: container[key] for key in container if key != "Secrets"}
    return _digest(template)


def template_hash_ignoring_force(spec: Mapping[str, Any]) -> str:
    """Return a hash of a TaskTemplate without its secrets and its ``ForceUpdate`` counter.

    ``docker service update --force`` raises that counter only to restart tasks. A guard of release
    0.6.0 or older supplies only the hash with the counter, which is then returned instead.
    """
    template = dict(spec.get("TaskTemplate") or {})
    if UNFORCED_TEMPLATE_HASH_KEY in template:
        return str(template[UNFORCED_TEMPLATE_HASH_KEY])
    template.pop("ForceUpdate", None)
    return template_hash_without_secrets({"TaskTemplate": template})


def release_hash(task_spec: Mapping[str, Any]) -> str:
    """Return the fingerprint of a task's spec without its secrets and its placement.

    The placement is left out because Swarm may keep a task when only the placement changes.
    """
    return template_hash_without_secrets(_without_placement(task_spec))


def release_hash_ignoring_force(task_spec: Mapping[str, Any]) -> str:
    """Return the fingerprint of a task's spec without secrets, placement and ``--force`` counter.

    Behind a guard of release 0.6.0 or older, the fingerprint still includes the counter.
    """
    return template_hash_ignoring_force(_without_placement(task_spec))


def _without_placement(task_spec: Mapping[str, Any]) -> dict[str, Any]:
    return {"TaskTemplate": {key: task_spec[key] for key in task_spec if key != "Placement"}}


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


# Former names, which are released.
frame_of = template_hash_without_secrets
setup_of = service_settings_hash
surroundings_of = scheduler_inputs_hash
