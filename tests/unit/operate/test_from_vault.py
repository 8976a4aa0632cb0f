"""Requests through Vault, with the real cycle on servers in memory."""

import json
from dataclasses import replace

import pytest

from bridge.decide.commands.vault_requests import BadRequest, parse_request
from bridge.errors import VaultRefused
from bridge.model.configuration.settings import AuditSettings
from bridge.model.reasons import Reason
from bridge.model.stored.requests import NEXT_GENERATION
from bridge.model.stored.vault_requests import RequestLog
from bridge.model.text.times import timestamp
from bridge.model.versions.documents import KvDocument, KvVersion
from bridge.operate.from_vault import OperatorForVaultRequests, RequestOrigin
from bridge.operate.refusal import RequestRefused
from bridge.report.status.requests import request_lines
from bridge.sources.kv.source import KvPath
from tests.support.builders import NOW, desired_of, generation_secret, leased, leased_world
from tests.support.requests import PATH, WITH_REQUESTS, snapshot
from tests.unit.decide.aliases.stack import Stack
from tests.unit.operate.request_site import CLOSED, Requested

VALUE = "hunter2-Zx81"


@pytest.fixture
def stack():
    return Requested()


@pytest.mark.parametrize(
    "fields",
    [
        {},
        {"command": VALUE},
        {"command": [VALUE]},
        {"command": "pause", "secret": VALUE},
        {"command": "pause", "secret": {VALUE: VALUE}},
        {"command": "pause", "secret": ""},
        {"command": "pause", "password": VALUE},
        {"command": "pause", VALUE: ""},
        {"command": "pause", "reason": [VALUE]},
        {"command": "pause", "outside_windows": "true"},
        {"command": "retry"},
        {"command": "approve", "outside_windows": True},
        {"command": "approve", "secret": "db", "version": VALUE},
        {"command": "approve", "secret": "db", "version": "0"},
        {"command": "approve", "secret": "db", "all_waves": VALUE},
    ],
)
def test_a_mistyped_request_is_refused_without_quoting_it(fields):
    with pytest.raises(BadRequest) as raised:
        parse_request(fields, ["db"])
    assert VALUE not in str(raised.value)


def test_requests_between_two_polls_are_each_carried_out_in_order(stack):
    stack.request("pause", secret="db")
    stack.request("pause", secret="dbb", reason=VALUE)
    stack.request("resume", secret="db")
    stack.request("retry", secret="db")
    stack.vault.delete(PATH, stack.request("resume"))
    stack.request("pause", reason="audit")
    results = ["done", "refused", "done", "refused", "skipped", "done"]
    assert stack.answers() == list(enumerate(results, 1))
    ((name, pause),) = stack.look().pauses.items()
    assert (name, pause.why, pause.by) == ("", "audit", f"vault:kv/{PATH} v6")
    assert "did you mean db?" in stack.status.answers[-2].message
    assert VALUE not in f"{stack.status}{stack.said.getvalue()}"
    *_, line = request_lines(stack.status, "db", stack.clock())
    assert "Request 6 (pause) is done" in line
    assert "`command=resume`" in line


def test_a_restore_of_vault_repeats_nothing_and_hides_nothing(stack):
    stack.request("pause")
    restore = snapshot(stack.vault)
    stack.request("resume")
    assert len(stack.answers()) == 2
    restore()
    assert (len(stack.answers()), stack.look().pauses) == (2, {})
    stack.request("pause", secret="db")
    assert (stack.answers()[2:], set(stack.look().pauses)) == ([(2, "done")], {"db"})


def test_a_request_is_found_although_the_clock_of_vault_went_back(stack):
    stack.request("pause")
    stack.cycle()
    stack.request("resume")
    stack.vault.documents[PATH]["versions"]["2"]["created_time"] = "2020-01-01T00:00:00Z"
    assert stack.answers() == stack.answers() == [(1, "done"), (2, "done")]


