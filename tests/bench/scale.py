"""Measures how the bridge's costs grow with the number of secrets.

Stubs stand in for the servers, so only the bridge is measured. Each control runs in the same run,
on the same machine, against the same stubs.
"""

import argparse
import gc
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

import yaml

from bridge.cli import GC_THRESHOLDS
from bridge.config import load
from tests.bench.figures import Child, Figure, least_cpu, print_table
from tests.bench.stubs import EngineStub, VaultStub, configuration

MEMORY = ((1000, 60.0), (5000, 80.0), (10_000, 120.0))
"""Pairs of a secret count and its memory goal in MiB."""

READS_A_SECOND = 500.0
"""The request rate that the stub can serve without disturbing the measurement."""

HVAC_LOOP = """
import sys, hvac
client = hvac.Client(url=sys.argv[1], token="t")
for _ in range(int(sys.argv[3])):
    for number in range(int(sys.argv[2])):
        client.secrets.kv.v2.read_secret_metadata(
            f"apps/app{number:05d}{sys.argv[4]}", mount_point="secret"
        )
"""
_URLLIB3 = """
import json, sys, urllib3
pool = urllib3.PoolManager()
for _ in range(int(sys.argv[3])):
    for number in range(int(sys.argv[2])):
        place = f"{sys.argv[1]}/v1/secret/metadata/apps/app{number:05d}{sys.argv[4]}"
        json.loads(pool.request("GET", place, headers={"X-Vault-Token": "t"}).data)
"""
_LIBRARIES = "import click, docker, hvac, pydantic, rich.console, structlog, yaml"


def _median_cpu_seconds(action: Callable[[], object], times: int = 5) -> float:
    durations = []
    for _ in range(times):
        gc.collect()
        began = time.process_time()
        action()
        durations.append(time.process_time() - began)
    return median(durations)


def reading(folder: Path, count: int = 10_000) -> Iterator[Figure]:
    """Measure reading a configuration, against libyaml's own loader."""
    file = configuration(folder, count, count // 10, vault={"address": "https://v:8200"})
    text = file.read_text()
    loader = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
    ours = _median_cpu_seconds(lambda: load(str(file), {}), 3)
    yield Figure(
        what=f"reading {count} entries",
        ours=ours,
        unit="CPU-s",
        limit=1.5 / 1.4,
        control="libyaml's loader alone",
        theirs=_median_cpu_seconds(lambda: yaml.load(text, loader), 3),
    )


def imports() -> Iterator[Figure]:
    """Measure the shortest commands, against importing the bridge's libraries."""
    libraries = least_cpu(5, "-c", _LIBRARIES)
    with TemporaryDirectory() as folder:
        host = f"unix://{folder}/none.sock"
        file = configuration(
            Path(folder), 1, 1, vault={"address": "https://v:8200"}, docker={"host": host}
        )
        commands = {"--help": ["--help"], "status": ["-c", str(file), "status"]}
        for name, arguments in commands.items():
            yield Figure(
                what=f"`vault-bridge {name}`",
                ours=least_cpu(5, "-m", "bridge", *arguments),
                unit="CPU-s",
                limit=0.5 if name == "--help" else 1.0,
                control="import of the libraries",
                theirs=libraries,
            )


class Idle:
    """A bridge at rest over stubs: every secret is mirrored, rolled out and good.

    Args:
        folder: Holds its files.
        flat: Whether Vault lists all paths in one folder; else they are read one by one.
        environ: Further environment variables for the bridge.
    """

    def __init__(self, folder: Path, count: int, *, flat: bool = False, **environ: str) -> None:
        self.count = count
        self.vault = VaultStub(count, flat=flat)
        socket = folder / "engine.sock"
        self.engine = EngineStub(socket, count, max(1, count // 10), flat=flat)
        seconds = 1.0 if flat else max(1.0, count / READS_A_SECOND)
        file = configuration(
            folder,
            count,
            max(1, count // 10),
            flat=flat,
            vault={"address": self.vault.address, "max_rps": 2 * READS_A_SECOND},
            docker={"host": f"unix://{socket}"},
            poll={"interval": f"{seconds:g}s"},
        )
        self.child = Child("-m", "bridge", "-c", str(file), "run", environ=environ)

    def rounds(self, count: int) -> float:
        """Wait until each path was read ``count`` times; return the processor seconds used."""
        began, cpu = self.vault.requests, self.child.cpu
        self.child.wait_for(lambda: self.vault.requests >= began + count * self.count)
        return self.child.cpu - cpu

    def close(self) -> None:
        """Stop the bridge and the stubs."""
        self.child.stop()
        self.vault.close()
        self.engine.close()


def idling(count: int, memory: float | None = None, rounds: int = 0) -> Iterator[Figure]:
    """Measure a bridge at rest.

    Args:
        memory: The memory goal in MiB; None to skip that measurement.
        rounds: Reads of each path over which processor time is measured; 0 to skip that.
    """
    with TemporaryDirectory() as folder:
        idle = Idle(Path(folder), count)
        try:
            idle.rounds(2)
            if rounds:
                reads = rounds * count / 1000
                ours = idle.rounds(rounds) / reads
                for name, script, limit in (("hvac", HVAC_LOOP, 1.0), ("urllib3", _URLLIB3, 4.0)):
                    arguments = ("-c", script, idle.vault.address, str(count))
                    none, all_ = (least_cpu(1, *arguments, n, "/db") for n in ("0", str(rounds)))
                    yield Figure(
                        what=f"1,000 reads of a bridge at rest, {count} paths",
                        ours=ours,
                        unit="CPU-s",
                        limit=limit,
                        control=f"a bare {name} loop",
                        theirs=(all_ - none) / reads,
                    )
            if memory is not None:
                yield Figure(
                    what=f"resident memory, {count} paths",
                    ours=idle.child.memory,
                    unit="MiB",
                    limit=memory,
                )
        finally:
            idle.close()


def listing(count: int, rounds: int) -> Iterator[Figure]:
    """Measure a bridge at rest where Vault lists folders, against a loop of single reads."""
    with TemporaryDirectory() as folder:
        idle = Idle(Path(folder), count, flat=True)
        try:
            idle.rounds(2)
            reads = rounds * count / 1000
            ours = idle.rounds(rounds) / reads
            arguments = ("-c", HVAC_LOOP, idle.vault.address, str(count))
            none, all_ = (least_cpu(1, *arguments, n, "") for n in ("0", "2"))
            yield Figure(
                what=f"1,000 paths, listed, at rest, {count} paths",
                ours=ours,
                unit="CPU-s",
                limit=0.05,
                control="a bare hvac loop, one by one",
                theirs=(all_ - none) / (2 * count / 1000),
            )
        finally:
            idle.close()


def all_figures() -> Iterator[Figure]:
    gc.set_threshold(*GC_THRESHOLDS)  # as in a running bridge
    with TemporaryDirectory() as folder:
        yield from reading(Path(folder))
    yield from imports()
    yield from idling(100, rounds=30)
    yield from listing(1000, rounds=30)
    for count, memory in MEMORY:
        yield from idling(count, memory, rounds=max(1, 5000 // count))


def main() -> None:
    """Measure, and print the table."""
    argparse.ArgumentParser(description=__doc__).parse_args()
    print_table(all_figures())


if __name__ == "__main__":
    main()
