"""Each command and each request from Vault, crossed with what no poll has seen yet."""

from dataclasses import replace
from functools import partial

import pytest

from bridge.model.configuration.desired import Retain
from bridge.model.stored.vault_reads import READ, VaultRead, VaultReadAnswer
from bridge.operate import fresh_read
from bridge.operate.refusal import RequestRefused
from bridge.operate.requests import Operator
from bridge.servers.label_writes import write_state_config_labels
from tests.support.commands import at_rest, read_by_leader, run_command
from tests.support.fakes import POISON, Crash
from tests.support.fakes.store import secrets_of
from tests.support.requests import WITH_REQUESTS
from tests.unit.operate.request_site import Requested


class Resting(Requested):
    """Version N has the value pN. It records each value that a service or the alias gets."""

    settings = at_rest(WITH_REQUESTS)

    def __init__(self, state="good"):
        self.delivered = None
        super().__init__(max_in_flight=3)
        self.desired = replace(self.desired, retain=Retain(9, 0.0))
        if state == "held":
            self.close_windows()
        if state == "paused":
            self.ask("pause")
        if state != "first":
            self.write(POISON if state == "failed" else "p2")
        self.seconds_pass(60, rest=3)
        if state == "rolled back":
            self.ask("rollback", None)
            self.seconds_pass(60, rest=3)
        self.begin_gap()
        self.delivered = set()
        self.rolled_out = set()

    def begin_gap(self):
        self.clock.now += 30 - (self.clock() - 15) % 30
        self.restart()
        self.cycle()

    def a_cycle_has_ended(self):
        if self.delivered is not None:
            self.delivered |= self.values
            self.rolled_out |= self.in_specs

    @property
    def in_specs(self):
        specs = (raw["Spec"]["TaskTemplate"] for raw in self.swarm.services())
        return {self.swarm.value(ref["SecretID"]) for spec in specs for ref in secrets_of(spec)}

    @property
    def values(self):
        return self.in_specs | {self.alias}

    def write_next(self):
        self.tick()
        self.write(f"p{self.vault.current('db') + 1}")
        self.tick()

    def unread(self, event):
        for _ in range(
            {"write": 1, "two writes": 2, "deleted write": 1, "sealed": 1}.get(event, 0)
        ):
            self.write_next()
        if event in ("deletion", "deleted write"):
            self.vault.delete("db", self.vault.current("db"))
        known = self.former.vault.paths
        self.seconds_pass(1)
        assert self.former.vault.paths == known
        self.vault.away = event == "sealed"

    def finish(self):
        self.seconds_pass(3)
        self.vault.away = False
        self.clock.now += 60
        self.seconds_pass(90, rest=4)
        assert not self.look().reads


EVENTS = ("write", "two writes", "deletion", "deleted write", "write after", "sealed")

# For each event: the exit code with --wait, and the version that the services end on.
COMMANDS = {
    ("good", "rollback db"): ((0, 2), (0, 2), (0, 1), (0, 2), (3, 3), (3, 3)),
    ("good", "rollback db --to 2"): ((0, 2), (0, 2), (0, 2), (0, 2), (3, 3), (0, 2)),
    ("good", "rollback db --to 1"): ((0, 1), (0, 1), (0, 1), (0, 1), (3, 3), (0, 1)),
    ("first", "rollback db"): ((0, 1), (0, 1), (3, 1), (0, 1), (3, 2), (3, 2)),
    ("held", "approve db --outside-windows"): ((0, 3), (0, 4), (3, 1), (3, 1), (3, 1), (0, 2)),
    ("paused", "resume db"): ((0, 3), (0, 4), (3, 1), (3, 2), (0, 3), (0, 3)),
    ("paused", "resume"): ((0, 3), (0, 4), (3, 1), (3, 2), (0, 3), (0, 3)),
    ("rolled back", "resume db"): ((0, 3), (0, 4), (3, 1), (3, 2), (0, 3), (0, 3)),
    ("failed", "retry db"): ((0, 3), (0, 4), (3, 1), (3, 1), (0, 3), (5, 3)),
    ("good", "resync db"): ((0, 3), (0, 4), (0, 2), (3, 2), (0, 3), (0, 3)),
    ("good", "pause db"): ((0, 2),) * 6,
}


@pytest.mark.parametrize("event", EVENTS)
@pytest.mark.parametrize(("state", "line"), COMMANDS)
def test_a_command_acts_on_what_vault_has(state, line, event):
    code, version = COMMANDS[state, line][EVENTS.index(event)]
    stack = Resting(state)
    before = stack.values
    stack.unread(event)
    then = stack.write_next if event == "write after" else lambda: None
    exit_code, reply = run_command(stack, line if "pause" in line else f"{line} --wait", then)
    assert exit_code == code, reply
    if code == 0 and event not in ("write after", "sealed"):
        assert f"p{version}" in stack.values
    if line.startswith(("rollback", "approve")):
        assert ("Vault was not read" in reply) == (event == "sealed")
    stack.finish()
    assert stack.values == {f"p{version}"}
    if event in ("write", "two writes") and state == "rolled back":
        assert stack.rolled_out == before | {f"p{version}"}  # the alias may have the released v2
    elif event in ("write", "two writes", "deletion"):
        assert stack.delivered <= before | {f"p{version}"}


# For each event: the answer, and the version that the services end on.
DONE = [("done", version) for version in range(5)]
REQUESTS = {
    ("held", "approve"): (DONE[3], DONE[4], *[("refused", 1)] * 3, DONE[3]),
    ("paused", "resume"): (DONE[3], DONE[4], DONE[1], DONE[2], DONE[3], DONE[3]),
    ("failed", "retry"): (DONE[3], DONE[4], DONE[1], DONE[1], DONE[3], DONE[3]),
    ("good", "pause"): (DONE[2],) * 6,
}


