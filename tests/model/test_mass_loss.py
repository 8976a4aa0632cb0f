"""I17: six secrets lose their leases, and tasks exit unless all their credentials work."""

import pytest

from bridge.model.configuration.desired import (
    Content,
    Desired,
    DesiredSecret,
    FileFields,
    Format,
    LeaseRules,
    Mapping,
)
from bridge.operate.requests import Operator
from bridge.sources.database.source import DatabaseRole
from tests.model.judges.promises import Promises, ids
from tests.support.fakes import POISON
from tests.support.rollout_rules import serial_rollout

SERVICES = {"both": ("s1", "s2"), "c": ("s3",), "d": ("s4",), "e": ("s5",), "f": ("s6", "s1")}
NAMES = sorted({name for names in SERVICES.values() for name in names})
TIMEOUT = 300.0


class MassLoss(Promises):
    def __init__(self, failure_action):
        super().__init__()
        self.ids = {name: self.swarm.deploy(name, 2, failure_action) for name in SERVICES}
        rollout = serial_rollout(max_in_flight=1, bake=2.0, timeout=TIMEOUT)
        secrets = tuple(map(self.secret, NAMES))
        self.desired = Desired(instance="default", secrets=secrets, rollout=rollout)
        for name in NAMES:
            self.vault.leases.set_role(name, 3600.0, 1e6)
        self.operator = Operator(self.swarm, self.desired, clock=self.clock)
        self.cycles_come_to_rest()

    @staticmethod
    def secret(name):
        users = [service for service, names in SERVICES.items() if name in names]
        return DesiredSecret(
            name=name,
            source=DatabaseRole("", "db", name),
            content=Content(format=Format.RAW, field="password"),
            services=tuple(Mapping(service, (FileFields(name),)) for service in users),
            lease=LeaseRules(grace=3.0),
        )

    def lose(self, *names):
        for name in names:
            version = self.look().versions_of("default", name)[0]
            self.vault.leases.revoke_as_admin(version.leased.lease)
            self.swarm.spoil(version.id, POISON)

    def locked_out(self):
        """Return the services that have a dead credential, or lack tasks."""
        names = []
        for name, service_id in self.ids.items():
            raw = self.swarm.service(service_id)
            values = [self.swarm.value(secret_id) for secret_id in ids(raw["Spec"])]
            if POISON in values or len(self.up_to_date(raw)) < 2:
                names.append(name)
        return names

    def has_recovered(self):
        assert not self.locked_out(), self.plan.holds
        assert all(map(self.is_reported_synced, NAMES)), self.plan.conditions
        assert len(self.vault.leases.leases) == len(NAMES)  # no user is left over


@pytest.mark.parametrize("failure_action", ["rollback", "pause"])
def test_each_service_gets_all_that_it_lost_in_one_update(failure_action):
    model = MassLoss(failure_action)
    updates = len(model.swarm.writes)
    model.lose(*NAMES)
    model.seconds_pass(60)
    model.has_recovered()
    updated = [write for write in model.swarm.writes[updates:] if write.startswith("update")]
    assert len(updated) == len(SERVICES), updated


@pytest.mark.parametrize("failure_action", ["rollback", "pause"])
@pytest.mark.parametrize("gap", [2, 5, 7, 9])
def test_a_second_loss_during_the_recovery_costs_no_pause(failure_action, gap):
    model = MassLoss(failure_action)
    model.lose("s1")
    model.seconds_pass(gap)
    model.lose("s2", "s6")
    model.seconds_pass(60)
    model.has_recovered()


@pytest.mark.parametrize("failure_action", ["rollback", "pause"])
def test_a_credential_that_cannot_be_replaced_holds_up_only_its_services(failure_action):
    """I8."""
    model = MassLoss(failure_action)
    model.operator.pause("s2", "")
    model.lose(*NAMES)
    model.seconds_pass(70)
    assert model.locked_out() == ["both"]
    model.operator.resume("s2", "")
    model.seconds_pass(60)
    model.has_recovered()


def test_crashes_on_a_lost_credential_replace_no_other():
    model = MassLoss("pause")
    model.lose("s1")
    model.seconds_pass(60)
    model.has_recovered()
    assert [v.docker_name for v in model.look().versions_of("default", "s2")] == ["s2_v1"]
