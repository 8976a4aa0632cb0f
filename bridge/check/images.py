"""Warns of services whose image a rotation may change."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping

from bridge.model.reporting.findings import Finding, Level
from bridge.report.terminal.rows import abbreviated_list

_PINNED = re.compile(r".+@.+|(sha256:)?[0-9a-f]{12,64}")
"""A name with a digest, or an image's id."""


def check_images_are_pinned(images: Mapping[str, str]) -> Iterator[Finding]:
    """Yield one warning for all services whose image has only a tag.

    Args:
        images: The image's name by service; empty where a guard hides it.
    """
    names = sorted(name for name, image in images.items() if image and not _PINNED.fullmatch(image))
    if names:
        message = (
            f"no digest pins the image of {', '.join(names)}. If its tag moves to another build,"
            " the next rotation starts that build, and a rollback does not undo it. Deploy from a"
            " registry with `--with-registry-auth --resolve-image always`, or never reuse a tag"
        )
        gist = f"no digest pins the image of {abbreviated_list(names)}"
        yield Finding(Level.WARNING, "images", message, gist=gist)
