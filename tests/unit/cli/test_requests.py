"""The operators' commands: their requests, their output, and ``--wait``."""

import json
from dataclasses import replace
from typing import Any, cast

import pytest
from click.testing import CliRunner, Result

from bridge.cli import cli, requests
from bridge.cli.shared import Options
from bridge.config import Configuration
from bridge.model.configuration.auth.token_file import TokenFile
from bridge.model.configuration.settings import DockerSettings, Settings, VaultSettings
from bridge.model.content.payload import Concealed
from bridge.model.cycle.conditions import Condition, Hold, LeaseCondition, ServiceCondition
from bridge.model.cycle.plan import Plan
from bridge.model.reasons import Reason, State
from bridge.model.stored.leased import UnconfirmedUser
from bridge.model.wait_until import WaitUntil
from bridge.operate.follow import RequestTimedOut
from bridge.operate.refusal import RequestRefused
from bridge.operate.requests import Operator
from bridge.servers.label_writes import write_state_config_labels
from bridge.servers.swarm import Swarm
from tests.support.builders import (
    desired_of,
    generation_secret,
    leased,
    leased_world,
    plan_of,
    service_of,
)
from tests.support.fakes import Clock, FakeSwarm

CALLS = [
    (["pause"], ("pause", ("", "")), {}),
    (["pause", "db", "--reason", "why"], ("pause", ("db", "why")), {}),
    (["resume"], ("resume", ("", "")), {}),
    (["rollback", "db", "--to", "v3"], ("rollback", ("db", 3, "")), {}),
    (["rollback", "db"], ("rollback", ("db", None, "")), {}),
    (["retry", "db"], ("retry", ("db", "")), {"more": ()}),
    (["rotate", "db"], ("rotate", ("db", "")), {"at_once": False, "first": False}),
    (["rotate", "db", "--now"], ("rotate", ("db", "")), {"at_once": True, "first": False}),
    (["rotate", "db", "--revoke-first"], ("rotate", ("db", "")), {"at_once": False, "first": True}),
    (["resync", "db"], ("resync", ("db", "")), {}),
    (["approve", "db"], ("approve", ("db", "")), {"all_waves": False, "outside_windows": False}),
    (["forget", "db"], ("forget", ("db", "")), {}),
]
WAITING = ["resume", "rollback", "retry", "rotate", "resync", "approve"]


def _plan_after_a_tested_rollout() -> Plan:
    api = service_of("api", "db_v1", has_health_test=True)
    world = leased_world([generation_secret(1)], [api])
    return plan_of(desired_of(secrets=[leased("api")]), world)


class _Operator:
    """Records the latest request, and stores nothing."""

    has_requested = False
    expected = ()

    def __init__(self) -> None:
        self.asked: tuple[str, tuple[Any, ...]] = ("", ())
        self.more: dict[str, Any] = {}
        self.followed: tuple[str, float, WaitUntil] | None = None
        self.trouble: Exception | None = None
        self.plan = _plan_after_a_tested_rollout()

    def __getattr__(self, name: str) -> Any:
        def request(*args: Any, **more: Any) -> str:
            self.asked, self.more = (name, args), more
            return "It is asked for."

        return request

    def secret_called(self, name: str) -> str:
        return name.removesuffix("_password")

    def fields_of(self, _name: str) -> list[str]:
        return []

    def add_latest_vault_writes_to_wait_for(self, _name: str) -> list[str]:
        return []

    def follow(
        self,
        _swarm: Any,
        _desired: Any,
        name: str,
        timeout: float,
        *,
        until: WaitUntil,
        show_progress: Any,
        **_: Any,
    ) -> Plan:
        self.followed = name, timeout, until
        show_progress("Waiting for it.")
        if self.trouble:
            raise self.trouble
        return self.plan


@pytest.fixture
def operator(monkeypatch: pytest.MonkeyPatch) -> _Operator:
    recorder = _Operator()
    servers = Settings(
        vault=VaultSettings(address="http://v", auth=TokenFile("")),
        docker=DockerSettings("unix:///nowhere"),
    )
    configuration = Configuration(desired_of("api"), servers)
    monkeypatch.setattr(Options, "load", lambda _options, **_: configuration)
    monkeypatch.setattr(requests, "Operator", lambda _swarm, _desired, **_: recorder)
    monkeypatch.setattr(requests, "wait_for_request", recorder.follow)
    monkeypatch.setattr(requests, "read_users_whose_sessions_would_stay", lambda *_: [])
    return recorder


def _run(*arguments: str) -> Result:
    return CliRunner().invoke(cli, arguments)


@pytest.mark.parametrize(("line", "asked", "more"), CALLS, ids=lambda value: str(value)[:40])
def test_command_passes_its_arguments_to_the_operator(
    operator: _Operator, line: list[str], asked: tuple[str, tuple[Any, ...]], more: dict[str, Any]
) -> None:
    result = _run(*line)
    assert result.exit_code == 0, result.output
    assert (operator.asked, operator.more) == (asked, more)
    assert result.output == "It is asked for.\n"
    assert operator.followed is None


@pytest.mark.parametrize(("command", "name"), [("resync", "db"), ("forget", "db_password")])
def test_a_file_stands_for_its_secret_unless_it_is_to_be_forgotten(operator, command, name) -> None:
    _run(command, "db_password")
    assert operator.asked == (command, (name, ""))


