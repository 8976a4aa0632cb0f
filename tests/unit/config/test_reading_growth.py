"""The cost of loading a file grows linearly with its size; no time is measured."""

import tracemalloc
from functools import partial
from pathlib import Path

import pytest

from bridge.config import load
from tests.bench.stubs import configuration
from tests.unit.instructions import instructions

SMALL, TIMES, MOST = 40, 10, 1.05
PEAK = 3.3
"""Limit for the peak memory of loading a file, as a multiple of the memory retained."""


def _file(folder: Path, count: int, services: int) -> str:
    folder.mkdir(exist_ok=True)
    vault = {"address": "https://vault.example.net:8200"}
    return str(configuration(folder, count, services, vault=vault))


@pytest.mark.parametrize("services", [1, 10], ids=["one service", "many services"])
def test_ten_times_as_many_secrets_cost_ten_times_as_much(tmp_path: Path, services: int) -> None:
    few, many = (
        _file(tmp_path / str(count), count, services if services == 1 else count // services)
        for count in (SMALL, SMALL * TIMES)
    )
    load(few, {})
    small, large = (instructions(partial(load, file, {})) for file in (few, many))
    assert large <= small * TIMES * MOST


def test_peak_memory_stays_near_the_size_of_the_result(tmp_path: Path) -> None:
    file = _file(tmp_path, 2000, 200)
    load(file, {})
    tracemalloc.start()
    try:
        loaded = load(file, {})
        retained, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert len(loaded.desired.secrets) == 2000
    assert peak < PEAK * retained
