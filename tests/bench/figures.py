"""Measurements, and the table in which ``make bench`` prints them."""

import os
import subprocess
import sys
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.compatibility.commits import COMMITS

ROOT = Path(__file__).parents[2]
_TICKS = os.sysconf("SC_CLK_TCK")

LAST_RELEASE = COMMITS[-1]
"""The commit of the release that serves as the control."""


@dataclass(frozen=True, kw_only=True, slots=True)
class Figure:
    """A measurement and its control, both from the same run.

    Attributes:
        what: The measurement's title.
        ours: The figure, in ``unit``.
        control: A description of the control.
        theirs: The control's figure; None where there is none.
        limit: The goal: of the ratio where there is a control, else of the figure.
        at_least: Whether ``limit`` is a lower bound.
    """

    what: str
    ours: float
    unit: str
    limit: float
    control: str = ""
    theirs: float | None = None
    at_least: bool = False

    @property
    def ratio(self) -> float | None:
        """The figure divided by the control's."""
        return self.ours / self.theirs if self.theirs else None

    @property
    def met(self) -> bool:
        """Whether the goal is met."""
        value = self.ours if self.ratio is None else self.ratio
        return value >= self.limit if self.at_least else value <= self.limit

    def row(self) -> tuple[str, ...]:
        """Return the cells of the table."""
        ratio = self.ratio
        theirs = "" if self.theirs is None else f"{_format_number(self.theirs)} {self.unit}"
        goal = f"{_format_number(self.limit)} {self.unit}" if ratio is None else f"x {self.limit:g}"
        return (
            self.what,
            f">= {goal}" if self.at_least else goal,
            f"{_format_number(self.ours)} {self.unit}",
            f"{theirs} {self.control}".strip(),
            "" if ratio is None else f"{ratio:.2f}",
            "yes" if self.met else "NO",
        )


def _format_number(number: float) -> str:
    return f"{number:.0f}" if number >= 100 else f"{number:.3g}"


_HEADS = ("figure", "goal", "ours", "control in the same run", "ratio", "met")
_WIDTHS = (48, 10, 13, 40, 5, 3)


def print_table(figures: Iterable[Figure]) -> None:
    """Print figures as a Markdown table, each row as soon as it is measured."""
    _print(_HEADS)
    _print(tuple("-" * width for width in _WIDTHS))
    for figure in figures:
        _print(figure.row())


def _print(cells: tuple[str, ...]) -> None:
    padded = (cell.ljust(width) for cell, width in zip(cells, _WIDTHS, strict=True))
    print(f"| {' | '.join(padded)} |", flush=True)


@contextmanager
def checkout(commit: str) -> Iterator[Path]:
    """Yield a folder with the code of a commit."""
    command = ["git", "archive", commit, "bridge", "tests"]
    archive = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, check=False)
    if archive.returncode:
        sys.exit(f"The control is the commit {commit}. Fetch the history that has it.")
    with TemporaryDirectory() as folder:
        subprocess.run(["tar", "-x", "-C", folder], input=archive.stdout, check=True)
        yield Path(folder)


class Child:
    """A Python process whose processor time and memory are sampled while it runs."""

    def __init__(
        self, *arguments: str, environ: Mapping[str, str] | None = None, tree: Path = ROOT
    ) -> None:
        self._process = subprocess.Popen(
            ["setpriv", "--pdeathsig", "KILL", "--", sys.executable, *arguments],
            cwd=tree,
            env={"PATH": os.environ["PATH"], "HOME": "/nonexistent", **(environ or {})},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.PIPE,
        )

    @property
    def cpu(self) -> float:
        """Seconds of processor time until now."""
        text = Path(f"/proc/{self._process.pid}/stat").read_text()
        fields = text.rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / _TICKS

    @property
    def memory(self) -> float:
        """Resident memory, in MiB."""
        text = Path(f"/proc/{self._process.pid}/status").read_text()
        line = next(line for line in text.splitlines() if line.startswith("VmRSS:"))
        return int(line.split()[1]) / 1024

    def wait_for(self, ready: Callable[[], bool], timeout: float = 600.0) -> None:
        """Wait for a condition; fail if the process exits or the timeout passes."""
        end = time.monotonic() + timeout
        while not ready():
            if self._process.poll() is not None or time.monotonic() > end:
                self._process.kill()
                _, stderr = self._process.communicate()
                raise RuntimeError(f"it did not get there:\n{stderr.decode()[-2000:]}")
            time.sleep(0.02)

    def stop(self) -> None:
        """Terminate the process and discard its output."""
        self._process.terminate()
        self._process.communicate()


def least_cpu(times: int, *arguments: str, tree: Path = ROOT) -> float:
    """Return the least processor time of several runs of a Python command, in seconds."""
    return min(_cpu_seconds(arguments, tree) for _ in range(times))


def _cpu_seconds(arguments: Sequence[str], tree: Path) -> float:
    with subprocess.Popen(
        [sys.executable, *arguments],
        cwd=tree,
        env={"PATH": os.environ["PATH"], "HOME": "/nonexistent"},
        stdin=subprocess.DEVNULL,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
    ) as process:
        _, _, used = os.wait4(process.pid, 0)
        process.returncode = 0
    return used.ru_utime + used.ru_stime
