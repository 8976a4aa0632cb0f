"""Every cell of the design page's table says what the gates let pass."""

from types import SimpleNamespace

import pytest

from bridge.decide.rollout.binding.damage import SpecDamage
from bridge.decide.rollout.exemptions import Gate, Urgency, is_exempt_from
from tests.house.prose import ROOT

ORDINARY = dict.fromkeys(
    (
        "is_rollback",
        "is_expiring",
        "has_invalid_credential",
        "has_leaked_credential",
        "damage",
        "has_lost_file",
        "is_repair",
        "fails_on_unused_value",
        "repair",
        "may_end_outage",
        "wanted",
    )
)
COLUMNS = {
    Urgency.ROLLBACK: {"is_rollback": True},
    Urgency.EXPIRING: {"is_expiring": True},
    Urgency.ENDED: {"has_invalid_credential": True},
    Urgency.LEAKED: {"has_leaked_credential": True},
    Urgency.OUTAGE: {"may_end_outage": True},
    SpecDamage.MISSING_FILE: {"damage": SpecDamage.MISSING_FILE, "has_lost_file": True},
    SpecDamage.RETIRED_VERSION: {"damage": SpecDamage.RETIRED_VERSION},
    SpecDamage.REMOVED_SECRET: {"damage": SpecDamage.REMOVED_SECRET, "has_lost_file": True},
}


def documented_cells():
    """Yield the cells of the table, whose rows and columns are in the order of the enums."""
    section = (ROOT / "docs/design/holds.md").read_text().partition("## The exceptions")[2]
    section = section.partition("\n## ")[0]
    rows = [line.strip("| ").split(" | ") for line in section.splitlines() if line.startswith("|")]
    for gate, row in zip(Gate, rows[2:], strict=True):
        for need, cell in zip((*Urgency, *SpecDamage), row[1:], strict=True):
            yield gate, need, cell


@pytest.mark.parametrize(("gate", "need", "cell"), list(documented_cells()))
def test_a_change_passes_as_documented(gate, need, cell):
    def goes_ahead(**facts):
        return is_exempt_from(gate, SimpleNamespace(**ORDINARY | COLUMNS[need] | facts))

    assert goes_ahead() == (cell == "yes")
    assert goes_ahead(is_repair=True) == (cell in ("yes", "good"))
    assert goes_ahead(is_repair=True, fails_on_unused_value=True) == (cell != "no")
    assert not goes_ahead(repair="the change to a good version")
