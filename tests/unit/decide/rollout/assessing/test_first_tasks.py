"""A version that reaches a service without a rollout is judged by that service's first tasks."""

from dataclasses import replace

import pytest

from bridge.model.reasons import Reason, State
from bridge.model.stored.marks import QuarantineCause
from bridge.model.swarm.service import STACK_LABEL
from tests.support.fakes import POISON
from tests.support.fakes.cluster import FIRST, HASTY, LATE, Cluster
from tests.support.fakes.store import secrets_of
from tests.unit.decide.aliases.stack import NAMES, Stack


class Removed(Stack):
    """The stack after `docker stack rm`, with `services: {}`."""

    def __init__(self, *files, action="rollback", **rollout):
        super().__init__(*files, action=action, **rollout)
        self.action = action
        unlisted = replace(self.desired.secrets[0], services=())
        self.desired = replace(self.desired, secrets=(unlisted,))
        for service_id in self.ids.values():
            self.swarm.remove_service(service_id)
        self.cycles_come_to_rest()

    def create(self, references=None):
        references = references or self.references()
        self.ids = {n: self.swarm.deploy(n, 2, self.action, secrets=references) for n in NAMES}

    def running(self):
        """Return the value that each running task has in its last file."""
        tasks = (task for task in self.swarm.tasks() if task["Status"]["State"] == "running")
        return [self.swarm.value(secrets_of(task["Spec"])[-1]["SecretID"]) for task in tasks]


@pytest.mark.parametrize("files", [(), ("user", "password")])
@pytest.mark.parametrize("action", ["rollback", "pause", "continue"])
@pytest.mark.parametrize("bad_values", [1, 3])
def test_services_and_alias_return_to_the_good_version(files, action, bad_values):
    stack = Removed(*files, action=action)
    for _ in range(bad_values):
        stack.rotate(POISON)
    assert POISON in stack.alias
    stack.create()
    stack.cycles_come_to_rest()
    assert (stack.alias.split()[-1], stack.running()) == ("p1", ["p1"] * 6)
    assert (stack.condition.state, stack.condition.unused) == (State.DEGRADED, ())
    assert stack.condition.reason == Reason.ROLL_FAILED


def test_the_services_are_back_long_before_the_timeout():
    stack = Removed(timeout=600.0)
    stack.rotate(POISON)
    stack.create()
    while stack.running() != ["p1"] * 6:
        stack.seconds_pass(1)
        assert stack.clock() - stack.look().service_by_name["a"].written < 60


def test_a_version_that_the_file_names_is_judged_too():
    stack = Removed()
    stack.rotate(POISON)
    version = {"SecretID": stack.id_of("db_v2"), "SecretName": "db_v2"}
    stack.create([stack.references()[0] | version])
    stack.cycles_come_to_rest()
    assert (stack.alias, stack.running()) == ("p1", ["p1"] * 6)


