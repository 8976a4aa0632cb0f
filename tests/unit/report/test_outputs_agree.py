"""Every output is asked about the same situations, and the answers agree."""

import io
import json
from dataclasses import replace

import pytest
from rich.console import Console

from bridge.cli.wait.follow import closing_lines, result_as_json, with_untested_values_held
from bridge.decide.commands.pending_work import pending_work_of
from bridge.evidence.histories import histories_of
from bridge.evidence.records import RecordAuthor, records_of_outcome, with_test_of_successor
from bridge.model.configuration.probe import Engine, Precheck
from bridge.model.cycle.plan import CycleReport
from bridge.model.reporting.vitals import HeartbeatRecord
from bridge.report.http.answers import BridgeState
from bridge.report.page import page_of, read_query
from bridge.report.status.exits import exit_code, plan_for_exit_code
from bridge.report.status.one_secret import print_secret_details
from bridge.report.status.table import print_status, status_json
from bridge.report.vault_status.inventory import row_exit_code
from bridge.report.vault_status.verdict import WaitGoal
from tests.model.harness.providers import refusing_only_typos
from tests.model.harness.status import Status
from tests.support.fakes.cluster import POISON
from tests.support.one_service import NANO, OneService

PRECHECK = Precheck(
    engine=Engine.REDIS, host="db", port=6379, user_field="", password_field="password"
)

REVOKE, TEST_FIRST, KEEP = "revoke", "test it first", "keep"
"""What an output says about the former value."""

ARRIVED, UNDER_WAY, HELD, FAILED = "arrived", "under way", "held", "failed"
"""What an output says about the new one."""

BY_EXIT_CODE = {0: ARRIVED, 3: HELD, 5: FAILED}


@pytest.fixture(autouse=True)
def _every_precheck_passes():
    with refusing_only_typos():
        yield


def advice_in(text):
    text = " ".join(text.split())
    allows = "You can revoke" in text or "may be revoked" in text
    if "The new one is untested" in text:
        return "both" if allows else TEST_FIRST
    return REVOKE if allows else KEEP


def advice_of(*, is_freed, is_tested):
    return {True: REVOKE, False: TEST_FIRST, None: KEEP}[is_tested] if is_freed else KEEP


class Outputs(OneService):
    """The service ``api``, and the answers of each output about its secret ``db``."""

    def __init__(self, *, has_precheck):
        self.records = []
        super().__init__(bake=10.0)
        check = {"Test": ["CMD", "true"], "Interval": NANO, "Timeout": NANO, "Retries": 1}
        self.edit_service(
            self.api, lambda spec: spec["TaskTemplate"]["ContainerSpec"].update(Healthcheck=check)
        )
        if has_precheck:
            (secret,) = self.desired.secrets
            self.desired = replace(self.desired, secrets=(replace(secret, prechecks=(PRECHECK,)),))
        self.seconds_pass(20)

    def a_plan_is_made(self, world, plan):
        super().a_plan_is_made(world, plan)
        self.decided = world, plan

    def an_action_has_ended(self, outcome):
        super().an_action_has_ended(outcome)
        world, plan = self.decided
        for body in records_of_outcome(outcome, RecordAuthor("default", "a"), world, self.clock()):
            self.records.append(with_test_of_successor(body, *plan.conditions))

    def write(self, value, seconds=40):
        self.vault.write("db", value)
        self.seconds_pass(seconds)

    def wait(self, *, until_unused):
        status = Status(self.desired, self.former, self.plan)
        current = status.documents["secrets/db"].seen
        goal = WaitGoal("kv/db", current, current, until_unused)
        verdicts = {("default", "db"): status.verdicts(goal)["db"]}
        return goal, with_untested_values_held(goal, verdicts)

    def printed(self, print_to):
        console = Console(file=io.StringIO(), width=200)
        print_to(console)
        return console.file.getvalue()

    def page_details(self):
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
        (row,) = (row for part in page_of(state, read_query("")).sections for row in part.rows)
        return row.details

    def on_the_former_value(self):
        """Return each output's advice. `status` decides for itself, without the leader's memory."""
        (condition,), now = self.plan_of_status().conditions, self.clock()
        (as_json,) = status_json([condition])["secrets"]
        goal, verdicts = self.wait(until_unused=True)
        waited = result_as_json(goal, verdicts)
        lines = map(json.loads, self.said.getvalue().splitlines())
        return {
            "wait": advice_in(" ".join(closing_lines(goal, verdicts))),
            "wait --json": advice_in(waited["results"][0]["message"])
            if waited["exit_code"]
            else advice_of(is_freed=waited["freed"], is_tested=waited["tested"]),
            "status": advice_in(self.printed(lambda out: print_status([condition], out, now))),
            "status NAME": advice_in(
                self.printed(
                    lambda out: print_secret_details(condition, self.look(), "default", out, now)
                )
            ),
            "status --json": advice_of(is_freed=as_json["unused"], is_tested=as_json["tested"]),
            "page": advice_in(" ".join(self.page_details().revocation)),
            "log": advice_in(" ".join(line.get("message", "") for line in lines)),
        }

    def on_the_new_value(self):
        """Return how far the outputs that wait, or that have an exit code, say it has come."""
        goal, verdicts = self.wait(until_unused=False)
        (result,) = result_as_json(goal, verdicts)["results"]
        row = Status(self.desired, self.former, self.plan).rows["db"]
        plan = self.plan_of_status()
        code = exit_code(plan_for_exit_code(plan, "db", is_rollback=False))
        return {
            "wait": {"done": ARRIVED, "rolling": UNDER_WAY}.get(result["result"], result["result"]),
            "list": UNDER_WAY if row.state == "Rolling" else BY_EXIT_CODE[row_exit_code(row)],
            "--wait": UNDER_WAY if pending_work_of("db", None, plan) else BY_EXIT_CODE[code],
        }


