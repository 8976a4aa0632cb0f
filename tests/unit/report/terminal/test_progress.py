"""Progress is read from the swarm, so each roll is shown from start to finish, whoever leads."""

from dataclasses import replace

from bridge.decide.status.progress import LiveProgress, updated_progress
from bridge.model.cycle.conditions import LeaseCondition
from bridge.model.cycle.plan import CycleReport
from bridge.model.reasons import State
from bridge.model.stored.marks import Quarantine, QuarantineCause, RollRecord, quarantine_label_name
from bridge.model.swarm.service import UpdateState
from bridge.model.text.times import timestamp
from bridge.model.versions.labels import GOOD, ROLL
from bridge.report.terminal.live_lines import live_lines, roll_line, unfinished_work_message
from tests.support.builders import (
    NOW,
    reference,
    secret_of,
    service_of,
    task_of,
)
from tests.unit.report.terminal.progress_scenes import OLD, UPDATING, cycle, record, rolling


def quarantine_label(by: QuarantineCause) -> dict[str, str]:
    """Return the label that quarantines a version for ``api``."""
    return {
        quarantine_label_name("id-api"): Quarantine(by, timestamp(NOW - 30), "it failed").write()
    }


def lines(progress: LiveProgress, width: int = 100, height: int = 30) -> list[str]:
    """Return the lines that a terminal shows."""
    return [line.rstrip() for line in live_lines(progress, NOW, width, height).plain.split("\n")]


def test_roll_is_followed_from_start_to_finish() -> None:
    before = updated_progress(
        LiveProgress(), cycle((OLD,), [service_of("api", "db_v1")]), "default"
    )
    assert (before.rolls, before.finished) == ({}, ())
    progress = updated_progress(before, rolling(leader="vm2"), "default")
    assert lines(progress) == ["~ api       1/2 new, 1 old, 1 failed  1m 10s  db_v1 -> v2"]
    assert progress.leader == "vm2"  # the roll is shown whoever leads

    api = service_of("api", "db_v2", update=UpdateState.COMPLETED)
    done = secret_of(2, labels={**record(done=True), GOOD: timestamp(NOW)})
    after = updated_progress(progress, cycle((OLD, done), [api]), "default")
    (roll,) = after.finished
    assert (after.rolls, lines(after)) == ({}, [""])
    text = " ".join(roll_line(roll, NOW, 5).plain.split())
    assert text == "✓ api 2/2 new, 1 failed 1m 10s db_v1 -> v2"
    # reported only once
    assert updated_progress(after, cycle((OLD, done), [api]), "default").finished == ()


def test_retry_does_not_count_earlier_failed_tasks() -> None:
    """Otherwise whoever repaired the service would search for a task that still fails."""
    api = service_of("api", "db_v2", **UPDATING)
    roll = RollRecord(before=(), index=9, at=timestamp(NOW - 70), started=NOW - 90)
    tasks = [
        task_of(api, "db_v2", number=n, state="failed", state_at=NOW - ago)
        for n, ago in ((1, 100), (2, 60))
    ]
    retried = secret_of(2, labels={f"{ROLL}id-api": roll.write()})
    progress = updated_progress(LiveProgress(), cycle((OLD, retried), [api], tasks), "default")
    assert progress.rolls["api"].failed == 1


def test_failed_roll_and_its_rollback_are_one_line() -> None:
    progress = updated_progress(LiveProgress(), rolling(), "default")
    failed = secret_of(2, labels=quarantine_label(QuarantineCause.FAILURE))
    api = service_of("api", "db_v1", update=UpdateState.UPDATING)
    rolling_back = cycle((secret_of(1, labels=record(back=True)), failed), [api])
    progress = updated_progress(progress, rolling_back, "default")
    (line,) = lines(progress)
    assert line.startswith("x api")
    assert line.endswith("db_v1 -> v2 (failed, is rolled back)")
    assert progress.finished == ()
    api = service_of("api", "db_v1", update=UpdateState.COMPLETED)
    restored = secret_of(1, labels={**record(done=True), GOOD: timestamp(NOW)})
    (roll,) = updated_progress(progress, cycle((restored, failed), [api]), "default").finished
    assert (roll.succeeded, roll.note) == (False, "rolled back")
    # A bridge that was started in between shows the same line.
    assert lines(updated_progress(LiveProgress(), rolling_back, "default")) == [line]


def test_operator_rollback_is_no_failure() -> None:
    api = service_of("api", "db_v1", update=UpdateState.UPDATING)
    quarantined = secret_of(2, labels=quarantine_label(QuarantineCause.OPERATOR))
    report = cycle((secret_of(1, labels=record(back=True)), quarantined), [api])
    (line,) = lines(updated_progress(LiveProgress(), report, "default"))
    assert line.startswith("~ api")
    assert line.endswith("db_v2 -> v1")


