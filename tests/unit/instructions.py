"""Counts the instructions of a call, which do not depend on the machine's load."""

import sys
from collections.abc import Callable
from types import FrameType
from typing import Any


def instructions(action: Callable[[], object]) -> int:
    """Return how many bytecode instructions an action runs."""
    count = 0

    def on_instruction(_frame: FrameType, _event: str, _argument: Any) -> None:
        """Python calls this millions of times, so it does nothing else. A return counts as one."""
        nonlocal count
        count += 1

    def on_call(frame: FrameType, _event: str, _argument: Any) -> Callable[..., Any]:
        frame.f_trace = on_instruction  # first, or Python skips a function's first call
        frame.f_trace_opcodes, frame.f_trace_lines = True, False
        return on_instruction

    before = sys.gettrace()
    sys.settrace(on_call)
    try:
        action()
    finally:
        sys.settrace(before)
    return count
