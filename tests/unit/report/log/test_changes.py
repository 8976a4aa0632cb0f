"""Each change is logged once, and a change of many secrets as one line."""

from dataclasses import replace
from typing import Any

from bridge.model.cycle.actions import CreateSecret
from bridge.model.cycle.conditions import Condition, Hold
from bridge.model.cycle.memory import Outcome, Result
from bridge.model.cycle.plan import Plan
from bridge.model.reasons import Reason, State
from bridge.model.stored.refusals import ContentVerdict, RefusedWrite
from bridge.report.log.changes import MAX_SIMILAR_LINES, StateLog
from tests.support.builders import identity, wanted


class _Log:
    def __init__(self) -> None:
        self.lines: list[tuple[str, dict[str, Any]]] = []

    def info(self, event: str, **fields: Any) -> None:
        self.lines.append((event, fields))

    warning = info

    def take_events(self) -> list[str]:
        """Return the events since the last time."""
        events = [event for event, _ in self.lines]
        self.lines.clear()
        return events


def _plan(count: int, *, held: bool, reason: Reason = Reason.VAULT_UNREACHABLE) -> Plan:
    names = [f"s{n}" for n in range(count)]
    reason = reason if held else Reason.UP_TO_DATE
    state = State.HELD if held else State.SYNCED
    conditions = tuple(
        Condition(
            name=name, state=state, reason=reason, message="", vault_version=None, running_version=1
        )
        for name in names
    )
    holds = (
        tuple(Hold(secret=name, reason=reason, message="no answer") for name in names)
        if held
        else ()
    )
    return Plan(chains=(), holds=holds, conditions=conditions)


def test_each_change_is_logged_once() -> None:
    log = _Log()
    state_log = StateLog(log)
    state_log.log_changes(_plan(2, held=False))
    assert log.take_events() == ["state", "state"]
    state_log.log_changes(_plan(2, held=False))
    assert log.take_events() == []
    state_log.log_changes(_plan(2, held=True, reason=Reason.PATH_MISSING))
    assert log.take_events() == ["held", "held"]  # the state is the hold
    state_log.log_changes(_plan(2, held=True, reason=Reason.PATH_MISSING))
    assert log.take_events() == []
    state_log.log_changes(_plan(2, held=False))
    assert log.take_events() == [
        "no_longer_held",
        "no_longer_held",
    ]  # the state is as it was before


def test_outage_and_recovery_are_one_line_each() -> None:
    log = _Log()
    state_log = StateLog(log)
    for held in (False, True, True, False):
        state_log.log_changes(_plan(2, held=held))
    assert log.take_events() == ["state", "state", "held", "no_longer_held"]


def test_many_changes_of_one_kind_are_one_line() -> None:
    log = _Log()
    state_log = StateLog(log)
    for held in (False, True, False):
        state_log.log_changes(_plan(MAX_SIMILAR_LINES + 1, held=held, reason=Reason.PATH_MISSING))
    assert log.take_events() == ["state", "held", "no_longer_held"]


def test_a_refusal_that_was_logged_is_not_logged_as_a_hold_too() -> None:
    log = _Log()
    state_log = StateLog(log)
    state_log.log_changes(_plan(1, held=False))
    refused = CreateSecret(
        secret="s0",
        identity=identity(2),
        content=wanted("s0").content,
        docker_name="s0_v2",
        labels={},
        reason=Reason.NEW_VERSION,
        why="new",
    )
    verdict = ContentVerdict(refused.identity, "", Reason.FIELD_MISSING, "it has no field")
    state_log.mark_as_logged(Outcome(refused, Result.REFUSED, "it has no field", verdict))
    state_log.log_changes(_plan(1, held=True, reason=Reason.FIELD_MISSING))
    assert log.take_events() == ["state"]
    state_log.log_changes(_plan(1, held=False))
    assert log.take_events() == ["no_longer_held"]


def test_failure_stays_one_state_during_the_rollback() -> None:
    log = _Log()
    state_log = StateLog(log)
    for state, reason in (
        (State.ROLLING, Reason.ROLLING),
        (State.DEGRADED, Reason.ROLL_FAILED),
        (State.ROLLING, Reason.GOING_BACK),
        (State.DEGRADED, Reason.ROLL_FAILED),
    ):
        condition = replace(_plan(1, held=False).conditions[0], state=state, reason=reason)
        state_log.log_changes(Plan(chains=(), holds=(), conditions=(condition,)))
    assert [fields["state"] for _, fields in log.lines] == ["Rolling", "Degraded"]


def test_overdue_secret_is_logged_once() -> None:
    log = _Log()
    state_log = StateLog(log)
    notices = [
        Hold(secret=f"s{n}", reason=Reason.OVERDUE, message="old")
        for n in range(MAX_SIMILAR_LINES + 1)
    ]
    for some in (notices[:1], notices[:1], notices):
        state_log.log_changes(Plan(chains=(), holds=(), conditions=(), notices=tuple(some)))
    assert log.take_events() == ["overdue"] * (1 + MAX_SIMILAR_LINES)
    state_log = StateLog(log)
    state_log.log_changes(Plan(chains=(), holds=(), conditions=(), notices=tuple(notices)))
    ((event, fields),) = log.lines
    assert (event, fields["count"]) == ("overdue", MAX_SIMILAR_LINES + 1)


def test_unread_secret_is_not_logged_as_rolling() -> None:
    """The secrets of trees are in this state when a bridge starts."""
    log = _Log()
    state_log = StateLog(log)
    plan = _plan(1, held=False)
    reading = replace(plan.conditions[0], state=State.ROLLING, reason=Reason.LOOKING_AGAIN)
    state_log.log_changes(replace(plan, conditions=(reading,)))
    assert log.take_events() == []
    state_log.log_changes(plan)
    assert log.take_events() == ["state"]


def test_hold_is_not_lifted_during_a_retry() -> None:
    """Otherwise each retry would log two lines."""
    log = _Log()
    state_log = StateLog(log)
    refused = _plan(1, held=True, reason=Reason.VAULT_REFUSED)
    state_log.log_changes(refused)
    trying = replace(
        _plan(1, held=False), refusals={"s0": RefusedWrite(Reason.VAULT_REFUSED, "no", "", ())}
    )
    log.take_events()
    state_log.log_changes(trying)
    state_log.log_changes(refused)
    assert "no_longer_held" not in (events := log.take_events())
    assert "held" not in events
    state_log.log_changes(_plan(1, held=False))
    assert "no_longer_held" in log.take_events()


def test_a_removed_secret_is_forgotten() -> None:
    log = _Log()
    state_log = StateLog(log)
    for count in (2, 1, 2):
        state_log.log_changes(_plan(count, held=False))
    assert [fields["secret"] for _, fields in log.lines] == ["s0", "s1", "s1"]
