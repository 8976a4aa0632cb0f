"""Fills the page of reasons with the steps that the bridge gives, and the ranks of findings."""

from __future__ import annotations

import re
from dataclasses import replace

from bridge.model.advice.sentences import step_sentence_with_command, steps_as_paragraph
from bridge.model.advice.step import Step
from bridge.model.advice.table import USUAL_STEPS
from bridge.model.cycle.ranks import FIRST_SECRET_RANK, Rank
from bridge.model.reasons import Reason

_ROW = re.compile(r"^(\| `(\w+)` \| [^|]+ \| )[^|]* \|$", re.MULTILINE)


def with_steps(page: str) -> str:
    """Return the page with the third cell of each row, and the ranks at its end, written anew."""
    page = page.partition("\n### Each service")[0]
    page += _rank_list("Each service", [rank for rank in Rank if rank < FIRST_SECRET_RANK])
    page += _rank_list("The whole secret", [rank for rank in Rank if rank >= FIRST_SECRET_RANK])
    return _ROW.sub(
        lambda row: f"{row[1]}{steps_as_paragraph(USUAL_STEPS[Reason(row[2])], _sentence)} |", page
    )


def _rank_list(title: str, ranks: list[Rank]) -> str:
    items = (f"{number}. {rank.finding}\n" for number, rank in enumerate(ranks, start=1))
    return f"\n### {title}\n\n{''.join(items)}"


def _sentence(step: Step) -> str:
    if step.page:
        step = replace(step, text=f"[{step.text}](../{step.page})", page=None)
    text = step_sentence_with_command(step, "NAME", "")
    kinds = step.needs.value if step.needs else ", ".join(f"`{kind}`" for kind in step.kinds)
    return f"({kinds}) {text}" if kinds else text
