"""Computes state gauges from the latest cycle, so that removed objects have no series."""

from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any

from prometheus_client.core import GaugeMetricFamily

from bridge.model.cycle.conditions import Condition
from bridge.model.cycle.plan import CycleReport
from bridge.model.cycle.rollout import RolloutStatus
from bridge.model.reasons import NOT_CONFIGURED, Reason, State
from bridge.model.reporting.outage import Outage
from bridge.model.reporting.vitals import vault_problem_message
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import parse_nanoseconds
from bridge.model.vault.view import NOT_READ_YET
from bridge.report.http.answers import BridgeState
from bridge.report.metrics import definitions as names
from bridge.report.metrics.definitions import METRICS


@dataclass(frozen=True, slots=True)
class RotationLag:
    """The time that a version took from its creation in Vault to reach the tasks.

    There are two stages: the first task has the version, and all tasks have it. A stage is missing
    if this process has not measured it. The time until the version was mirrored is not kept here,
    since the Docker secret's creation time shows it.

    Attributes:
        rotation: Name of the version's rotation.
        seconds: Seconds since Vault created the version, by stage.
    """

    rotation: str
    seconds: Mapping[str, float]


Lags = Mapping[str, RotationLag]
"""Lags by secret name."""


METRIC_BY_NAME = {metric.name: metric for metric in METRICS}

Samples = Mapping[Any, float | None]
"""A gauge's values, by the tuple of its labels' values. None leaves the series out."""


def gauges(values: Mapping[str, Samples | float | None]) -> Iterator[GaugeMetricFamily]:
    """Yield Prometheus gauges from their samples, by name; one without labels has a plain value."""
    for name, samples in values.items():
        metric = METRIC_BY_NAME[name]
        family = GaugeMetricFamily(metric.full_name, metric.text, labels=metric.labels)
        series = samples if isinstance(samples, Mapping) else {(): samples}
        for labels, value in series.items():
            if value is not None:
                family.add_metric(labels, value)
        yield family


def state_metrics(
    bridge_state: BridgeState, report: CycleReport, lags: Lags
) -> Iterator[GaugeMetricFamily]:
    """Yield the leader's metrics of secrets, services and leases.

    Args:
        report: The report of the latest cycle in which this bridge led.
        lags: By secret name, how long the newest version took to reach the tasks, as far as this
            process has measured it.
    """
    plan, world = report.plan, report.world
    if plan is None or world is None:
        return
    desired, audit = bridge_state.desired, world.swarm.audit
    if audit is not None:
        yield from gauges({"audit_writable": not audit.error, "audit_last_record": audit.seq})

    conditions = tuple(c for c in plan.conditions if c.reason not in NOT_CONFIGURED)
    prechecked = {secret.name for secret in desired.secrets if secret.login_precheck}
    yield from gauges(
        {
            "unmapped_secrets": sum(map(_is_unconfigured_secret, plan.conditions)),
            **_state_samples(conditions, plan.rollouts),
            "holds": Counter((hold.secret, str(hold.reason)) for hold in plan.holds),
            **_version_samples(conditions),
            "secret_lag_seconds": dict(
                _rotation_lag_samples(desired.instance, world.swarm, conditions, lags)
            ),
            **_lease_samples(conditions),
            "credential_unchecked": {
                (c.name,): c.unchecked is not None for c in conditions if c.name in prechecked
            },
        }
    )


def _is_unconfigured_secret(condition: Condition) -> bool:
    if condition.reason == Reason.HAND_MADE_IN_USE:
        return not condition.kind  # only a configured secret has a source type
    return not NOT_CONFIGURED.isdisjoint((condition.reason, condition.cause))


def _state_samples(
    conditions: tuple[Condition, ...], rollouts: Mapping[str, RolloutStatus]
) -> dict[str, Samples]:
    secrets = Counter(c.state for c in conditions)
    services = Counter(service.state for c in conditions for service in c.services)
    return {
        "secrets": {(state,): secrets[state] for state in State},
        "services": {(state,): services[state] for state in State},
        "secret_state": {(c.name, c.state, c.reason): 1 for c in conditions},
        "service_state": {
            (c.name, s.name, s.state, s.reason): 1 for c in conditions for s in c.services
        },
        "rollout_phase": {(name, rollout.phase): 1 for name, rollout in rollouts.items()},
        "service_failing": {(c.name, name): 1 for c in conditions for name in c.failing_services},
        "service_down_after_update": {
            (secret, name): 1 for name, rollout in rollouts.items() for secret in rollout.down_after
        },
    }


