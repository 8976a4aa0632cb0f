"""A scrape has the defined metrics, no series of removed objects, and no lease id."""

import json
import re
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

import pytest
from prometheus_client.openmetrics import parser as openmetrics
from prometheus_client.parser import text_string_to_metric_families

from bridge.decide.status.unchecked import with_reasons_for_skipped_precheck
from bridge.model.configuration.desired import Desired
from bridge.model.configuration.probe import Engine, Precheck
from bridge.model.cycle.actions import (
    Annotate,
    CreateSecret,
    CredentialStep,
    RollService,
    TendGeneration,
)
from bridge.model.cycle.leadership import LeaderLeaseHolder
from bridge.model.cycle.memory import Outcome, Result
from bridge.model.cycle.plan import CycleReport
from bridge.model.cycle.unchecked import WhyCredentialIsUnchecked
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason
from bridge.model.reporting.vitals import HeartbeatRecord
from bridge.model.stored.audit_head import AuditHead
from bridge.model.swarm.spec import Swap
from bridge.model.vault.view import NOT_READ_YET
from bridge.model.versions.labels import GOOD, QUARANTINE, REMADE, ROLL, identity_labels
from bridge.model.versions.names import rotation_name
from bridge.report.http.answers import BridgeState
from bridge.report.metrics import exporter
from bridge.report.metrics.definitions import METRICS
from bridge.report.metrics.exporter import LEADER_STALE_SECONDS, Metrics
from bridge.runtime.clock import boot_clock
from tests.support.builders import (
    NOW,
    desired_of,
    document,
    generation_secret,
    identity,
    leased,
    leased_world,
    plan_of,
    secret_of,
    service_of,
    wanted,
    world_of,
)
from tests.unit.decide.credentials.certificate_scenes import HOUR, ISSUER, REVOKES, certificate
from tests.unit.report.metrics.exporter_settings import SETTINGS

Samples = Mapping[tuple[str, ...], float]
ME = LeaderLeaseHolder(
    id="i", host="me", process="", configuration="", at="2027-01-01T00:00:00Z", watch_period=12.0
)


class Bridge:
    """Feeds one world for each cycle to the metrics, and scrapes them."""

    def __init__(self) -> None:
        self.metrics = Metrics()
        self.known = BridgeState(
            now=NOW,
            desired=desired_of("api"),
            settings=SETTINGS,
            vitals=HeartbeatRecord(at=boot_clock(), cycles=1),
            age=0.0,
            report=None,
            last_report=None,
        )

    def cycle(self, desired: Desired, world: World, *outcomes: Outcome, after: float = 0.0) -> None:
        now = NOW + after
        report = CycleReport(
            at=now,
            took=0.2,
            world=world,
            plan=plan_of(desired, world, now=now),
            outcomes=outcomes,
            holder=ME,
            login_expires_at=NOW + 86400,
        )
        self.metrics.observe(report)
        self.known = replace(
            self.known, now=now, desired=desired, report=report, last_report=report
        )

    def text(self) -> str:
        return self.metrics.page(self.known).body.decode()

    def scrape(self) -> Mapping[str, Samples]:
        """Return each sample by its name, and by its labels' values in the order of their names."""
        samples: dict[str, dict[tuple[str, ...], float]] = {}
        for family in text_string_to_metric_families(self.text()):
            for sample in family.samples:
                samples.setdefault(sample.name, {})[tuple(sample.labels.values())] = sample.value
        return samples


@pytest.fixture
def bridge() -> Bridge:
    return Bridge()


API = service_of("api", "db_v1")


def test_secret_has_series_until_it_leaves_the_configuration(bridge: Bridge) -> None:
    desired = desired_of(secrets=[replace(wanted("db", "api"), max_age=60.0)])
    good = secret_of(1, labels={GOOD: "2026-12-01T00:00:00Z"})
    bridge.cycle(desired, world_of(document(2), [good], [API]))
    samples = bridge.scrape()
    assert samples["vault_bridge_secret_state"] == {("NewVersion", "db", "Rolling"): 1}
    assert samples["vault_bridge_service_state"].keys() == {("UpToDate", "db", "api", "Synced")}
    assert samples["vault_bridge_secrets"][("Rolling",)] == 1
    assert samples["vault_bridge_secrets"][("Degraded",)] == 0
    assert samples["vault_bridge_secret_vault_version"] == {("db",): 2}
    assert samples["vault_bridge_secret_running_version"] == {("db",): 1}
    assert samples["vault_bridge_secret_overdue"] == {("db",): 1}
    assert samples["vault_bridge_watch_period_seconds"] == {(): 12}
    assert samples["vault_bridge_watch_period_wanted_seconds"] == {(): 10}
    assert samples["vault_bridge_credential_expires_timestamp_seconds"] == {(): NOW + 86400}
    assert samples["vault_bridge_vault_up"] == {(): 1}
    assert samples["vault_bridge_leader"] == {(): 1} == samples["vault_bridge_ready"]

    other = desired_of(secrets=[wanted("other", "api")])
    bridge.cycle(other, world_of(document(2), [secret_of(1)], [API]))
    assert 'secret="db"' not in bridge.text()
    assert bridge.scrape()["vault_bridge_unmapped_secrets"] == {(): 1}


