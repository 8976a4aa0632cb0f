"""Detect secrets whose newest version does not have the configured content.

A changed format, field, template or decoding takes effect with the next version. A label records
these settings, the version's *shape*. A version without that label counts as unchanged.
"""

from __future__ import annotations

from collections.abc import Iterable

from bridge.decide.versions.target import SecretTarget
from bridge.former_paths import retired_names
from bridge.model.configuration.desired import DesiredSecret, Format
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason


def describe_content_change(target: SecretTarget) -> str:
    """Describe how the content settings, such as the format, changed since the newest version.

    The result is empty if the version was made with the settings that are configured now.
    """
    version, wanted = target.newest_usable, target.secret.content.shape
    if version is None or target.create or version.shape in ("", wanted):
        return ""
    stored, configured = (
        _describe_content_settings(version.shape),
        _describe_content_settings(wanted),
    )
    message = (
        f"{version.docker_name} was made with `{stored}`, and the configuration has `{configured}`"
    )
    if stored == configured:
        part = "content of a file" if version.file else "template"
        message = f"{version.docker_name} was made with another {part} than the configuration has"
    return message


def _describe_content_settings(shape: str) -> str:
    """Return a version's content settings as text for a message, without the digest in them."""
    parts = shape.split(":")
    hashed = parts[0] in (Format.TEMPLATE, Format.FILES)
    return ":".join([parts[0], *parts[2:]]) if hashed else shape


def content_change_notices(targets: Iterable[SecretTarget]) -> dict[str, Hold]:
    """Return a notice for each secret whose content settings changed since its newest version.

    The result is by secret name.
    """
    return {
        target.secret.name: Hold(
            secret=target.secret.name, reason=Reason.CONTENT_CHANGED, message=change
        )
        for target in targets
        if (change := describe_content_change(target))
    }


def why_resync_is_impossible(secret: DesiredSecret) -> str:
    """Return why ``resync`` can never recreate a version of this secret; empty if it can."""
    why = secret.source.not_remade
    if not why:
        return ""
    return f"{why}: `vault-bridge rotate {secret.name}` makes another one as it is configured now"


__getattr__ = retired_names(__name__)


# Former names, which are released.
content_change = describe_content_change
changed_contents = content_change_notices
cannot_resync = why_resync_is_impossible