@pytest.mark.parametrize("seconds", [5, 20, 40])
def test_further_deploys_do_not_keep_the_bad_value(seconds):
    stack = Removed()
    stack.rotate(POISON)
    stack.create()
    stack.deploy_every(seconds, 240 // seconds)
    stack.seconds_pass(15)
    assert stack.alias == "p1"
    stack.cycles_come_to_rest()
    assert stack.running() == ["p1"] * 6


@pytest.mark.parametrize("deploys", [0, 10])
def test_a_service_that_runs_on_the_bad_value_does_not_keep_it_in_the_alias(deploys, monkeypatch):
    stack = Removed()
    stack.rotate(POISON)
    stack.create()
    fails = Cluster._fails  # noqa: SLF001

    def only_a_fails(cluster, task):
        return task["ServiceID"] == stack.ids["a"] and fails(cluster, task)

    monkeypatch.setattr(Cluster, "_fails", only_a_fails)
    stack.deploy_every(30, deploys)
    if not deploys:
        stack.cycles_come_to_rest()
    assert stack.alias == "p1"
    stack.cycles_come_to_rest()
    assert stack.running() == ["p1"] * 6


def test_a_good_version_outlasts_a_database_that_starts_slowly(monkeypatch):
    stack = Removed()
    stack.rotate("p2")
    stack.create()
    ready = stack.clock() + 40

    def fails(task):
        return task["ServiceID"] == stack.ids["a"] and stack.clock() < ready

    monkeypatch.setattr(Cluster, "_fails", staticmethod(fails))
    stack.seconds_pass(45)
    stack.cycles_come_to_rest()
    assert (stack.alias, stack.running()) == ("p2", ["p2"] * 6)
    assert (stack.condition.state, bool(stack.version("db_v2").good)) == (State.SYNCED, True)
    assert not stack.version("db_v2").quarantine_messages(*QuarantineCause)


def deployed_while_down(value, action, name, replicas=2):
    """Return a stack whose former value is revoked, and whose first tasks have crashed."""
    stack = Removed(timeout=60.0, bake=10.0)
    stack.rotate(value)
    stack.swarm.rejected.add("p1")
    stack.swarm.sick.add("a")
    secrets = [stack.references()[0] | {"SecretID": stack.id_of(name), "SecretName": name}]
    service_id = stack.swarm.deploy("a", replicas, action, secrets=secrets, Monitor=5 * 10**9)
    stack.ids = {"a": service_id}
    while not stack.version("db_v2").quarantined:
        stack.tick()
        stack.cycle()
    return stack


@pytest.mark.parametrize("name", ["db", "db_v2"])
@pytest.mark.parametrize("action", ["rollback", "pause", "continue"])
@pytest.mark.parametrize("database_after", [0, 20])
def test_a_new_service_recovers_from_a_rollback_to_a_revoked_value(name, action, database_after):
    stack = deployed_while_down("p2", action, name)
    stack.seconds_pass(database_after)
    stack.swarm.sick.clear()
    for _ in range(3):
        stack.tick()
    stack.seconds_pass(100)
    assert (stack.alias, stack.running()) == ("p2", ["p2"] * 2)
    assert stack.version("db_v2").good


@pytest.mark.parametrize("name", ["db", "db_v2"])
@pytest.mark.parametrize("action", ["rollback", "pause"])
@pytest.mark.parametrize(("value", "replicas"), [(POISON, 2), (LATE, 2), (POISON, 0)])
def test_a_revoked_former_value_does_not_acquit_a_bad_one(name, action, value, replicas):
    stack = deployed_while_down(value, action, name)
    stack.swarm.sick.clear()
    stack.swarm.edit(stack.ids["a"], lambda s: s["Mode"]["Replicated"].update(Replicas=replicas))
    for _ in range(3):
        stack.tick()
    for _ in range(50):
        stack.seconds_pass(2)
        assert not stack.version("db_v2").good
        assert not stack.condition.unused
        assert stack.version("db_v2").quarantined or not replicas


def test_the_alias_follows_a_recovered_service_outside_a_window():
    stack = deployed_while_down("p2", "pause", "db")
    stack.close_window(7200)
    stack.seconds_pass(20)
    assert stack.alias == "p1"
    stack.swarm.sick.clear()
    stack.seconds_pass(60)
    assert (stack.alias, stack.running()) == ("p2", ["p2"] * 2)


@pytest.fixture
def only_the_first_replica_is_early(monkeypatch):
    fails = Cluster._fails  # noqa: SLF001

    def fails_unless_spared(cluster, task):
        is_spared = task["Slot"] != 1 and "p1" not in cluster._contents(task)  # noqa: SLF001
        return fails(cluster, task) and not is_spared

    monkeypatch.setattr(Cluster, "_fails", fails_unless_spared)


@pytest.mark.parametrize("name", ["db", "db_v2"])
@pytest.mark.parametrize("action", ["rollback", "pause", "continue"])
@pytest.mark.parametrize(("value", "database_after"), [("p2", 0), ("p2", 20), (FIRST, 0)])
@pytest.mark.usefixtures("only_the_first_replica_is_early")
def test_tasks_that_outlast_the_rollback_decide_nothing(name, action, database_after, value):
    stack = deployed_while_down(value, action, name, replicas=4)
    stack.seconds_pass(database_after)
    stack.swarm.sick.clear()
    for _ in range(3):
        stack.tick()
    stack.seconds_pass(130)
    if value == FIRST:
        assert not stack.version("db_v2").good
        assert not stack.condition.unused
        assert stack.condition.state != State.SYNCED
    else:
        assert (stack.alias, stack.running()) == ("p2", ["p2"] * 4)
        assert stack.version("db_v2").good


@pytest.mark.parametrize("obstacle", ["pause", "vault away", "entry removed", "database away"])
@pytest.mark.usefixtures("only_the_first_replica_is_early")
def test_a_service_on_a_revoked_value_recovers_after_an_obstacle(obstacle):
    stack = deployed_while_down("p2", "pause", "db_v2", replicas=4)
    stack.seconds_pass(20)
    configured = stack.desired
    if obstacle != "database away":
        stack.swarm.sick.clear()
    if obstacle == "pause":
        stack.ask("pause")
    if obstacle == "entry removed":
        stack.desired = replace(configured, secrets=())
    stack.vault.away = obstacle == "vault away"
    stack.seconds_pass(130)
    # A KV version that is already mirrored needs no answer from Vault.
    assert bool(stack.version("db_v2").good) == (obstacle == "vault away")

    stack.swarm.sick.clear()
    stack.vault.away, stack.desired = False, configured
    if obstacle == "pause":
        stack.ask("resume")
    if obstacle == "database away":
        stack.ask("retry")
    stack.seconds_pass(130)
    assert (stack.alias, stack.running()) == ("p2", ["p2"] * 4)
    assert stack.version("db_v2").good


def test_a_task_that_stays_up_on_the_former_value_is_not_risked_for_a_try(monkeypatch):
    stack = deployed_while_down("p2", "pause", "db_v2")
    stack.configure_rollout(timeout=90.0)  # a task has stayed up only after a minute
    monkeypatch.setattr(Cluster, "_fails", staticmethod(lambda task: task["Slot"] == 1))
    stack.seconds_pass(20)
    for _ in range(130):
        stack.seconds_pass(1)
        assert set(stack.running()) == {"p1"}


def test_a_good_version_restarts_nothing():
    stack = Removed()
    stack.rotate("p2")
    stack.create()
    stack.cycles_come_to_rest()
    assert (stack.specs, stack.condition.unused) == ({"db"}, (1,))


@pytest.mark.parametrize("is_server", [True, False])
def test_exit_0_counts_only_for_a_service_that_is_known_to_be_a_server(is_server):
    stack = Removed()
    stack.rotate(HASTY)
    stack.create()
    if is_server:
        health = {"Healthcheck": {"Test": ["CMD", "true"]}}
        for service_id in stack.ids.values():
            stack.swarm.edit(
                service_id, lambda s: s["TaskTemplate"]["ContainerSpec"].update(health)
            )
    stack.seconds_pass(60)
    assert stack.version("db_v2").quarantined == is_server


def test_without_services_a_rollback_is_still_reported():
    stack = Removed()
    stack.rotate("p2")
    stack.ask("rollback", None)
    stack.cycles_come_to_rest()
    assert stack.alias == "p1"
    assert (stack.condition.state, stack.condition.reason) == (State.HELD, Reason.SET_ASIDE)


class Migration(Removed):
    """A secret that only a job takes, which has proved the first version."""

    def __init__(self):
        super().__init__(scales_finished_jobs=True)
        self.swarm.workers["migrate"] = 2
        job = self.swarm.deploy(
            "migrate", 0, "pause", secrets=self.references(), labels={STACK_LABEL: "shop"}
        )
        self.ids = {"migrate": job}
        self.run()

    def run(self):
        def change(spec):
            spec["Mode"] = {"Replicated": {"Replicas": 1}}
            spec["TaskTemplate"]["RestartPolicy"] = {"Condition": "none"}
            spec["TaskTemplate"]["ContainerSpec"]["Secrets"] = self.references()

        self.swarm.edit(self.ids["migrate"], change)
        self.seconds_pass(30)


def test_the_alias_of_a_job_takes_a_version_untried_and_the_next_run_proves_it():
    stack = Migration()
    stack.write("p2")
    stack.seconds_pass(30)
    assert (stack.alias, stack.condition.unused) == ("p2", ())
    stack.run()
    assert (stack.condition.state, stack.condition.unused) == (State.SYNCED, (1,))


def test_a_job_that_fails_on_a_version_takes_it_out_of_the_alias():
    stack = Migration()
    stack.write(POISON)
    stack.seconds_pass(30)
    stack.run()
    assert (stack.alias, stack.condition.reason) == ("p1", Reason.ROLL_FAILED)
