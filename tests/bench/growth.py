"""Measures whether a long-running bridge's memory grows; ``make bench`` prints it.

The servers are in memory and the clock is simulated, so that weeks take minutes. Only allocations
by the bridge's own code count, not those of the servers.
"""

import argparse
import functools
import gc
import linecache
import sys
import tracemalloc
from collections.abc import Iterator
from typing import Any, cast

from bridge.config import Configuration
from bridge.loop.reconcile import Reconciler
from bridge.loop.wiring import Wiring
from bridge.model.configuration.auth.token_file import TokenFile
from bridge.model.configuration.settings import DockerSettings, Settings, VaultSettings
from bridge.runtime import logs
from bridge.runtime.clock import Clock as TwoClocks
from bridge.servers.swarm import Swarm
from bridge.servers.vault import Vault
from tests.bench.figures import ROOT, Figure, print_table
from tests.support.builders import PATH, desired_of
from tests.support.fakes import Clock, FakeSwarm, FakeVault

CYCLES, ROTATIONS = 10_000, 1_000
MOST = 64.0
"""Allowed growth in KiB, which covers only the interpreter's caches."""

KEPT = 5
"""Versions that Vault keeps of a path."""

A_DAY = 86400.0

_MAX_CYCLES = 60
"""Cycles within which a rotation must finish."""


class _Vault(FakeVault):
    seconds_until_renewal: float | None = None

    def renew_token_if_due(self) -> None:
        """Do nothing: the fake's token needs no renewal."""


class _Nothing:
    """A stream that discards its input."""

    def write(self, text: str) -> int:
        return len(text)

    def flush(self) -> None:
        pass

    def isatty(self) -> bool:
        return False


class SimulatedBridge:
    """A bridge with one secret and one service, whose cycles run without pauses."""

    def __init__(self) -> None:
        self._clock = Clock()
        self._vault = _Vault(self._clock)
        self._swarm = FakeSwarm(self._clock)
        self._swarm.deploy("api", 1, "pause")
        self._vault.write(PATH.path, "v")
        servers = Settings(
            vault=VaultSettings(address="http://v", auth=TokenFile("")),
            docker=DockerSettings("unix:///d"),
            poll_at_rest=1.0,
        )
        configuration = Configuration(desired_of("api"), servers)
        clock = TwoClocks(self._clock, self._clock)
        wiring = Wiring(
            configuration,
            clock=clock,
            vault=cast("Vault", self._vault),
            swarm=cast("Swarm", self._swarm),
        )
        logs.configure(cast("Any", _Nothing()))
        self._bridge = Reconciler(configuration, wiring, clock, logs.logger())
        self._version = 1
        self.rotations(0)

    def idle(self, cycles: int) -> None:
        """Run cycles in which nothing changes."""
        for _ in range(cycles):
            self._cycle()

    def rotations(self, count: int) -> None:
        """Write versions, and run cycles until each is good and nothing is left to do."""
        for _ in range(count + 1):
            for _ in range(_MAX_CYCLES):
                if self._cycle():
                    break
            else:
                raise RuntimeError("a rotation is not over")
            if count:
                self._version = self._vault.write(PATH.path, f"v{self._version}")
                self._drop_oldest_version()
                self._clock.now += A_DAY  # so that time-limited memories expire
                count -= 1

    def _drop_oldest_version(self) -> None:
        oldest = self._version - KEPT
        self._vault.documents[PATH.path]["versions"].pop(str(oldest), None)
        # Python builds a new dict from a freed one's memory, which `tracemalloc` still counts
        # for the first owner. So a value that the fake kept would count as the bridge's.
        self._vault.values.pop((PATH.path, oldest), None)

    def _cycle(self) -> bool:
        """Run a cycle and advance the clock a second; return whether the bridge is at rest."""
        step = self._bridge.step(vault=True)
        self._clock.now += 1
        self._swarm.tick()
        self._swarm.writes.clear()
        self._swarm.removed.clear()
        (condition,) = step.plan.conditions
        return step.plan.finished and not step.acted and condition.running_version == self._version


_Cache = type(functools.lru_cache(int))


def allocated() -> float:
    """Return the memory that the bridge's own code holds, in KiB.

    Fixed-size caches are emptied first, since their growth is bounded. The table of interned
    strings does not count, because the interpreter occasionally replaces it.
    """
    for name, module in list(sys.modules.items()):
        for cache in vars(module).values() if name.startswith("bridge.model.") else ():
            if isinstance(cache, _Cache):
                cache.cache_clear()
    gc.collect()
    ours = tracemalloc.Filter(inclusive=True, filename_pattern=f"{ROOT}/bridge/*", all_frames=True)
    theirs = tracemalloc.Filter(
        inclusive=False, filename_pattern=f"{ROOT}/tests/support/fakes/*", all_frames=True
    )
    taken = tracemalloc.take_snapshot().filter_traces([ours, theirs])
    sizes = (trace.size for trace in taken.traces if not interns(trace.traceback[-1]))
    return sum(sizes) / 1024


def interns(frame: tracemalloc.Frame) -> bool:
    return "intern(" in linecache.getline(frame.filename, frame.lineno)


def growth(cycles: int, rotations: int) -> tuple[float, float]:
    """Return a bridge's growth in KiB, over idle cycles and over rotations.

    A warm-up comes first, so that one-time allocations do not count.
    """
    SimulatedBridge()  # import the modules untraced, or each snapshot would scan their traces
    tracemalloc.start(8)
    try:
        simulation = SimulatedBridge()
        simulation.rotations(2 * KEPT)
        simulation.idle(2 * KEPT)
        before = allocated()
        simulation.idle(cycles)
        after_cycles = allocated()
        simulation.rotations(rotations)
        return after_cycles - before, allocated() - after_cycles
    finally:
        tracemalloc.stop()


def all_figures() -> Iterator[Figure]:
    """Measure the growth over idle cycles and over rotations."""
    idle, rolled = growth(CYCLES, ROTATIONS)
    yield Figure(what=f"growth in {CYCLES} idle cycles", ours=idle, unit="KiB", limit=MOST)
    yield Figure(what=f"growth in {ROTATIONS} rotations", ours=rolled, unit="KiB", limit=MOST)


def main() -> None:
    """Measure, and print the table."""
    argparse.ArgumentParser(description=__doc__).parse_args()
    print_table(all_figures())


if __name__ == "__main__":
    main()
