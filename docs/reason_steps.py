"""Fills the page of reasons with the steps that the bridge gives, and writes the page of ranks."""

import inspect
import re
from dataclasses import replace

from bridge.model.advice.sentences import step_sentence_with_command, steps_as_paragraph
from bridge.model.advice.step import Step
from bridge.model.advice.table import USUAL_STEPS
from bridge.model.cycle.ranks import Rank
from bridge.model.reasons import Reason

_ROW = re.compile(r"^(\| `(\w+)` \| [^|]+ \| )[^|]* \|$", re.MULTILINE)
_FIRST_SECRET_RANK = Rank.EXPIRES_IN_OUTAGE
_RANKS_INTRODUCTION = """\
# Which finding is shown

A secret can be paused and overdue while one of its services fails. Its state and
[reason](../reference/reasons.md) are those of the finding that comes first below: here, the
failure. Within a rank, the first service in the configuration wins. A `Synced` secret also names
any tasks that may still run a former version on a lost node.

`make docs` writes this page from `bridge/model/cycle/ranks.py`, which gives each rank's reason.
"""


def with_steps(page: str) -> str:
    """Return the page with the third cell of each row written anew."""
    return _ROW.sub(
        lambda row: f"{row[1]}{steps_as_paragraph(USUAL_STEPS[Reason(row[2])], _sentence)} |", page
    )


def ranks_page() -> str:
    """Return the page that lists the findings in the order of their ranks."""
    return (
        _RANKS_INTRODUCTION
        + _rank_list("Each service", [rank for rank in Rank if rank < _FIRST_SECRET_RANK])
        + _rank_list("The whole secret", [rank for rank in Rank if rank >= _FIRST_SECRET_RANK])
    )


def _rank_list(title: str, ranks: list[Rank]) -> str:
    kinds = dict(re.findall(r'(\w+) = auto\(\)\s+"""(.+)\.', inspect.getsource(Rank)))
    texts = (kinds[rank.name] for rank in ranks)
    items = (f"{n}. {text}\n" for n, text in enumerate(texts, start=1))
    return f"\n## {title}\n\n{''.join(items)}"


def _sentence(step: Step) -> str:
    if step.page:
        step = replace(step, text=f"[{step.text}](../{step.page})", page=None)
    text = step_sentence_with_command(step, "NAME", "")
    kinds = step.needs.value if step.needs else ", ".join(f"`{kind}`" for kind in step.kinds)
    return f"({kinds}) {text}" if kinds else text
