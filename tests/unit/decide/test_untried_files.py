"""A file that only a job, or a service at 0, takes reaches the alias, and is proved from there."""

from dataclasses import replace

import pytest

from bridge.model.configuration.probe import Probe
from bridge.model.reasons import Reason, State
from bridge.model.stored.marks import QuarantineCause
from bridge.model.swarm.service import STACK_LABEL
from tests.support.fakes import POISON
from tests.support.fakes.cluster import Cluster
from tests.support.fakes.store import with_count
from tests.unit.decide.aliases.stack import Stack


class Split(Stack):
    """Three servers take the user name, and only ``migrate`` takes the password."""

    def __init__(self, *, is_job=True, seconds=2, **rollout):
        super().__init__("user", "password", scales_finished_jobs=True, **rollout)
        unlisted = replace(self.desired.secrets[0], services=())
        self.desired = replace(self.desired, secrets=(unlisted,))
        restart = {"Condition": "none" if is_job else "any"}
        if is_job:
            self.swarm.workers["migrate"] = seconds
        self.count = 1 if is_job else 0
        self.migrate = self.swarm.deploy(
            "migrate", 0, "pause", restart=restart, labels={STACK_LABEL: "shop"}
        )
        self.deploy()
        self.seconds_pass(30 + seconds)

    def references(self):
        """Return the references of the servers, which had both files at first."""
        both = super().references()
        return both[:1] if hasattr(self, "migrate") else both

    def deploy(self):
        super().deploy()
        password = super().references()[1:]

        def change(spec):
            spec.update(with_count(spec, self.count))
            spec["TaskTemplate"]["ContainerSpec"]["Secrets"] = password

        self.swarm.edit(self.migrate, change)

    @property
    def is_good(self):
        return bool(self.look().versions_of("default", "db")[0].good)


@pytest.mark.parametrize("skips", [False, True])
@pytest.mark.parametrize("is_job", [False, True])
def test_the_alias_takes_the_version_and_only_a_task_makes_it_good(is_job, skips):
    stack = Split(is_job=is_job, skips_unchanged=skips)
    stack.write("p2")
    stack.seconds_pass(60)
    assert (stack.alias, stack.is_good, stack.condition.unused) == ("u p2", False, ())
    stack.count = 1
    stack.deploy()
    stack.seconds_pass(60)
    assert stack.condition.state == State.SYNCED
    assert [fields for _, fields in stack.condition.unused_fields] == [("password",)]


@pytest.mark.parametrize("verify", [(), (Probe(services="*"),)], ids=["plain", "verified"])
@pytest.mark.parametrize("seconds", [15, 40])
def test_the_rotation_ends_in_a_loop_of_deploys(seconds, verify):
    stack = Split(bake=12.0 if not verify else 2.0)
    stack.desired = replace(stack.desired, verify=verify)
    stack.write("p2", "u2")
    stack.deploy_every(seconds, 240 // seconds)
    assert (stack.alias, stack.is_good, stack.condition.unused) == ("u2 p2", True, (1,))


def test_the_alias_waits_for_the_servers_and_takes_nothing_that_they_fail_on():
    stack = Split()
    stack.write("p2", POISON)
    for _ in range(60):
        stack.seconds_pass(1)
        assert stack.alias == "u p1"
    assert stack.condition.reason == Reason.ROLL_FAILED


def test_a_job_that_fails_on_its_own_file_takes_the_version_out_of_the_alias(monkeypatch):
    stack = Split(seconds=20, bake=10.0)
    stack.write("p2")
    stack.seconds_pass(60)
    stack.deploy()
    stack.seconds_pass(6)
    assert not stack.is_good, "the job has only started"

    def job_fails(task):
        return task["ServiceID"] == stack.migrate

    monkeypatch.setattr(Cluster, "_fails", staticmethod(job_fails))
    stack.seconds_pass(60)
    assert stack.look().versions_of("default", "db")[0].quarantine_messages(QuarantineCause.FAILURE)
    assert (stack.alias, stack.condition.unused) == ("u p1", ())


def test_no_version_is_good_while_the_job_with_its_untried_file_still_runs_on_the_former():
    stack = Split(seconds=50)
    stack.deploy()
    stack.swarm.edit(
        stack.migrate, lambda spec: spec["TaskTemplate"]["ContainerSpec"].update(Image="i2")
    )
    stack.write("p2")
    stack.seconds_pass(120)
    assert (stack.alias, stack.is_good, stack.condition.unused) == ("u p2", False, ())


def test_a_trailing_newline_is_not_proved_by_the_value_without_it():
    stack = Split(is_job=True)
    assert stack.is_good
    stack.write("p1\n")
    stack.seconds_pass(60)
    assert (stack.alias, stack.is_good) == ("u p1\n", False)
