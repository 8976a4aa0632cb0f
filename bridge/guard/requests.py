"""The fields that the guard reads from a body. Each has an exact type; all others are dropped."""

from collections.abc import Mapping
from typing import Any

from bridge.guard.refusals import GuardRefusal, GuardRule
from bridge.model.swarm.service import STACK_LABEL, Reference
from bridge.model.versions.labels import PREFIX

_COUNTS = {"Replicated": "Replicas", "ReplicatedJob": "TotalCompletions"}
"""The key of a service's count, by its mode. The global modes have none."""


def typed_body_field[T](body: object, kind: type[T], *keys: str) -> T:
    """Return the value below some keys; the empty one of its kind if it is absent."""
    value: Any = body
    for key in keys:
        if not isinstance(value, dict):
            raise GuardRefusal(GuardRule.BODY, f"an object is needed around `{key}`")
        value = value.get(key)
        if value is None:
            return kind()
    if type(value) is not kind:  # True is no mode
        raise GuardRefusal(GuardRule.BODY, f"`{keys[-1]}` must be of the type {kind.__name__}")
    return value


def validated_bridge_labels_in(
    body: object, stack: str | None = None, *, others: Mapping[str, str] | None = None
) -> dict[str, str]:
    """Return the bridges' labels for a Docker secret or config.

    Args:
        stack: The stack that the object belongs to. The body may repeat that label.
        others: Labels of other tools that the body may repeat too.
    """
    labels = dict(typed_body_field(body, dict, "Labels"))
    repeated = {**(others or {}), STACK_LABEL: stack}
    for label, value in repeated.items():
        if value is not None and labels.get(label) == value:
            del labels[label]
    if not all(isinstance(value, str) for value in labels.values()):
        raise GuardRefusal(GuardRule.BODY, "labels must be texts")
    if not all(key.startswith(PREFIX) for key in labels):
        raise GuardRefusal(
            GuardRule.LABELS, f"only labels that begin with `{PREFIX}` may be written"
        )
    return labels


def parse_secret_reference(raw: object) -> Reference:
    """Return a reference of a spec, or of a roll record."""
    return Reference(
        secret_id=typed_body_field(raw, str, "SecretID"),
        secret_name=typed_body_field(raw, str, "SecretName"),
        file_name=typed_body_field(raw, str, "File", "Name"),
        uid=typed_body_field(raw, str, "File", "UID"),
        gid=typed_body_field(raw, str, "File", "GID"),
        mode=typed_body_field(raw, int, "File", "Mode"),
    )


def secret_references_in(spec: object) -> list[Reference]:
    """Return the references of a service's spec."""
    return list(
        map(
            parse_secret_reference,
            typed_body_field(spec, list, "TaskTemplate", "ContainerSpec", "Secrets"),
        )
    )


def task_count_in(spec: object) -> int | None:
    """Return how many tasks a spec runs; None if it gives no count."""
    if typed_body_field(spec, dict, "Mode", "ReplicatedJob").get("MaxConcurrent") == 0:
        return 0  # release 0.2.0 scaled a job in this way
    for mode, key in _COUNTS.items():
        if typed_body_field(spec, dict, "Mode", mode).get(key) is not None:
            return typed_body_field(spec, int, "Mode", mode, key)
    return None
