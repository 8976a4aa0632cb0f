"""Two bridges with changing clocks, suspended at any call: no lease in use is lost.

Only the leader makes irreversible Vault writes, and directly after its fence.
"""

import io

import pytest

from bridge.config import Configuration
from bridge.model.configuration.auth.token_file import TokenFile
from bridge.model.configuration.desired import (
    Content,
    Desired,
    DesiredSecret,
    FileFields,
    Format,
    LeaseRules,
    Mapping,
    Retain,
)
from bridge.model.configuration.settings import DockerSettings, Settings, VaultSettings
from bridge.observe.swarm.read import read_swarm_view
from bridge.runtime import logs
from bridge.sources.database.source import DatabaseRole
from bridge.sources.kv.source import KvPath
from tests.model.harness.bench import Verdicts
from tests.model.harness.clocks import Machine
from tests.model.harness.runs import in_batches, run, run_batch, step
from tests.support.fakes import Clock, FakeSwarm, FakeVault
from tests.support.rollout_rules import serial_rollout

HOUR = 3600.0
LEASE = 120.0
PEACE = 100
"""Seconds within which another bridge takes the lead and makes the due renewals."""

ROTATION = 60
"""Seconds within which a generation is issued and baked, and the former one revoked."""

BRIDGES = [0, 1]


class ClockModel:
    """One leased secret on one service, and two bridges on machines of their own."""

    def __init__(self) -> None:
        self.verdicts = Verdicts()
        self.said = io.StringIO()
        logs.configure(self.said)
        self.clock = Clock()
        self.vault = FakeVault(self.clock)
        self.leases = self.vault.leases
        self.swarm = FakeSwarm(self.clock)
        self.swarm.deploy("api", 2, "rollback")
        self.leases.set_role("app", LEASE, 1e6)
        self.vault.write("go", "1")
        secret = DesiredSecret(
            name="db",
            source=DatabaseRole("", "db", "app"),
            content=Content(format=Format.RAW, field="password"),
            services=(Mapping("api", (FileFields("db"),)),),
            lease=LeaseRules(1 / 3, None, KvPath("", "kv", "go"), 3.0, 40.0),
        )
        desired = Desired(
            instance="default",
            secrets=(secret,),
            rollout=serial_rollout(bake=2.0, timeout=20.0),
            retain=Retain(1, 0.0),
        )
        servers = Settings(
            vault=VaultSettings(address="http://v", auth=TokenFile("")),
            docker=DockerSettings("unix:///d"),
            poll_at_rest=1.0,
        )
        configuration = Configuration(desired, servers)
        self.machines = [
            Machine(
                configuration,
                self.vault,
                self.swarm,
                self.clock,
                self.verdicts.kept(self.others_go_on),
            )
            for _ in range(2)
        ]
        self._cached_contents, self._in_use = b"", set[str]()

    @step()
    def begin(self) -> None:
        self.seconds(ROTATION)

    # --- time ------------------------------------------------------------------------------------

    def seconds(self, count: float) -> None:
        """Let time pass for the swarm and for each bridge that is not suspended."""
        for _ in range(int(count)):
            self.swarm.tick()
            for machine in self.machines:
                machine.go()
            self.verdicts.check()
            self.no_lease_in_use_ends()

    def others_go_on(self, _stopped: Machine, seconds: float) -> None:
        """Let time pass while one bridge is suspended in the middle of a call."""
        self.seconds(seconds)

    @step(count=range(1, 31))
    def time_passes(self, count: int) -> None:
        self.seconds(count)

    @step(which=BRIDGES, by=[-48.0, -2.0, -0.1, 0.1, 2.0, 48.0])
    def a_wall_clock_is_set(self, which: int, by: float) -> None:
        self.machines[which].ahead += by * HOUR

    @step(by=[-2.0, 2.0])
    def all_wall_clocks_are_set(self, by: float) -> None:
        """Enough time passes afterwards to miss a renewal."""
        for machine in self.machines:
            machine.ahead += by * HOUR
        self.seconds(LEASE)

    # --- what happens to bridges -----------------------------------------------------------------

    @step(which=BRIDGES, calls=range(31), seconds=[5.0, 40.0])
    def stopped_at_a_call(self, which: int, calls: int, seconds: float) -> None:
        """A bridge is suspended during a rotation; another may lead by the time that it wakes."""
        self.ask()
        self.machines[which].stop = calls, seconds
        self.seconds(PEACE)
        self.machines[which].stop = None

    @step(which=BRIDGES, wait=range(16))
    def renewals_are_lost(self, which: int, wait: int) -> None:
        """The bridge may still act on its lease for a while, but must do nothing irreversible."""
        self.ask()
        self.seconds(wait)
        self.machines[which].lost = True
        self.seconds(25)
        self.machines[which].lost = False
        self.seconds(PEACE)

    @step(which=BRIDGES)
    def killed(self, which: int) -> None:
        self.machines[which].start()
        self.seconds(PEACE)

    def ask(self) -> None:
        """Request a rotation through ``rotate_on``."""
        self.vault.write("go", "again")

    @step(wait=range(13), by=[-2.0, 0.0, 2.0])
    def a_rotation_ends_in_time(self, wait: int, by: float) -> None:
        """Bake, grace and revocation take seconds, even if the clocks are set meanwhile."""
        self.seconds(PEACE + ROTATION)
        before = self.newest()
        self.seconds(2)
        self.ask()
        self.seconds(wait)
        for machine in self.machines:
            machine.ahead += by * HOUR
        self.seconds(ROTATION)
        assert self.newest() > before, self.said.getvalue()[-3000:]
        assert len(self.leases.users_of("app")) == 1, self.said.getvalue()[-3000:]

    # --- invariants ------------------------------------------------------------------------------

    def newest(self) -> int:
        """Return the number of the newest generation."""
        view = read_swarm_view(self.swarm, "default", self.clock())  # type: ignore[arg-type]
        return view.versions_of("default", "db")[0].identity.version

    def no_lease_in_use_ends(self) -> None:
        """I4."""
        for lease in self.leases_in_use():
            user = self.leases.history[lease].username
            assert self.leases.valid(user), self.said.getvalue()[-3000:]

    def leases_in_use(self) -> set[str]:
        """Return the leases that running tasks have; cached while the swarm is unchanged."""
        contents = self.swarm.contents()
        if contents != self._cached_contents:
            view = read_swarm_view(self.swarm, "default", self.clock())  # type: ignore[arg-type]
            held = {held for task in view.tasks if task.running for held in task.secret_ids}
            leased = [view.version_by_id[secret_id].leased for secret_id in held]
            assert all(leased)
            self._cached_contents, self._in_use = (
                contents,
                {generation.lease for generation in leased if generation},
            )
        return self._in_use

    def teardown(self) -> None:
        """Check that no bridge made an irreversible write without leading."""
        assert [machine.wrong for machine in self.machines] == [[], []]


@pytest.mark.parametrize("seed", range(2))
def test_a_few_random_examples(seed: int) -> None:
    run(ClockModel, seed, steps=7)


@in_batches
def test_many_random_examples(batch: int) -> None:
    run_batch(ClockModel, batch, examples=300, steps=20)
