"""The page of reasons has every reason that the code knows, and no other."""

import re

from bridge.model.reasons import Owner, Reason, State
from tests.support.lab import ROOT

_PAGE = (ROOT / "docs/reference/reasons.md").read_text()


def test_every_reason_is_documented_once() -> None:
    names = re.findall(r"^\| `(\w+)` \| [^|]+ \|$", _PAGE, re.MULTILINE)
    assert sorted(names) == sorted(Reason)


def test_every_reason_is_in_the_section_of_its_owner() -> None:
    for owner in Owner:
        section = _PAGE.split(f"\n## {owner.value}\n")[1].split("\n## ")[0]
        names = re.findall(r"^\| `(\w+)` \|", section, re.MULTILINE)
        assert set(names) == {reason for reason in Reason if reason.owner == owner}


def test_every_state_is_documented() -> None:
    assert all(f"`{state}`" in _PAGE for state in State)
