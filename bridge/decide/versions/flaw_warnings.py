"""Warn if a secret's first value looks damaged.

That value is mirrored all the same, since it may be a placeholder.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from bridge.decide.versions.target import SecretTarget
from bridge.model.advice.step import Step, Write
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason

_STEPS = (Step("write a corrected value", Write(), when="this is no placeholder", optional=True),)


def damaged_first_value_warnings(targets: Iterable[SecretTarget]) -> Iterator[Hold]:
    """Yield a notice for each secret whose value looks damaged and has never been rotated."""
    for target in targets:
        version = target.newest_usable
        if version is None or version.flaws is None or target.create or target.hold:
            continue
        if version.since and version.since.rotated:
            continue  # it was approved, or the writer has left that field as it was
        message = f"{version.name.with_version_word()}: {version.flaws}"
        yield Hold(
            secret=version.secret, reason=Reason.CONTENT_DAMAGED, message=message, steps=_STEPS
        )