def test_unread_path_has_no_oldest_answer(bridge: Bridge) -> None:
    world = world_of(document(1), [secret_of(1)], [API])
    never = replace(world.vault, as_of=3.0, paths=dict.fromkeys(world.vault.paths, NOT_READ_YET))
    bridge.cycle(desired_of("api"), replace(world, vault=never))
    assert "vault_bridge_vault_oldest_answer_timestamp_seconds" not in bridge.scrape()


def test_evidence_that_waits_for_its_file_is_shown(bridge: Bridge) -> None:
    desired = desired_of("api")
    bridge.cycle(desired, world_of(document(1), [secret_of(1)], [API]))
    assert "vault_bridge_audit" not in bridge.text()  # none is kept
    for error, writable in (("no space", 0), ("", 1)):
        head = AuditHead(seq=7, error=error)
        bridge.cycle(desired, world_of(document(1), [secret_of(1)], [API], audit=head))
        samples = bridge.scrape()
        assert samples["vault_bridge_audit_writable"] == {(): writable}
        assert samples["vault_bridge_audit_last_record"] == {(): 7}


def test_leases_expose_expiry_but_no_id_or_accessor(bridge: Bridge) -> None:
    desired = desired_of(secrets=[leased("api")])
    version = generation_secret(1)
    bridge.cycle(desired, leased_world([version], [service_of("api", "db_v1")]))
    samples, text = bridge.scrape(), bridge.text()
    assert samples["vault_bridge_generations"] == {("db",): 1}
    assert samples["vault_bridge_lease_expires_timestamp_seconds"] == {("db", "1"): NOW + 500}
    assert samples["vault_bridge_lease_hard_end_timestamp_seconds"].keys() == {("db", "1")}
    assert samples["vault_bridge_custody_expires_timestamp_seconds"].keys() == {("db", "1")}
    for hidden in ("creds/", "accessor-", version.labels["vault-bridge.lease"]):
        assert hidden not in text


def _create(**labels: str) -> Outcome:
    create = CreateSecret(
        secret="db",
        identity=identity(2),
        content=wanted("db").content,
        docker_name="db_v2",
        labels=identity_labels("default", "db", identity(2)) | labels,
        reason=Reason.NEW_VERSION,
        why="",
    )
    return Outcome(create, Result.DONE)


def _roll(reason: Reason) -> Outcome:
    swap = Swap(
        secret="db", to_id="id-db_v2", to_name="db_v2", from_name="db_v1", replaces=frozenset()
    )
    roll = RollService(
        service_id="s", service_name="api", template="", swaps=(swap,), reason=reason, why=""
    )
    return Outcome(roll, Result.DONE)


def _note(reason: Reason, put: Mapping[str, str]) -> Outcome:
    note = Annotate(secret="db", secret_id="i", docker_name="db_v2", reason=reason, why="", put=put)
    return Outcome(note, Result.DONE)


