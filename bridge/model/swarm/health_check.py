"""Computes from a service's ``Healthcheck`` how long the engine may need to stop a broken task.

A task with a wrong password may look healthy until enough probes have failed. The bridge must watch
it for that long before it trusts the new value.
"""

from collections.abc import Mapping
from typing import Any

_NANO = 1_000_000_000

# The engine's defaults.
_INTERVAL = 30 * _NANO
_TIMEOUT = 30 * _NANO
_RETRIES = 3
_STOP_GRACE_PERIOD = 10 * _NANO

# The engine takes a task out of its networks, and lets the other nodes learn that before SIGTERM.
_DELAY_BEFORE_STOP = 2 * _NANO

TIMINGS = ("Interval", "Timeout", "Retries")


def seconds_until_health_check_fails(container: Mapping[str, Any]) -> float:
    """Return the longest time, in seconds, that a health check needs to stop a broken task.

    The time counts from the last probe that passed. Each later probe may hang until its timeout,
    for example while it waits for a database. The start period does not count, since it ends when a
    probe first passes. The result is 0 if the spec has no health check.

    Args:
        container: A ``ContainerSpec``. Timings without a test apply to the image's test.
    """
    check = container.get("Healthcheck") or {}
    if not (check.get("Test") or any(map(check.get, TIMINGS))):
        return 0.0
    return seconds_until_any_health_check_fails(container)


def seconds_until_any_health_check_fails(container: Mapping[str, Any]) -> float:
    """Return ``seconds_until_health_check_fails`` for the spec's check, or else for the image's.

    Swarm's API does not show the image, so it is assumed to have a check with the engine's default
    timings. The result is 0 only if the spec disables the check.
    """
    check = container.get("Healthcheck") or {}
    if (check.get("Test") or [])[:1] == ["NONE"]:
        return 0.0
    one_probe = (check.get("Interval") or _INTERVAL) + (check.get("Timeout") or _TIMEOUT)
    all_probes = (check.get("Retries") or _RETRIES) * one_probe
    stop = _DELAY_BEFORE_STOP + (container.get("StopGracePeriod") or _STOP_GRACE_PERIOD)
    return float(all_probes + stop) / _NANO


def has_health_test(container: Mapping[str, Any]) -> bool:
    """Return whether Docker surely runs a check. Timings alone need a test in the image."""
    test: list[str] = (container.get("Healthcheck") or {}).get("Test") or ["NONE"]
    return test[0] != "NONE"


def probe_interval(container: Mapping[str, Any]) -> float:
    """Return the seconds between two probes; 0 without a health check."""
    if not seconds_until_health_check_fails(container):
        return 0.0
    return float(container["Healthcheck"].get("Interval") or _INTERVAL) / _NANO


def first_probe_delay(container: Mapping[str, Any]) -> float:
    """Return the seconds that a new task waits for its first probe; 0 without a health check.

    ``StartInterval`` applies only within a start period. Its default depends on the node's engine,
    so the usual interval is assumed without it.
    """
    interval = probe_interval(container)
    if interval and start_period(container):
        return float(container["Healthcheck"].get("StartInterval") or 0) / _NANO or interval
    return interval


def start_period(container: Mapping[str, Any]) -> float:
    """Return the seconds for which failed probes do not count against a task that is starting."""
    return float((container.get("Healthcheck") or {}).get("StartPeriod") or 0) / _NANO
