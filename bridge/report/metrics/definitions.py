"""Defines every metric of the bridge. The metrics and their reference are made from this list.

Labels have low cardinality: names from the configuration, fixed words, and numbers of current
generations. The series of a service or secret disappear when it leaves the configuration.
"""

from dataclasses import dataclass
from enum import StrEnum

PREFIX = "vault_bridge_"


class MetricType(StrEnum):
    """A Prometheus metric type."""

    GAUGE = "gauge"
    COUNTER = "counter"
    HISTOGRAM = "histogram"


@dataclass(frozen=True, kw_only=True, slots=True)
class Metric:
    """The definition of one Prometheus metric.

    Attributes:
        name: The name without the prefix that all metrics share. It includes the unit, and ends in
            ``_total`` for a counter.
        text: Its ``HELP`` line.
        leader: Whether only the leader exports it, so that standbys do not duplicate it.
    """

    name: str
    text: str
    kind: MetricType = MetricType.GAUGE
    labels: tuple[str, ...] = ()
    leader: bool = False

    @property
    def full_name(self) -> str:
        """The metric's name as it is exported, with the prefix that all metrics share."""
        return PREFIX + self.name


def _metric_of_every_bridge(
    name: str, text: str, *labels: str, kind: MetricType = MetricType.GAUGE
) -> Metric:
    return Metric(name=name, text=text, kind=kind, labels=labels)


def _leader_only_metric(
    name: str, text: str, *labels: str, kind: MetricType = MetricType.GAUGE
) -> Metric:
    return Metric(name=name, text=text, kind=kind, labels=labels, leader=True)


