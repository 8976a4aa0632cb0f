"""Every cell of the reference's table says what the gates let pass."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from bridge.decide.rollout.binding.damage import Damage
from bridge.decide.rollout.exemptions import Gate, Need, passes
from tests.house.prose import ROOT

ORDINARY = dict.fromkeys(
    (
        "is_rollback",
        "is_expiring",
        "has_ended",
        "leaked",
        "damage",
        "lost",
        "is_repair",
        "repair",
        "ends_outage",
        "wanted",
    )
)
COLUMNS = {
    Need.ROLLBACK: {"is_rollback": True},
    Need.EXPIRING: {"is_expiring": True},
    Need.ENDED: {"has_ended": True},
    Need.LEAKED: {"leaked": True},
    Need.OUTAGE: {"ends_outage": True},
    Damage.MISSING_FILE: {"damage": Damage.MISSING_FILE, "lost": True},
    Damage.RETIRED_VERSION: {"damage": Damage.RETIRED_VERSION},
    Damage.REMOVED_SECRET: {"damage": Damage.REMOVED_SECRET, "lost": True},
}


def documented_cells():
    """Yield the cells of the table, whose rows and columns are in the order of the enums."""
    section = (ROOT / "docs/reference/holds.md").read_text().partition("## What passes")[2]
    rows = [line.strip("| ").split(" | ") for line in section.splitlines() if line.startswith("|")]
    for gate, row in zip(Gate, rows[2:], strict=True):
        for need, cell in zip((*Need, *Damage), row[1:], strict=True):
            yield gate, need, cell


@pytest.mark.parametrize(("gate", "need", "cell"), list(documented_cells()))
def test_a_change_passes_as_documented(gate, need, cell):
    def goes_ahead(**facts):
        return passes(gate, SimpleNamespace(**ORDINARY | COLUMNS[need] | facts))

    expected = {"yes": (True, True), "good": (True, False), "no": (False, False)}
    assert (goes_ahead(is_repair=True), goes_ahead()) == expected[cell]
    assert not goes_ahead(repair="the change to a good version")
