"""Finds the known name that a misspelt one probably means."""

import difflib
import re
from collections.abc import Iterable
from functools import lru_cache


def same_name_respelled(name: str, names: Iterable[str]) -> str:
    """Return the known name that differs only in case and separators; empty if there is none."""
    return next(
        (
            candidate
            for candidate in names
            if _without_case_and_separators(candidate) == _without_case_and_separators(name)
        ),
        "",
    )


def closest_name(name: str, names: Iterable[str]) -> str:
    """Return the most similar known name; empty if none is close."""
    return _find_closest_name(name, tuple(names))


@lru_cache(maxsize=512)
def _find_closest_name(name: str, names: tuple[str, ...]) -> str:
    return same_name_respelled(name, names) or next(
        iter(difflib.get_close_matches(name, names, n=1)), ""
    )


def _without_case_and_separators(name: str) -> str:
    return re.sub(r"[\s_.-]+", "", name).casefold()
