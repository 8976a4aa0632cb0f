"""A certificate that somebody wrote to KV does not expire while all is green."""

import io
import re

import pytest
from rich.console import Console

from bridge.model.content.public_keys import FileKeys, write_keys
from bridge.model.cycle.plan import CycleReport
from bridge.model.reasons import Reason, State
from bridge.model.reporting.vitals import HeartbeatRecord
from bridge.model.text.times import parse_seconds, timestamp
from bridge.model.versions.labels import KEYS
from bridge.report.http.answers import BridgeState
from bridge.report.metrics.states import state_metrics
from bridge.report.next_step import next_step
from bridge.report.notifications.problems import problems_of
from bridge.report.page import page_of, read_query
from bridge.report.page.render import render_page
from bridge.report.status.table import print_status
from tests.model.harness.proxy import Proxy, pair
from tests.support.builders import (
    created,
    desired_of,
    document,
    plan_of,
    secret_of,
    service_of,
    wanted,
    world_of,
)
from tests.support.pem import ISSUER, NEW, OLD, ROOT, make_pair
from tests.support.status_documents import build_status_documents
from tests.unit.decide.rollout.rollout_scenes import GOOD

DAY = 86400.0
YEARLY = make_pair("www.example.net", ISSUER, days=365)


def end_of(made):
    return made.certificate.not_valid_after_utc.timestamp()


def condition_at(proxy, now):
    plan = plan_of(proxy.desired, proxy.look_at_all(), now=now)
    return next(condition for condition in plan.conditions if condition.name == "crt")


def test_it_is_overdue_thirty_days_before_its_end_without_max_age():
    proxy, end = Proxy(**pair(YEARLY)), end_of(YEARLY)
    before, after = (condition_at(proxy, end - 30 * DAY + late) for late in (-1, 0))
    assert (before.reason, before.certificate_expires) == (Reason.UP_TO_DATE, end)
    assert (after.state, after.reason) == (State.SYNCED, Reason.OVERDUE)
    assert after.message == f"the certificate in v1 expires at {timestamp(end)}"
    assert next_step(after) == "write a new value to Vault"
    assert "expired at" in condition_at(proxy, end).message
    assert proxy.condition("key").overdue_at is None


def test_once_it_has_ended_the_secret_is_held_and_receivers_hear_of_that():
    proxy, end = Proxy(**pair(YEARLY)), end_of(YEARLY)
    world = proxy.look_at_all()
    problems = []
    for now in (end - 1, end):
        plan = plan_of(proxy.desired, world, now=now)
        problems.append(problems_of(CycleReport(at=now, took=0.1, world=world, plan=plan)))
    (new,) = problems[1].keys() - problems[0].keys()
    assert "expired at" in problems[1][new]
    assert problems[0].keys() < problems[1].keys()  # nothing is reported as recovered
    after = condition_at(proxy, end)
    assert (after.state, after.reason) == (State.HELD, Reason.OVERDUE)
    assert next_step(after) == "write a new value to Vault"
    status = build_status_documents(proxy.desired, world, plan).documents["secrets/crt"]
    assert "its certificate has expired" in status.summary


@pytest.mark.parametrize("obstacle", ["a pause", "an outage of Vault"])
def test_receivers_hear_of_the_end_while_the_renewal_is_held_up(obstacle):
    proxy, end = Proxy(**pair(OLD)), end_of(OLD)
    if obstacle == "a pause":
        proxy.run("pause crt")
    else:
        proxy.vault.away = True
    proxy.renew(**pair(YEARLY))
    world = proxy.look_at_all()
    plan = plan_of(proxy.desired, world, now=end)
    problems = problems_of(CycleReport(at=end, took=0.1, world=world, plan=plan))
    assert f"the certificate in v1 expired at {timestamp(end)}" in problems.values()


def plan_with_ends(*ends, now):
    """Return the plan while a service runs each version, whose certificate ends then."""
    versions = [
        secret_of(n, labels={**GOOD, KEYS: write_keys({"": FileKeys(expires=end)})})
        for n, end in enumerate(ends, start=1)
    ]
    services = [service_of(f"api{n}", f"db_v{n}") for n in range(1, len(ends) + 1)]
    world = world_of(document(len(ends)), versions, services)
    return plan_of(desired_of(secrets=[wanted("db", "api1")]), world, now=now)


