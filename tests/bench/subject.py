"""The bridge under test as a process of its own, and a record of what it uses."""

import argparse
import re
import select
import signal
import socket
import subprocess
import sys
import threading
import time
from bisect import bisect_right
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from tests.bench.figures import ROOT
from tests.support.lab import BridgeProcess, Json, Lab
from tests.support.processes import DIES_WITH_PARENT

_SAMPLE_PERIOD = 0.05
_LISTS_ALL_TASKS = re.compile(rb"GET \S*/tasks\?? ")


def vault_as_init_writes(lab: Lab) -> Json:
    """Return the section ``vault`` with the status, and with the default ``max_rps``."""
    return {
        "address": lab.vault_address,
        "auth": {"method": "token", "token_file": str(lab.token_file)},
        "status": {"mount": lab.mount, "prefix": "bridge-status"},
    }


def cpu_seconds(pid: int) -> float:
    """Return the processor time that a running process has used so far."""
    process_clock = (~pid << 3) | 2  # the id that clock_getcpuclockid(3) returns
    return time.clock_gettime(process_clock)


@dataclass(frozen=True, slots=True)
class Subject:
    """The code that is measured.

    Attributes:
        tree: The folder that contains the package ``bridge``.
        profiles: The folder for profiles, which slow the bridge down; None for none.
    """

    tree: Path = ROOT
    profiles: Path | None = None

    @staticmethod
    def add_options(parser: argparse.ArgumentParser) -> None:
        """Add ``--tree`` and ``--profiles``."""
        parser.add_argument("--tree", type=Path, default=ROOT, help="another checkout to measure")
        parser.add_argument("--profiles", type=Path, help="a folder to write pstats files to")

    @contextmanager
    def running(self, lab: Lab) -> Iterator[BridgeProcess]:
        """Run the bridge with the lab's configuration."""
        command = [sys.executable, "-P", "-m", "bridge", "-c", str(lab.write_config()), "run"]
        log = lab.folder / "measured.log"
        with log.open("wb") as output:
            process = subprocess.Popen(
                [*DIES_WITH_PARENT, *command],
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                env=lab.environ(PYTHONPATH=str(self.tree.resolve())),
            )
        bridge = BridgeProcess(process, log)
        try:
            yield bridge
        finally:
            bridge.kill()

    @contextmanager
    def profile(self, bridge: BridgeProcess, name: str) -> Iterator[None]:
        """Write the profile of the block to ``NAME.prof``, if profiles are wanted."""
        if self.profiles is None:
            yield
            return
        self.profiles.mkdir(parents=True, exist_ok=True)
        attach = [sys.executable, "-m", "profiling.sampling", "attach", "--all-threads"]
        options = ["--mode", "cpu", "-o", str(self.profiles / f"{name}.prof")]
        with subprocess.Popen([*attach, *options, str(bridge.process.pid)]) as sampler:
            try:
                yield
            finally:
                sampler.send_signal(signal.SIGINT)


def sizes_and_subject(description: str, sizes: Sequence[int]) -> tuple[Sequence[int], Subject]:
    """Read the command line of a benchmark that has no further options."""
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("--sizes", type=int, nargs="+", default=sizes, metavar="N")
    Subject.add_options(parser)
    given = parser.parse_args()
    return given.sizes, Subject(given.tree, given.profiles)


class CountingSocket:
    """Forwards connections to the engine's socket, and counts the answers' bytes.

    Attributes:
        full_reads: The times at which all tasks were listed, in seconds since the epoch.
    """

    def __init__(self, engine: str, file: Path) -> None:
        self.address = f"unix://{file}"
        self.received = 0
        self.full_reads: list[float] = []
        self._engine = engine.removeprefix("unix://")
        self._listener = socket.create_server(str(file), family=socket.AF_UNIX)
        threading.Thread(target=self._serve, daemon=True).start()

    def close(self) -> None:
        """Take no more connections."""
        self._listener.shutdown(socket.SHUT_RDWR)
        self._listener.close()

    def _serve(self) -> None:
        with suppress(OSError):
            while True:
                client, _ = self._listener.accept()
                threading.Thread(target=self._forward, args=(client,), daemon=True).start()

    def _forward(self, client: socket.socket) -> None:
        with client, suppress(OSError), socket.socket(socket.AF_UNIX) as engine:
            engine.connect(self._engine)
            while True:
                ready = select.select([client, engine], [], [])[0][0]
                piece = ready.recv(1 << 18)
                if not piece:
                    return
                if ready is engine:
                    self.received += len(piece)
                    client.sendall(piece)
                    continue
                if _LISTS_ALL_TASKS.match(piece):
                    self.full_reads.append(time.time())
                engine.sendall(piece)


class Usage:
    """Samples a process's use of the processor and of the engine, for any period in the past.

    All times are seconds since the epoch.
    """

    def __init__(self, pid: int, engine: CountingSocket) -> None:
        self._pid = pid
        self._engine = engine
        self._samples = [self._sample()]
        threading.Thread(target=self._keep_sampling, daemon=True).start()

    def cpu(self, start: float, end: float) -> float:
        """Return the seconds of processor time."""
        return self._at(end)[1] - self._at(start)[1]

    def megabytes(self, start: float, end: float) -> float:
        """Return the size of the engine's answers."""
        return (self._at(end)[2] - self._at(start)[2]) / 1e6

    def memory(self, field: str = "VmRSS") -> float:
        """Return the resident memory in MiB, or with ``VmHWM`` its peak."""
        status = Path(f"/proc/{self._pid}/status").read_text()
        return int(re.findall(rf"{field}:\s*(\d+)", status)[0]) / 1024

    def _at(self, moment: float) -> tuple[float, float, int]:
        index = bisect_right(self._samples, moment, key=lambda sample: sample[0])
        return self._samples[max(0, index - 1)]

    def _sample(self) -> tuple[float, float, int]:
        return time.time(), cpu_seconds(self._pid), self._engine.received

    def _keep_sampling(self) -> None:
        with suppress(OSError):  # the process has exited
            while True:
                time.sleep(_SAMPLE_PERIOD)
                self._samples.append(self._sample())