@pytest.mark.parametrize("command", WAITING)
def test_a_command_waits_until_services_are_rolled(operator: _Operator, command: str) -> None:
    result = _run(command, "--wait", "db", "--timeout", "90s")
    assert result.output == "It is asked for.\nWaiting for it.\nDone.\n"
    assert operator.followed == ("db", 90.0, WaitUntil.ROLLED)


@pytest.mark.parametrize("command", ["pause", "forget"])
def test_pause_and_forget_have_no_wait_option(operator: _Operator, command: str) -> None:
    assert "No such option" in _run(command, "db", "--wait").output


def test_rotate_can_wait_until_the_former_credential_is_invalid(operator: _Operator) -> None:
    assert "no longer valid" in _run("rotate", "--wait=ended", "db").output
    assert operator.followed == ("db", 600.0, WaitUntil.ENDED)


@pytest.mark.parametrize("wait", [False, True])
def test_json_prints_a_single_document(operator: _Operator, wait: bool) -> None:
    result = _run("retry", "db", "--json", *(["--wait"] if wait else []))
    assert json.loads(result.output) == {"asked": "It is asked for.", "done": wait}


def test_json_is_printed_even_if_waiting_fails(operator: _Operator) -> None:
    operator.trouble = RequestTimedOut("not in time")
    result = _run("retry", "db", "--json", "--wait")
    assert result.exception is operator.trouble
    assert json.loads(result.output) == {"asked": "It is asked for.", "done": False}


def test_done_is_not_printed_if_waiting_fails(operator: _Operator) -> None:
    operator.trouble = RequestTimedOut("not in time")
    assert _run("retry", "db", "--wait").output == "It is asked for.\nWaiting for it.\n"


def _plan(state: State, reason: Reason, *holds: Hold) -> Plan:
    """Return the plan after a command: one service of ``db`` in this state."""
    api = ServiceCondition(name="api", version=1, state=state, reason=reason, message="why")
    db = Condition(
        name="db",
        state=state,
        reason=reason,
        message="api: why",
        vault_version=2,
        running_version=1,
        services=(api,),
    )
    return Plan(chains=(), holds=holds, conditions=(db,))


def _held(secret: str, reason: Reason, service: str = "") -> Hold:
    return Hold(secret=secret, service=service, reason=reason, message="held")


_QUARANTINED = _plan(State.HELD, Reason.SET_ASIDE, _held("db", Reason.SET_ASIDE, "api"))
_SYNCED = State.SYNCED, Reason.UP_TO_DATE


@pytest.mark.parametrize(
    ("command", "plan", "code"),
    [
        ("retry", _plan(State.DEGRADED, Reason.ROLL_FAILED), 5),
        ("rollback", _plan(State.DEGRADED, Reason.ROLL_FAILED), 5),
        ("resume", _QUARANTINED, 0),  # it lifted a pause, and the rollback stays
        ("rollback", _QUARANTINED, 0),  # the quarantine was requested
        ("rollback", _plan(*_SYNCED, _held("db", Reason.FIELD_MISSING)), 0),
        ("rollback", _plan(State.HELD, Reason.PAUSED, _held("db", Reason.PAUSED, "api")), 3),
        ("retry", _plan(*_SYNCED, _held("other", Reason.FIELD_MISSING)), 0),
        ("retry", _plan(*_SYNCED, _held("db", Reason.VAULT_UNREACHABLE)), 0),  # not queried
    ],
)
def test_wait_exits_with_the_outcome_of_the_request(
    operator: _Operator, command: str, plan: Plan, code: int
) -> None:
    operator.plan = plan
    result = _run(command, "db", "--wait")
    assert result.exit_code == code, result.output
    assert ("Done." in result.output) == (code == 0)
    assert ("db on api: why" in result.stderr) == (code != 0)
    assert json.loads(_run(command, "db", "--wait", "--json").output)["done"] == (code == 0)


@pytest.mark.parametrize(("is_known", "code"), [(True, 3), (False, 0)])
def test_only_a_user_who_is_known_to_stay_fails_the_command(operator, is_known, code) -> None:
    user = UnconfirmedUser(name="v-1", may_log_in=True, logs_in=is_known)
    ends = dict.fromkeys(("lease_expires_at", "custody_expires_at", "max_expiry"))
    lease = LeaseCondition(version=2, next="", unconfirmed_users=(user,), **ends)
    (condition,) = _plan(*_SYNCED).conditions
    operator.plan = Plan(chains=(), holds=(), conditions=(replace(condition, leases=(lease,)),))
    result = _run("rotate", "db", "--wait=ended")
    assert result.exit_code == code
    assert "lock or drop the user v-1" in result.stderr
    assert "no longer valid" not in result.output


@pytest.mark.parametrize("paused", ["", "db"])
def test_revoke_first_is_refused_during_a_pause(paused: str) -> None:
    """No replacement would be issued during the pause."""
    swarm = FakeSwarm(Clock())
    generation = generation_secret(1)
    swarm.create_secret(generation.name, Concealed(b"x"), generation.labels)
    desired = desired_of(secrets=[leased("api")])
    write_state_config_labels(cast("Swarm", swarm), desired.instance, {}, {})
    operator = Operator(cast("Swarm", swarm), desired)
    operator.pause(paused, "a freeze")
    with pytest.raises(RequestRefused, match="a freeze") as refused:
        operator.rotate("db", "", at_once=False, first=True)
    assert refused.value.hint == f"run `vault-bridge resume{' db' if paused else ''}` first"
    operator.rotate("db", "", at_once=True, first=False)
    operator.resume(paused, "")
    operator.rotate("db", "", at_once=False, first=True)