def test_what_was_written_before_the_option_was_set_is_skipped():
    stack = Stack()
    stack.vault.put(PATH, {"command": "pause"})
    stack.settings = WITH_REQUESTS
    stack.restart()
    stack.seconds_pass(3)
    (answer,) = stack.look().vault_requests.answers
    assert (answer.result, stack.look().pauses) == ("skipped", {})


@pytest.mark.parametrize("earlier", [0, 1])
def test_versions_that_vault_dropped_are_reported(stack, earlier):
    for _ in range(earlier):
        stack.request("resume")
    stack.cycle()
    last = [stack.request("pause") for _ in range(3)][-1]
    versions = stack.vault.documents[PATH]["versions"]
    stack.vault.documents[PATH]["versions"] = {str(last): versions[str(last)]}
    assert stack.answers()[earlier:] == [(last - 1, "skipped"), (last, "done")]


def test_a_request_waits_while_the_policy_is_missing(stack, monkeypatch):
    def denied(*_):
        raise VaultRefused(Reason.PERMISSION_DENIED, "denied")

    stack.request("pause")
    with monkeypatch.context() as patch:
        patch.setattr(stack.vault, "read_version", denied)
        assert (stack.answers(), stack.status.state) == ([], "Unreadable")
    assert (stack.answers(), stack.status.state) == ([(1, "done")], "Reading")


def test_no_request_lifts_the_hold_for_a_lost_state(stack):
    stack.swarm._store.configs.clear()  # noqa: SLF001 - the bridge never removes it
    stack.request("pause", secret="db")
    stack.restart()
    stack.seconds_pass(3)
    assert (stack.look().has_state, stack.status.state) == (False, "Starting")


@pytest.mark.parametrize("text", ["", "[]", '{"after": "soon"}'])
def test_a_damaged_label_counts_as_off(text):
    assert RequestLog.read(text) == RequestLog()


@pytest.mark.parametrize(
    ("command", "later", "long_ago"),
    [("resume", "pause", False), ("retry", "rollback", False), ("resume", "rollback", True)],
)
def test_a_request_undoes_nothing_that_came_after_it(stack, command, later, long_ago):
    stack.rotate("p2")
    stack.request(command, secret="db")
    stack.vault.away = True
    stack.seconds_pass(2)
    stack.ask(later, *[None] * (later == "rollback"))
    stack.seconds_pass(3 * long_ago)
    stack.vault.away = False
    assert stack.answers() == [(1, "refused")]
    assert "came after" in stack.status.summary
    stack.request("resume", secret="db")
    assert stack.answers()[-1] == (2, "done")


def test_a_waiting_pause_and_resume_leave_a_later_pause_of_an_operator_in_force(stack):
    stack.request("pause", secret="db", reason="rotation")
    stack.request("resume", secret="db")
    stack.tick()
    stack.tick()
    stack.ask("pause")
    pauses = stack.look().pauses
    assert (stack.answers(), stack.look().pauses) == ([(1, "done"), (2, "refused")], pauses)


def test_an_approval_reaches_the_version_written_just_before_it(stack):
    stack.close_windows()
    stack.write("p2")
    stack.seconds_pass(3)
    stack.write("p3")
    stack.request("approve", secret="db", outside_windows="true")
    stack.seconds_pass(60, rest=4)
    assert (stack.specs, stack.alias) == ({"db_v3"}, "p3")


@pytest.mark.parametrize("case", ["written later", "mirrored later", "other number", "deleted"])
def test_an_approval_reaches_no_version_that_its_writer_cannot_have_meant(stack, case):
    stack.close_windows()
    stack.write("p2")
    stack.seconds_pass(3)
    number = {"version": "1"} if case == "other number" else {}
    stack.request("approve", secret="db", outside_windows="true", **number)
    if case == "deleted":
        stack.vault.delete("db", 2)
    elif case != "other number":
        stack.write("p3")
    if case == "mirrored later":
        document = stack.vault.documents.pop(PATH)
        stack.seconds_pass(3)
        stack.vault.documents[PATH] = document
    assert (stack.answers(), stack.look().approvals) == ([(1, "refused")], {})


