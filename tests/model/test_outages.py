"""Rotations that meet a database outage, judged by the fakes' tasks alone (I11, I17)."""

import pytest

from bridge.report.vault_status.verdict import WaitResult
from tests.model.harness.runs import EITHER, in_batches, run, run_batch, step
from tests.model.judges.promises import held_by
from tests.model.models.kv_model import Model
from tests.model.models.machine import NAMES
from tests.support.fakes import POISON
from tests.support.fakes.store import replicas_of

PATHS = ["db", "key"]
RECOVERY = 420
"""Seconds after an outage of up to a minute, for the tries of all services in turn."""


class Outages(Model):
    """Outages mix with all other faults. One more follows those, and must end without help."""

    @step(
        **Model.begin.choices,
        last=[
            (path, seconds, ending)
            for path in PATHS
            for seconds in (10, 25, 60)
            for ending in ("good", "revoked", POISON)
        ],
    )
    def begin(self, last, **choices):
        self.last = last
        super().begin(**choices)

    def values_of(self, path):
        return [value.text for write in self.ledger.writes_to(path) for value in write.values]

    @step(path=PATHS, kind=["good", "good", POISON], seconds=[10, 40], drops=EITHER)
    def a_dependency_is_away(self, path, kind, seconds, drops):
        """No task of the secret's services starts; with ``drops``, the running ones fail too."""
        users = {name for name, secrets in NAMES.items() if path in secrets}
        self.rotate(path, kind)
        self.swarm.sick.update(users)
        self.time_passes(4)
        dropped = set(self.values_of(path)) - self.swarm.rejected if drops else set()
        self.swarm.rejected.update(dropped)
        self.seconds_pass(seconds)
        self.swarm.rejected.difference_update(dropped)
        self.swarm.sick.difference_update(users)

    @step(path=PATHS)
    def the_former_value_is_revoked(self, path):
        self.swarm.rejected.update(self.values_of(path)[-2:-1])

    def teardown(self):
        super().teardown()
        path, seconds, ending = self.last
        self.a_dependency_is_away(path, POISON if ending == POISON else "good", seconds, drops=True)
        former, newest = self.values_of(path)[-2:]
        if ending == "revoked":
            self.the_former_value_is_revoked(path)
        if ending == POISON:
            self.a_bad_value_ends_as_failed(path, former)
            return
        for _ in range(RECOVERY // 20):
            self.seconds_pass(20)
            if self.all_run_on(path, newest):
                return
        raise AssertionError(f"not all services are up on the working value: {self.plan}")

    def all_run_on(self, path, value):
        for name in (name for name, secrets in NAMES.items() if path in secrets):
            tasks = self.running(self.ids[name])
            up = sum(value in "".join(map(self.swarm.value, held_by(task))) for task in tasks)
            if up < replicas_of(self.swarm.service(self.ids[name])):
                return False
        return True

    def a_bad_value_ends_as_failed(self, path, former):
        self.seconds_pass(RECOVERY)
        tasks = {task["ID"] for task in self.swarm.tasks()}
        self.clock.now += 600  # the longest pause between two tries
        self.seconds_pass(20)
        assert {task["ID"] for task in self.swarm.tasks()} == tasks, self.plan
        is_harmless = self.all_run_on(path, POISON)  # in a JSON file, or without any task
        assert is_harmless or self.all_run_on(path, former), self.plan


@pytest.mark.parametrize("seed", range(4))
def test_a_few_random_examples(seed):
    run(Outages, seed, steps=12)


@in_batches
def test_many_random_examples(batch):
    run_batch(Outages, batch, examples=200, steps=20)


@pytest.mark.parametrize("action", ["pause", "rollback"])
@pytest.mark.parametrize("everybody", [False, True])
@pytest.mark.parametrize("is_bad", [False, True])
def test_wait_calls_a_version_failed_only_once_the_former_one_works(action, everybody, is_bad):
    model = Model()
    model.begin((action,) * 3, (1, 0, 0), 1, everybody=everybody, lags=False, keep=2)
    model.edit_service(model.ids["a"], lambda spec: spec["UpdateConfig"].update(Order="stop-first"))
    model.cycles_come_to_rest()
    if not is_bad:
        model.falls_ill("a")
    model.rotate("db", POISON if is_bad else "good")
    goal = model.goal(model.ledger.writes_to("db")[-1], until_unused=False)
    for _ in range(20):
        model.time_passes(1)
        (verdict,) = model.status().verdicts(goal).values()
        if verdict.result in (WaitResult.FAILED, WaitResult.HELD):
            break
    assert verdict.result == (WaitResult.FAILED if is_bad else WaitResult.HELD), verdict
    assert ("may lie elsewhere" in str(verdict)) != is_bad, verdict
