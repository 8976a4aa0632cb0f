"""The replies to operators' requests, which follow from the swarm's state."""

from dataclasses import replace
from typing import Any, cast

import pytest

from bridge.errors import SwarmUnreachable
from bridge.model.configuration.window import Window
from bridge.model.content.payload import Concealed
from bridge.model.cycle.conditions import Condition, ServiceCondition
from bridge.model.cycle.leadership import (
    HOLDER_LABEL,
    VAULT_ERRORS_LABEL,
    LeaderLeaseHolder,
    leader_lease_config_name,
    write_vault_errors,
)
from bridge.model.cycle.plan import Plan
from bridge.model.reasons import Reason, State
from bridge.model.stored.marks import Quarantine, QuarantineCause, quarantine_label_name
from bridge.model.stored.requests import RequestCommand
from bridge.model.swarm.view import SwarmView
from bridge.model.vault.view import ALL_SECRETS
from bridge.model.versions.documents import Unreadable
from bridge.model.versions.labels import DELETION, FAILED, GOOD, SHAPE, UNUSED
from bridge.model.versions.names import state_config_name
from bridge.observe.swarm.read import read_swarm_view
from bridge.operate import follow as follow_module
from bridge.operate.follow import RequestTimedOut, wait_for_request
from bridge.operate.refusal import RequestRefused
from bridge.operate.requests import Operator
from bridge.servers.swarm import Swarm
from tests.support.builders import PATH_CREATED, desired_of, leased, secret_of
from tests.support.fakes import Clock, FakeSwarm
from tests.support.rollout_rules import serial_rollout

GOOD_ONE = {GOOD: PATH_CREATED}
ROLLED_BACK = {
    quarantine_label_name(): Quarantine(QuarantineCause.OPERATOR, PATH_CREATED, "it leaks").write()
}


class _Scene:
    """Versions of ``db`` with labels of their own, a service ``api``, and an operator.

    A bridge leads, and finds Vault sealed.
    """

    def __init__(
        self,
        *labels: dict[str, str],
        has_state: bool = True,
        led: bool = True,
        sealed: bool = False,
    ) -> None:
        self.clock = clock = Clock()
        fake = FakeSwarm(clock)
        self.api = fake.deploy("api", 1, "pause")
        if has_state:
            fake.create_config(state_config_name("default"), b"", {})
        if led:
            holder = LeaderLeaseHolder(
                id="1", host="m1", process="", configuration="", at=clock.text
            )
            unreadable = {ALL_SECRETS: Unreadable(Reason.VAULT_UNREACHABLE, "Vault is sealed")}
            leads = {
                HOLDER_LABEL: holder.write(),
                VAULT_ERRORS_LABEL: write_vault_errors(unreadable),
            }
            fake.create_config(leader_lease_config_name("default"), b"", leads)
        for version, more in enumerate(labels, 1):
            secret = secret_of(version, labels=more)
            fake.create_secret(secret.name, Concealed(b"x"), secret.labels)
        self.operator = Operator(cast("Swarm", fake), desired_of("api"), clock=clock)
        self.swarm = fake

    def deploys(self, version: int) -> None:
        """Add a service that has a version."""
        secrets = self.swarm.secrets()
        (secret_id,) = (raw["ID"] for raw in secrets if raw["Spec"]["Name"] == f"db_v{version}")
        file = {"Name": "db", "UID": "0", "GID": "0", "Mode": 0o444}
        used = {"SecretID": secret_id, "SecretName": f"db_v{version}", "File": file}
        self.swarm.deploy(f"on_{version}", 1, "pause", secrets=[used])

    def follow(self, timeout: float, messages: list[str] | None = None) -> Plan:
        """Wait until the request is carried out."""
        notify = (messages if messages is not None else []).append
        swarm, desired = cast("Swarm", self.swarm), desired_of("api")
        return wait_for_request(
            swarm, desired, "db", timeout, show_progress=notify, clock=self.clock
        )

    def read(self) -> SwarmView:
        """Return the current view of the swarm."""
        return read_swarm_view(cast("Swarm", self.swarm), "default", 0.0)

    def failed(self) -> dict[str, str]:
        """Return the label of a version that the service failed on."""
        return {
            quarantine_label_name(self.api): Quarantine(
                QuarantineCause.FAILURE, PATH_CREATED, "task: exit 3"
            ).write()
        }


def _failed() -> dict[str, str]:
    return _Scene().failed()


