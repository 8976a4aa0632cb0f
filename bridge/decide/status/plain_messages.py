"""Replaces Docker's error phrases in a plan's messages with plain words, once for all outputs."""

from __future__ import annotations

from dataclasses import replace
from typing import TypeVar

from bridge.model.cycle.conditions import Condition, Hold, ServiceCondition
from bridge.model.cycle.findings import StatusFinding
from bridge.model.text.engine_phrases import translate_engine_phrases

_Reported = TypeVar("_Reported", Condition, ServiceCondition, Hold, StatusFinding)


def with_plain_message(reported: _Reported) -> _Reported:
    """Return a condition, hold or finding whose message has Docker's errors in plain words."""
    if not reported.message:
        return reported
    return replace(reported, message=translate_engine_phrases(reported.message))
