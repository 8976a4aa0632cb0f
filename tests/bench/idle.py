"""Measures the idle minute of a large bridge, beside that of an earlier release.

Each has stubs of its own, on which Vault lists the paths by folder. It takes twelve minutes.
"""

import argparse
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

from bridge.decide.next_cycle.cadence import MAX_FULL_DECISION_INTERVAL
from tests.bench.figures import LAST_RELEASE, ROOT, Child, Figure, checkout, print_table
from tests.bench.stubs import EngineStub, VaultStub, configuration

START = 90.0
"""Seconds that are left out.

The ``MAX_FULL_DECISION_INTERVAL`` after them includes a full decision.
"""


@contextmanager
def _bridge(tree: Path, paths: int) -> Iterator[Child]:
    services = paths // 10
    with (
        TemporaryDirectory() as folder,
        closing(VaultStub(paths, flat=True)) as vault,
        closing(EngineStub(Path(folder, "engine.sock"), paths, services, flat=True)),
    ):
        file = configuration(
            Path(folder),
            paths,
            services,
            flat=True,
            vault={"address": vault.address},
            docker={"host": f"unix://{folder}/engine.sock"},
            poll={"at_rest": "30s"},
        )
        child = Child("-m", "bridge", "-c", str(file), "run", tree=tree)
        try:
            child.wait_for(lambda: vault.requests >= paths)
            yield child
            # A bridge that has stopped working would be cheap too.
            before = vault.requests
            child.wait_for(lambda: vault.requests > before, timeout=60)
        finally:
            child.stop()


def idle_minute(paths: int, commit: str, seconds: float) -> Iterator[Figure]:
    """Measure both bridges at the same time, so that they meet the same load."""
    with checkout(commit) as earlier, _bridge(earlier, paths) as old, _bridge(ROOT, paths) as new:
        time.sleep(START)
        old_before, new_before = old.cpu, new.cpu
        time.sleep(seconds)
        minutes = seconds / 60
        yield Figure(
            what=f"an idle minute, {paths} paths",
            ours=(new.cpu - new_before) / minutes,
            unit="CPU-s",
            limit=1,
            control=f"at {commit}",
            theirs=(old.cpu - old_before) / minutes,
        )
        yield Figure(
            what=f"memory, {paths} paths",
            ours=new.memory,
            unit="MiB",
            limit=1,
            control=f"at {commit}",
            theirs=old.memory,
        )


def main() -> None:
    """Measure, and print the table."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--paths", type=int, default=5000)
    parser.add_argument("--seconds", type=float, default=MAX_FULL_DECISION_INTERVAL)
    parser.add_argument(
        "--against", default=LAST_RELEASE, metavar="COMMIT", help="default: the last release"
    )
    given = parser.parse_args()
    print_table(idle_minute(given.paths, given.against, given.seconds))


if __name__ == "__main__":
    main()
