"""Puts the guard in HAProxy's place in a stack file that an operator may have edited.

The service keeps the key ``proxy``. An existing stack then moves over by an ordinary update, and no
HAProxy is left behind to take the socket back.
"""

import re

from bridge.model.swarm.service import GUARD_LABEL
from bridge.setup.first_config import render_template

SERVICE = "proxy"

_HAPROXY_SERVICE = re.compile(r"^  proxy:.*\n(?:(?: {0,2}(?:#.*)?\n)* {3}.*\n)+", re.MULTILINE)
_MARK = re.compile(rf"^[^#\n]*\b{GUARD_LABEL}\b", re.MULTILINE)


def is_guarded(stack: str) -> bool:
    """Return whether the text of a stack file has the guard."""
    return _MARK.search(stack) is not None


def stack_with_guard(stack: str) -> str | None:
    """Return a stack with the guard in HAProxy's place, and all edits outside its own entries.

    Returns:
        None if it is not laid out as ``init`` writes it.
    """
    # The service comes first, then the Docker config with HAProxy's rules.
    replacements = [render_template("guard"), ""]
    if len(_HAPROXY_SERVICE.findall(stack)) != len(replacements) or "&service" not in stack:
        return None
    if not stack.find("\nservices:") < stack.find("\n  proxy:") < stack.find("\nconfigs:"):
        return None
    text = _HAPROXY_SERVICE.sub(lambda _: replacements.pop(0), stack)
    return text.replace(
        "2.6 or newer, by digest", "2.6 or newer, by digest; only for `--publish`", 1
    )