def test_an_approval_of_all_leaves_a_later_version_out(stack):
    stack.desired = replace(stack.desired, max_services=1)
    stack.request("approve")
    document = stack.vault.documents.pop(PATH)
    stack.write("p2")
    stack.seconds_pass(3)
    stack.vault.documents[PATH] = document
    assert stack.answers() == [(1, "refused")]
    stack.request("approve")
    assert (stack.answers()[-1], stack.look().approvals["db"].version) == ((2, "done"), 2)


@pytest.mark.parametrize("asked_first", [True, False])
def test_the_next_generation_is_approved_only_if_it_was_requested_before(asked_first):
    desired = desired_of(secrets=[leased("api", rotate_on=KvPath("", "kv", "rotate"))])
    desired = replace(desired, rollout=replace(desired.rollout, windows=CLOSED))
    rotate = KvDocument("", 1, {1: KvVersion(timestamp(NOW - (9 if asked_first else 1)))})
    origin = RequestOrigin(by="", written=timestamp(NOW - 5), read_versions=lambda _: rotate)
    view = leased_world([generation_secret(1)]).swarm
    operator = OperatorForVaultRequests(None, desired, view, origin, lambda: NOW)
    request = operator.parse_request(
        {"command": "approve", "secret": "db", "outside_windows": True}
    )
    if asked_first:
        operator.carry_out(request)
        assert NEXT_GENERATION in operator.changes.put["vault-bridge.approved.db"]
    else:
        with pytest.raises(RequestRefused):
            operator.carry_out(request)


def test_two_leaders_carry_a_request_out_once(stack, monkeypatch):
    """The second one answers while the first reads the request, and an operator resumes."""
    read_version = stack.vault.read_version

    def overtaken(*arguments):
        monkeypatch.undo()
        stack.process("second").step()
        stack.ask("resume")
        return read_version(*arguments)

    stack.request("pause", secret="db")
    monkeypatch.setattr(stack.vault, "read_version", overtaken)
    assert (stack.answers(), stack.look().pauses) == ([(1, "done")], {})


def test_the_evidence_names_a_pause_that_the_next_request_has_lifted(stack):
    stack.settings = replace(stack.settings, audit=AuditSettings())
    stack.restart()
    stack.request("pause", reason="audit")
    stack.request("resume")
    stack.vault.documents[PATH]["versions"]["1"]["created_by"] = {"actor": "team"}
    stack.cycle()
    records = (json.loads(line).get("record", {}) for line in stack.said.getvalue().splitlines())
    asked = [record["asked_by"] for record in records if record.get("act") == "asked"]
    assert [(by["command"], by["name"]) for by in asked] == [
        ("pause", f"vault:kv/{PATH} v1 (team)"),
        ("resume", f"vault:kv/{PATH} v2"),
    ]


def test_a_pending_rollback_that_came_later_is_not_cancelled(stack):
    stack.rotate("p2")
    stack.request("resume")
    stack.tick()
    stack.ask("rollback", None)
    assert stack.answers() == [(1, "refused")]
    assert stack.version("db_v2").rolled_back


def _answer_to(stack, command, **fields):
    number = stack.request(command, **fields)
    stack.cycle()
    return next(a.message for a in stack.look().vault_requests.answers if a.version == number)


def test_an_answer_quotes_a_reason_as_it_was_written(stack):
    reason = "no `vault-bridge retry db` without --reason"
    _answer_to(stack, "pause", reason=reason)
    assert reason in _answer_to(stack, "pause")


@pytest.mark.parametrize(
    ("paused", "command", "fields", "advised"),
    [
        ({}, "pause", {"secret": "db"}, "`command=resume secret=db`"),
        ({}, "resume", {"secret": "db"}, "`command=resume` resumes all"),
        ({}, "approve", {}, "`all_waves=true`"),
        ({}, "resume", {"reason": "x" * 5000}, "`reason` has 5,000 characters"),
        ({"secret": "db"}, "pause", {"secret": "db"}, "`command=resume secret=db` lifts"),
    ],
)
def test_an_answer_advises_fields_of_a_request(stack, paused, command, fields, advised):
    _answer_to(stack, "pause", **paused)
    assert advised in _answer_to(stack, command, **fields)
