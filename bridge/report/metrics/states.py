"""Computes state gauges from the latest cycle, so that removed objects have no series."""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace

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
from bridge.report.metrics.definitions import Metric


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


def gauge(metric: Metric, *samples: tuple[tuple[str, ...], float | None]) -> GaugeMetricFamily:
    """Build a Prometheus gauge from samples, each a pair of label values and a number.

    A sample whose number is None is left out.
    """
    family = GaugeMetricFamily(metric.full_name, metric.text, labels=metric.labels)
    for labels, value in samples:
        if value is not None:
            family.add_metric(labels, value)
    return family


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
    unmapped = sum(map(_is_unconfigured_secret, plan.conditions))
    conditions = tuple(c for c in plan.conditions if c.reason not in NOT_CONFIGURED)
    yield gauge(names.UNMAPPED, ((), unmapped))
    audit = world.swarm.audit
    if audit is not None:
        yield gauge(names.AUDIT_WRITABLE, ((), not audit.error))
        yield gauge(names.AUDIT_RECORD, ((), audit.seq))
    yield from _state_gauges(conditions)
    yield gauge(names.SECRET_STATE, *(((c.name, c.state, c.reason), 1) for c in conditions))
    yield gauge(
        names.SERVICE_STATE,
        *(
            ((c.name, service.name, service.state, service.reason), 1)
            for c in conditions
            for service in c.services
        ),
    )
    yield gauge(names.ROLLOUT_PHASE, *(((name, r.phase), 1) for name, r in plan.rollouts.items()))
    yield from _failure_gauges(conditions, plan.rollouts)
    held = Counter((hold.secret, str(hold.reason)) for hold in plan.holds)
    yield gauge(names.HOLDS, *held.items())
    yield from _version_gauges(conditions)
    yield gauge(
        names.LAG,
        *_rotation_lag_samples(bridge_state.desired.instance, world.swarm, conditions, lags),
    )
    yield from _lease_gauges(conditions)
    prechecked = {secret.name for secret in bridge_state.desired.secrets if secret.login_precheck}
    yield gauge(
        names.UNCHECKED,
        *(((c.name,), c.unchecked is not None) for c in conditions if c.name in prechecked),
    )


def _is_unconfigured_secret(condition: Condition) -> bool:
    if condition.reason == Reason.HAND_MADE_IN_USE:
        return not condition.kind  # only a configured secret has a source type
    return not NOT_CONFIGURED.isdisjoint((condition.reason, condition.cause))


def _failure_gauges(
    conditions: tuple[Condition, ...], rollouts: Mapping[str, RolloutStatus]
) -> Iterator[GaugeMetricFamily]:
    failing = ((c.name, service) for c in conditions for service in c.failing_services)
    yield gauge(names.SERVICE_FAILING, *((labels, 1) for labels in failing))
    down = ((secret, service) for service, r in rollouts.items() for secret in r.down_after)
    yield gauge(names.DOWN_AFTER_UPDATE, *((labels, 1) for labels in down))


def _state_gauges(conditions: tuple[Condition, ...]) -> Iterator[GaugeMetricFamily]:
    secrets = Counter(c.state for c in conditions)
    services = Counter(service.state for c in conditions for service in c.services)
    for metric, counts in ((names.SECRETS, secrets), (names.SERVICES, services)):
        yield gauge(metric, *(((state,), counts[state]) for state in State))


def _version_gauges(conditions: tuple[Condition, ...]) -> Iterator[GaugeMetricFamily]:
    yield gauge(names.VAULT_VERSION, *(((c.name,), c.vault_version) for c in conditions))
    yield gauge(names.RUNNING_VERSION, *(((c.name,), c.running_version) for c in conditions))
    yield gauge(names.CREATED, *(((c.name,), c.created) for c in conditions))
    aged = [c for c in conditions if c.overdue_at is not None]
    yield gauge(names.OVERDUE, *(((c.name,), float(c.overdue)) for c in aged))
    yield gauge(names.OVERDUE_AT, *(((c.name,), c.overdue_at) for c in aged))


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


def _lease_gauges(conditions: tuple[Condition, ...]) -> Iterator[GaugeMetricFamily]:
    leases = [(c.name, lease) for c in conditions for lease in c.leases]
    counts = Counter(name for name, _ in leases)
    yield gauge(names.GENERATIONS, *(((name,), count) for name, count in counts.items()))
    yield gauge(names.CERTIFICATE_EXPIRES, *_certificate_expiries(conditions))
    dynamic = [(name, lease) for name, lease in leases if not lease.static]
    static = [(name, lease) for name, lease in leases if lease.static]
    for metric, selected, attribute in (
        (names.LEASE_EXPIRES, dynamic, "lease_expires_at"),
        (names.MAXIMUM_EXPIRY, dynamic, "max_expiry"),
        (names.CUSTODY_EXPIRES, dynamic, "custody_expires_at"),
        (names.STATIC_ROTATION, static, "lease_expires_at"),
    ):
        yield gauge(
            metric,
            *(((name, str(lease.version)), getattr(lease, attribute)) for name, lease in selected),
        )


def outage_gauges(outage: Outage) -> Iterator[GaugeMetricFamily]:
    """Yield the gauges of the credentials' expiry times while the swarm is unreachable."""
    certificates = {c.secret for c in outage.credentials if not (c.renewed or c.static)}
    expiries = (((name,), at) for name, at in outage.deadlines.items() if name in certificates)
    yield gauge(names.CERTIFICATE_EXPIRES, *expiries)
    dynamic = [credential for credential in outage.credentials if not credential.static]
    static = [credential for credential in outage.credentials if credential.static]
    for metric, selected, attribute in (
        (names.LEASE_EXPIRES, dynamic, "expires"),
        (names.MAXIMUM_EXPIRY, dynamic, "max_expiry"),
        (names.CUSTODY_EXPIRES, dynamic, "custody_expires"),
        (names.STATIC_ROTATION, static, "expires"),
    ):
        yield gauge(
            metric, *(((c.secret, str(c.version)), getattr(c, attribute)) for c in selected)
        )


def vault_metrics(bridge_state: BridgeState, report: CycleReport) -> Iterator[GaugeMetricFamily]:
    """Yield the leader's metrics on Vault: availability, polling, and the bridge's login expiry."""
    if report.world is None:
        return
    view = report.world.vault
    wanted_period = bridge_state.settings.poll_interval
    period = (report.holder.watch_period if report.holder else 0.0) or None
    yield gauge(names.VAULT_UP, ((), float(not vault_problem_message(view))))
    answered = (source for source, document in view.paths.items() if document != NOT_READ_YET)
    oldest = min(map(view.queried_at, answered), default=None)
    yield gauge(names.OLDEST_ANSWER, ((), oldest))
    yield gauge(names.WATCH_PERIOD, ((), period))
    yield gauge(names.WATCH_PERIOD_WANTED, ((), wanted_period or period))
    yield gauge(names.CREDENTIAL_EXPIRES, ((), report.login_expires_at))


def _certificate_expiries(
    conditions: Iterable[Condition],
) -> Iterator[tuple[tuple[str], float | None]]:
    """Yield when each certificate in use expires; the newest one if no task has any."""
    for condition in conditions:
        # After a change of source, another kind of credential may have the same number.
        certificates = tuple(lease for lease in condition.leases if lease.serial)
        if certificates and (lease := replace(condition, leases=certificates).running_lease):
            yield (condition.name,), lease.max_expiry
        else:
            yield (condition.name,), condition.certificate_expires
