"""The evidence has a period for each second in which the fakes' tasks have two values."""

import json
from dataclasses import replace

import pytest

from bridge.evidence.overlap import overlaps_from_records
from bridge.model.configuration.settings import AuditSettings
from tests.support.fakes.store import secrets_of
from tests.support.quick_service import QuickService


class Audited(QuickService):
    def __init__(self, file, order):
        self.settings = replace(self.settings, audit=AuditSettings(str(file)))
        self.overlaps = []
        super().__init__(3, order=order)
        (secret,) = self.desired.secrets
        self.desired = replace(self.desired, secrets=(replace(secret, aliases=(("", "db"),)),))
        self.cycles_come_to_rest()
        self.deploy()
        self.seconds_pass(20)
        self.swarm.slow.add("api")

    def deploy(self):
        alias = {"SecretID": self.look().secret_by_lower_name["db"].id, "SecretName": "db"}
        self.swarm.edit(self.api, lambda spec: secrets_of(spec["TaskTemplate"])[0].update(alias))

    def tick(self):
        super().tick()
        tasks = (task for task in self.swarm.tasks() if task["Status"]["State"] == "running")
        references = (ref for task in tasks for ref in secrets_of(task["Spec"]))
        if len({self.swarm.value(ref["SecretID"]) for ref in references}) > 1:
            self.overlaps.append(self.clock())


@pytest.mark.parametrize("order", ["stop-first", "start-first"])
@pytest.mark.parametrize("after", [16, 27])
def test_a_period_outlasts_the_deploy_that_cuts_its_rollout_short(tmp_path, after, order):
    file = tmp_path / "audit.jsonl"
    scene = Audited(file, order)
    scene.vault.write("db", "p2")
    scene.seconds_pass(after)
    scene.deploy()
    scene.cycle()  # Swarm has yet to create a task for the deploy
    for _ in range(14):  # no further record follows at once
        scene.tick()
    scene.cycles_come_to_rest()

    records = map(json.loads, file.read_text().splitlines())
    periods = overlaps_from_records([record for record in records if record.get("secret") == "db"])
    assert scene.overlaps
    assert all(period.end for period in periods)
    for at in scene.overlaps:
        assert any(period.begin <= at <= period.end for period in periods)
