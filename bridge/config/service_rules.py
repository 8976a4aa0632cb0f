"""The keys that describe a service itself, whichever secrets it has."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, Literal

from bridge.keys.base import Model
from bridge.model.configuration.desired import ServiceKind, ServiceRule
from bridge.sources.validation import as_mapping

OnFinishedJob = Literal["hold", "scale_to_zero"]

_KEYS = ("kind", "on_finished_job")


class ServiceKeys(Model):
    """How the bridge treats a service."""

    kind: Literal["server", "worker", "job"] | None = None
    """A `server` stays up. A `worker`, such as a timer, exits with 0 and is restarted. A `job` runs
    to its end, and must not be run again. Default: by its mode, restart policy and tasks.
    """
    on_finished_job: OnFinishedJob | None = None
    """Overrides `rollout.on_finished_job`, and applies whatever starts the job."""


class RolloutServiceKeys(ServiceKeys):
    """How the bridge treats the services that a name or pattern matches."""

    restart: Literal["safe"] | None = None
    """With `safe`, the service is updated although its spec suggests that a restart may harm it.
    Default: such a service is held as `RestartUnsafe`.
    """


def service_rules(
    data: Mapping[str, Any], by_pattern: Mapping[str, RolloutServiceKeys]
) -> tuple[ServiceRule, ...]:
    """Return the rules of a valid file: those below its secrets, then those for patterns."""
    by_name: dict[str, dict[str, Any]] = {}
    for _, service, key, value in _settings_of_listed_services(data):
        by_name.setdefault(service, {})[key] = value
    listed = [
        _build_service_rule(service, RolloutServiceKeys(**keys))
        for service, keys in by_name.items()
    ]
    return (*listed, *(_build_service_rule(pattern, keys) for pattern, keys in by_pattern.items()))


def _build_service_rule(pattern: str, keys: RolloutServiceKeys) -> ServiceRule:
    kind = ServiceKind(keys.kind) if keys.kind else None
    scales_to_zero = keys.on_finished_job == "scale_to_zero" if keys.on_finished_job else None
    return ServiceRule(pattern, kind, scales_to_zero, is_restart_safe=keys.restart == "safe")


def conflicting_service_keys(data: Mapping[str, Any]) -> Iterator[tuple[tuple[str, ...], str]]:
    """Yield the key and the error for each entry that describes a service unlike an earlier one."""
    first: dict[tuple[str, str], tuple[str, object]] = {}
    for secret, service, key, value in _settings_of_listed_services(data):
        other_secret, other_value = first.setdefault((service, key), (secret, value))
        if value != other_value:
            message = (
                f"`{key}` applies to the whole service, and {other_secret} gives {service} another"
                " one: keep one of the two"
            )
            yield ("secrets", secret, "services", service), message


def _settings_of_listed_services(data: Mapping[str, Any]) -> Iterator[tuple[str, str, str, object]]:
    """Yield the secret, service, key and value wherever a listed service has one of the keys."""
    for secret, section in as_mapping(data.get("secrets")).items():
        for service, files in as_mapping(as_mapping(section).get("services")).items():
            entries = files if isinstance(files, list) else [files]
            for entry in map(as_mapping, entries):
                for key in _KEYS:
                    if entry.get(key) is not None:
                        yield secret, service, key, entry[key]
