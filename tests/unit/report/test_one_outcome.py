"""All outputs agree on what became of a version, and on whether the former one is unused."""

import json
from dataclasses import replace

import pytest

from bridge.cli.wait.follow import result_as_json
from bridge.evidence.histories import histories_of
from bridge.evidence.records import RecordAuthor, records_of_outcome
from bridge.model.configuration.desired import Retain
from bridge.model.cycle.plan import CycleReport
from bridge.model.reasons import ReasonFamily
from bridge.model.reporting.vitals import HeartbeatRecord
from bridge.model.stored.marks import Quarantine, QuarantineCause, quarantine_label_name
from bridge.model.text.times import timestamp
from bridge.report.http.answers import BridgeState
from bridge.report.page import page_of, read_query
from bridge.report.status.pending import plan_as_shown_by_status
from bridge.report.status.table import status_json
from bridge.report.vault_status.verdict import WaitGoal
from tests.model.harness.status import Status
from tests.support.builders import (
    NOW,
    desired_of,
    document,
    plan_of,
    secret_of,
    service_of,
    world_of,
)
from tests.support.fakes.cluster import POISON
from tests.support.one_service import OneService
from tests.support.pem import NEW, OLD
from tests.support.status_documents import build_status_documents
from tests.unit.decide.inputs.fields_shop import ENTRY, Shop


class Outputs(OneService):
    """The service ``api``, and what each output says about its secret."""

    def __init__(self):
        self.records = []
        self.ever_unused = set()
        super().__init__(bake=10.0)

    def a_plan_is_made(self, world, plan):
        super().a_plan_is_made(world, plan)
        self.world = world

    def an_action_has_ended(self, outcome):
        super().an_action_has_ended(outcome)
        author = RecordAuthor("default", "manager")
        self.records += records_of_outcome(outcome, author, self.world, self.clock())

    def write(self, value):
        self.vault.write("db", value)
        for _ in range(40):
            self.seconds_pass(1)
            # No output frees a value before `status` does.
            assert set(self.freed_by_wait()) <= set(self.unused_in_status())
            self.ever_unused.update(self.unused_in_status())
            assert set(self.unused_in_log()) == self.ever_unused

    def in_vault(self):
        return Status(self.desired, self.former, self.plan)

    def wait(self):
        status = self.in_vault()
        current = status.documents["secrets/db"].seen
        goal = WaitGoal("kv/db", current, current, until_unused=True)
        return result_as_json(goal, {("default", "db"): status.verdicts(goal)["db"]})

    def freed_by_wait(self):
        return [value["version"] for value in self.wait()["freed"]]

    def unused_in_status(self):
        return status_json(self.plan.conditions)["secrets"][0]["unused"]

    def unused_in_log(self):
        lines = map(json.loads, self.said.getvalue().splitlines())
        return sorted({line["version"] for line in lines if line["event"] == "unused"})

    def page_row(self):
        report = CycleReport(at=self.clock(), took=0.1, world=self.former, plan=self.plan)
        state = BridgeState(
            now=self.clock(),
            desired=self.desired,
            settings=self.settings,
            vitals=HeartbeatRecord(at=0.0, cycles=1),
            age=1.0,
            report=report,
            last_report=report,
        )
        (row,) = (
            row for section in page_of(state, read_query("")).sections for row in section.rows
        )
        return row

    def audited(self):
        (history,) = histories_of(self.records)
        return history.rotations[-1]

    def assert_all_say_done(self, unused):
        assert self.wait()["exit_code"] == 0
        assert self.status()[0] == 0
        assert self.unused_in_status() == self.unused_in_log() == unused
        assert sorted(self.freed_by_wait()) == unused
        row = self.in_vault().rows["db"]
        assert row.summary.endswith("; the former value is unused, but the new one is untested")
        assert row.next_step == "test the new value"
        assert self.page_row().standing == "current"
        assert "Do not revoke" not in " ".join(self.page_row().details.revocation)
        assert self.audited().is_complete


