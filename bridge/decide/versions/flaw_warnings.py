"""Warn of a value that looks damaged, and is mirrored all the same.

A first value may be a placeholder. A later certificate is not held unless the one in use is known
to be better.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from bridge.decide.versions.target import SecretTarget
from bridge.model.advice.step import Step, Write
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason

_STEPS = (Step("write a corrected value", Write(), when="this is no placeholder", optional=True),)
_STEPS_FOR_ISSUED = (Step("correct the template, and rotate the secret", optional=True),)


def damaged_first_value_warnings(targets: Iterable[SecretTarget]) -> Iterator[Hold]:
    """Yield a notice for each secret whose value looks damaged, and was never held for it."""
    for target in targets:
        version = target.newest_usable
        if version is None or version.flaws is None or target.create or target.hold:
            continue
        if version.since and version.since.rotated and not version.is_warned_of:
            continue  # it was approved, or the writer has left that field as it was
        message = f"{version.name.with_version_word()}: {version.flaws}"
        steps = _STEPS_FOR_ISSUED if version.identity.source.leased else _STEPS
        yield Hold(
            secret=version.secret, reason=Reason.CONTENT_DAMAGED, message=message, steps=steps
        )
