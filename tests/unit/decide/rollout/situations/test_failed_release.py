"""A rotation does not resume somebody's failed release."""

from dataclasses import replace

import pytest

from bridge.decide.status.advice import advice_steps_for
from bridge.model.advice.step import Command, Shell
from bridge.model.content.payload import Concealed
from bridge.model.reasons import Reason
from bridge.report.next_step import next_step
from bridge.report.status.exits import exit_code
from tests.support.fakes import POISON
from tests.support.fakes.cluster import BROKEN_IMAGE
from tests.support.fakes.store import secrets_of
from tests.support.quick_service import QuickService


class Released(QuickService):
    def __init__(self, replicas=5, **settings):
        super().__init__(replicas, **settings)

    def force(self):
        self.swarm.edit(self.api, lambda spec: spec["TaskTemplate"].update(ForceUpdate=1))
        self.seconds_pass(10)

    def release(self, image=BROKEN_IMAGE, *, seconds=10, **fields):
        def change(spec):
            spec["TaskTemplate"]["ContainerSpec"].update(Image=image, **fields)

        self.swarm.edit(self.api, change)
        self.seconds_pass(seconds)

    def release_with_a_secret(self, value):
        self.swarm.create_secret("other", Concealed(value.encode()), {})
        self.release("i", Secrets=[self.reference("db_v1"), self.reference("other", "other")])

    def release_that_fails_once(self):
        self.swarm.sick.add("api")
        self.release("2", seconds=0)
        self.until(lambda: self.swarm.service(self.api)["UpdateStatus"]["State"] == "paused")
        self.swarm.sick.clear()
        self.seconds_pass(12)

    def reference(self, name, target="db"):
        file = {"Name": target, "UID": "0", "GID": "0", "Mode": 0o444}
        secret_id = self.look().secret_by_lower_name[name].id
        return {"File": file, "SecretID": secret_id, "SecretName": name}

    def rotate(self, value="p2"):
        self.vault.write("db", value)
        self.seconds_pass(35)

    @property
    def specs(self):
        raw = self.swarm.service(self.api)
        return raw["Spec"], raw.get("PreviousSpec")

    @property
    def version(self):
        return secrets_of(self.specs[0]["TaskTemplate"])[0]["SecretName"]

    @property
    def holds(self):
        return {hold.reason for hold in self.plan.holds}

    @property
    def advice(self):
        actions = (step.action for step in advice_steps_for(self.db) if step.action)
        return [action.words[2] if isinstance(action, Shell) else action for action in actions]


@pytest.mark.parametrize("order", ["stop-first", "start-first"])
@pytest.mark.parametrize("history", [5, 1])
def test_the_update_is_held_with_its_steps(order, history):
    scene = Released(order=order)
    scene.swarm.history = history
    scene.release()
    before = scene.specs
    scene.rotate()
    for _ in range(4):  # also between two crashes
        scene.seconds_pass(1)
        assert scene.db.root_reason == Reason.RELEASE_FAILED
        assert scene.advice == ["logs", "rollback", Command("retry")]
        assert "docker service logs api" in next_step(scene.db)
        assert exit_code(scene.plan)
    assert scene.specs == before


def without_its_image(scene):
    scene.swarm.imageless.add("api")
    scene.release("2")


def exits_with_0(scene):
    scene.swarm.runs["api"] = [1.0] * 99
    scene.release("2")


def with_a_bad_secret_of_its_own(scene):
    scene.release_with_a_secret(POISON)


def during_a_bake(scene):
    scene.configure_rollout(bake=300.0)
    scene.rotate("p1.5")
    scene.release()


@pytest.mark.parametrize(
    "release", [without_its_image, exits_with_0, with_a_bad_secret_of_its_own, during_a_bake]
)
def test_other_failures_hold_it_too(release):
    scene = Released()
    release(scene)
    before = scene.specs
    scene.rotate()
    assert Reason.RELEASE_FAILED in scene.holds
    assert scene.specs == before


@pytest.mark.parametrize("order", ["stop-first", "start-first"])
@pytest.mark.parametrize("cure", ["rollback", "deploy"])
def test_the_rotation_goes_on_by_itself_afterwards(order, cure):
    scene = Released(order=order)
    scene.release()
    scene.rotate()
    if cure == "rollback":
        scene.swarm.roll_back(scene.api)
    else:
        scene.release("3")
    scene.until(lambda: (scene.db.reason, scene.db.running_version) == (Reason.UP_TO_DATE, 2))


def test_retry_brings_the_value_that_the_release_needs():
    scene = Released()
    scene.swarm.sick.add("api")
    scene.release("2")
    scene.rotate()
    assert "api" in scene.operator.retry("db", "")
    scene.until(lambda: scene.version == "db_v2", seconds=5)
    scene.swarm.sick.clear()
    scene.until(lambda: scene.db.running_version == 2)