def test_all_outputs_agree_through_a_rotation_and_a_failed_one():
    day = Outputs()
    day.write("second")
    day.assert_all_say_done(unused=[1])

    day.write(POISON)
    assert day.wait()["exit_code"] == day.status()[0] == 5
    assert day.wait()["freed"] == []
    assert day.in_vault().rows["db"].reason == day.page_row().secret.reason == "RollFailed"
    assert day.in_vault().rows["db"].summary.startswith("v3 failed on api and was rolled back")
    assert day.page_row().setback == "v3 failed, rolled back"
    assert day.page_row().details.revocation[0].startswith("Do not revoke db_v2 yet.")
    assert day.audited().failed

    # Version 3 has worked nowhere, so it may hold the password of version 4 beside a typo.
    day.write("corrected")
    day.assert_all_say_done(unused=[1, 2])


@pytest.mark.parametrize(
    ("cause", "in_spec", "note"),
    [
        (QuarantineCause.FAILURE, "db_v1", "v2 failed, rolled back"),
        (QuarantineCause.FAILURE, "db_v2", "v2 failed"),
        (QuarantineCause.SERVICE, "db_v1", "v2 suspected, rolled back"),
    ],
)
def test_the_page_calls_a_version_failed_and_rolled_back_as_wait_does(cause, in_spec, note):
    api = service_of("api", in_spec)
    mark = {quarantine_label_name(api.id): Quarantine(cause, timestamp(NOW), "it crashed").write()}
    day = Outputs()
    day.desired = desired_of("api")
    day.former = world_of(document(2), [secret_of(1), secret_of(2, labels=mark)], [api], tasks=[])
    day.plan = plan_of(day.desired, day.former)
    assert day.page_row().setback == note
    summary = (
        build_status_documents(day.desired, day.former, day.plan).documents["secrets/db"].summary
    )
    assert ("v2 failed" in summary) == ("failed" in note)
    assert ("failed on api and was rolled back" in summary) == ("failed, rolled back" in note)


def test_a_refused_correction_is_the_cause_to_act_on():
    day = Outputs()
    day.write(POISON)
    day.vault.write("db", "")
    day.seconds_pass(10)
    (condition,) = day.plan.conditions
    assert (condition.reason, condition.cause.family) == ("RollFailed", ReasonFamily.CONTENT)


def test_status_frees_nothing_while_a_rollback_is_asked_for():
    day = Outputs()
    day.write("second")
    day.operator.rollback("db", None, "")
    shown = plan_as_shown_by_status(day.plan, day.look().operator_requests, "manager")
    (secret,) = status_json(shown.conditions)["secrets"]
    assert (secret["unused"], secret["unused_names"]) == ([], [])


def test_the_log_frees_nothing_if_a_rollback_is_asked_for_just_after_the_label():
    day = Outputs()
    day.vault.write("db", "second")
    ended = day.an_action_has_ended

    def roll_back_after_the_label(outcome):
        ended(outcome)
        if getattr(outcome.action, "log_event", None) == "unused":
            day.an_action_has_ended = ended
            day.operator.rollback("db", None, "")

    day.an_action_has_ended = roll_back_after_the_label
    day.seconds_pass(40)
    assert day.an_action_has_ended == ended
    assert 1 not in day.unused_in_log()


def test_the_log_names_a_value_that_wait_frees_even_if_it_is_pruned_at_once():
    day = Outputs()
    day.desired = replace(day.desired, retain=Retain(1, 0.0))
    day.vault.write("db", "wrong host")
    day.until(lambda: day.up == ["wrong host"], 20)
    day.vault.write("db", "corrected")
    day.seconds_pass(30)
    assert 1 not in day.plan.conditions[0].versions
    assert day.unused_in_log() == day.freed_by_wait() == [1]


def test_a_write_that_changes_nothing_does_not_make_the_one_before_it_tested():
    shop = Shop(ENTRY)
    shop.patch(MAIL="mail-1", KEY=OLD.cert + OLD.key)
    shop.configure_rollout(skips_unchanged=False)
    shop.patch(KEY=NEW.cert + NEW.key, MAIL="mail-2")  # nothing tests MAIL
    shop.patch(KEY=NEW.cert + NEW.key)
    status = Status(shop.desired, shop.former, shop.plan).documents["secrets/shop_api"]
    assert [each.state for each in status.outcomes[-2:]] == ["done", "unchanged"]
    assert not any(each.tested for each in status.outcomes)
