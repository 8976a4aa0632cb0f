"""The fields of the engine's objects that the guard shows. Whatever is not listed stays hidden.

A listing maps each key to ``True`` for the whole value, to another listing, or to a function.
"""

from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from typing import Any

from bridge.model.stored.alias import labels_of_other_tools
from bridge.model.stored.copies import read_label_copy, write_label_copy
from bridge.model.stored.leased import lease_digest
from bridge.model.swarm.fingerprint import (
    FINGERPRINT,
    HASHES_BY_ENGINE_KEY,
    TEMPLATE_HASH_KEY,
    UNFORCED_TEMPLATE_HASH_KEY,
    fingerprint,
    release_hash_ignoring_force,
    template_hashes_as_printed,
    template_hashes_by_engine,
)
from bridge.model.swarm.health_check import TIMINGS
from bridge.model.swarm.restart_risks import RESTART_RISKS, restart_risks_of
from bridge.model.swarm.service import CRONJOB_LABEL, STACK_LABEL
from bridge.model.swarm.variables import DIGESTS_KEY, place_digests
from bridge.model.text.masking import mask_engine_text
from bridge.model.versions.labels import (
    ACCESSOR,
    ALIAS_OF,
    COPY,
    FOREIGN_LABELS,
    INSTANCE,
    LEASE,
    PREFIX,
)

Json = dict[str, Any]


def filter_fields(value: Any, listing: Any) -> Any:
    """Return the listed parts of an object, or of each object in a list."""
    if listing is True or value is None:
        return value
    if callable(listing):
        return listing(value)
    if isinstance(value, list):
        return [filter_fields(each, listing) for each in value]
    return {key: filter_fields(value[key], part) for key, part in listing.items() if key in value}


def bridge_labels(labels: Mapping[str, str] | None, also: tuple[str, ...] = ()) -> dict[str, str]:
    """Return the labels that bridges write or that ask a bridge for something, and ``also``."""
    items = (labels or {}).items()
    return {key: value for key, value in items if key.startswith(PREFIX) or key in also}


def _allowlist_of_keys(*keys: str) -> Json:
    return dict.fromkeys(keys, True)


def _redacted_health_test(test: list[str]) -> list[str]:
    """Tell whether there is a health check, without its command."""
    return test[:1] if test[:1] in ([], ["NONE"]) else ["CMD"]


def _visible_task_spec(spec: Json) -> Json:
    """Show a task's secrets, and a fingerprint that tells one release from another."""
    return {
        **filter_fields(spec, _REFERENCES | _allowlist_of_keys("ForceUpdate")),
        UNFORCED_TEMPLATE_HASH_KEY: release_hash_ignoring_force(spec),
        DIGESTS_KEY: place_digests(spec),
    }


_OBJECT = _allowlist_of_keys("ID", "Version", "CreatedAt", "UpdatedAt")
_REFERENCES = {"ContainerSpec": _allowlist_of_keys("Secrets")}

VERSION = _allowlist_of_keys("Version", "ApiVersion")
CREATED = _allowlist_of_keys("ID")
CONFIG = _OBJECT | {"Spec": {"Name": True, "Labels": bridge_labels}}
EVENT = _allowlist_of_keys("Type", "Action") | {
    "Actor": {"ID": True, "Attributes": _allowlist_of_keys("name")}
}
NODE = _OBJECT | {
    "Spec": True,
    "Description": _allowlist_of_keys("Hostname", "Platform", "Resources", "Engine", "CSIInfo"),
    "Status": _allowlist_of_keys("State"),
    "ManagerStatus": _allowlist_of_keys("Leader", "Reachability"),
}
TASK = _OBJECT | {
    **_allowlist_of_keys("ServiceID", "NodeID", "Slot", "DesiredState"),
    "Spec": _visible_task_spec,
    "Status": {
        **_allowlist_of_keys("State", "Timestamp"),
        "Err": mask_engine_text,
        "ContainerStatus": _allowlist_of_keys("ContainerID", "ExitCode"),
    },
}
_SECRET = _OBJECT | {
    "Spec": {
        "Name": True,
        "Labels": partial(bridge_labels, also=(STACK_LABEL,)),
        "Templating": _allowlist_of_keys("Name"),
    }
}
_SERVICE = _OBJECT | {
    "Spec": {
        **_allowlist_of_keys("Name", "Mode", "UpdateConfig", "RollbackConfig", "EndpointSpec"),
        "Labels": partial(bridge_labels, also=(STACK_LABEL, CRONJOB_LABEL)),
        "TaskTemplate": {
            **_allowlist_of_keys("RestartPolicy", "ForceUpdate"),
            "Placement": _allowlist_of_keys("Constraints"),
            "ContainerSpec": {
                **_allowlist_of_keys("Secrets", "StopGracePeriod"),
                "Healthcheck": {
                    "Test": _redacted_health_test,
                    **_allowlist_of_keys(*TIMINGS, "StartPeriod", "StartInterval"),
                },
            },
        },
    },
    "PreviousSpec": {"Mode": True, "TaskTemplate": _REFERENCES | _allowlist_of_keys("ForceUpdate")},
    "UpdateStatus": _allowlist_of_keys("State", "StartedAt", "CompletedAt")
    | {"Message": mask_engine_text},
    "ServiceStatus": True,
}


def visible_service(raw: Json) -> Json:
    """Show a service with the fingerprints of its whole spec, so that hidden changes are seen."""
    visible: Json = filter_fields(raw, _SERVICE)
    printed = template_hashes_as_printed(raw["Spec"])
    digests = {
        TEMPLATE_HASH_KEY: printed.forced,
        UNFORCED_TEMPLATE_HASH_KEY: printed.unforced,
        HASHES_BY_ENGINE_KEY: [list(pair) for pair in template_hashes_by_engine(raw["Spec"])],
        FINGERPRINT: fingerprint(raw["Spec"]),
        DIGESTS_KEY: place_digests(raw["Spec"].get("TaskTemplate") or {}),
        RESTART_RISKS: restart_risks_of(raw["Spec"]).write(),
    }
    visible["Spec"].setdefault("TaskTemplate", {}).update(digests)
    return visible


def visible_secret(raw: Json, instance: str) -> Json:
    """Show a Docker secret.

    Another instance's lease id and accessor would let a stolen bridge revoke that credential. Their
    digests still tell the bridge not to revoke a credential that both instances have.

    The instance's own aliases have the labels of other tools too, which a switch must keep.
    """
    visible: Json = filter_fields(raw, _SECRET)
    labels = visible["Spec"].get("Labels") or {}
    if labels.get(INSTANCE) != instance:
        _hide_from_other_instances(labels)
    elif ALIAS_OF in labels:
        labels |= labels_of_other_tools(raw["Spec"]["Labels"])
    return visible


def _hide_from_other_instances(labels: dict[str, str]) -> None:
    labels |= _hashed_lease_and_accessor_labels(labels)
    for label in [label for label in labels if label.startswith((COPY, FOREIGN_LABELS))]:
        text = labels.pop(label)
        if label.startswith(COPY) and (copy := read_label_copy("", text)):
            labels[label] = write_label_copy(
                replace(
                    copy, labels={**copy.labels, **_hashed_lease_and_accessor_labels(copy.labels)}
                )
            )


def _hashed_lease_and_accessor_labels(labels: Mapping[str, str]) -> dict[str, str]:
    return {key: lease_digest(labels[key]) for key in (LEASE, ACCESSOR) if labels.get(key)}
