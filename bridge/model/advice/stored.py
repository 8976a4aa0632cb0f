"""Serialises next steps as JSON, so that the leader can pass them to commands.

Commands that do not query Vault need the leader's steps for errors in Vault.
"""

from dataclasses import fields
from typing import Any, get_args

from bridge.errors import PARSE_ERRORS
from bridge.model.advice.step import SourceTrait, Step, StepAction, Steps
from bridge.model.reasons import Owner

_ACTIONS = {action.__name__: action for action in get_args(StepAction)}


def write_steps(steps: Steps) -> list[dict[str, Any]]:
    """Return the steps as JSON values, without the fields that have their default."""
    written = []
    for step in steps:
        raw = _non_default_fields(step)
        if step.action:
            raw["action"] = [type(step.action).__name__, _non_default_fields(step.action)]
        raw |= {key: raw[key].name for key in ("needs", "by") if key in raw}
        written.append(raw)
    return written


def read_steps(written: Any) -> Steps:
    """Parse the advised steps that ``write_steps`` has serialised.

    Return no steps if the data is damaged, or has something that only a later release knows.
    """
    try:
        return tuple(map(_read_step, written))
    except PARSE_ERRORS:
        return ()


def _read_step(raw: dict[str, Any]) -> Step:
    values = _with_lists_as_tuples(raw)
    if "action" in raw:
        name, arguments = raw["action"]
        values["action"] = _ACTIONS[name](**_with_lists_as_tuples(arguments))
    if "needs" in raw:
        values["needs"] = SourceTrait[raw["needs"]]
    if "by" in raw:
        values["by"] = Owner[raw["by"]]
    return Step(**values)


def _non_default_fields(value: Step | StepAction) -> dict[str, Any]:
    pairs = ((field, getattr(value, field.name)) for field in fields(value))
    return {field.name: given for field, given in pairs if given != field.default}


def _with_lists_as_tuples(raw: dict[str, Any]) -> dict[str, Any]:
    return {key: tuple(value) if isinstance(value, list) else value for key, value in raw.items()}
