"""Fills the column "what to do" of the page of reasons with the steps that the bridge gives."""

from __future__ import annotations

import re
from dataclasses import replace

from bridge.model.advice.step import ISSUED, KV, Step
from bridge.model.advice.table import USUAL_STEPS
from bridge.model.advice.words import for_operators, joined
from bridge.model.reasons import Reason

_ROW = re.compile(r"^(\| `(\w+)` \| [^|]+ \| )[^|]* \|$", re.MULTILINE)
_GROUPS = {KV: "`kv`", ISSUED: "not `kv`"}


def with_steps(page: str) -> str:
    """Return the page with the third cell of each row written anew."""
    return _ROW.sub(lambda row: f"{row[1]}{joined(USUAL_STEPS[Reason(row[2])], _sentence)} |", page)


def _sentence(step: Step) -> str:
    if step.page:
        step = replace(step, text=f"[{step.text}](../{step.page})", page=None)
    text = for_operators(step, "NAME", "")
    kinds = _GROUPS.get(step.kinds) or ", ".join(f"`{kind}`" for kind in step.kinds)
    return f"({kinds}) {text}" if kinds else text
