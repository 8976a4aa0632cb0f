"""The JSON Schema of a log line, which ``make docs`` writes and the tests apply to every line."""

from typing import Any

from bridge.model.reasons import Reason, State
from bridge.model.reporting.events import COMMON_FIELDS, EVENTS, FIELDS, Event

Json = dict[str, Any]

_TYPES: dict[str, Json] = {
    "text": {"type": "string", "minLength": 1},
    "number": {"type": "integer"},
    "number or null": {"type": ["integer", "null"]},
    "decimal": {"type": "number"},
    "record": {"type": "object", "required": ["seq", "previous", "hash", "at", "act"]},
    "time": {"type": "string", "pattern": r"^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?Z$"},
    "rotation": {"type": "string", "pattern": "^.+@[0-9]+-[a-z2-7]{4}$"},
    "level": {"enum": ["debug", "info", "warning", "error"]},
    "event": {"enum": [str(event) for event in Event]},
    "reason": {"enum": [str(reason) for reason in Reason]},
    "state": {"enum": [str(state) for state in State]},
}


def log_schema() -> Json:
    """Return the JSON Schema of one line of the log."""
    return {
        "$schema": "http://json-schema.org/draft-07/schema#",
        "title": "vault-bridge log line",
        "description": "One line of the log of vault-swarm-bridge, as JSON.",
        "type": "object",
        "properties": {
            name: {**_TYPES[kind], "description": meaning}
            for name, (kind, meaning) in FIELDS.items()
        },
        "required": list(COMMON_FIELDS),
        "additionalProperties": False,
        "allOf": [
            {
                "description": f"{event} ({definition.level}): {definition.meaning}",
                "if": {"properties": {"event": {"const": str(event)}}},
                "then": {"required": list(definition.has)},
            }
            for event, definition in EVENTS.items()
        ],
    }