def a_rotation(day):
    day.write("second")


def tasks_are_baking(day):
    day.vault.write("db", "second")
    day.until(lambda: day.up == ["second"], 20)


def the_value_fails(day):
    day.write(POISON, 60)


def a_failed_value_is_corrected(day):
    day.write(POISON, 60)
    day.write("corrected", 60)


def rollouts_are_paused(day):
    day.operator.pause("db", "")
    day.write("second")


def the_same_value_is_written(day):
    day.write("db1")


def a_former_task_is_on_a_node_that_is_down(day):
    (task,) = day.running(day.api)
    day.swarm.node_down(task["NodeID"])
    day.seconds_pass(10)
    day.write("second")


def a_task_has_just_crashed_on_the_value(day):
    day.write("second")
    day.said.truncate(0)
    day.said.seek(0)
    (task,) = day.running(day.api)
    day.swarm.kill(task["ID"])
    day.seconds_pass(15)


@pytest.mark.parametrize(
    ("situation", "has_precheck", "new_value", "former_value"),
    [
        (a_rotation, True, ARRIVED, REVOKE),
        (a_rotation, False, ARRIVED, TEST_FIRST),
        (tasks_are_baking, True, UNDER_WAY, KEEP),
        (the_value_fails, True, FAILED, KEEP),
        (a_failed_value_is_corrected, False, ARRIVED, TEST_FIRST),
        (rollouts_are_paused, True, HELD, KEEP),
        (the_same_value_is_written, True, ARRIVED, KEEP),
        (a_former_task_is_on_a_node_that_is_down, True, ARRIVED, KEEP),
        (a_task_has_just_crashed_on_the_value, True, ARRIVED, KEEP),
    ],
)
def test_all_outputs_agree(situation, has_precheck, new_value, former_value):
    day = Outputs(has_precheck=has_precheck)
    situation(day)
    on_new, on_former = day.on_the_new_value(), day.on_the_former_value()
    assert on_new == dict.fromkeys(on_new, new_value)
    assert on_former == dict.fromkeys(on_former, former_value)
    if former_value != KEEP:
        (history,) = histories_of(day.records)
        assert history.rotations[-1].tested is (former_value == REVOKE)
        waited = result_as_json(*day.wait(until_unused=True))
        assert waited["exit_code"] == (0 if former_value == REVOKE else 3)


@pytest.mark.parametrize("third", ["third", POISON])
def test_the_next_rotation_takes_no_answer_back(third):
    day = Outputs(has_precheck=True)
    day.write("second")
    day.vault.write("db", third)
    for _ in range(20):
        day.seconds_pass(1)
        (status,) = status_json(day.plan.conditions)["secrets"]
        first, *others = status["former"]
        assert (first["name"], first["replaced_by"], first["answer"]) == ("v1", 2, REVOKE)
        lines = day.page_details().revocation
        assert "Unused: db_v1 (replaced by version 2). You can revoke this value." in lines
        if day.up == [third]:
            break
    assert [(value["name"], value["answer"]) for value in others] == [("v2", KEEP)]
    assert day.on_the_former_value()["wait"] == KEEP
    on_new = day.on_the_new_value()
    assert on_new == dict.fromkeys(on_new, UNDER_WAY if third == "third" else on_new["wait"])


def test_a_refusal_is_said_while_an_earlier_version_bakes():
    day = Outputs(has_precheck=True)
    tasks_are_baking(day)
    day.write("typo", 6)
    assert day.plan.conditions[0].services[0].phase == "Baking"
    (result,) = result_as_json(*day.wait(until_unused=False))["results"]
    assert result["result"] == HELD
    assert result["message"].startswith("v3 is held (PrecheckFailed)")
    assert "db refuses it" in result["message"]
    assert "tasks run" not in result["message"]


def test_no_command_succeeds_while_wait_doubts_a_synced_secret():
    day = Outputs(has_precheck=False)
    day.write("second")
    (condition,) = day.plan.conditions
    (api,) = condition.services
    starting = replace(api, evidence=replace(api.evidence, is_up=False))
    assert not pending_work_of("db", None, day.plan)
    doubted = replace(day.plan, conditions=(replace(condition, services=(starting,)),))
    assert pending_work_of("db", None, doubted)
