"""The guards of a chaos run with ``--guard``: one before the engine of each bridge."""

import random
import shutil
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from datetime import datetime
from pathlib import Path

from tests.chaos.judge import Violation
from tests.support.guard import GuardProcess
from tests.support.lab import FORKS, Lab

REFUSAL = "refused by the guard"

_USUAL_GAP = 90
"""Seconds between two kills of a guard."""


class Guards:
    """Each starts when a bridge first needs it, with the lab's configuration.

    Args:
        hosts: The address of each manager's engine.
    """

    def __init__(self, lab: Lab, hosts: Mapping[str, str]) -> None:
        self._lab = lab
        self._hosts = hosts
        self._guards: dict[str, GuardProcess] = {}

    def address(self, manager: str) -> str:
        if manager not in self._guards:
            folder = self._lab.folder / manager
            folder.mkdir()
            self._guards[manager] = GuardProcess(FORKS, folder, self._hosts[manager])
            self._guards[manager].configure(self._lab.config.read_text())
        return self._guards[manager].address

    @contextmanager
    def killed(self, manager: str) -> Iterator[None]:
        """Kill a manager's guard, and start another after the block."""
        self._guards[manager].close()
        yield
        self._guards[manager].start()

    def refusals(self) -> Iterator[Violation]:
        """Yield each request that a guard refused or failed on: a sound bridge sends none."""
        for manager, guard in self._guards.items():
            for line in guard.refusals():
                at = datetime.fromisoformat(line["timestamp"]).timestamp()
                message = f"on {manager}: {line.get('message') or line['error']}"
                yield Violation(REFUSAL, (), at, message)

    def keep_logs(self, folder: Path) -> None:
        for manager, guard in self._guards.items():
            shutil.copy(guard.log, folder / f"guard-{manager}.log")

    def close(self) -> None:
        for guard in self._guards.values():
            guard.close()


def kills(seed: int, seconds: float) -> Iterator[tuple[float, int]]:
    """Yield the start and the length of each time without a guard; there is at least one.

    They have their own generator, so that a seed has the same other faults with and without guards.
    """
    chance = random.Random(f"guards {seed}")
    count = max(1, round(seconds / _USUAL_GAP))
    slot = seconds / count
    for number in range(count):
        lasts = chance.randint(1, 5)
        yield round(number * slot + chance.uniform(0, slot - lasts - 1), 1), lasts
