"""Colours that can be read on dark and on light backgrounds.

Yellow, cyan and green text is hard to read on white. So these colours are a background, below black
text. Red is readable on both, so red text is shown reversed, which keeps its contrast.
"""

from __future__ import annotations

from bridge.model.reasons import State

DONE = "#000000 on green"
ROLLING = "#000000 on cyan"
HELD = "#000000 on yellow"
FAILED = "bold reverse red"

OF_STATE = {State.SYNCED: "", State.ROLLING: ROLLING, State.HELD: HELD, State.DEGRADED: FAILED}
"""What is well has no colour, so that the rest stands out."""
