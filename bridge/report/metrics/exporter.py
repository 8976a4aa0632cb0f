"""Writes the metrics for Prometheus: current states, and counters since the start.

States are computed from the latest cycle, so removed objects leave no stale series. The text is
cached until the next cycle.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from http import HTTPStatus
from typing import Any

from prometheus_client import (
    CollectorRegistry,
    Counter,
    Histogram,
    ProcessCollector,
    disable_created_metrics,
    generate_latest,
)
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily
from prometheus_client.openmetrics import exposition as openmetrics

from bridge import __version__
from bridge.model.cycle.actions import (
    Action,
    Annotate,
    CreateSecret,
    MintGeneration,
    NoteState,
    RemoveSecret,
    RollService,
    SwitchAlias,
    TendGeneration,
    WakeUpdater,
)
from bridge.model.cycle.leadership import LEADER_LEASE_TTL
from bridge.model.cycle.memory import Outcome, Result
from bridge.model.cycle.plan import CycleReport
from bridge.model.reasons import Reason, State
from bridge.model.reporting.events import Event
from bridge.model.text.times import parse_nanoseconds
from bridge.model.versions.labels import INSTANCE, REMADE
from bridge.model.versions.names import rotation_name
from bridge.report.http.answers import BridgeState, HttpResponse
from bridge.report.http.probes import readyz
from bridge.report.metrics import definitions as names
from bridge.report.metrics.states import (
    METRIC_BY_NAME,
    RotationLag,
    gauges,
    outage_gauges,
    state_metrics,
    vault_metrics,
)
from bridge.runtime.counters import ENGINE, NOTIFICATIONS, VAULT, Counters

PROMETHEUS_TEXT = "text/plain; version=0.0.4; charset=utf-8"
OPEN_METRICS = "application/openmetrics-text; version=1.0.0; charset=utf-8"
_EOF = b"# EOF\n"
"""The last line of OpenMetrics."""

CYCLE_BUCKETS = (0.01, 0.03, 0.1, 0.3, 1.0, 3.0, 10.0, 30.0)
ROLL_BUCKETS = (5.0, 15.0, 30.0, 60.0, 120.0, 300.0, 600.0, 1800.0, 3600.0)
LAG_BUCKETS = (1.0, 3.0, 10.0, 30.0, 60.0, 300.0, 1800.0, 7200.0, 86400.0)

LEADER_STALE_SECONDS = LEADER_LEASE_TTL * 2 / 3
"""Seconds after which a bridge whose cycles fail no longer counts as the leader."""


class Metrics:
    """The Prometheus metrics of one bridge.

    The main loop calls ``observe`` after each cycle, and the HTTP server calls ``page`` for each
    scrape.
    """

    def __init__(self) -> None:
        disable_created_metrics()  # type: ignore[no-untyped-call]
        self._registry = registry = CollectorRegistry(auto_describe=False)
        ProcessCollector(registry=registry)
        self._cycles = _counter("cycles_total", registry)
        self._cycle_seconds = _histogram("cycle_duration_seconds", registry, CYCLE_BUCKETS)
        self._rolls = _counter("rolls_total", registry)
        self._roll_seconds = _histogram("roll_duration_seconds", registry, ROLL_BUCKETS)
        self._rotation_lag = _histogram("rotation_lag_seconds", registry, LAG_BUCKETS)
        self._actions = _counter("actions_total", registry)
        for outcome in names.ROLL_OUTCOMES:
            self._rolls.labels(outcome)
        for outcome in ("done", "failed"):
            self._cycles.labels(outcome)
        for stage in names.STAGES:
            self._rotation_lag.labels(stage)
        self._rotating: dict[str, tuple[str, float]] = {}
        self._lags: dict[str, RotationLag] = {}
        self._last_cycle_at = 0.0
        self._leader_cache: dict[str, tuple[CycleReport, bytes]] = {}

    # --- observing cycles ------------------------------------------------------------------------

    def observe(self, report: CycleReport) -> None:
        """Count a cycle's actions, and record its duration."""
        self._cycles.labels("failed" if report.error else "done").inc()
        self._cycle_seconds.observe(report.took)
        self._last_cycle_at = report.at
        for outcome in report.outcomes:
            self._actions.labels(_action_name(outcome.action), str(outcome.result)).inc()
            if outcome.result == Result.DONE:
                self._count_completed_action(outcome, report)
        if report.leads:
            self._track_rotations(report)
        elif not report.error:
            self._rotating.clear()
            self._lags.clear()

    def _count_completed_action(self, outcome: Outcome, report: CycleReport) -> None:
        """Update the metrics for a completed action that mirrored a version or concerns a rollout.

        For a newly mirrored version, record how long ago Vault created it. Skip that if the Docker
        secret was only created again, because its version was first mirrored long ago.
        """
        match outcome.action:
            case CreateSecret() as create if not outcome.message and REMADE not in create.labels:
                created = parse_nanoseconds(create.identity.created) / 1e9
                instance = create.labels.get(INSTANCE, "")
                rotation = rotation_name(instance, create.secret, create.identity)
                self._lags[create.secret] = RotationLag(rotation, {})
                self._rotating[create.secret] = create.docker_name, created
                lag = max(0.0, report.at - created)
                self._rotation_lag.labels(names.MIRRORED).observe(lag, {"rotation": rotation})
            case RollService() as roll if roll.swaps:
                is_rollback = roll.reason == Reason.GOING_BACK
                self._rolls.labels(names.WENT_BACK if is_rollback else names.BEGUN).inc()
            case Annotate() as note:
                version = (
                    report.world.swarm.version_by_id.get(note.secret_id) if report.world else None
                )
                exemplar = {"rotation": version.rotation} if version else None
                if note.log_event == Event.CONVERGED:
                    for seconds in note.completed_rollout_seconds:
                        self._rolls.labels(names.CONVERGED).inc(1, exemplar)
                        self._roll_seconds.observe(seconds, exemplar)
                elif note.reason == Reason.ROLL_FAILED:
                    self._rolls.labels(names.FAILED).inc(note.quarantine_count, exemplar)
            case _:
                pass

    def _track_rotations(self, report: CycleReport) -> None:
        """Record when a new version reaches its first task, and when it has reached all tasks.

        Only the versions that this process has mirrored are tracked.
        """
        if not self._rotating or report.plan is None or report.world is None:
            return
        numbers = {v.docker_name: v.identity.version for v in report.world.swarm.versions}
        conditions = {condition.name: condition for condition in report.plan.conditions}
        for name, (docker_name, created) in tuple(self._rotating.items()):
            condition = conditions.get(name)
            if condition is None:
                del self._rotating[name], self._lags[name]
                continue
            running = (s.version for s in condition.services if s.tasks and s.tasks[0])
            if numbers.get(docker_name, -1) not in running:
                continue
            self._record_rotation_stage(name, names.FIRST_TASK, report.at - created)
            services = condition.services
            runs_newest = condition.versions[-1:] == (condition.running_version,)
            if runs_newest and all(s.state == State.SYNCED for s in services):
                self._record_rotation_stage(name, names.LAST_TASK, report.at - created)
                del self._rotating[name]

    def _record_rotation_stage(self, name: str, stage: str, seconds: float) -> None:
        lag = self._lags[name]
        if stage not in lag.seconds:
            seconds = max(0.0, seconds)
            # Replace instead of mutating: a scrape may be reading the old value in its thread.
            self._lags[name] = RotationLag(lag.rotation, {**lag.seconds, stage: seconds})
            self._rotation_lag.labels(stage).observe(seconds, {"rotation": lag.rotation})

    # --- answering scrapes -----------------------------------------------------------------------

    def page(self, bridge_state: BridgeState) -> HttpResponse:
        """Return all metrics, in Prometheus' text format or in that of OpenMetrics."""
        content_type = (
            OPEN_METRICS
            if "application/openmetrics-text" in bridge_state.accept
            else PROMETHEUS_TEXT
        )
        families = (*self._registry.collect(), *self._metrics_of_this_bridge(bridge_state))
        own_metrics = _serialize_metrics(families, content_type)
        trailer = _EOF if content_type == OPEN_METRICS else b""
        return HttpResponse(
            200,
            content_type,
            own_metrics + self._leader_metrics(bridge_state, content_type) + trailer,
        )

    def _leader_metrics(self, bridge_state: BridgeState, content_type: str) -> bytes:
        """Return the metrics that only the leader exports; empty if another bridge may lead.

        While the swarm is unreachable, return only the expiry times of leased credentials. Every
        bridge that knows of such credentials exports them then, even a standby.
        """
        if outage := bridge_state.vitals.outage:
            # The states are unknown now, but the alerts on expiries must still be able to fire.
            return _serialize_metrics(outage_gauges(outage), content_type)
        leader_report = bridge_state.last_report
        cycle_error = bridge_state.report is not None and bridge_state.report.error
        if leader_report is None or (
            cycle_error and bridge_state.now - leader_report.at > LEADER_STALE_SECONDS
        ):
            self._leader_cache.clear()
            return b""
        cached_report, text = self._leader_cache.get(content_type, (None, b""))
        if cached_report is not leader_report:
            families = [
                *vault_metrics(bridge_state, leader_report),
                *state_metrics(bridge_state, leader_report, dict(self._lags)),
            ]
            text = _serialize_metrics(families, content_type)
            self._leader_cache[content_type] = leader_report, text
        return text

    def _metrics_of_this_bridge(
        self, bridge_state: BridgeState
    ) -> Iterator[GaugeMetricFamily | CounterMetricFamily]:
        """Yield the metrics that each bridge has about itself."""
        outage = bridge_state.vitals.outage
        deadlines = outage.deadlines if outage else {}
        yield from gauges(
            {
                "build_info": {(__version__,): 1},
                "leader": bridge_state.role == "leads",
                "ready": readyz(bridge_state).status == HTTPStatus.OK,
                "config_last_reload_successful": not bridge_state.refused,
                "swarm_up": bridge_state.role in ("leads", "stands by"),
                "outage_deadline_timestamp_seconds": {
                    (name,): at for name, at in deadlines.items()
                },
                "last_cycle_timestamp_seconds": self._last_cycle_at or None,
            }
        )
        yield _counter_family("vault_requests_total", VAULT)
        yield _counter_family("engine_requests_total", ENGINE)
        yield _counter_family("notifications_total", NOTIFICATIONS)