@pytest.mark.parametrize("delay", [0, 1])
def test_a_retry_that_does_not_help_is_one_update(delay):
    scene = Released()
    scene.release(seconds=10 + delay)
    scene.rotate()
    scene.operator.retry("db", "")
    scene.until(lambda: scene.version == "db_v2", seconds=5)
    before = scene.specs
    scene.seconds_pass(40)
    scene.rotate("p3")
    assert scene.specs == before
    assert scene.advice == ["logs", Command("retry")]


def test_a_restart_that_fails_on_a_revoked_value_gets_the_new_one():
    scene = Released()
    scene.swarm.sick.add("api")
    scene.force()
    scene.vault.write("db", "p2")
    scene.until(lambda: scene.version == "db_v2", seconds=5)
    scene.swarm.sick.clear()
    scene.until(lambda: scene.db.running_version == 2)


@pytest.mark.parametrize("replicas", [3, 4, 5, 8])
def test_a_restart_that_fails_on_any_value_keeps_working_tasks(replicas):
    scene = Released(replicas)
    working = {task["ID"] for task in scene.swarm.live_tasks()}
    scene.swarm.sick.add("api")
    scene.force()
    for value in ("p2", "p3", "p4"):
        scene.rotate(value)
    assert working & {task["ID"] for task in scene.swarm.live_tasks()}
    assert exit_code(scene.plan)


@pytest.mark.parametrize("parallelism", [0, 4])
def test_a_failed_restart_holds_an_update_that_may_stop_all_tasks_at_once(parallelism):
    scene = Released()
    scene.swarm.sick.add("api")
    scene.force()
    stored = scene.swarm._store.services[scene.api]  # noqa: SLF001 - a write would resume the update
    stored["Spec"]["UpdateConfig"]["Parallelism"] = parallelism
    scene.restart()
    scene.rotate()
    assert (scene.version, scene.db.root_reason) == ("db_v1", Reason.RELEASE_FAILED)


def test_a_restart_does_not_hide_a_failed_release():
    scene = Released(9)
    scene.release()
    scene.force()
    scene.rotate()
    assert (scene.version, scene.db.root_reason) == ("db_v1", Reason.RELEASE_FAILED)


def test_an_operators_rollback_waits_for_retry_too():
    scene = Released()
    scene.rotate()
    scene.release()
    scene.operator.rollback("db", "db_v1", "")
    scene.seconds_pass(10)
    assert (scene.version, scene.db.root_reason) == ("db_v2", Reason.RELEASE_FAILED)
    scene.operator.retry("db", "")
    scene.until(lambda: scene.version == "db_v1", seconds=5)


@pytest.mark.parametrize(("value", "version"), [("p2", "db_v2"), (POISON, "db_v1")])
def test_a_paused_update_with_healthy_tasks_holds_no_rotation_and_no_rollback(value, version):
    scene = Released()
    scene.release_that_fails_once()
    scene.vault.write("db", value)
    scene.until(lambda: scene.version == "db_v2", seconds=5)
    scene.seconds_pass(30)
    assert scene.version == version


def test_a_release_without_a_former_task_holds_nothing():
    scene = Released(action="continue")
    scene.release(seconds=40)
    scene.vault.write("db", "p2")
    scene.until(lambda: scene.version == "db_v2", seconds=5)


@pytest.mark.parametrize("need", ["none", "leaked", "ended"])
def test_a_leaked_or_ended_credential_passes(need):
    scene = Released(max_ttl=1e5)
    scene.release()
    scene.operator.rotate("db", "", at_once=need == "leaked", first=need == "ended")
    scene.seconds_pass(90 if need == "none" else 10)  # longer than `lease.overlap_max`
    assert (scene.version == "db_v1") == (need == "none")


def test_an_expiring_credential_passes_after_a_warning():
    scene = Released(max_ttl=240.0)
    scene.release()
    scene.until(lambda: Reason.LEASE_ENDING in scene.holds, seconds=200)
    scene.seconds_pass(30)
    assert (scene.version, scene.db.root_reason) == ("db_v1", Reason.RELEASE_FAILED)
    scene.until(lambda: scene.version == "db_v2", seconds=15)


def test_the_switch_of_an_alias_does_not_resume_it_either():
    """The switch would write a label, to replace a previous spec that names the alias."""
    scene = Released()
    (secret,) = scene.desired.secrets
    scene.desired = replace(scene.desired, secrets=(replace(secret, aliases=(("", "db"),)),))
    scene.cycles_come_to_rest()
    scene.swarm.deploy("web", 1, "pause", secrets=[scene.reference("db")])
    scene.desired = replace(scene.desired, secrets=(replace(*scene.desired.secrets, services=()),))
    scene.release("i", seconds=30, Secrets=[scene.reference("db")])
    scene.release(Secrets=[])
    before = scene.specs
    scene.rotate()
    assert scene.specs == before
    assert Reason.ALIAS_OUTDATED in scene.holds
