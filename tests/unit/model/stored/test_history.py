"""Reports read a version's history and a write's transition instead of labels."""

import pytest

from bridge.model.cycle.actions import Annotate
from bridge.model.reasons import Reason
from bridge.model.reporting.events import Event
from bridge.model.stored.history import RolloutAttempt, TimeSpan, VersionHistory
from bridge.model.stored.marks import (
    BlockedRollout,
    Quarantine,
    QuarantineCause,
    RollRecord,
    quarantine_label_name,
)
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.text.times import timestamp
from bridge.model.versions.labels import BLOCKED, GOOD, ROLL
from bridge.report.page.rotations import rotations_of
from tests.support.builders import NOW, secret_of

START, END = timestamp(NOW - 60), timestamp(NOW)


def history(number, labels):
    return VersionHistory(SecretVersion.read(secret_of(number, labels=labels)))


def rollout(service, **fields):
    fields = {"before": (), "index": 1, "at": START} | fields
    return {f"{ROLL}{service}": RollRecord(**fields).write()}


def quarantine(service, by):
    return {quarantine_label_name(service): Quarantine(by, END, "why").write()}


def note(reason, put):
    return Annotate.for_version(history(2, {}).version, reason=reason, why="", put=put)


def test_failure_without_a_record_is_an_attempt_but_an_operators_rollback_is_not():
    labels = (
        rollout("a", done=END)
        | quarantine("b", QuarantineCause.FAILURE)
        | quarantine("c", QuarantineCause.OPERATOR)
    )
    assert history(2, labels).attempts == {
        "a": RolloutAttempt(START, END, ""),
        "b": RolloutAttempt("", "", END),
    }


def test_only_an_operators_rollback_of_all_services_is_a_withdrawal():
    assert history(2, quarantine("", QuarantineCause.OPERATOR)).operator_rollback.at == END
    assert (
        history(
            2, quarantine("", QuarantineCause.FAILURE) | quarantine("a", QuarantineCause.OPERATOR)
        ).operator_rollback
        is None
    )


def test_setbacks_are_quarantines_and_then_blocks():
    block = BlockedRollout(reason=Reason.IMAGE_MISSING, why="", at=END, tries=2)
    setbacks = history(
        2, {f"{BLOCKED}a": block.write()} | quarantine("b", QuarantineCause.FAILURE)
    ).quarantines_and_blocks()
    assert [(setback.service_id, setback.what) for setback in setbacks] == [
        ("b", "set aside: it failed"),
        ("a", "is blocked (ImageMissing, tried 2 times)"),
    ]


@pytest.mark.parametrize(
    ("labels", "expected"),
    [
        ({}, None),
        (rollout("a"), TimeSpan(NOW - 60, None)),
        (rollout("a") | rollout("b", at=END) | {GOOD: END}, TimeSpan(NOW - 60, NOW)),
        (rollout("a", at=END) | {GOOD: START}, None),
    ],
)
def test_the_overlap_runs_from_the_first_rollout_until_the_version_is_good(labels, expected):
    newest, _ = rotations_of((history(2, labels).version, history(1, {}).version), {})
    assert newest.both == expected


@pytest.mark.parametrize(
    ("reason", "put", "expected"),
    [
        (Reason.NEW_VERSION, rollout("a"), (Event.NOTED, "a", 0, [])),
        (Reason.CONVERGED, rollout("a", done=END), (Event.CONVERGED, "a", 0, [60])),
        (Reason.CONVERGED, rollout("a", at="damaged", done=END), (Event.CONVERGED, "a", 0, [])),
        (Reason.CONVERGED, {GOOD: END}, (Event.GOOD, "", 0, [])),
        (Reason.ADOPTED, {GOOD: END}, (Event.ADOPTED, "", 0, [])),
        (Reason.ROLL_FAILED, quarantine("", QuarantineCause.FAILURE), (Event.SET_ASIDE, "", 1, [])),
    ],
)
def test_a_write_names_its_transition(reason, put, expected):
    write = note(reason, put)
    assert (
        write.log_event,
        write.service_id,
        write.quarantine_count,
        write.completed_rollout_seconds,
    ) == expected