@dataclass(frozen=True, slots=True)
class _MetricFamilyRegistry:
    """A minimal Prometheus registry that hands already built metrics to ``generate_latest``."""

    families: Iterable[Any]

    def collect(self) -> Iterable[Any]:
        return self.families


def _serialize_metrics(families: Iterable[Any], content_type: str) -> bytes:
    """Serialize metrics for a scrape, without the ``# EOF`` line that ends OpenMetrics text."""
    registry = _MetricFamilyRegistry(families)
    if content_type == OPEN_METRICS:
        text: bytes = openmetrics.generate_latest(registry)  # type: ignore[no-untyped-call]
        return text.removesuffix(_EOF)
    return generate_latest(registry)


def _counter(name: str, registry: CollectorRegistry) -> Counter:
    metric = METRIC_BY_NAME[name]
    return Counter(metric.full_name, metric.text, metric.labels, registry=registry)


def _histogram(name: str, registry: CollectorRegistry, buckets: tuple[float, ...]) -> Histogram:
    metric = METRIC_BY_NAME[name]
    return Histogram(
        metric.full_name, metric.text, metric.labels, registry=registry, buckets=buckets
    )


def _counter_family(name: str, counters: Counters[Any]) -> CounterMetricFamily:
    metric = METRIC_BY_NAME[name]
    family = CounterMetricFamily(metric.full_name, metric.text, labels=metric.labels)
    for outcome, count in counters.counts().items():
        family.add_metric((outcome,), count)
    return family


def _action_name(action: Action) -> str:
    """Return the name of an action's type, such as "roll", for the metric label ``action``."""
    if isinstance(action, TendGeneration):
        return action.step.name.lower()
    return _ACTION_NAMES[type(action)]


_ACTION_NAMES = {
    CreateSecret: "create_secret",
    MintGeneration: "mint",
    Annotate: "annotate",
    RollService: "roll",
    WakeUpdater: "wake_updater",
    SwitchAlias: "switch_alias",
    RemoveSecret: "remove_secret",
    NoteState: "note_state",
}
