"""Validates the bridge's log lines against their published JSON Schema."""

import json
from collections.abc import Callable, Iterator
from functools import cache
from typing import Any

import fastjsonschema

from tests.support.log_schema import log_schema

Json = dict[str, Any]


def log_lines(text: str) -> Iterator[Json]:
    """Yield the log lines in a bridge's output; a partial last line is skipped."""
    for line in text.splitlines():
        if line.startswith('{"') and '"event"' in line:
            try:
                yield json.loads(line)
            except ValueError:
                continue


def must_be_log_lines(text: str) -> None:
    """Fail if a log line does not match the published schema."""
    validate = _validator()
    wrong = []
    for line in log_lines(text):
        try:
            validate(line)
        except fastjsonschema.JsonSchemaException as error:
            wrong.append((str(error), line))
    assert not wrong, wrong[:5]


@cache
def _validator() -> Callable[[Json], Json]:
    validate: Callable[[Json], Json] = fastjsonschema.compile(log_schema())
    return validate