_DEFINITIONS = (
    # The bridge itself
    _metric_of_every_bridge("build_info", "1, with the version of the bridge.", "version"),
    _metric_of_every_bridge("leader", "1 where this bridge leads, 0 where it does not."),
    _metric_of_every_bridge("ready", "1 where /readyz is 200, 0 where it is not."),
    _metric_of_every_bridge(
        "config_last_reload_successful",
        "1 where the last reload of the configuration succeeded, 0 where it was refused.",
    ),
    _metric_of_every_bridge("swarm_up", "1 where the swarm answered the last cycle, else 0."),
    _metric_of_every_bridge(
        "outage_deadline_timestamp_seconds",
        "Only while the swarm is away: when a credential in use ends in spite of this bridge's"
        " renewals, in Unix time. The bridge then also exports the expiries of its leases, even as"
        " a standby.",
        "secret",
    ),
    _metric_of_every_bridge(
        "last_cycle_timestamp_seconds", "When the last cycle ended or failed, in Unix time."
    ),
    _metric_of_every_bridge(
        "cycle_duration_seconds", "How long cycles took.", kind=MetricType.HISTOGRAM
    ),
    _metric_of_every_bridge(
        "cycles_total", "Cycles by outcome: done, failed.", "outcome", kind=MetricType.COUNTER
    ),
    _metric_of_every_bridge(
        "vault_requests_total",
        "Requests to Vault by outcome: done, refused (an error about the request itself),"
        " unavailable (sealed, a standby, overloaded), no_answer, given_up (by the bridge).",
        "outcome",
        kind=MetricType.COUNTER,
    ),
    _metric_of_every_bridge(
        "engine_requests_total",
        "Requests to the Docker engine, by the outcomes of vault_bridge_vault_requests_total.",
        "outcome",
        kind=MetricType.COUNTER,
    ),
    _metric_of_every_bridge(
        "notifications_total",
        "Notifications by outcome: delivered, failed (one attempt, which is retried), given_up"
        " (after an hour), dropped (too many waited).",
        "outcome",
        kind=MetricType.COUNTER,
    ),
    # Vault, as the leader sees it
    _leader_only_metric("vault_up", "1 where Vault as a whole can be used, 0 where it cannot."),
    _leader_only_metric(
        "vault_oldest_answer_timestamp_seconds",
        "Oldest time at which a watched path of Vault was last read, in Unix time.",
    ),
    _leader_only_metric(
        "watch_period_seconds", "Actual time between two requests for one path of Vault."
    ),
    _leader_only_metric(
        "watch_period_wanted_seconds",
        "Time between two requests for one path of Vault that poll.interval asks for; with auto,"
        " the actual time.",
    ),
    _leader_only_metric(
        "credential_expires_timestamp_seconds",
        "When the bridge's own secret id, token file, certificate or JWT expires, in Unix time;"
        " absent where that is unknown, or a short-lived one is replaced in time.",
    ),
    _leader_only_metric(
        "audit_writable",
        "1 where records of the evidence are written to audit.file, 0 where they wait; absent"
        " where no evidence was ever kept.",
    ),
    _leader_only_metric("audit_last_record", "Number of the last record of the evidence."),
    # Secrets and services
    _leader_only_metric("secrets", "Secrets of the configuration by state.", "state"),
    _leader_only_metric("services", "Mappings of secrets to services by state.", "state"),
    _leader_only_metric(
        "unmapped_secrets", "Mirrored secrets that the configuration no longer has."
    ),
    _leader_only_metric(
        "secret_state",
        "1 for the state and the reason of each secret.",
        "secret",
        "state",
        "reason",
    ),
    _leader_only_metric(
        "service_state",
        "1 for the state and the reason of each service, for each of its secrets.",
        "secret",
        "service",
        "state",
        "reason",
    ),
    _leader_only_metric(
        "service_failing",
        "1 for each service that fails, or on which a version has failed, whatever its state.",
        "secret",
        "service",
    ),
    _leader_only_metric(
        "service_down_after_update",
        "1 for each service that was up before the bridge updated it for this secret, and has not"
        " stayed up since, on any version.",
        "secret",
        "service",
    ),
    _leader_only_metric(
        "rollout_phase", "1 for the phase of each service's rollout.", "service", "phase"
    ),
    _leader_only_metric(
        "holds",
        "Held changes by reason; secret is empty for a hold of all secrets.",
        "secret",
        "reason",
    ),
    _leader_only_metric(
        "secret_vault_version",
        "Current version in Vault, or the newest that it has issued.",
        "secret",
    ),
    _leader_only_metric("secret_running_version", "Oldest version that a live task has.", "secret"),
    _leader_only_metric(
        "secret_created_timestamp_seconds",
        "When the oldest content that runs was first written, in Unix time.",
        "secret",
    ),
    _leader_only_metric(
        "secret_overdue",
        "1 where the content in use is older than max_age allows, or its certificate ends soon.",
        "secret",
    ),
    _leader_only_metric(
        "secret_overdue_timestamp_seconds",
        "When the content in use becomes overdue for rotation, in Unix time.",
        "secret",
    ),
    _leader_only_metric(
        "secret_lag_seconds",
        "Seconds from Vault's created_time of the newest version until it was mirrored, until its"
        " first task ran, and until no task had an older one; the last two only where this process"
        " saw it.",
        "secret",
        "stage",
    ),
    _leader_only_metric(
        "rotation_lag_seconds",
        "Seconds from Vault's created_time of a version to each stage, over all secrets: mirrored,"
        " first_task, last_task.",
        "stage",
        kind=MetricType.HISTOGRAM,
    ),
    # Leases
    _leader_only_metric(
        "generations", "Versions of a leased secret whose credential is still valid.", "secret"
    ),
    _leader_only_metric(
        "credential_unchecked",
        "For a secret with precheck: 1 where its credential in use is not checked, as after a"
        " restart or while the database is unreachable, else 0.",
        "secret",
    ),
    _leader_only_metric(
        "lease_expires_timestamp_seconds",
        "When the credential of a version expires unless it is renewed, in Unix time.",
        "secret",
        "version",
    ),
    _leader_only_metric(
        "static_rotation_timestamp_seconds",
        "When Vault rotates the password of a static role by itself, in Unix time.",
        "secret",
        "version",
    ),
    _leader_only_metric(
        "certificate_expires_timestamp_seconds",
        "When the oldest certificate in use expires, or its issuer if that is earlier, in Unix"
        " time.",
        "secret",
    ),
    _leader_only_metric(
        "lease_hard_end_timestamp_seconds",
        "When the credential of a version expires in any case, in Unix time.",
        "secret",
        "version",
    ),
    _leader_only_metric(
        "custody_expires_timestamp_seconds",
        "When the custody token of a version expires unless it is renewed, in Unix time.",
        "secret",
        "version",
    ),
    # Actions
    _leader_only_metric(
        "rolls_total",
        "Rolls of services by outcome: begun, converged (and baked), failed (the version was set"
        " aside), went_back (rolled back by the bridge; Swarm's own rollbacks are not counted).",
        "outcome",
        kind=MetricType.COUNTER,
    ),
    _leader_only_metric(
        "roll_duration_seconds",
        "How long rolls took, from their start to the end of their bake.",
        kind=MetricType.HISTOGRAM,
    ),
    _leader_only_metric(
        "actions_total",
        "Writes to Vault and the swarm by action and outcome; renew_lease and renew_custody with"
        " another outcome than done are refused renewals.",
        "action",
        "outcome",
        kind=MetricType.COUNTER,
    ),
)

METRICS = tuple(sorted(_DEFINITIONS, key=lambda metric: (metric.leader, metric.name)))

STAGES = MIRRORED, FIRST_TASK, LAST_TASK = "mirrored", "first_task", "last_task"
"""Values of the label ``stage``: the milestones in the rollout of a new version."""

ROLL_OUTCOMES = BEGUN, CONVERGED, FAILED, WENT_BACK = "begun", "converged", "failed", "went_back"
"""Values of the label ``outcome`` of ``rolls_total``."""