def test_rollback_to_a_doubtful_version_warns() -> None:
    scene = _Scene(
        GOOD_ONE | {UNUSED: PATH_CREATED}, _failed(), {FAILED: PATH_CREATED}, GOOD_ONE, GOOD_ONE
    )
    rollback = scene.operator.rollback
    assert "as unused since" in rollback("db", 1, "")
    assert "set aside for api, and is used there again: task: exit 3" in rollback("db", 2, "")
    assert "has failed on db_v3" in rollback("db", 3, "")
    assert (
        rollback("db", None, "")
        == "Services will be rolled back to version 4 of db and stay there."
    )


def test_hint_names_only_versions_that_exist() -> None:
    for labels, named in (((GOOD_ONE,), ""), ((_failed(), GOOD_ONE), "`--to 1` goes back to")):
        with pytest.raises(RequestRefused, match="no earlier version") as refused:
            _Scene(*labels).operator.rollback("db", None, "")
        assert ("--to" in refused.value.hint, named in refused.value.hint) == (bool(named), True)


def test_wrong_command_is_answered_with_the_right_one() -> None:
    failed = _Scene(GOOD_ONE, _failed()).operator
    assert "stays set aside for api after a failure" in failed.resume("db", "")
    assert "`vault-bridge retry db`" in failed.resume("db", "")
    assert failed.retry("db", "") == "What failed of db will be retried."
    rolled_back = _Scene(GOOD_ONE, ROLLED_BACK).operator
    with pytest.raises(RequestRefused, match="`vault-bridge resume db` undoes the rollback"):
        rolled_back.retry("db", "")
    assert rolled_back.resume("db", "") == "No longer set aside by an operator: db_v2."
    both = _Scene(GOOD_ONE, _failed(), ROLLED_BACK).operator
    assert "db_v3 stays set aside by an operator" in both.retry("db", "")
    assert "No longer set aside by an operator: db_v3." in both.resume("db", "")


def test_reply_names_the_request_that_a_command_cancels() -> None:
    operator = _Scene(GOOD_ONE, {}).operator
    operator.rollback("db", None, "")
    with pytest.raises(RequestRefused, match="waits for approval"):
        operator.approve("db", "", all_waves=True)
    assert "This cancels `rollback`" in operator.resume("db", "")
    operator.approve("db", "", all_waves=True)


def test_one_approval_is_enough_for_all() -> None:
    scene = _Scene(GOOD_ONE, {})
    limited = replace(desired_of("api"), max_services=1)
    operator = Operator(cast("Swarm", scene.swarm), limited, clock=scene.clock)
    assert operator.approve("", "") == "Version 2 of db may be rolled."
    assert scene.read().approvals["db"].version == 2
    done = _Scene(GOOD_ONE)
    with pytest.raises(RequestRefused, match="no version of any secret waits"):
        Operator(cast("Swarm", done.swarm), limited, clock=done.clock).approve("", "")


def test_a_rollback_leaves_the_version_that_a_pending_command_brings_back() -> None:
    operator = _Scene(GOOD_ONE, GOOD_ONE, ROLLED_BACK).operator
    assert "version 1" in operator.rollback("db", None, "")
    operator.resume("db", "")
    assert "version 2" in operator.rollback("db", None, "")


def test_lifting_one_pause_mentions_that_all_are_still_paused() -> None:
    """Whoever resumes one secret in an incident must not go away believing that it is rolled."""
    operator = _Scene(GOOD_ONE).operator
    operator.pause("", "a freeze")
    operator.pause("db", "")
    assert "All secrets are still paused" in operator.resume("db", "")
    with pytest.raises(
        RequestRefused, match=r"all secrets are paused .*: a freeze: `vault-bridge resu"
    ):
        operator.resume("db", "")
    assert operator.resume("", "") == "The rolls of all secrets continue."


@pytest.mark.parametrize(("paused", "name"), [("", ""), ("db", ""), ("db", "db")])
def test_a_rollback_goes_on_after_the_pause_that_held_it(paused: str, name: str) -> None:
    """Only another `resume` undoes it."""
    scene = _Scene(GOOD_ONE, ROLLED_BACK)
    scene.operator.pause(paused, "a freeze")
    reply = scene.operator.resume(name, "")
    command = f"vault-bridge resume {name}".rstrip()
    assert f"db goes on. Still set aside: db_v2. Another `{command}` undoes it." in reply
    view = scene.read()
    assert (view.pauses, view.operator_requests) == ({}, {})
    assert scene.operator.resume(name, "") == "No longer set aside by an operator: db_v2."
    assert scene.read().operator_requests["db"].do == RequestCommand.RESUME