def _version_samples(conditions: tuple[Condition, ...]) -> dict[str, Samples]:
    aged = [c for c in conditions if c.overdue_at is not None]
    return {
        "secret_vault_version": {(c.name,): c.vault_version for c in conditions},
        "secret_running_version": {(c.name,): c.running_version for c in conditions},
        "secret_created_timestamp_seconds": {(c.name,): c.created for c in conditions},
        "secret_overdue": {(c.name,): c.overdue for c in aged},
        "secret_overdue_timestamp_seconds": {(c.name,): c.overdue_at for c in aged},
    }


def _rotation_lag_samples(
    instance: str, swarm: SwarmView, conditions: tuple[Condition, ...], lags: Lags
) -> Iterator[tuple[tuple[str, ...], float]]:
    """Yield for each secret how many seconds its current version took to reach each stage.

    The stages are: mirrored, on its first task, and on all tasks. The first is computed from the
    Docker secret's creation time, so it survives a restart. The others are known only if this
    process measured them.
    """
    for condition in conditions:
        versions = swarm.versions_of(instance, condition.name)
        if not versions or versions[0].identity.version != condition.vault_version:
            continue
        if not versions[0].remade:
            seconds = versions[0].created - parse_nanoseconds(versions[0].identity.created) / 1e9
            yield (condition.name, names.MIRRORED), max(0.0, seconds)
        lag = lags.get(condition.name)
        if lag and lag.rotation == versions[0].rotation:
            yield from (((condition.name, stage), took) for stage, took in lag.seconds.items())


def _lease_samples(conditions: tuple[Condition, ...]) -> dict[str, Samples]:
    leases = {(c.name, str(lease.version)): lease for c in conditions for lease in c.leases}
    dynamic = [(key, lease) for key, lease in leases.items() if not lease.static]
    return {
        "generations": {(c.name,): len(c.leases) or None for c in conditions},
        "certificate_expires_timestamp_seconds": {
            (c.name,): _certificate_expiry(c) for c in conditions
        },
        "lease_expires_timestamp_seconds": {key: each.lease_expires_at for key, each in dynamic},
        "lease_hard_end_timestamp_seconds": {key: each.max_expiry for key, each in dynamic},
        "custody_expires_timestamp_seconds": {
            key: each.custody_expires_at for key, each in dynamic
        },
        "static_rotation_timestamp_seconds": {
            key: each.lease_expires_at for key, each in leases.items() if each.static
        },
    }


def outage_gauges(outage: Outage) -> Iterator[GaugeMetricFamily]:
    """Return the gauges of the credentials' expiry times while the swarm is unreachable."""
    credentials = {(each.secret, str(each.version)): each for each in outage.credentials}
    dynamic = [(key, each) for key, each in credentials.items() if not each.static]
    certificates = {each.secret for _, each in dynamic if not each.renewed}
    return gauges(
        {
            "certificate_expires_timestamp_seconds": {
                (name,): at for name, at in outage.deadlines.items() if name in certificates
            },
            "lease_expires_timestamp_seconds": {key: each.expires for key, each in dynamic},
            "lease_hard_end_timestamp_seconds": {key: each.max_expiry for key, each in dynamic},
            "custody_expires_timestamp_seconds": {
                key: each.custody_expires for key, each in dynamic
            },
            "static_rotation_timestamp_seconds": {
                key: each.expires for key, each in credentials.items() if each.static
            },
        }
    )


def vault_metrics(bridge_state: BridgeState, report: CycleReport) -> Iterator[GaugeMetricFamily]:
    """Yield the leader's metrics on Vault: availability, polling, and the bridge's login expiry."""
    if report.world is None:
        return
    view = report.world.vault
    period = (report.holder.watch_period if report.holder else 0.0) or None
    answered = (source for source, document in view.paths.items() if document != NOT_READ_YET)
    yield from gauges(
        {
            "vault_up": not vault_problem_message(view),
            "vault_oldest_answer_timestamp_seconds": min(
                map(view.queried_at, answered), default=None
            ),
            "watch_period_seconds": period,
            "watch_period_wanted_seconds": bridge_state.settings.poll_interval or period,
            "credential_expires_timestamp_seconds": report.login_expires_at,
        }
    )


def _certificate_expiry(condition: Condition) -> float | None:
    """Return when a secret's certificate in use expires; the newest one if no task has any."""
    # After a change of source, another kind of credential may have the same number.
    certificates = tuple(lease for lease in condition.leases if lease.serial)
    if certificates and (lease := replace(condition, leases=certificates).running_lease):
        return lease.max_expiry
    return condition.certificate_expires
