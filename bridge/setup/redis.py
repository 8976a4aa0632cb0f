"""Recognises a Redis server by its image or its command."""

import re
from collections.abc import Iterable

_IMAGE = re.compile(
    r"(?:^|[/_-])(?:redis|valkey|keydb|dragonfly)(?:-stack)?(?:-server|-cluster)?(?:[:@}]|$)"
)
_COMMAND = re.compile(r"\brequirepass\b|\b(?:redis|valkey|keydb)-server\s+[-/]")


def starts_redis(image: str, words: Iterable[str]) -> bool:
    """Return whether an image, or a command with these words, starts Redis or a fork of it."""
    return bool(_IMAGE.search(image) or _COMMAND.search(" ".join(words)))
