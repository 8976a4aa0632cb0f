"""The functions that worded remedies before ``decide.status.advice`` chose the steps."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import replace

from bridge.decide.rollout.binding.rollback import steps_to_undo_rollback
from bridge.decide.services.unstarted import reason_for_task_start_error, steps_for_scheduler_error
from bridge.decide.versions.target import SecretTarget
from bridge.model.advice.sentences import format_steps
from bridge.model.advice.spelling import RequestChannel
from bridge.model.advice.table import USUAL_STEPS
from bridge.model.configuration.desired import DesiredSecret
from bridge.model.cycle.conditions import Condition
from bridge.model.reasons import Reason
from bridge.model.stored.requests import Pause
from bridge.model.swarm.service import STACK_LABEL, Service
from bridge.report.next_step import next_step
from bridge.report.remedies import remedy
from bridge.setup.advice import Json

_COMMAND = re.compile(r"`vault-bridge (approve|pause|resume|retry)(?: ([^\s`]+))?`")
_FLAG = re.compile(r"`--(all-waves|outside-windows)`")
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
    return next_step(replace(condition, pause=None, deadline=None, has_lost_credential=False))


def how_it_comes(secret: DesiredSecret) -> str:
    """Say how services get the content that is configured now."""
    steps = (step for step in USUAL_STEPS[Reason.CONTENT_CHANGED] if step.applies_to(secret.kind))
    return format_steps(steps, secret.name)


def way_to_resume(name: str, pauses: Mapping[str, Pause]) -> str:
    """Return the command that resumes a secret, for a shell."""
    return RequestChannel.SHELL.resume(name, pauses).strip("`")


def pinned_by(service: Json, names: frozenset[str]) -> tuple[str, tuple[str, ...]]:
    """Return the stack that deployed a service, and which of these secrets the service refers to.

    The name is empty if no stack deployed it. The content of the stack's file is not known, but its
    next deploy will write these references again.
    """
    spec = service["Spec"]
    stack = (spec.get("Labels") or {}).get(STACK_LABEL, "")
    container = spec["TaskTemplate"].get("ContainerSpec") or {}
    referenced = (ref["SecretName"] for ref in container.get("Secrets") or ())
    return stack, tuple(name for name in referenced if name in names)


def in_request_terms(text: str) -> str:
    """Rewrite the commands and flags that a text advises as the fields of a request.

    It stays for other programs. It would also rewrite a quoted reason, so replies use
    ``RequestChannel``.
    """
    text = _COMMAND.sub(lambda m: f"`command={m[1]}" + (f" secret={m[2]}`" if m[2] else "`"), text)
    text = _FLAG.sub(lambda m: f"`{m[1].replace('-', '_')}=true`", text)
    return text.replace("--reason", "`reason`")


def reason_of(service: Service, error: str) -> tuple[Reason, str]:
    """Return the reason and the remedy for the error of a task that did not start."""
    reason = reason_for_task_start_error(error)
    return reason, format_steps(
        steps_for_scheduler_error(service, error) or USUAL_STEPS[reason], service=service.name
    )


def undo_advice(target: SecretTarget, service_id: str) -> str:
    """Return ``steps_to_undo_rollback`` in words; empty if there was no rollback."""
    return format_steps(steps_to_undo_rollback(target, service_id), target.secret.name)
