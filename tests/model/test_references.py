"""For any references of a service, a roll changes only the configured ones (I2, I3)."""

from dataclasses import replace

from hypothesis import given, settings

from bridge.model.configuration.desired import (
    Content,
    Desired,
    DesiredSecret,
    Format,
    Mapping,
)
from bridge.model.content.payload import Concealed
from bridge.model.cycle.actions import RollService
from bridge.model.swarm.service import Reference
from bridge.sources.kv.source import KvPath
from tests.model.harness.bench import Bench
from tests.support.references import CASES, Case, assert_changed_as_configured
from tests.support.rollout_rules import serial_rollout


class Rolled(Bench):
    """A bridge that rolls one service to ``db_v2``."""

    def __init__(self, case: Case) -> None:
        super().__init__()
        self.case = case
        secret = DesiredSecret(
            name="db",
            source=KvPath("", "kv", "db"),
            content=Content(format=Format.RAW, field="password"),
        )
        self.desired = Desired(
            instance="default", secrets=(secret,), rollout=serial_rollout(bake=0.0)
        )
        self.vault.write("db", "one")
        self.cycle()
        for name, labels in (
            ("db", {}),
            ("key", {}),
            ("db_v9", {"vault-bridge.instance": "other", "vault-bridge.secret": "db"}),
        ):
            self.swarm.create_secret(name, Concealed(name.encode()), labels)
        ids = {raw["Spec"]["Name"]: raw["ID"] for raw in self.swarm.secrets()}
        references = [
            replace(ref, secret_id=ids[ref.secret_name]).write() for ref in case.references
        ]
        self.service = self.swarm.deploy("api", 0, "rollback", secrets=references)
        secret = replace(secret, services=(Mapping("api", case.files),))
        self.desired = replace(self.desired, secrets=(secret,))
        self.vault.write("db", "two")

    def references(self) -> tuple[Reference, ...]:
        """Return the service's references, with the Docker secrets' names as their ids."""
        (service,) = self.look().services
        return tuple(replace(ref, secret_id=ref.secret_name) for ref in service.references)

    def roll(self) -> bool:
        """Run cycles until nothing is left to do; return whether the service is held."""
        for _ in range(12):
            plan = self.cycle()
            if plan.finished:
                return any(hold.service == "api" for hold in plan.holds)
            self.swarm.tick()
        raise AssertionError("it does not come to rest (I5)")


@settings(deadline=None, derandomize=True)
@given(case=CASES)
def test_a_roll_changes_only_the_references_with_a_configured_target(case: Case) -> None:
    bench = Rolled(case)
    held = bench.roll()
    assert_changed_as_configured(case, bench.references(), held=held)
    updates = [what for what in bench.swarm.writes if what.startswith("update")]
    assert len(updates) == (not held)
    # Nothing is left to be changed either, not even at once (I5).
    bench.desired = replace(bench.desired, apply_fields=True)
    bench.roll()
    assert not [a for c in bench.cycle().chains for a in c if isinstance(a, RollService)]
    assert len([w for w in bench.swarm.writes if w.startswith("update")]) == len(updates)
