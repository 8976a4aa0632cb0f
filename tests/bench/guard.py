"""Measures a rotation behind the guard, beside one on the engine's socket, and the guard's memory.

The rotation is that of ``rotation``. A short poll keeps waiting from hiding a difference.
"""

import argparse
import re
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

from tests.bench.figures import Figure, print_table
from tests.bench.rotation import REPLICAS, ROTATIONS, seconds_by_bridge
from tests.support.lab import Lab
from tests.support.processes import RunDirectory, Server
from tests.support.swarm import PrivateSwarm
from tests.support.vault import VaultServer

_POLL = {"interval": "200ms"}


def _seconds_and_memory_behind_guard(lab: Lab, rotations: int) -> tuple[float, float]:
    """Use a process of its own: a fork of the tests' server has imported everything."""
    socket = lab.folder / "guard.sock"
    lab.docker_host = f"unix://{socket}"
    lab.secret("db", {"api": {"target": "db"}})
    lab.write_config()
    command = lab.command("guard", "--listen", lab.docker_host, "--engine", lab.swarm.host)
    guard = Server(command, lab.folder / "guard.log", lab.environ())
    try:
        guard.wait_until(socket.exists)
        seconds = seconds_by_bridge(lab, "start-first", rotations, _POLL)
        status = Path(f"/proc/{guard.process.pid}/status").read_text()
    finally:
        guard.kill()
    assert "guard_refused" not in guard.log.read_text()
    return seconds, int(re.findall(r"VmHWM:\s*(\d+)", status)[0]) / 1024


def all_figures(rotations: int = ROTATIONS) -> Iterator[Figure]:
    """Measure both on the same servers."""
    with (
        closing(RunDirectory()) as directory,
        closing(PrivateSwarm(directory.path / "swarm")) as swarm,
        closing(VaultServer(directory.path / "vault")) as vault,
    ):
        vault.start()
        for name in ("direct", "guarded"):
            (directory.path / name).mkdir()
        with closing(Lab(directory.path / "direct", swarm, vault)) as lab:
            direct = seconds_by_bridge(lab, "start-first", rotations, _POLL)
        with closing(Lab(directory.path / "guarded", swarm, vault)) as lab:
            guarded, memory = _seconds_and_memory_behind_guard(lab, rotations)
    yield Figure(
        what=f"a rotation behind the guard, {REPLICAS} replicas",
        ours=guarded,
        unit="s",
        limit=1.1,
        control="on the engine's socket",
        theirs=direct,
    )
    yield Figure(what="the guard's peak memory meanwhile", ours=memory, unit="MiB", limit=64)


def main() -> None:
    """Measure, and print the table."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rotations", type=int, default=ROTATIONS)
    print_table(all_figures(parser.parse_args().rotations))


if __name__ == "__main__":
    main()
