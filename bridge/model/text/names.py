"""Lists names in a sentence."""

from collections.abc import Collection

_MAX_NAMES = 5
"""Maximum number of names in a sentence."""


def abbreviated_list(names: Collection[str], between: str = ", ", *, rest: str = "") -> str:
    """Return names for a sentence; if there are many, only the first ones and a count.

    Args:
        rest: Text after the count, which says where to find the others.
    """
    shown = list(names)[:_MAX_NAMES]
    hidden = len(names) - len(shown)
    return between.join(shown) + (f" and {hidden} more{rest}" if hidden else "")