def test_lifting_a_pause_does_not_cancel_a_pending_rollback() -> None:
    scene = _Scene(GOOD_ONE, {})
    scene.operator.pause("db", "")
    scene.operator.rollback("db", None, "")
    assert "The rollback of db goes on. Another" in scene.operator.resume("db", "")
    assert scene.read().operator_requests["db"].do == RequestCommand.ROLLBACK
    assert "This cancels `rollback` of db" in scene.operator.resume("", "")


@pytest.mark.parametrize(("paused", "resume"), [("", "resume"), ("db", "resume db")])
def test_a_command_that_a_pause_holds_up_names_it(paused: str, resume: str) -> None:
    """A rollback that follows it is not held up."""
    operator = _Scene(GOOD_ONE, _failed()).operator
    operator.pause(paused, "it leaks")
    held = f": it leaks. No service is rolled before `vault-bridge {resume}`."
    assert held in operator.retry("db", "")
    assert "paused" not in operator.rollback("db", 1, "")


def test_resume_after_lost_state_undoes_no_rollback() -> None:
    """Everything is held then, as in a pause."""
    scene = _Scene(GOOD_ONE, ROLLED_BACK, has_state=False)
    assert "The rollback of db goes on" in scene.operator.resume("", "")
    assert (scene.read().has_state, scene.read().operator_requests) == (True, {})


def test_resume_reports_that_nothing_is_held() -> None:
    operator = _Scene(GOOD_ONE).operator
    assert operator.resume("db", "") == "db is neither paused nor rolled back."
    assert operator.resume("", "") == "No secret is paused or rolled back."


def test_reply_says_that_no_bridge_is_running() -> None:
    scene = _Scene(GOOD_ONE, GOOD_ONE, led=False)
    operator = scene.operator
    sync = "`vault-bridge sync` carries it out"
    for reply in (
        operator.rollback("db", None, ""),
        operator.resume("", ""),
        operator.adopt({}, ""),
    ):
        assert "No bridge is running. Start one, for example with `vault-bridge deploy`" in reply
        assert "run `vault-bridge sync`." in reply
    with pytest.raises(RequestTimedOut, match="no bridge is running, and db waits for") as refused:
        scene.follow(1e9)
    assert refused.value.hint == sync


def test_wait_names_a_vault_outage_as_its_cause() -> None:
    """Only for requests that need Vault, which a retry does not."""
    for command, cause in (("resync", "`: Vault is sealed"), ("retry", "`")):
        scene, messages = _Scene(_failed()), list[str]()
        getattr(scene.operator, command)("db", "")
        with pytest.raises(RequestTimedOut, match=f"the bridge to carry out `{command}{cause}"):
            scene.follow(0.0, messages)
        assert messages == [f"Waiting for the bridge to carry out `{command}{cause}."]


def test_a_command_waits_while_the_managers_elect_a_leader(monkeypatch: pytest.MonkeyPatch) -> None:
    """The wait is limited by the election time and by the command's timeout."""
    scene, messages = _Scene(GOOD_ONE), list[str]()
    outages, list_tasks = [1.0] * 3, scene.swarm.tasks

    def tasks() -> Any:
        if outages:
            scene.clock.now += outages.pop()
            raise SwarmUnreachable("the swarm has no leader just now")
        return list_tasks()

    monkeypatch.setattr(scene.swarm, "tasks", tasks)
    monkeypatch.setattr(follow_module, "SWARM_POLL_INTERVAL", 0.0)
    monkeypatch.setattr(
        follow_module, "decide", lambda *_: Plan(chains=(), holds=(), conditions=())
    )
    assert scene.follow(30.0, messages).finished
    assert messages == ["Waiting for the swarm: the swarm has no leader just now."]
    for timeout, took in ((30.0, 31.0), (1e9, 61.0)):
        outages.append(took)
        with pytest.raises(SwarmUnreachable):
            scene.follow(timeout)


def _rolling(*services: str) -> Plan:
    conditions = tuple(
        ServiceCondition(name=name, version=1, state=State.ROLLING, reason=Reason.ROLLING)
        for name in services
    )
    db = Condition(
        name="db",
        state=State.ROLLING,
        reason=Reason.ROLLING,
        message="",
        vault_version=2,
        running_version=1,
        services=conditions,
    )
    return Plan(chains=(), holds=(), conditions=(db,))


