"""A test that is renamed or moved does not leave `make test` or join `make quick` unnoticed."""

from __future__ import annotations

from tests.house.source import ROOT
from tests.selections import EVERYDAY_SIMULATIONS, MAIN_FEATURES, SIMULATIONS, SLOW_UNIT_TESTS


def test_the_test_of_each_main_feature_exists() -> None:
    for file, name in MAIN_FEATURES.items():
        assert f"\ndef {name}(" in (ROOT / "tests/integration" / file).read_text(), file


def test_each_everyday_simulation_exists() -> None:
    for file, names in EVERYDAY_SIMULATIONS.items():
        text = (ROOT / "tests/unit" / file).read_text()
        assert [name for name in names if f"\ndef {name}(" not in text] == [], file


def test_each_slow_file_exists() -> None:
    listed = SIMULATIONS | SLOW_UNIT_TESTS
    assert [file for file in listed if not (ROOT / "tests/unit" / file).exists()] == []