def test_failure_on_an_operators_rollback_target_is_no_success() -> None:
    """The failure is the latest mark, so it is the reason for the move to an older version."""
    chosen = {
        quarantine_label_name("id-api"): Quarantine(
            QuarantineCause.FAILURE, timestamp(NOW - 5), "it failed"
        ).write()
    }
    secrets = (
        secret_of(1, labels=record(back=True)),
        secret_of(2, labels=chosen),
        secret_of(
            3,
            labels={
                quarantine_label_name(): Quarantine(
                    QuarantineCause.OPERATOR, timestamp(NOW - 30), ""
                ).write()
            },
        ),
    )
    api = service_of("api", "db_v1", update=UpdateState.UPDATING)
    progress = updated_progress(LiveProgress(), cycle(secrets, [api]), "default")
    (line,) = lines(progress)
    assert line.startswith("x api")
    assert line.endswith("db_v1 -> v2 (failed, is rolled back)")
    secrets = (secret_of(1, labels=record(done=True)), *secrets[1:])
    api = service_of("api", "db_v1", update=UpdateState.COMPLETED)
    assert [
        roll.succeeded
        for roll in updated_progress(progress, cycle(secrets, [api]), "default").finished
    ] == [False]


def test_queued_services_are_one_line() -> None:
    names = [f"s{number}" for number in range(9)]
    new = secret_of(2)
    report = cycle((OLD, new), [service_of(name, "db_v1") for name in names])
    progress = updated_progress(LiveProgress(), report, "default")
    assert lines(progress) == [
        "… 9 services wait for their turn: s0, s1, s2, s3, s4 and 4 more",
    ]
    text = unfinished_work_message(progress, "Interrupted.")
    assert "s0, s1, s2, s3, s4 and 4 more keep their former version" in text


def test_interrupted_command_says_how_the_work_continues() -> None:
    text = unfinished_work_message(
        updated_progress(LiveProgress(), rolling(), "default"), "Interrupted."
    )
    assert text.startswith("Interrupted. Swarm completes the update of api;")
    assert text.endswith("`vault-bridge sync` continues.")
    text = unfinished_work_message(
        updated_progress(LiveProgress(), rolling(), "default"), "Interrupted.", planned=True
    )
    assert text.endswith("Make a new plan for the rest: `vault-bridge plan --out FILE`.")
    text = unfinished_work_message(
        updated_progress(LiveProgress(), rolling(leader="vm2"), "default"), "Interrupted."
    )
    assert text == "Interrupted. The bridge on vm2 leads and continues: see `vault-bridge status`."


def test_failed_cycle_keeps_the_previous_progress() -> None:
    progress = updated_progress(LiveProgress(), rolling(), "default")
    progress = updated_progress(
        progress, CycleReport(at=NOW, took=0.1, error="no answer"), "default"
    )
    assert [line[:5] for line in lines(progress)] == ["~ api", "… no "]


def test_a_small_terminal_is_never_exceeded() -> None:
    """Neither in lines nor in columns; the most important part comes first."""
    names = [f"a-service-with-a-long-name-{number}" for number in range(40)]
    services = [service_of(name, "db_v2", update=UpdateState.UPDATING) for name in names]
    labels = {
        f"{ROLL}id-{name}": RollRecord(
            before=(reference("db_v1").write(),), index=9, at=timestamp(NOW)
        ).write()
        for name in names
    }
    tasks = [task_of(service, "db_v1") for service in services]
    progress = updated_progress(
        LiveProgress(), cycle((OLD, secret_of(2, labels=labels)), services, tasks), "default"
    )
    for width in (20, 40, 80):
        for height in (3, 8, 24):
            shown = lines(progress, width, height)
            assert len(shown) < height
            assert max(map(len, shown)) < width
    assert lines(progress, 60, 5)[-1] == "… and 38 more services"
    assert lines(progress, 60, 5)[0].startswith("~ a-service-…ng-name-0  ")


def test_pending_revocation_is_shown_by_name() -> None:
    """Otherwise the terminal would stay empty until the lease is revoked."""
    report = cycle((OLD,), [service_of("api", "db_v1")])
    assert report.plan
    leases = tuple(
        LeaseCondition(
            version=version,
            lease_expires_at=None,
            custody_expires_at=None,
            max_expiry=None,
            next=text,
        )
        for version, text in ((1, "it is being revoked"), (2, "its lease is renewed"))
    )
    (condition,) = report.plan.conditions
    synced = replace(condition, state=State.SYNCED, services=(), leases=leases)
    plan = replace(report.plan, rolling=True, conditions=(synced,))
    progress = updated_progress(LiveProgress(), replace(report, plan=plan), "default")
    assert lines(progress) == ["… db: former credential v1: it is being revoked"]