def test_progress_is_printed_only_for_newly_awaited_services(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    reads = [("api",), ("api", "worker"), ("worker",), ("api", "worker"), ()]
    plans = iter([_rolling(*services) for services in reads])
    monkeypatch.setattr(follow_module, "decide", lambda *_: next(plans))
    monkeypatch.setattr(follow_module, "SWARM_POLL_INTERVAL", 0.0)
    messages: list[str] = []
    _Scene(GOOD_ONE).follow(1.0, messages)
    assert messages == ["Waiting for services: api.", "Waiting for services: api, worker."]


def test_rollback_reports_services_that_already_have_the_version() -> None:
    scene = _Scene(GOOD_ONE, GOOD_ONE, {})
    scene.deploys(2)
    reply = scene.operator.rollback("db", 2, "")
    assert reply.startswith("Services have version 2 of db already, and stay there. Another")
    assert "will be rolled back to version 1" in scene.operator.rollback("db", 1, "")
    scene.deploys(3)
    assert "will be rolled back to version 2" in scene.operator.rollback("db", 2, "")


def test_failed_version_is_not_retried_if_a_newer_one_exists() -> None:
    reply = _Scene(GOOD_ONE, _failed(), {}).operator.retry("db", "")
    assert reply.startswith("There is nothing to retry, since db_v3 is not set aside")
    assert "db_v2" not in reply  # nobody has asked for it


@pytest.mark.parametrize(("name", "whose"), [("db", "db is"), ("", "Everything is")])
def test_a_pause_that_is_repeated_keeps_its_reason_and_time(name: str, whose: str) -> None:
    scene = _Scene(GOOD_ONE)
    scene.operator.pause(name, "a freeze")
    first = scene.read().pauses
    scene.clock.now += 60
    reply = scene.operator.pause(name, "")
    assert reply.startswith(f"{whose} already paused since {first[name].at}: a freeze; ")
    assert scene.read().pauses == first
    scene.operator.pause(name, "a longer one")
    assert scene.read().pauses[name].why == "a longer one"


def test_resync_skips_a_version_with_the_configured_content() -> None:
    shape = desired_of("api").secrets[0].content.shape
    same = _Scene({SHAPE: shape}, led=False).operator
    assert same.resync("db", "") == "db_v1 has the configured content already: nothing changes."
    for labels in ({SHAPE: "json"}, {}, {SHAPE: shape} | _failed()):
        assert "will be recreated" in _Scene(labels).operator.resync("db", "")


def test_a_rotation_that_waits_for_a_window_says_so_at_once() -> None:
    """The delay matters after a leak."""
    scene = _Scene()
    closed = serial_rollout(windows=(Window.read("Mon 00:00-00:01", "UTC"),))
    desired = desired_of(secrets=[leased("api")], rollout=closed)
    operator = Operator(cast("Swarm", scene.swarm), desired, clock=scene.clock)
    assert "It waits for a window until " in operator.rotate("db", "", at_once=True, first=False)
    assert "window" not in operator.rotate("db", "", at_once=True, first=True)


def test_forget_warns_if_the_leader_has_another_configuration() -> None:
    """Typical: the entry is taken out, and the bridge has not read the file again."""
    operator = Operator(
        cast("Swarm", _Scene(GOOD_ONE).swarm), desired_of(secrets=[leased("api", name="x")])
    )
    assert "The bridge on m1 has another configuration" in operator.forget("db", "")


def test_a_deleted_version_is_a_rollback_target_only_by_name() -> None:
    deleted = GOOD_ONE | {DELETION: "deleted"}
    assert "to version 1 of db" in _Scene(GOOD_ONE, deleted, {}).operator.rollback("db", None, "")
    operator = _Scene(deleted, {}).operator
    with pytest.raises(RequestRefused) as refusal:
        operator.rollback("db", None, "")
    assert "--to db_v1`" in refusal.value.hint
    assert "is deleted in Vault" in operator.rollback("db", "db_v1", "")


def test_the_refusal_of_a_deleted_version_names_an_earlier_one() -> None:
    retired = GOOD_ONE | {UNUSED: GOOD_ONE[GOOD]}
    operator = _Scene(retired, GOOD_ONE | {DELETION: "deleted"}, {}).operator
    with pytest.raises(RequestRefused) as refusal:
        operator.rollback("db", None, "")
    assert "`vault-bridge rollback db --to 1`" in refusal.value.hint
    assert "db_v2" not in refusal.value.hint
    assert "to version 1 of db" in operator.rollback("db", 1, "")
