"""Numbers that keep their source text."""

from __future__ import annotations

from typing import Self


class IntWithYamlText(int):
    """An integer with its source text, needed because YAML parses ``0400`` as 256."""

    text: str

    def __new__(cls, value: int, text: str) -> Self:
        """Create the integer and attach its source text."""
        number = super().__new__(cls, value)
        number.text = text
        return number