def condition_with_ends(*ends, now):
    return plan_with_ends(*ends, now=now).conditions[0]


def test_a_job_that_renews_after_two_thirds_raises_no_alarm():
    written = parse_seconds(created(1))
    end = written + 100 * DAY
    assert not condition_with_ends(end, now=written + (end - written) * 0.7).overdue
    assert condition_with_ends(end, now=written + (end - written) * 0.8).overdue


def test_a_newer_certificate_in_use_may_end_first():
    now = parse_seconds(created(2))
    condition = condition_with_ends(now + 300 * DAY, now + 200 * DAY, now=now)
    assert condition.certificate_expires == now + 200 * DAY


@pytest.mark.parametrize("ended", [1, 2])
def test_the_hold_names_the_one_that_has_ended_beside_one_that_ends_soon(ended):
    now = parse_seconds(created(2)) + 300 * DAY
    ends = (now if number == ended else now + DAY for number in (1, 2))
    (hold,) = (h for h in plan_with_ends(*ends, now=now).holds if h.reason == Reason.OVERDUE)
    assert hold.message == f"the certificate in v{ended} expired at {timestamp(now)}"


def test_one_that_was_mirrored_after_its_end_raises_no_alarm():
    written = parse_seconds(created(1))
    assert condition_with_ends(written - 900 * DAY, now=written + DAY).overdue_at is None


def test_the_certificate_that_the_tasks_have_counts():
    proxy = Proxy(**pair(OLD))
    proxy.run("pause crt")
    proxy.renew(**pair(YEARLY))
    assert proxy.condition("crt").certificate_expires == end_of(OLD)
    proxy.run("resume crt")
    proxy.settle()
    assert proxy.condition("crt").certificate_expires == end_of(YEARLY)


@pytest.mark.parametrize("text", [ROOT.cert + ISSUER.cert, "no certificate"], ids=["CAs", "text"])
def test_a_bundle_has_no_end(text):
    condition = Proxy(crt=text).condition("crt")
    assert (condition.certificate_expires, condition.overdue_at) == (None, None)


def test_the_status_in_vault_has_the_end():
    proxy = Proxy(**pair(NEW))
    status = build_status_documents(proxy.desired, proxy.look_at_all(), proxy.plan).documents
    assert parse_seconds(status["secrets/crt"].expires) == end_of(NEW)


def test_status_the_page_and_the_metric_have_the_end():
    proxy = Proxy(**pair(NEW))
    now = end_of(NEW) - 17.5 * DAY
    world = proxy.look_at_all()
    report = CycleReport(at=now, took=0.1, world=world, plan=proxy.plan)
    state = BridgeState(
        now=now,
        desired=proxy.desired,
        settings=proxy.settings,
        vitals=HeartbeatRecord(at=0.0, cycles=1),
        age=1.0,
        report=report,
        last_report=report,
    )
    metrics = {metric.name: metric.samples for metric in state_metrics(state, report, {})}
    (sample,) = metrics["vault_bridge_certificate_expires_timestamp_seconds"]
    assert (sample.labels, sample.value) == ({"secret": "crt"}, end_of(NEW))

    page = render_page(page_of(state, read_query("")))
    assert re.findall(r"certificate left: </span>\s*(\w+)", page) == ["17d"]
    assert page.count('<span class="left"></span>') == 1  # a phone hides the key's

    console = Console(file=io.StringIO(), width=200)
    print_status(proxy.plan.conditions, console, now)
    assert re.search(r"(?s)EXPIRES.*crt [^\n]* 17d ", console.file.getvalue())


@pytest.mark.parametrize("has_service", [False, True])
def test_without_a_task_it_counts_only_if_a_service_has_the_secret(has_service):
    end = parse_seconds(created(1)) + 1000 * DAY
    version = secret_of(1, labels={**GOOD, KEYS: write_keys({"": FileKeys(expires=end)})})
    services = [service_of("api", "db_v1", desired_tasks=0)] if has_service else []
    world = world_of(document(1), [version], services)
    (condition,) = plan_of(desired_of(secrets=[wanted("db")]), world, now=end).conditions
    assert condition.overdue == has_service
