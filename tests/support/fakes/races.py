"""The choices that a real swarm leaves to chance."""

from collections import Counter
from random import Random


class Races:
    """Decides each race from a seed. Without a seed, slots go in order and no race happens.

    Each service draws on its own for each kind of race. So one more update of a service changes
    nothing for its neighbours, and two swarms with one seed have the same luck.
    """

    def __init__(self) -> None:
        self.seed: str | None = None
        self._draws: Counter[tuple[str, str]] = Counter()

    def happens(self, race: str, service: str) -> bool:
        """Draw whether a race goes the harmful way, which it does half of the time."""
        return self.seed is not None and self._chance(race, service).random() < 0.5

    def shuffled(self, slots: list[int], service: str) -> list[int]:
        """Draw the order in which an update takes some slots."""
        if self.seed is None:
            return slots
        chance = self._chance("order", service)
        # Only `random` is promised to give the same numbers in every version of Python.
        return sorted(slots, key=lambda _: chance.random())

    def _chance(self, race: str, service: str) -> Random:
        self._draws[race, service] += 1
        return Random(f"{self.seed}/{race}/{service}/{self._draws[race, service]}")