def test_rolls_are_counted_and_rotation_lag_is_measured(bridge: Bridge) -> None:
    desired = desired_of("api")
    done = json.dumps({"at": "2027-01-15T08:00:00Z", "done": "2027-01-15T08:00:42Z"})
    former, newer = secret_of(1), secret_of(2)
    world = world_of(document(2), [former, newer], [API])
    bridge.cycle(desired, world, _create())
    assert bridge.scrape()["vault_bridge_rotation_lag_seconds_count"][("first_task",)] == 0

    rolled = service_of("api", "db_v2", previous=frozenset({"id-db_v1"}))
    bridge.cycle(
        desired, world_of(document(2), [former, newer], [rolled]), _roll(Reason.NEW_VERSION)
    )
    good = secret_of(2, labels={f"{ROLL}id-api": done, GOOD: "2027-01-15T08:00:42Z"})
    settled = world_of(document(2), [former, good], [rolled])
    bridge.cycle(desired, settled, _note(Reason.CONVERGED, {f"{ROLL}id-api": done}), after=5.0)
    samples = bridge.scrape()
    assert samples["vault_bridge_roll_duration_seconds_sum"] == {(): 42}
    assert samples["vault_bridge_rotation_lag_seconds_count"] == {
        ("mirrored",): 1,
        ("first_task",): 1,
        ("last_task",): 1,
    }
    lags = samples["vault_bridge_secret_lag_seconds"]
    assert lags[("db", "last_task")] - lags[("db", "first_task")] == pytest.approx(5)

    failed = _note(Reason.ROLL_FAILED, {f"{QUARANTINE}.id-api": "x"})
    bridge.cycle(desired, settled, failed, _roll(Reason.GOING_BACK))
    refused = TendGeneration(
        secret="db",
        secret_id="i",
        docker_name="d",
        step=CredentialStep.RENEW_LEASE,
        reason=Reason.LEASE_KEPT,
        why="",
    )
    bridge.cycle(desired, settled, Outcome(refused, Result.FAILED))
    samples = bridge.scrape()
    assert samples["vault_bridge_rolls_total"] == {
        ("begun",): 1,
        ("converged",): 1,
        ("failed",): 1,
        ("went_back",): 1,
    }
    assert samples["vault_bridge_actions_total"][("renew_lease", "failed")] == 1
    assert samples["vault_bridge_cycles_total"] == {("done",): 5, ("failed",): 0}


def test_a_lag_is_that_of_the_newest_version_and_of_its_first_copy(bridge: Bridge) -> None:
    desired, second = desired_of("api"), secret_of(2)
    rolled = service_of("api", "db_v2")
    bridge.cycle(desired, world_of(document(2), [second], [rolled]), _create())
    stages = {("db", "mirrored"), ("db", "first_task")}
    assert bridge.scrape()["vault_bridge_secret_lag_seconds"].keys() == stages

    third = secret_of(3)  # by another bridge, which led meanwhile
    bridge.cycle(desired, world_of(document(3), [second, third], [service_of("api", "db_v3")]))
    assert bridge.scrape()["vault_bridge_secret_lag_seconds"].keys() == {("db", "mirrored")}

    remade = secret_of(2, labels={REMADE: "1"})
    world = world_of(document(2), [remade], [rolled])
    bridge.cycle(desired, world, _create(**{REMADE: "1"}), after=90 * 86400.0)
    samples = bridge.scrape()
    assert ("db", "mirrored") not in samples["vault_bridge_secret_lag_seconds"]
    assert samples["vault_bridge_rotation_lag_seconds_count"][("mirrored",)] == 1


def test_measurements_have_their_rotation_as_exemplar(bridge: Bridge) -> None:
    """Only OpenMetrics has exemplars; both formats have the same samples."""
    desired, version = desired_of("api"), secret_of(2)
    done = json.dumps({"at": "2027-01-15T08:00:00Z", "done": "2027-01-15T08:00:42Z"})
    put = {f"{ROLL}id-api": done}
    note = Annotate(
        secret="db",
        secret_id=version.id,
        docker_name=version.name,
        reason=Reason.CONVERGED,
        why="",
        put=put,
    )
    world = world_of(document(2), [version], [service_of("api", "db_v2")])
    bridge.cycle(desired, world, Outcome(note, Result.DONE))
    assert "rotation=" not in bridge.text()
    plain = bridge.scrape()

    bridge.known = replace(bridge.known, accept="application/openmetrics-text;version=1.0.0")
    answer = bridge.metrics.page(bridge.known)
    assert answer.content_type.startswith("application/openmetrics-text")
    rotation = rotation_name("default", "db", identity(2))
    parse: Any = openmetrics.text_string_to_metric_families
    samples = [sample for family in parse(answer.body.decode()) for sample in family.samples]
    exemplars = {s.name: s.exemplar.labels for s in samples if s.exemplar}
    assert exemplars == {
        "vault_bridge_roll_duration_seconds_bucket": {"rotation": rotation},
        "vault_bridge_rolls_total": {"rotation": rotation},
    }
    assert {sample.name for sample in samples} == plain.keys()


