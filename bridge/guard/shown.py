"""The fields of the engine's objects that the guard shows. Whatever is not listed stays hidden.

A listing maps each key to ``True`` for the whole value, to another listing, or to a function.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from bridge.model.stored.alias import labels_of_others
from bridge.model.stored.copies import read_copy, write_copy
from bridge.model.stored.leased import lease_digest
from bridge.model.swarm.fingerprint import (
    FINGERPRINT,
    FRAME,
    UNFORCED_FRAME,
    fingerprint,
    frame_of,
    release_of,
    unforced_frame_of,
    unforced_release_of,
)
from bridge.model.swarm.health_check import TIMINGS
from bridge.model.swarm.service import CRONJOB, STACK
from bridge.model.swarm.vault_server import SEEMS_VAULT, seems_a_vault_server
from bridge.model.text.masking import mask_engine_text
from bridge.model.versions.labels import ACCESSOR, ALIAS_OF, COPY, INSTANCE, LEASE, OTHERS, PREFIX

Json = dict[str, Any]


def only(value: Any, listing: Any) -> Any:
    """Return the listed parts of an object, or of each object in a list."""
    if listing is True or value is None:
        return value
    if callable(listing):
        return listing(value)
    if isinstance(value, list):
        return [only(each, listing) for each in value]
    return {key: only(value[key], part) for key, part in listing.items() if key in value}


def bridge_labels(labels: Mapping[str, str] | None) -> dict[str, str]:
    """Return the labels that bridges write, or that ask a bridge for something."""
    return {key: value for key, value in (labels or {}).items() if key.startswith(PREFIX)}


def _whole(*keys: str) -> Json:
    return dict.fromkeys(keys, True)


def _with_stack(labels: Mapping[str, str]) -> dict[str, str]:
    return bridge_labels(labels) | ({STACK: labels[STACK]} if STACK in labels else {})


def _with_starters(labels: Mapping[str, str]) -> dict[str, str]:
    """Return the bridges' labels, and those that say what starts a job."""
    return _with_stack(labels) | ({CRONJOB: labels[CRONJOB]} if CRONJOB in labels else {})


def _has_test(test: list[str]) -> list[str]:
    """Tell whether there is a health check, without its command."""
    return test[:1] if test[:1] in ([], ["NONE"]) else ["CMD"]


def _task_spec(spec: Json) -> Json:
    """Show a task's secrets, and a fingerprint that tells one release from another."""
    return {
        **only(spec, _REFERENCES | _whole("ForceUpdate")),
        FRAME: release_of(spec),  # for bridges up to 0.6.0
        UNFORCED_FRAME: unforced_release_of(spec),
    }


_OBJECT = _whole("ID", "Version", "CreatedAt", "UpdatedAt")
_REFERENCES = {"ContainerSpec": _whole("Secrets")}

VERSION = _whole("Version", "ApiVersion")
CREATED = _whole("ID")
CONFIG = _OBJECT | {"Spec": {"Name": True, "Labels": bridge_labels}}
EVENT = _whole("Type", "Action") | {"Actor": {"ID": True, "Attributes": _whole("name")}}
NODE = _OBJECT | {
    "Spec": True,
    "Description": _whole("Hostname", "Platform", "Resources", "Engine", "CSIInfo"),
    "Status": _whole("State"),
    "ManagerStatus": _whole("Leader", "Reachability"),
}
TASK = _OBJECT | {
    **_whole("ServiceID", "NodeID", "Slot", "DesiredState"),
    "Spec": _task_spec,
    "Status": {
        **_whole("State", "Timestamp"),
        "Err": mask_engine_text,
        "ContainerStatus": _whole("ContainerID", "ExitCode"),
    },
}
_SECRET = _OBJECT | {"Spec": {"Name": True, "Labels": _with_stack, "Templating": _whole("Name")}}
_SERVICE = _OBJECT | {
    "Spec": {
        **_whole("Name", "Mode", "UpdateConfig", "RollbackConfig", "EndpointSpec"),
        "Labels": _with_starters,
        "TaskTemplate": {
            **_whole("RestartPolicy", "ForceUpdate"),
            "Placement": _whole("Constraints"),
            "ContainerSpec": {
                **_whole("Secrets", "StopGracePeriod"),
                "Healthcheck": {"Test": _has_test, **_whole(*TIMINGS, "StartPeriod")},
            },
        },
    },
    "PreviousSpec": {"Mode": True, "TaskTemplate": _REFERENCES | _whole("ForceUpdate")},
    "UpdateStatus": _whole("State", "StartedAt", "CompletedAt") | {"Message": mask_engine_text},
    "ServiceStatus": True,
}


def service(raw: Json) -> Json:
    """Show a service with the fingerprints of its whole spec, so that hidden changes are seen."""
    visible: Json = only(raw, _SERVICE)
    digests = {
        FRAME: frame_of(raw["Spec"]),
        UNFORCED_FRAME: unforced_frame_of(raw["Spec"]),
        FINGERPRINT: fingerprint(raw["Spec"]),
    }
    visible["Spec"].setdefault("TaskTemplate", {}).update(digests)
    visible["Spec"]["TaskTemplate"][SEEMS_VAULT] = seems_a_vault_server(raw["Spec"])
    # Without this key, the bridge takes the constraints for hidden, as older guards hid them.
    visible["Spec"]["TaskTemplate"].setdefault("Placement", {})
    return visible


def secret(raw: Json, instance: str) -> Json:
    """Show a Docker secret.

    Another instance's lease id and accessor would let a stolen bridge revoke that credential. Their
    digests still tell the bridge not to revoke a credential that both instances have.

    The instance's own aliases have the labels of other tools too, which a switch must keep.
    """
    visible: Json = only(raw, _SECRET)
    labels = visible["Spec"].get("Labels") or {}
    if labels.get(INSTANCE) != instance:
        _hide_from_other_instances(labels)
    elif ALIAS_OF in labels:
        labels |= labels_of_others(raw["Spec"]["Labels"])
    return visible


def _hide_from_other_instances(labels: dict[str, str]) -> None:
    labels |= _digests(labels)
    for label in [label for label in labels if label.startswith((COPY, OTHERS))]:
        text = labels.pop(label)
        if label.startswith(COPY) and (copy := read_copy("", text)):
            labels[label] = write_copy(
                replace(copy, labels={**copy.labels, **_digests(copy.labels)})
            )


def _digests(labels: Mapping[str, str]) -> dict[str, str]:
    return {key: lease_digest(labels[key]) for key in (LEASE, ACCESSOR) if labels.get(key)}
