"""``start_with_one`` in whole cycles. ``shortcuts`` holds each plan against the full one."""

from bridge.model.configuration.desired import Desired, FileFields
from bridge.model.reasons import State
from bridge.sources.kv.source import KvPath
from tests.model.harness.bench import Bench
from tests.support.builders import wanted
from tests.support.fakes import POISON
from tests.support.rollout_rules import serial_rollout


class Teams(Bench):
    """Secrets at rest, each with its own services: ``a`` has ``a0``, ``a1`` and so on."""

    def __init__(self, max_in_flight, replicas=1, update=None, **sizes):
        super().__init__()
        secrets = []
        for name, size in sizes.items():
            services = [f"{name}{number}" for number in range(size)]
            for service in services:
                self.swarm.deploy(service, replicas, "rollback", **(update or {}))
            self.vault.write(name, "former")
            secrets.append(
                wanted(name, *services, path=KvPath("", "kv", name), file=FileFields("db"))
            )
        rollout = serial_rollout(max_in_flight=99, bake=2.0)
        self.desired = Desired(instance="default", secrets=tuple(secrets), rollout=rollout)
        self.cycles_come_to_rest()
        self.configure_rollout(starts_with_one=True, max_in_flight=max_in_flight)

    def rotate(self, value, *names):
        """Write a value, and return the services that each cycle with an update has updated."""
        for name in names:
            self.vault.write(name, value)
        turns = []
        self.swarm.seen_update = lambda _id, _before, after: turns[-1].append(after["Name"])
        for _ in range(30):
            turns.append([])
            self.tick()
            self.cycle()
        return [turn for turn in turns if turn]


def test_ten_services_go_as_one_five_and_four():
    teams = Teams(5, a=10)
    assert list(map(len, teams.rotate("second", "a"))) == [1, 5, 4]
    assert teams.plan.conditions[0].state == State.SYNCED


def test_the_limit_stays_a_quarter_until_the_last_service_has_had_its_turn():
    teams = Teams(2, a=12)
    teams.configure_rollout(part_in_flight=0.25)
    assert list(map(len, teams.rotate("second", "a"))) == [1, 3, 3, 3, 2]


def test_no_further_service_starts_after_swarm_rolls_back_one_that_had_given_up_its_place():
    teams = Teams(1, replicas=2, update={"Delay": 10 * 10**9}, a=4)
    teams.vault.write("a", "second")
    updated = []
    teams.swarm.seen_update = lambda _id, _before, after: updated.append(after["Name"])
    for _ in range(30):
        if len(updated) < 2:
            teams.seconds_pass(1)
    first = next(raw["ID"] for raw in teams.swarm.services() if raw["Spec"]["Name"] == "a0")
    assert updated == ["a0", "a1"]
    assert teams.swarm.service(first)["UpdateStatus"]["State"] == "updating"

    teams.swarm.kill(teams.swarm.tasks([first])[-1]["ID"])
    teams.seconds_pass(120)
    assert teams.swarm.service(first)["UpdateStatus"]["State"] == "rollback_completed"
    assert set(updated) == {"a0", "a1"}


def test_a_typo_reaches_one_service():
    assert Teams(5, a=4).rotate(POISON, "a") == [["a0"]]


def test_a_place_that_a_waiting_service_leaves_free_goes_to_the_next_secret():
    turns = Teams(2, a=1, b=1, c=4, d=1).rotate("second", *"abcd")
    assert turns[:2] == [["a0", "b0"], ["c0", "d0"]]
