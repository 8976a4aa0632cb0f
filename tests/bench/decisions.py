"""Measures one decision about a whole swarm, against the same decision of an earlier release.

Each tree has a process of its own. They decide in turns, so both meet the same load.
"""

import argparse
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from dataclasses import astuple
from pathlib import Path
from statistics import median

from tests.bench.figures import LAST_RELEASE, ROOT, Figure, checkout, print_table
from tests.bench.large import Size

SIZES = {300: Size(300, 100, 15), 1000: Size(1000, 300, 16), 3000: Size(3000, 1000, 15)}
ROUNDS = 21

# It imports the tree in its working directory, and measures one round for each line that it reads.
# The paths are those of 0.4.0, which later trees keep.
_DECIDER = """
import gc, sys, time
from dataclasses import replace
from bridge.cli import GC_THRESHOLDS
from bridge.decide.cycle import decide
from bridge.decide.next_cycle.remember import next_memory
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.world import World
from tests.bench.large import Size, swarm_of

gc.set_threshold(*GC_THRESHOLDS)
desired, world, now = swarm_of(Size(*map(int, sys.argv[1:])))
decide(desired, world, Memory(), now)  # warms the caches that a running bridge keeps
for _ in sys.stdin:
    fresh = World(replace(world.vault), replace(world.swarm))  # as after a new observation
    gc.collect()
    began = time.process_time()
    decide(desired, fresh, Memory(), now)
    decided = time.process_time()
    next_memory(desired, Memory(), fresh, (), now)
    print(decided - began, time.process_time() - decided, flush=True)
"""


class _Decider:
    """A process that decides on request, and the processor seconds of its rounds."""

    def __init__(self, tree: Path, size: Size, processes: ExitStack) -> None:
        command = [sys.executable, "-c", _DECIDER, *map(str, astuple(size))]
        self._process = processes.enter_context(
            subprocess.Popen(
                command, cwd=tree, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
            )
        )
        self.deciding: list[float] = []
        self.remembering: list[float] = []

    def measure_round(self) -> None:
        print(file=self._process.stdin, flush=True)
        deciding, remembering = self._process.stdout.readline().split()
        self.deciding.append(float(deciding))
        self.remembering.append(float(remembering))


def _figure(
    what: str, ours: Sequence[float], control: str, theirs: Sequence[float], *, limit: float
) -> Figure:
    return Figure(
        what=what,
        ours=median(ours),
        unit="CPU-s",
        limit=limit,
        control=control,
        theirs=median(theirs),
    )


def all_figures(sizes: Sequence[Size], rounds: int, commit: str) -> Iterator[Figure]:
    """Measure both trees at each of the ascending sizes."""
    with checkout(commit) as earlier, ExitStack() as processes:
        ours = {size: _Decider(ROOT, size, processes) for size in sizes}
        theirs = {size: _Decider(earlier, size, processes) for size in sizes}
        for _ in range(rounds):
            for size in sizes:
                ours[size].measure_round()
                theirs[size].measure_round()

    for size in sizes:
        deciding = ours[size].deciding
        yield _figure(f"decide, {size}", deciding, f"at {commit}", theirs[size].deciding, limit=1)
        yield _figure(f"remember, {size}", ours[size].remembering, "to decide", deciding, limit=0.2)
    small, large = sizes[0], sizes[-1]
    if small != large:
        yield _figure(
            f"decide, {large}",
            ours[large].deciding,
            f"with {small}",
            ours[small].deciding,
            limit=round(1.1 * large.secrets / small.secrets, 1),  # linear growth, and a tenth
        )


def main() -> None:
    """Measure, and print the table."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--sizes", type=int, nargs="+", choices=SIZES, default=SIZES)
    parser.add_argument("--rounds", type=int, default=ROUNDS)
    parser.add_argument(
        "--against", default=LAST_RELEASE, metavar="COMMIT", help="default: the last release"
    )
    given = parser.parse_args()
    sizes = [SIZES[secrets] for secrets in sorted(set(given.sizes))]
    print_table(all_figures(sizes, given.rounds, given.against))


if __name__ == "__main__":
    main()
