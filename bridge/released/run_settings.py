"""The guess of 0.2.0 whether a service in a stack file is a job, for ``Stack.may_finish``."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import suppress


def read_run_settings(service: object, interpolate: Callable[[str], str]) -> dict[str, str]:
    """Return the settings in a service's definition that tell whether it is a job."""
    written = {
        "mode": _nested(service, "deploy", "mode"),
        "condition": _nested(service, "deploy", "restart_policy", "condition"),
        "restart": _nested(service, "restart"),
    }
    settings = {}
    for name, value in written.items():
        with suppress(ValueError):  # Docker reports an invalid setting
            if isinstance(value, str) and (text := interpolate(value)):
                settings[name] = text
    test = _nested(service, "healthcheck", "test")
    if _nested(service, "ports") or (test and test != ["NONE"]):
        settings["serves"] = "true"
    return settings


def may_finish(settings: Mapping[str, str]) -> bool:
    """Return whether a service has a count of tasks that may finish, as a migration does."""
    mode = settings.get("mode", "replicated")
    if mode != "replicated":
        return mode == "replicated-job"
    if settings.get("condition") == "none":
        return True
    # Of `restart`, which applies without a `restart_policy`, Docker reads "no" as the default.
    condition = settings.get("condition") or settings.get("restart", "")
    return condition.startswith("on-failure") and "serves" not in settings


def _nested(value: object, *keys: str) -> object:
    for key in keys:
        value = value.get(key) if isinstance(value, Mapping) else None
    return value
