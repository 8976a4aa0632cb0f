"""Words the usual steps for a reason, where nothing more is known about the secret."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from importlib import import_module

from bridge.model.advice.step import Setting
from bridge.model.cycle.conditions import Condition
from bridge.model.reasons import Reason, State
from bridge.report.next_step import next_step

_ROW = re.compile(r"^\| `(\w+)` \| .+ \| (.+) \|$", re.MULTILINE)
_LINK = re.compile(r"\[([^\]]+)\]\((?:\.\./)?([^)#]+)[^)]*\)")
_FOR_KINDS = re.compile(r"((?:`[a-z.]+`(?:, )?)+): ")
"""The prefix of a line that applies only to some source types, see ``DesiredSecret.kind``."""

Remedies = Mapping[str, Mapping[str, str]]
"""Remedies by reason and source type; the empty source type is the fallback."""


def read_page(text: str) -> Remedies:
    """Parse the remedies from a reference page, for programs. The bridge itself reads none.

    Links become the path of the page below ``docs/``.
    """
    rows = ((name, dict(_by_kind(cell))) for name, cell in _ROW.findall(text))
    return {name: by_kind for name, by_kind in rows if any(by_kind.values())}


def _by_kind(cell: str) -> Iterator[tuple[str, str]]:
    for line in _LINK.sub(r"\1 (docs/\2)", cell).split("<br>"):
        kinds = _FOR_KINDS.match(line)
        advice = line[kinds.end() :] if kinds else line
        for kind in re.findall(r"[a-z.]+", kinds[1]) if kinds else [""]:
            yield kind, "" if advice == "nothing" else advice


def remedy(
    reason: Reason, secret: str, service: str = "", *, kind: str, configured: Iterable[Setting] = ()
) -> str:
    """Return the remedy, with this secret's name in its commands; empty if there is none.

    Args:
        service: Name of the affected service; empty if there is none, or several.
        kind: Source type, see ``DesiredSecret.kind``; empty if it does not matter.
        configured: The settings that the secret has already.
    """
    # Steps follow from the source's type, and a program may have loaded no configuration.
    import_module("bridge.sources.kinds")
    condition = Condition(
        name=secret,
        state=State.HELD,
        reason=reason,
        message="",
        vault_version=None,
        running_version=None,
        kind=kind,
        configured=frozenset(configured),
    )
    return next_step(condition, service=service)


def remedies_of(
    reason: Reason, kinds: Mapping[str, str], service: str = ""
) -> Iterator[tuple[str, list[str]]]:
    """Yield each distinct remedy for secrets that share a reason, with the secrets it applies to.

    Args:
        kinds: Source type by secret name; an empty name stands for all secrets.
        service: Name of the affected service; empty if there is none, or several.
    """
    name = next(iter(kinds)) if len(kinds) == 1 else ""
    secrets_by_text: dict[str, list[str]] = {}
    for secret, kind in kinds.items():
        text = remedy(reason, name or "NAME", service, kind=kind)
        secrets_by_text.setdefault(text, []).append(secret)
    yield from ((text, names) for text, names in secrets_by_text.items() if text)


def remedy_of(condition: Condition) -> str:
    """Return the remedy for a secret's innermost cause; ``next_step`` adds pause and deadline."""
    return next_step(replace(condition, pause=None, deadline=None, lost=False))