@pytest.mark.parametrize("event", EVENTS)
@pytest.mark.parametrize(("state", "command"), REQUESTS)
def test_a_request_in_vault_acts_on_what_vault_has(state, command, event):
    result, version = REQUESTS[state, command][EVENTS.index(event)]
    stack = Resting(state)
    before = stack.values
    stack.unread(event)
    stack.request(command, secret="db", **({"outside_windows": True} if state == "held" else {}))
    if event == "write after":
        stack.write_next()
    stack.finish()
    assert (stack.answers(), stack.values) == ([(1, result)], {f"p{version}"})
    if event != "deleted write":
        assert stack.delivered <= before | {f"p{version}"}


@pytest.mark.parametrize("through_vault", [False, True])
def test_an_approval_of_all_reaches_an_unread_write(through_vault):
    stack = Resting()
    stack.desired = replace(stack.desired, max_services=1)
    stack.begin_gap()
    stack.unread("write")
    if through_vault:
        stack.request("approve")
    else:
        assert run_command(stack, "approve --wait")[0] == 0
    stack.finish()
    assert stack.values == {"p3"}


def test_a_write_while_approve_waits_for_the_leader_is_not_approved():
    stack = Resting("held")

    def slow_read(secrets):
        stack.write_next()
        return read_by_leader(stack, secrets)

    operator = Operator(stack.swarm, stack.desired, clock=stack.clock, read_vault=slow_read)
    with pytest.raises(RequestRefused, match="newer than this request"):
        operator.approve("db", "", outside_windows=True)


@pytest.mark.parametrize("skew", [-600, 600])
@pytest.mark.parametrize(
    ("state", "line", "value"),
    [("good", "rollback db", "p2"), ("held", "approve db --outside-windows", "p3")],
)
def test_the_operators_clock_does_not_choose_the_version(state, line, value, skew):
    stack = Resting(state)
    stack.unread("write")
    operator = Operator(
        stack.swarm,
        stack.desired,
        clock=lambda: stack.clock() + skew,
        read_vault=lambda secrets: read_by_leader(stack, secrets),
    )
    if "rollback" in line:
        operator.rollback("db", None, "")
    else:
        operator.approve("db", "", outside_windows=True)
    stack.finish()
    assert stack.values == {value}


@pytest.mark.parametrize("done", [False, True])
@pytest.mark.parametrize("after", range(4))
def test_the_next_bridge_corrects_a_rollback_that_missed_a_write(after, done):
    stack = Resting()
    stack.write_next()
    stack.ask("rollback", None)
    stack.restart()
    stack.cycle_with_trouble(after, done, Crash())
    stack.finish()
    assert stack.delivered == {"p2"}


def test_a_deleted_write_does_not_overrule_the_announced_target():
    stack = Resting()
    stack.unread("deleted write")
    stack.ask("rollback", None)
    stack.finish()
    assert stack.values == {"p1"}


def test_a_slow_clock_of_the_operator_lets_no_write_in_after_a_seal():
    stack = Resting()
    stack.unread("sealed")
    read = partial(read_by_leader, stack)
    operator = Operator(
        stack.swarm, stack.desired, clock=lambda: stack.clock() - 60, read_vault=read
    )
    operator.rollback("db", 2, "")
    stack.finish()
    assert stack.delivered == {"p2"}


def test_a_correction_after_that_rollback_is_rolled_out():
    stack = Resting()
    stack.write_next()
    stack.ask("rollback", None)
    stack.write_next()
    stack.finish()
    assert (stack.values, stack.delivered) == ({"p4"}, {"p2", "p4"})


@pytest.mark.parametrize("event", ["write", "deleted write"])
def test_a_second_rollback_goes_further_back(event):
    stack = Resting()
    stack.unread(event)
    assert [run_command(stack, "rollback db --wait")[0] for _ in range(2)] == [0, 0]
    stack.vault.undelete("db", 3)
    stack.finish()
    assert (stack.values, stack.delivered) == ({"p1"}, {"p1", "p2"})


@pytest.mark.parametrize("event", ["write", "sealed"])
def test_resume_releases_what_a_rollback_has_kept_out(event):
    stack = Resting()
    stack.unread(event)
    assert run_command(stack, "rollback db --to 2 --wait")[0] == 0
    assert run_command(stack, "approve db --all-waves")[0] == 3
    run_command(stack, "resume db")
    stack.finish()
    assert stack.values == {"p3"}


def test_no_rollback_returns_to_a_version_that_was_just_destroyed():
    stack = Resting()
    stack.vault.destroy("db", 1)
    assert run_command(stack, "rollback db")[0] == 3
    assert not stack.look().operator_requests


def test_a_leader_that_is_stuck_only_delays_the_command(monkeypatch):
    stack = Resting()
    monkeypatch.setattr(stack, "cycle", lambda: None)
    assert "did not answer" in read_by_leader(stack, ["db"]).error
    assert not stack.look().reads


def test_the_label_of_a_killed_command_is_removed():
    stack = Resting()
    question = VaultRead(secrets=("unknown",), at=stack.clock.text)
    write_state_config_labels(
        stack.swarm, "default", {f"{READ}1": question.write(), f"{READ}2": "{"}, {}
    )
    stack.seconds_pass(2)
    assert stack.look().reads == {"1": replace(question, answer=VaultReadAnswer())}
    stack.clock.now += fresh_read.ABANDONED_AFTER_SECONDS
    stack.seconds_pass(2)
    assert not stack.look().reads
