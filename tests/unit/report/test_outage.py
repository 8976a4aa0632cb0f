"""An outage of the swarm is reported with its deadline, and restarts no bridge that renews."""

from dataclasses import replace

import pytest

from bridge.health.heartbeat import Heartbeat
from bridge.model.configuration.notification import Receiver, Topic
from bridge.model.cycle.plan import CycleReport
from bridge.model.reporting.outage import CredentialDuringOutage, Outage, describe_outage
from bridge.model.reporting.vitals import STUCK_AFTER_SECONDS, health_status
from bridge.model.text.times import timestamp
from bridge.report.notifications.problems import cycle_facts
from bridge.report.notifications.routing import INITIAL_RECEIVER_STATE, messages_of
from tests.support.builders import NOW

UNINFORMED = Outage(since=NOW, informed=False)


def outage_until(seconds, **fields):
    credential = CredentialDuringOutage(secret="db", version=1, deadline=NOW + seconds, **fields)
    return Outage(since=NOW, credentials=(credential,))


def failures(outage, *seconds):
    return [CycleReport(at=NOW + s, took=1.0, error="no leader", outage=outage) for s in seconds]


def notified(reports):
    """Return the messages of a bridge that never led, by the second at which they are sent."""
    state, sent = INITIAL_RECEIVER_STATE, {}
    for report in reports:
        messages, state = messages_of(
            Receiver(url_file="/url"), state, cycle_facts(report, "default")
        )
        if messages:
            (sent[report.at - NOW],) = messages
    return sent


@pytest.mark.parametrize(
    ("outage", "topics"),
    [
        (outage_until(86400), {700: Topic.HELD}),
        (outage_until(1800), {70: Topic.LEASE_DANGER, 700: Topic.HELD}),
        (outage_until(30), {0: Topic.LEASE_DANGER, 700: Topic.HELD}),
        (UNINFORMED, {70: Topic.LEASE_DANGER, 700: Topic.HELD}),
    ],
)
def test_near_deadline_does_not_wait_for_held_after(outage, topics):
    sent = notified(failures(outage, 0, 20, 70, 700, 800))
    assert {at: message.event for at, message in sent.items()} == topics
    assert all(describe_outage(outage) in message.body for message in sent.values())


def test_standby_reports_the_end_but_closes_no_incident():
    standing_by = CycleReport(at=NOW + 90, took=1.0, leader="m2")
    sent = notified(
        [*failures(outage_until(30), 0), standing_by, replace(standing_by, at=NOW + 95)]
    )
    assert list(sent) == [0, 90]
    assert (sent[90].event, sent[90].for_pagers) == (Topic.RECOVERED, False)


def test_description_has_the_deadline_and_the_expiry_without_renewals():
    text = describe_outage(outage_until(1800, expires=NOW + 60))
    assert timestamp(NOW + 1800) in text
    assert timestamp(NOW + 60) in text


@pytest.mark.parametrize(
    ("outage", "healthy"),
    [(outage_until(1800), True), (outage_until(1800, renewed=False), False), (UNINFORMED, False)],
)
def test_hanging_cycle_restarts_only_a_bridge_that_renews_nothing(outage, healthy):
    now = [0.0]
    heartbeat = Heartbeat(lambda: now[0])
    heartbeat.track_progress(lambda: 0.0, lambda: outage)
    now[0] = 2 * STUCK_AFTER_SECONDS
    assert health_status(*heartbeat.snapshot()).healthy is healthy
