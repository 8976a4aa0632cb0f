"""The work of a cycle follows the changes. ``shortcuts`` holds each plan against the full one."""

from dataclasses import replace

import pytest

from bridge.model.configuration.desired import Desired, FileFields, Retain
from bridge.model.content.payload import Concealed
from bridge.model.reasons import Reason, State
from bridge.observe.swarm.cache import FULL_READ_INTERVAL
from bridge.operate.requests import Operator
from bridge.sources.kv.source import KvPath
from tests.model.harness.bench import Bench
from tests.support.builders import wanted
from tests.support.rollout_rules import serial_rollout


class Crowd(Bench):
    """Secrets ``s0``, ``s1``, ... with one service each, all at rest on their first version.

    With ``shared``, all services also take the secret ``ca``, which comes last.
    """

    def __init__(self, size, *, foreign=False, shared=False, **rollout):
        super().__init__()
        self.size = size
        references = [self._foreign_reference()] if foreign else []
        self.ids = [
            self.swarm.deploy(f"web{n}", 1, "pause", secrets=references) for n in range(size)
        ]
        secrets = [
            wanted(f"s{n}", f"web{n}", path=KvPath("", "kv", f"s{n}"), file=FileFields("db"))
            for n in range(size)
        ]
        if shared:
            self.vault.write("ca", "value-1")
            services = (f"web{n}" for n in range(size))
            secrets.append(
                wanted("ca", *services, path=KvPath("", "kv", "ca"), file=FileFields("ca"))
            )
        self.desired = Desired(
            instance="default",
            secrets=tuple(secrets),
            rollout=serial_rollout(max_in_flight=size, bake=2.0),
            retain=Retain(1, 0.0),
        )
        self.rotate(*range(size))
        self.cycles_come_to_rest()
        self.clock.now += 700  # no task is recent any more
        self.desired = replace(self.desired, rollout=serial_rollout(bake=2.0, **rollout))
        for _ in range(3):
            self.cycle()

    def _foreign_reference(self):
        secret_id = self.swarm.create_secret("ca", Concealed(b"x"), {})
        file = {"Name": "ca", "UID": "0", "GID": "0", "Mode": 0o444}
        return {"File": file, "SecretID": secret_id, "SecretName": "ca"}

    def rotate(self, *numbers):
        for number in numbers:
            self.vault.write(f"s{number}", f"value-{number}-at-{self.clock():.0f}")

    def run(self, seconds):
        """Return the most secrets that a cycle has decided for, and the number of full reads."""
        decided, full_reads = [], 0
        for _ in range(seconds):
            self.tick()
            self.cycle()
            decided.append(self.process().planner.decided_count)
            full_reads += self.process().swarm_watch.is_whole
        return max(decided), full_reads

    def updates(self):
        return [write for write in self.swarm.writes if write.startswith("update")]

    def all_are_synced(self):
        return {condition.state for condition in self.plan.conditions} == {State.SYNCED}


def test_a_look_that_shows_nothing_new_decides_nothing():
    crowd = Crowd(4)
    plan = crowd.plan
    assert crowd.run(20) == (0, 0)
    assert crowd.plan is plan


def test_everything_is_decided_anew_with_the_periodic_read():
    assert Crowd(4).run(int(FULL_READ_INTERVAL) + 1) == (4, 1)


@pytest.mark.parametrize("foreign", [False, True])
def test_one_rotation_decides_for_one_secret_even_if_all_share_a_foreign_one(foreign):
    crowd = Crowd(6, foreign=foreign)
    crowd.rotate(2)
    decided, _ = crowd.run(20)
    assert decided == 1
    assert crowd.all_are_synced()
    assert [condition.running_version for condition in crowd.plan.conditions] == [1, 1, 2, 1, 1, 1]


def test_a_shared_secret_at_rest_brings_no_further_service_into_a_rotation():
    crowd = Crowd(8, shared=True)
    crowd.swarm.edit(crowd.ids[2], lambda spec: spec["UpdateConfig"].update(Order="start-first"))
    crowd.rotate(2)
    decided, _ = crowd.run(20)
    assert decided == 2  # the rotated one and the shared one
    assert crowd.all_are_synced()
    assert crowd.plan.conditions[2].running_version == 2
    assert len(crowd.plan.conditions[-1].services) == 8


def test_a_service_without_tasks_is_decided_with_one_further_user_of_a_shared_secret():
    crowd = Crowd(8, shared=True)
    crowd.swarm.edit(crowd.ids[2], lambda spec: spec.update(Mode={"Replicated": {"Replicas": 0}}))
    decided, _ = crowd.run(5)
    assert decided == 3  # its own secret, the shared one, and that of the further service


def test_an_update_rests_on_the_versions_of_a_shared_secret_but_not_on_its_services():
    crowd = Crowd(8, shared=True)
    crowd.rotate(2)
    crowd.run(2)
    ids = crowd.process().planner.object_ids_that_actions_depend_on(crowd.plan.chains)
    assert ids.intersection(crowd.ids) == {crowd.ids[2]}
    assert crowd.look().versions_of("default", "ca")[0].id in ids


def test_the_rotation_of_a_shared_secret_reaches_all_its_services():
    crowd = Crowd(5, shared=True)
    crowd.vault.write("ca", "value-2")
    crowd.cycles_come_to_rest()
    assert {service.version for service in crowd.plan.conditions[-1].services} == {2}


