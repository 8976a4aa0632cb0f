"""Looks up the remedy for a reason, as written in the reference page of reasons.

``make docs`` generates ``remedies.json`` from ``docs/reference/reasons.md``, so both agree.
"""

from __future__ import annotations

import json
import re
from collections.abc import Collection, Iterator, Mapping
from functools import cache
from importlib import resources

from bridge.model.cycle.conditions import Condition
from bridge.model.reasons import Reason

_ROW = re.compile(r"^\| `(\w+)` \| .+ \| (.+) \|$", re.MULTILINE)
_LINK = re.compile(r"\[([^\]]+)\]\((?:\.\./)?([^)#]+)[^)]*\)")
_FOR_KINDS = re.compile(r"((?:`[a-z.]+`(?:, )?)+): ")
"""The prefix of a line that applies only to some source types, see ``DesiredSecret.kind``."""
_CLAUSE_END = re.compile(r"(?<=[;.]) ")
_COMMAND = re.compile(r"`vault-bridge (\w+) NAME\b")

Remedies = Mapping[str, Mapping[str, str]]
"""Remedies by reason and source type; the empty source type is the fallback."""


def read_page(text: str) -> Remedies:
    """Parse the remedies from the reference page, omitting reasons that need none.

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
    reason: Reason,
    secret: str,
    service: str = "",
    *,
    kind: str,
    futile: Collection[str] = (),
    words: Mapping[str, str] | None = None,
) -> str:
    """Return the remedy, with this secret's name in its commands; empty if there is none.

    Args:
        service: Name of the affected service; empty if there is none, or several.
        kind: Source type, see ``DesiredSecret.kind``; empty if it does not matter.
        futile: The commands to leave out, each with its clause.
        words: The texts for further placeholders, such as ``USER``.
    """
    by_kind = _remedies().get(reason, {})
    advice = by_kind.get(kind, by_kind.get("", ""))
    clauses = [
        clause
        for clause in _CLAUSE_END.split(advice)
        if not any(command in futile for command in _COMMAND.findall(clause))
    ]
    texts = {"NAME": secret, "SERVICE": service or "SERVICE", **(words or {})}
    advice = " ".join(clauses).rstrip(";.")
    return re.sub(r"\b[A-Z]+\b", lambda word: texts.get(word[0], word[0]), advice)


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
    cause = condition.innermost
    services = [service.name for service in condition.services if service.reason == cause]
    service = services[0] if len(services) == 1 else ""
    return remedy(cause, condition.name, service, kind=condition.kind, futile=condition.futile)


@cache
def _remedies() -> Remedies:
    text = resources.files("bridge.report").joinpath("remedies.json").read_text(encoding="utf-8")
    remedies: Remedies = json.loads(text)
    return remedies