def test_a_bridge_that_stands_by_does_not_double_the_leaders_series(bridge: Bridge) -> None:
    desired = desired_of("api")
    bridge.cycle(desired, world_of(document(1), [secret_of(1)], [API]))
    assert 'secret="db"' in bridge.text()
    report = CycleReport(at=NOW, took=0.1, leader="other")
    bridge.metrics.observe(report)
    bridge.known = replace(bridge.known, report=report, last_report=None)
    text = bridge.text()
    assert 'secret="db"' not in text
    assert "vault_bridge_vault_up" not in text
    assert bridge.scrape()["vault_bridge_leader"] == {(): 0}


def test_a_leader_whose_cycles_fail_is_silent_once_another_may_lead(bridge: Bridge) -> None:
    bridge.cycle(desired_of("api"), world_of(document(1), [secret_of(1)], [API]))
    report = CycleReport(at=NOW + 5, took=0.1, error="the swarm is away")
    bridge.metrics.observe(report)
    bridge.known = replace(bridge.known, report=report, now=NOW + 5)
    assert 'secret="db"' in bridge.text()
    assert bridge.scrape()["vault_bridge_swarm_up"] == {(): 0}
    assert bridge.scrape()["vault_bridge_last_cycle_timestamp_seconds"] == {(): NOW + 5}
    bridge.known = replace(bridge.known, now=NOW + LEADER_STALE_SECONDS + 1)
    assert 'secret="db"' not in bridge.text()


def test_exposed_metrics_match_the_definitions(bridge: Bridge) -> None:
    desired = desired_of(secrets=[replace(leased("api"), max_age=60.0)])
    services = [service_of("api", "db_v1")]
    bridge.cycle(desired, leased_world([generation_secret(1)], services, audit=AuditHead(seq=1)))
    text = bridge.text()
    types = dict(re.findall(r"^# TYPE (vault_bridge_\S+) (\S+)$", text, re.MULTILINE))
    assert types == {metric.full_name: metric.kind for metric in METRICS}
    helps = dict(re.findall(r"^# HELP (vault_bridge_\S+) (.*)$", text, re.MULTILINE))
    assert helps == {metric.full_name: metric.text for metric in METRICS}
    labels = {metric.full_name: set(metric.labels) for metric in METRICS}
    for family in text_string_to_metric_families(text):
        for sample in family.samples:
            name = re.sub("_(bucket|count|sum)$", "", sample.name)
            if name in labels:
                assert set(sample.labels) - {"le"} == labels[name], sample


def test_a_scrape_of_a_thousand_secrets_costs_one_rendering_for_each_cycle(
    bridge: Bridge, monkeypatch: pytest.MonkeyPatch
) -> None:
    secrets = [wanted(f"db{n}", "api") for n in range(1000)]
    versions = [secret_of(1, name=f"db{n}") for n in range(1000)]
    world = world_of(document(1), versions, [service_of("api", *(m.name for m in versions))])
    bridge.cycle(desired_of(secrets=secrets), world)
    first = bridge.text()
    assert first.count("\n") > 5000
    monkeypatch.setattr(exporter, "state_metrics", lambda *_: pytest.fail("it is the same cycle"))
    bridge.known = replace(bridge.known, now=NOW + 1)
    assert bridge.text().count("\n") == first.count("\n")


def test_certificate_expiry_is_that_of_the_running_version(bridge: Bridge) -> None:
    world = leased_world([certificate(1, 21), certificate(2, 0)], [API], lives={REVOKES: ISSUER})
    bridge.cycle(desired_of(secrets=[leased("api", role=REVOKES)]), world)
    expires = bridge.scrape()["vault_bridge_certificate_expires_timestamp_seconds"]
    assert expires == {("db",): NOW + 9 * HOUR}


def test_only_a_secret_with_precheck_says_whether_it_is_unchecked(bridge: Bridge) -> None:
    world, name = leased_world([generation_secret(1)], [API]), "vault_bridge_credential_unchecked"
    bridge.cycle(desired_of(secrets=[leased("api")]), world)
    assert name not in bridge.scrape()
    precheck = Precheck(engine=Engine.MYSQL, host="db", port=3306)
    bridge.cycle(desired_of(secrets=[replace(leased("api"), prechecks=(precheck,))]), world)
    assert bridge.scrape()[name] == {("db",): 0}

    report = bridge.known.report
    assert report
    assert report.plan
    report = replace(
        report,
        plan=with_reasons_for_skipped_precheck(
            report.plan, {"db": WhyCredentialIsUnchecked.NO_PASSWORD}
        ),
    )
    bridge.metrics.observe(report)
    bridge.known = replace(bridge.known, report=report, last_report=report)
    assert bridge.scrape()[name] == {("db",): 1}