def test_a_new_user_of_a_shared_secret_has_all_its_services_decided():
    crowd = Crowd(5, shared=True)
    references = crowd.swarm.service(crowd.ids[0])["Spec"]["TaskTemplate"]["ContainerSpec"][
        "Secrets"
    ]
    ca = [reference for reference in references if reference["SecretName"] == "ca_v1"]
    crowd.swarm.deploy("late", 1, "pause", secrets=ca)
    assert crowd.run(1)[0] == 6
    assert crowd.plan.conditions[-1].services[-1].name == "late"


def test_a_shared_secret_stops_running_with_its_last_task():
    crowd = Crowd(3, shared=True)
    running = []
    for service_id in crowd.ids:
        crowd.swarm.edit(service_id, lambda spec: spec.update(Mode={"Replicated": {"Replicas": 0}}))
        crowd.run(4)
        running.append(crowd.plan.conditions[-1].running_version)
    assert running == [1, 1, None]


def test_an_update_needs_no_full_read_and_unused_does():
    crowd = Crowd(4)
    before = len(crowd.updates())
    crowd.rotate(0)
    assert crowd.run(2)[1] == 0
    assert len(crowd.updates()) == before + 1
    assert crowd.run(20)[1] > 0


def test_an_update_sees_a_pause_whose_event_was_lost():
    crowd = Crowd(2)
    before = len(crowd.updates())
    crowd.rotate(0)
    Operator(crowd.swarm, crowd.desired, clock=crowd.clock).pause("s0", "")
    for _ in range(4):
        crowd.cycle_without_events()
    assert len(crowd.updates()) == before
    assert crowd.plan.conditions[0].reason == Reason.PAUSED


def test_a_version_is_not_unused_while_an_unheard_of_service_has_it():
    crowd = Crowd(2)
    former = crowd.swarm.service(crowd.ids[0])["Spec"]["TaskTemplate"]["ContainerSpec"]["Secrets"]
    crowd.rotate(0)
    crowd.run(2)
    crowd.swarm.deploy("late", 0, "pause", secrets=former)
    for _ in range(10):
        crowd.tick()
        crowd.cycle_without_events()
        late = crowd.look().service_by_name["late"]
        assert not any(crowd.look().version_by_id[held].unused for held in late.secret_ids)
    assert crowd.look().versions_of("default", "s0")[0].good


def test_services_that_wait_for_their_turn_are_not_decided_again():
    crowd = Crowd(10)
    crowd.rotate(*range(10))
    crowd.run(3)
    decided, _ = crowd.run(8)
    assert decided <= 5  # the one in flight, the one before it, and the next ones
    assert crowd.process().planner.queued_service_count
    crowd.cycles_come_to_rest()
    assert crowd.all_are_synced()


def test_former_versions_share_a_full_read_while_many_services_wait():
    crowd = Crowd(10)
    crowd.rotate(*range(10))
    crowd.run(2)
    full_reads = 0
    for _ in range(14):
        crowd.process().swarm_watch.full_read_took = 10.0
        full_reads += crowd.run(1)[1]
    assert sum(condition.running_version == 2 for condition in crowd.plan.conditions) > 4
    assert full_reads == 1
    assert not crowd.plan.finished

    crowd.cycles_come_to_rest()
    assert all(condition.unused == (1,) for condition in crowd.plan.conditions)


def test_services_roll_while_other_versions_are_still_being_mirrored():
    crowd = Crowd(8)
    before = len(crowd.updates())
    crowd.rotate(*range(8))
    read_version = crowd.vault.read_version

    def slow_read(*arguments):
        crowd.clock.now += 1.0
        return read_version(*arguments)

    crowd.vault.read_version = slow_read
    crowd.run(2)
    assert len(crowd.updates()) == before + 1
    assert len(crowd.swarm.secrets()) < 16
    assert crowd.run(1)[0] < 8  # a version that waits to be mirrored is not decided again
    crowd.cycles_come_to_rest()
    assert crowd.all_are_synced()


def test_a_percentage_in_flight_counts_all_concerned_services():
    crowd = Crowd(8, part_in_flight=0.5)
    before = len(crowd.updates())
    crowd.rotate(*range(8))
    crowd.run(2)
    assert len(crowd.updates()) == before + 4


def test_a_few_missing_paths_are_compared_with_all_secrets():
    crowd = Crowd(10)
    for number in range(3):
        crowd.vault.delete_metadata(f"s{number}")
    assert crowd.run(4)[0] < 10
    assert {hold.reason for hold in crowd.plan.holds} == {Reason.PATH_MISSING}
    crowd.vault.delete_metadata("s3")
    crowd.vault.delete_metadata("s4")
    crowd.run(4)
    assert Reason.MANY_MISSING in {hold.reason for hold in crowd.plan.holds}


def test_a_missing_service_is_compared_with_a_name_that_appears_elsewhere():
    crowd = Crowd(2)
    typo = wanted("s1", "billing_apo", path=KvPath("", "kv", "s1"), file=FileFields("db"))
    crowd.desired = replace(crowd.desired, secrets=(crowd.desired.secrets[0], typo))
    crowd.run(3)
    crowd.swarm.deploy("billing_api", 1, "pause")
    crowd.run(1)
    assert "billing_api" in crowd.plan.holds[0].message
