"""Prints the bridge's costs as one table: ``make bench``."""

from __future__ import annotations

from itertools import chain

from tests.bench import (
    bulk,
    evidence,
    fields,
    growth,
    guard,
    guard_reads,
    rest,
    rotation,
    scale,
    shared,
    speed,
    turns,
    waiting,
)
from tests.bench.figures import print_table

if __name__ == "__main__":
    of_size = (scale, speed, bulk, shared, fields)
    figures = (rest, *of_size, rotation, waiting, guard, guard_reads, turns, growth, evidence)
    print_table(chain.from_iterable(each.all_figures() for each in figures))
