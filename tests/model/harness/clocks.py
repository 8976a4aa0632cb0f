"""Whole bridges over servers in memory, each with its own adjustable wall clock.

The real loop runs, with its cadence, its leader's lease and its lookups. A bridge can be suspended
at any call, for longer than the lease lasts, while another one keeps running.
"""

from collections.abc import Callable
from typing import Any, cast

from bridge.config import Configuration
from bridge.errors import AnswerLost, SwarmError
from bridge.loop.controller import Loop
from bridge.model.cycle.leadership import LeaderLeaseHolder, leader_lease_config_name
from bridge.model.versions.labels import ACCESSOR
from bridge.runtime.clock import Clock
from bridge.servers.swarm import Swarm
from bridge.servers.vault import Vault
from tests.support.fakes import FakeSwarm, FakeVault

LASTING = frozenset(("issue", "shorten", "revoke", "revoke_token", "renew_token"))
"""Irreversible Vault writes. A custody token is made permanent by its first renewal."""

RENEWALS = frozenset(("set_config_labels", "create_config"))
"""The calls that renew the leader's lease, as long as no operator makes a request."""

Hook = Callable[[str, tuple[Any, ...], bool], None]


class Line:
    """A bridge's connection to a server, with a hook before and after each call."""

    def __init__(self, server: object, hook: Hook) -> None:
        self._server = server
        self._hook = hook

    def __getattr__(self, name: str) -> Any:
        attribute = getattr(self._server, name)
        if not callable(attribute):
            return attribute

        def call(*args: Any, **kwargs: Any) -> Any:
            self._hook(name, args, False)
            answer = attribute(*args, **kwargs)
            self._hook(name, args, True)
            return answer

        return call


class VaultLine(Line):
    """A bridge's own session with Vault; its login never expires."""

    seconds_until_renewal: float | None = None
    has_fresh_token = True

    def __init__(self, server: FakeVault, hook: Hook) -> None:
        super().__init__(server, hook)
        self.kv = Line(server.kv, hook)
        self.leases = Line(server.leases, hook)

    def renew_token_if_due(self) -> None:
        """Do nothing: the login needs no renewal."""


class Machine:
    """The machine that a bridge runs on.

    Attributes:
        ahead: Seconds by which its wall clock is ahead of the true time.
        stop: A planned suspension: the number of calls until then, and its seconds.
        lost: Whether answers to renewals of the leader's lease are lost.
        fenced: Whether its latest call was an acknowledged renewal of the leader's lease.
        wrong: The irreversible writes that it made without a valid fence.
    """

    def __init__(
        self,
        configuration: Configuration,
        vault: FakeVault,
        swarm: FakeSwarm,
        now: Callable[[], float],
        others: Callable[[Machine, float], None],
    ) -> None:
        self._configuration = configuration
        self._servers = vault, swarm
        self._now = now
        self._others = others
        self.ahead = 0.0
        self.stop: tuple[int, float] | None = None
        self.lost = False
        self.fenced = False
        self.wrong: list[str] = []
        self.running = False
        self.start()

    def start(self) -> None:
        """Start the bridge with an empty memory, as after a crash."""
        vault, swarm = self._servers
        self.bridge = Driven(
            self._configuration,
            clock=Clock(lambda: self._now() + self.ahead, self._now),
            vault=cast("Vault", VaultLine(vault, self._called)),
            swarm=cast("Swarm", Line(swarm, self._called)),
        )

    def go(self) -> None:
        """Run the bridge's cycle if one is due; a suspended bridge does nothing."""
        if not self.running:
            self.running = True
            try:
                self.bridge.go()
            finally:
                self.running = False

    def _called(self, name: str, args: tuple[Any, ...], done: bool) -> None:
        if name in LASTING and not done:
            self._judge(name, args)
            return  # never suspend between fence and write: nothing can protect that gap
        if done:
            self.fenced = name in RENEWALS
        elif name in RENEWALS and self.lost:
            raise AnswerLost("node lost leader status")
        if self.stop is None:
            return
        calls, seconds = self.stop
        self.stop = (calls - 1, seconds) if calls else None
        if not calls:
            self._others(self, seconds)

    def _judge(self, name: str, args: tuple[Any, ...]) -> None:
        """Record a write as wrong unless it directly follows the fence, and we hold the lease."""
        vault, swarm = self._servers
        named = {raw["Spec"]["Labels"].get(ACCESSOR) for raw in swarm.secrets()}
        if name == "revoke_token" and args[0] not in named:
            return  # its own token, for a credential that was never stored
        token = vault.leases.tokens.get(args[0]) if name == "renew_token" else None
        if token and token.renewed is not None:
            return  # it is permanent
        config = swarm.config(leader_lease_config_name("default")) or {}
        holder = LeaderLeaseHolder.read(config.get("Spec", {}).get("Labels") or {})
        if not (self.fenced and holder and self.bridge.is_holder(holder)):
            self.wrong.append(name)


class Driven(Loop):
    """A loop that the test steps, with the same pauses as a running one."""

    due = 0.0

    def go(self) -> None:
        """Run a cycle if one is due, as ``run`` does."""
        if self._clock.boot() < self.due:
            return
        try:
            pause = self.seconds_until_next_cycle(self.step_or_stand_by())
        except SwarmError:
            pause = 1.0
        self.due = self._clock.boot() + pause

    def is_holder(self, holder: LeaderLeaseHolder) -> bool:
        """Return whether this loop is the given holder of the leader's lease."""
        return self._wiring.lease.is_held_by(holder)
